//! Leases: locks that expire, with fencing tokens.
//!
//! A lease alone does not guarantee mutual exclusion, since its owner may be paused past the
//! expiry. The fencing token is the log index of the acquisition, so it only increases. The guarded
//! resource can reject requests with an older token than the latest it has seen.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::command::{Outcome, Refusal};
use super::{State, retain};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Lease {
    owner: String,
    pub(super) token: u64,
    ttl_ms: u64,
    deadline_ms: u64,
}

impl State {
    pub(super) fn acquire(
        &mut self,
        index: u64,
        name: Bytes,
        owner: String,
        ttl_ms: u64,
    ) -> Outcome {
        let mut token = index;
        if let Some(held) = self.leases.get(&name)
            && held.deadline_ms > self.clock_ms
        {
            if held.owner != owner {
                return Outcome::Refused(Refusal::LeaseHeld {
                    owner: held.owner.clone(),
                    remaining_ms: held.deadline_ms - self.clock_ms,
                });
            }
            token = held.token;
        }
        let deadline_ms = self.clock_ms.saturating_add(ttl_ms);
        let lease = Lease {
            owner,
            token,
            ttl_ms,
            deadline_ms,
        };
        self.leases.insert(name, lease);
        Outcome::Held { token, ttl_ms }
    }

    pub(super) fn renew(&mut self, name: &Bytes, owner: &str, token: u64) -> Outcome {
        let now_ms = self.clock_ms;
        match self.leases.get_mut(name) {
            Some(held) if held.is_held_by(owner, token, now_ms) => {
                held.deadline_ms = now_ms.saturating_add(held.ttl_ms);
                Outcome::Held {
                    token,
                    ttl_ms: held.ttl_ms,
                }
            }
            _ => Outcome::Refused(Refusal::LeaseLost),
        }
    }

    pub(super) fn release(&mut self, name: &Bytes, owner: &str, token: u64) -> Outcome {
        match self.leases.get(name) {
            Some(held) if held.is_held_by(owner, token, self.clock_ms) => {
                self.leases.remove(name);
                Outcome::Released
            }
            _ => Outcome::Refused(Refusal::LeaseLost),
        }
    }

    /// Frees the memory of expired leases. No answer changes: commands treat them as absent.
    pub(super) fn remove_expired_leases(&mut self) {
        retain(&mut self.leases, |_, held| held.deadline_ms > self.clock_ms);
    }
}

impl Lease {
    fn is_held_by(&self, owner: &str, token: u64, now_ms: u64) -> bool {
        self.owner == owner && self.token == token && self.deadline_ms > now_ms
    }
}
