//! The laws of a lock service, judged from outside by what the service shows before and after each command.
//!
//! | law | says |
//! |---|---|
//! | L1 | tokens only grow, and a register takes none below the largest it has seen |
//! | L2 | no holder believes in a lease that has ended ([`clocks`](super::clocks)) |
//! | L3 | only the owner of a grant releases it, and what is refused changes nothing |
//! | L4 | owners whose lease has ended hold and wait for nothing |
//! | L5 | a lock is granted as soon as it can be, in the order of the requests |
//! | L6 | an exclusive holder is the only holder |
//! | L7 | no deadlock lasts; older and younger owners wait for each other only as the policy permits; a victim holds and waits for nothing |

use std::collections::BTreeMap;

use qlab_kernel::Outcome;
use qlab_machines::lock::{self, Command, LockId, Locks, Mode, OwnerId, Policy, Token};
use qlab_machines::{Machine, Value};

use super::model::{Claim, Model, edges, leads};
use super::steps::{Step, owners_and_locks};

/// The law that was broken, and how.
pub(crate) type Violation = String;

fn law(holds: bool, broken: &str) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(broken.to_owned()) }
}

/// Executes these steps. Fails with the first law that is broken, or with the first difference from the model.
pub(crate) fn check_steps(steps: &[Step]) -> Result<(), Violation> {
    let (mut locks, mut model, mut laws) = (Locks::default(), Model::default(), Laws::default());
    for step in steps {
        let mut value = [0];
        match step.command(&model, locks.ticks(), &mut value) {
            None => locks = restored(&locks),
            Some(command) => {
                let before = locks.clone();
                let outcome = locks.apply(&command.to_bytes());
                laws.check(&Change { before: &before, command, outcome, after: &locks })?;
                let expected = model.run(command);
                law((outcome.status, outcome.number) == expected, "model: the outcome differs")?;
            }
        }
        compare(&locks, &model)?;
    }
    Ok(())
}

pub(crate) fn image(locks: &Locks) -> Vec<u8> {
    locks.capture().into_sections().iter().flat_map(|section| section.iter().copied()).collect()
}

pub(crate) fn restored(locks: &Locks) -> Locks {
    Locks::restore(locks.capture().into_sections().into_iter()).expect("a captured snapshot can be restored")
}

fn compare(locks: &Locks, model: &Model) -> Result<(), Violation> {
    law(locks.owners().collect::<Vec<_>>() == model.aborted(), "model: the owners differ")?;
    for (owner, lock) in owners_and_locks() {
        let Value { status, bytes } = locks.query(&Command::Wait { owner, lock }.to_bytes());
        let number = bytes.first_chunk().map_or(0, |number| u64::from_le_bytes(*number));
        law((status, number) == model.wait(owner, lock.0), "model: the state of a claim differs")?;
        let register = locks.register(lock).map(|register| (register.token.0, register.value.clone()));
        law(register == model.registers.get(&lock.0).cloned(), "model: a register differs")?;
    }
    Ok(())
}

/// A command, its outcome, and the service before and after it.
struct Change<'a> {
    before: &'a Locks,
    command: Command<'a>,
    outcome: Outcome,
    after: &'a Locks,
}

/// What an observer remembers.
#[derive(Default)]
struct Laws {
    policy: Policy,
    last_token: Token,
    /// The largest token that each register has seen.
    seen: BTreeMap<LockId, Token>,
}

impl Laws {
    fn check(&mut self, change: &Change<'_>) -> Result<(), Violation> {
        self.tokens(change)?;
        releases(change)?;
        owners(change.after)?;
        order(change)?;
        modes(change)?;
        if let (Command::Policy(policy), lock::SET) = (change.command, change.outcome.status) {
            self.policy = policy;
        }
        self.waiting(change.after)
    }

    fn tokens(&mut self, &Change { before, command, outcome, after }: &Change<'_>) -> Result<(), Violation> {
        let old = self.last_token;
        for (id, lock) in after.locks() {
            let known = before.lock(id).map_or(&[][..], |lock| lock.holders());
            for grant in lock.holders().iter().filter(|grant| !known.contains(grant)) {
                law(grant.token > old, "L1: a grant has an old token")?;
                self.last_token = self.last_token.max(grant.token);
            }
        }
        if let (Command::Write { register, token, .. }, lock::WRITTEN) = (command, outcome.status) {
            let seen = self.seen.entry(register).or_default();
            law(token >= *seen, "L1: a register accepted a write with an old token")?;
            *seen = token;
        }
        Ok(())
    }

    fn waiting(&self, after: &Locks) -> Result<(), Violation> {
        let claims: Vec<Claim> = after.locks().flat_map(|(id, lock)| claims(id, lock)).collect();
        for (owner, aborted) in after.owners() {
            let claims_nothing = claims.iter().all(|claim| claim.owner != owner.0);
            law(!aborted || claims_nothing, "L7: a victim keeps a claim")?;
        }
        let graph = edges(&claims);
        for (waiter, blocker) in &graph {
            law(!leads(&graph, *blocker, *waiter), "L7: owners wait for each other in a cycle")?;
            let allowed = match self.policy {
                Policy::Detect => true,
                Policy::WaitDie => waiter < blocker,
                Policy::WoundWait => waiter > blocker,
            };
            law(allowed, "L7: an owner waits although the policy forbids it by age")?;
        }
        Ok(())
    }
}

/// Holders and then waiters, in the order in which they came.
fn claims(id: LockId, lock: &lock::Lock) -> impl Iterator<Item = Claim> {
    let held = lock.holders().iter().map(move |grant| (grant.owner, lock.mode(), grant.token));
    let waiting = lock.waiters().map(|waiter| (waiter.owner, waiter.mode, Token(0)));
    held.chain(waiting).map(move |(owner, mode, token)| Claim {
        lock: id.0,
        owner: owner.0,
        mode,
        token: token.0,
    })
}

fn releases(&Change { before, command, outcome, after }: &Change<'_>) -> Result<(), Violation> {
    if let Command::Release { owner, lock, token } = command {
        let holders = before.lock(lock).map_or(&[][..], |lock| lock.holders());
        let held = holders.iter().any(|grant| grant.owner == owner && grant.token == token);
        law(
            held || outcome.status != lock::RELEASED,
            "L3: a grant was released by another owner or with another token",
        )?;
    }
    // Statuses of refusals begin here; a policy that is refused, a tick that is late: nothing changes.
    law(
        outcome.status < lock::TAKEN || outcome.status == lock::ABORTED || before == after,
        "L3: a refused command changed the state",
    )
}

fn owners(after: &Locks) -> Result<(), Violation> {
    let open: Vec<OwnerId> = after.owners().map(|(owner, _)| owner).collect();
    for (id, lock) in after.locks() {
        law(
            claims(id, lock).all(|claim| open.contains(&OwnerId(claim.owner))),
            "L4: an owner that is not open has a claim",
        )?;
    }
    Ok(())
}

fn order(&Change { before, command, after, .. }: &Change<'_>) -> Result<(), Violation> {
    for (id, lock) in after.locks() {
        let mut arrivals: Vec<u64> =
            before.lock(id).into_iter().flat_map(|lock| claims(id, lock)).map(|claim| claim.owner).collect();
        if let Command::Acquire { owner, .. } | Command::Try { owner, .. } = command {
            arrivals.push(owner.0);
        }
        let mut arrivals = arrivals.into_iter();
        let in_order = claims(id, lock).all(|claim| arrivals.any(|owner| owner == claim.owner));
        law(in_order, "L5: a claim overtook another")?;
        let first = lock.waiters().next();
        let could_be_granted =
            first.is_some_and(|first| lock.holders().is_empty() || !lock.mode().conflicts(first.mode));
        law(!could_be_granted, "L5: the first claim in the queue was not granted")?;
    }
    Ok(())
}

fn modes(&Change { before, after, .. }: &Change<'_>) -> Result<(), Violation> {
    for (id, lock) in after.locks() {
        let known = before.lock(id).filter(|lock| lock.mode() == Mode::Exclusive);
        let stayed =
            known.is_some_and(|known| known.holders().iter().any(|grant| lock.holders().contains(grant)));
        let alone = lock.mode() == Mode::Exclusive || stayed;
        law(
            !alone || lock.holders().len() == 1,
            "L6: another owner holds the lock together with an exclusive holder",
        )?;
    }
    Ok(())
}
