//! Jolteon, the two-chain HotStuff (Gelashvili, Kokoris-Kogias, Sonnino, Spiegelman and Xiang, FC 2022, figure 2).
//!
//! Of n = 3f + 1 replicas, up to f may be Byzantine. The leader of a *round* proposes a block, and the replicas send their votes to the
//! leader of the next round. 2f + 1 votes are a *quorum certificate* (QC), which the next block contains. A block is committed when it
//! and its child are certified in consecutive rounds. If a round stalls, 2f + 1 timeouts are a *timeout certificate* (TC), which ends it.
//! The three-chain rule of the paper's figure 1 is an option.
//!
//! # Differences from the paper
//!
//! - Certificates list their signatures. There are no threshold signatures, so each replica verifies up to 2f + 1 for a block.
//! - No separate layer spreads requests. Clients send them to all rotating leaders; a stable leader passes them on, as in PBFT.
//! - A leader holds a *view* of one or more rounds, and a timeout is always for the last round of the view: see `rounds`.
//! - A vote also names the block's parent and grandparent, so one QC proves a commit.
//! - An idle cluster runs no timer. It proposes nothing, except for the empty blocks that reset a doubled timeout.
//! - A replica votes only if it has all ancestors of the block, and knows that its requests come from their clients.
//!
//! # Why it is safe
//!
//! 1. A correct replica votes in ascending rounds, and in none up to a round that it has timed out. A vote or timeout counts, at a peer or at
//!    itself, only when its round is durable, and with a vote also the block, its QC and the lock. So restarts change none of this.
//! 2. Two quorums share a correct replica. By point 1, a round has at most one certified block. Its QC names its true ancestors, and
//!    the QC inside it is valid, because correct voters have checked that.
//! 3. **Two chains.** Let B of round r and its child of round r + 1 be certified. Then f + 1 correct replicas had the QC of B before they
//!    timed out any round above r. So every TC of such a round reports a QC of round r or above.
//! 4. Every certified block of a round above r + 1 has a parent of round r or above: it follows its parent's round directly, or follows
//!    a TC and respects the QCs in it. By induction and point 2, every certified block from round r on extends B.
//! 5. **Three chains.** With a certified grandchild of round r + 2, f + 1 correct replicas are locked on round r. Every later QC needs one
//!    of them, so its block has a parent of round r or above, and the same induction holds.
//! 6. A replica executes only such a block B and its ancestors, in order. Any two such blocks lie on one chain.
//! 7. A fetched block counts if a QC names it or a descendant, by hashes. A snapshot counts if 2f + 1 replicas have signed its
//!    checkpoint, and f + 1 report each of its pieces.
//!
//! No point needs a correct leader. So a proposal is not signed and does not wait for the disk, and a leader that restarts may propose twice.
//!
//! # Why it makes progress
//!
//! Let 2f + 1 correct replicas reach each other in time.
//!
//! - **Their timers run.** A correct client repeats its request to all of them, so all wait for it: see `mempool`.
//! - **They meet in a view.** Timeouts are repeated. They carry their sender's certificates, and a stale one is answered with newer
//!   ones. A replica that enters a view by a TC sends it to the leader, with a QC that is as high as any in it.
//! - **A correct leader's block is certified**, if the next leader is correct. It extends that QC, which no lock exceeds. Its ancestors can
//!   be fetched: see `fetching`. Its requests can be authenticated, at the latest after one lost round: see `mempool`.
//! - **Enough correct leaders follow each other**: see `rounds`. They go on proposing until the last request is committed and announced.
//! - **Every replica learns the commit.** One that does not vote asks its peers for their certificates, one after the other.
//!
//! # Where things are
//!
//! | module | holds |
//! |---|---|
//! | `config`, `rounds` | options; who leads which round |
//! | `block`, `certificate`, `message` | blocks; QCs, TCs and checkpoints; messages and records |
//! | `safety` | the durable state, with **the rules for votes and commits** |
//! | `replica` | inputs, and the order of work in a burst |
//! | `verification` | checks of signatures and certificates |
//! | `proposing`, `outlines`, `voting` | the steady state |
//! | `pacemaker` | timers, timeouts, and the exchange of certificates |
//! | `mempool`, `intake` | requests that wait, and who knows that they are authentic |
//! | `tree`, `execution` | blocks before and after their commit |
//! | `fetching` | missing blocks |
//! | `checkpoints`, `recovery` | snapshots; restart |
//! | `system`, `formulas`, `byzantine` | what a measurement needs |
//! | `simulation` | invariants, the adversary and seeded bugs; the default feature `simulation` |

#![forbid(unsafe_code)]

mod block;
mod byzantine;
mod certificate;
mod checkpoints;
mod config;
mod execution;
mod fetching;
mod formulas;
mod intake;
mod mempool;
mod message;
mod outlines;
mod pacemaker;
mod proposing;
mod recovery;
mod replica;
mod rounds;
mod safety;
#[cfg(feature = "simulation")]
mod simulation;
mod system;
#[cfg(test)]
mod tests;
mod tree;
mod verification;
mod voting;

#[cfg(feature = "mutants")]
use simulation::mutants;

pub use config::{CommitRule, Config, Leader};
pub use replica::Jolteon;
