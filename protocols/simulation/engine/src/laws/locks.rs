//! L1 … L7: the laws of the lock service. They check the state of every replica after every burst, and the locks that clients rely on.
//!
//! | law | meaning |
//! |---|---|
//! | L1 | A token belongs to one grant for ever. Later grants have larger tokens. The token of a register never decreases. |
//! | L2 | No two clients rely on conflicting claims at the same time, whatever their clocks show. |
//! | L3 | No client releases a lock that another client holds. |
//! | L4 | An expired owner claims no lock. |
//! | L5 | The first owner in a queue is blocked by a holder. |
//! | L6 | An exclusive holder is the only holder. |
//! | L7 | Waiting owners form no cycle. They wait only for owners that the policy permits by age. A victim claims no lock. |
//!
//! A victim of a deadlock may rely for a while on a lock that it has lost. Fencing tokens protect the resource in this case, so L2
//! does not apply to a victim until it has restarted. After the last fault no client renews its lease, and the simulation ends only when all owners have
//! expired. The tests of the state machine check that queues are served in order.

use std::collections::{BTreeMap, BTreeSet};

use qlab_kernel::{Index, Time};
use qlab_machines::Locks;
use qlab_machines::lock::{Lock, LockId, Mode, OwnerId, Policy, Token};

use super::{Verdict, broken};
use crate::client_answers::ClientNumber;
use crate::lock_clients::{Held, LockClient, LockEvent, LockRequest};

const L1: &str = "L1 fencing tokens are unique and only increase";
const L2: &str = "L2 no two clients rely on conflicting claims at the same time";
const L3: &str = "L3 clients release only their own locks";
const L4: &str = "L4 expired owners claim no locks";
const L5: &str = "L5 the first owner in a queue is blocked by a holder";
const L6: &str = "L6 an exclusive holder is the only holder";
const L7: &str = "L7 waiting owners form no cycle, and victims claim no locks";

/// What the laws remember between bursts.
#[derive(Debug, Default)]
pub(crate) struct LockLaws {
    /// Lock and owner of each token.
    grants: BTreeMap<Token, (LockId, OwnerId)>,
    /// Locks that were ever held.
    granted: BTreeSet<LockId>,
    /// The token of each register, in the newest state seen.
    registers: BTreeMap<LockId, (Index, Token)>,
    /// Victims whose clients have not heard of their restart.
    victims: BTreeSet<OwnerId>,
    /// The index of the newest state seen.
    newest: Index,
    /// Grants reported to clients, in order.
    reported: Vec<(LockId, Token)>,
    /// The largest token of each lock in `reported`.
    largest_reported: BTreeMap<LockId, Token>,
    /// The value of `largest_reported` when a client asked for a lock.
    asked: BTreeMap<(ClientNumber, LockId), Token>,
    answers: u64,
}

impl LockLaws {
    /// Grants reported to clients.
    pub(crate) fn seen(&self) -> &[(LockId, Token)] {
        &self.reported
    }

    /// Number of requests answered.
    pub(crate) const fn answers(&self) -> u64 {
        self.answers
    }

    /// Checks the state after a burst, before the output of the burst leaves the process.
    pub(crate) fn after_burst(&mut self, index: Index, locks: &Locks) -> Verdict {
        let owners: BTreeMap<OwnerId, bool> = locks.owners().collect();
        if index > self.newest {
            self.newest = index;
            self.victims.extend(owners.iter().filter(|(_, aborted)| **aborted).map(|(owner, _)| *owner));
        }
        for (id, lock) in locks.locks() {
            self.tokens(id, lock)?;
            claims(id, lock, &owners)?;
            modes(id, lock)?;
        }
        for id in self.granted.clone() {
            self.register(index, id, locks)?;
        }
        owners.keys().try_for_each(|owner| waiting(*owner, locks))
    }

    /// A client sends a request.
    pub(crate) fn asked(&mut self, client: ClientNumber, lock_request: Option<LockRequest>) {
        if let Some(LockRequest::Acquire(lock, _) | LockRequest::Try(lock, _)) = lock_request {
            let largest = self.largest_reported.get(&lock).copied().unwrap_or_default();
            self.asked.insert((client, lock), largest);
        }
    }

    /// A client received an answer.
    pub(crate) fn answered(
        &mut self,
        now: Time,
        client: ClientNumber,
        lock_event: LockEvent,
        lock_clients: &[LockClient],
    ) -> Verdict {
        self.answers += 1;
        match lock_event {
            LockEvent::Granted(lock, held) => {
                self.granted(client, lock, held.token)?;
                self.check_holders(now, lock, lock_clients)
            }
            LockEvent::Stolen(lock, token) => broken(
                L3,
                format!("client {client} released lock {lock} with token {token} of another client"),
            ),
            LockEvent::Restarted(owner) => {
                self.victims.remove(&owner);
                Ok(())
            }
            LockEvent::Nothing
            | LockEvent::Written(..)
            | LockEvent::Fenced
            | LockEvent::Aborted
            | LockEvent::Expired => Ok(()),
        }
    }

    fn granted(&mut self, client: ClientNumber, lock: LockId, token: Token) -> Verdict {
        if self.reported.contains(&(lock, token)) {
            return Ok(());
        }
        self.reported.push((lock, token));
        let before = self.asked.get(&(client, lock)).copied().unwrap_or_default();
        if token <= before {
            broken(
                L1,
                format!(
                    "lock {lock} was granted with token {token}, but {before} was reported before the request"
                ),
            )?;
        }
        let largest = self.largest_reported.entry(lock).or_default();
        *largest = token.max(*largest);
        Ok(())
    }

    fn check_holders(&self, now: Time, lock: LockId, lock_clients: &[LockClient]) -> Verdict {
        let relied_on = |lock_client: &LockClient| {
            let owner = lock_client.owner().filter(|owner| !self.victims.contains(owner))?;
            Some((owner, lock_client.held_lock(now, lock)?))
        };
        let holders: Vec<(OwnerId, Held)> = lock_clients.iter().filter_map(relied_on).collect();
        let alone = holders.iter().find(|(_, held)| held.mode == Mode::Exclusive);
        match alone {
            Some((owner, _)) if holders.len() > 1 => broken(
                L2,
                format!("{owner} relies on the exclusive lock {lock}, but its holders are {holders:?}"),
            ),
            _ => Ok(()),
        }
    }

    fn tokens(&mut self, id: LockId, lock: &Lock) -> Verdict {
        self.granted.insert(id);
        for grant in lock.holders() {
            let known = *self.grants.entry(grant.token).or_insert((id, grant.owner));
            if known != (id, grant.owner) {
                let (other, owner) = known;
                return broken(
                    L1,
                    format!(
                        "token {} belongs to {owner} for lock {other} and to {} for lock {id}",
                        grant.token, grant.owner
                    ),
                );
            }
        }
        Ok(())
    }

    fn register(&mut self, index: Index, id: LockId, locks: &Locks) -> Verdict {
        let token = locks.register(id).map_or(Token(0), |register| register.token);
        let (seen, newest) = self.registers.entry(id).or_insert((index, token));
        let decreased = if index >= *seen { token < *newest } else { token > *newest };
        if decreased {
            return broken(
                L1,
                format!("register {id} has {newest} after entry {seen} and {token} after {index}"),
            );
        }
        if index > *seen {
            (*seen, *newest) = (index, token);
        }
        Ok(())
    }
}

fn claims(id: LockId, lock: &Lock, owners: &BTreeMap<OwnerId, bool>) -> Verdict {
    let holders = lock.holders().iter().map(|grant| grant.owner);
    for owner in holders.chain(lock.waiters().map(|waiter| waiter.owner)) {
        match owners.get(&owner) {
            None => broken(L4, format!("the expired owner {owner} claims lock {id}"))?,
            Some(true) => broken(L7, format!("the victim {owner} claims lock {id}"))?,
            Some(false) => {}
        }
    }
    Ok(())
}

fn modes(id: LockId, lock: &Lock) -> Verdict {
    if lock.mode() == Mode::Exclusive && lock.holders().len() > 1 {
        return broken(L6, format!("lock {id} is held exclusively by {:?}", lock.holders()));
    }
    let first = lock.waiters().next();
    let could_hold =
        first.is_some_and(|first| lock.holders().is_empty() || !lock.mode().conflicts(first.mode));
    if could_hold {
        return broken(L5, format!("{first:?} waits for lock {id}, which it could hold"));
    }
    Ok(())
}

fn waiting(owner: OwnerId, locks: &Locks) -> Verdict {
    let mut reached = BTreeSet::new();
    let mut next: Vec<OwnerId> = locks.waits_for(owner).collect();
    for blocker in &next {
        let allowed = match locks.policy() {
            Policy::Detect => true,
            Policy::WaitDie => owner < *blocker,
            Policy::WoundWait => owner > *blocker,
        };
        if !allowed {
            return broken(L7, format!("{owner} waits for {blocker}, which the policy forbids by age"));
        }
    }
    while let Some(blocker) = next.pop() {
        if blocker == owner {
            return broken(L7, format!("{owner} waits for itself through {reached:?}"));
        }
        if reached.insert(blocker) {
            next.extend(locks.waits_for(blocker));
        }
    }
    Ok(())
}
