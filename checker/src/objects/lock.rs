//! Locks: a mutex that anyone may release, a lock that only its owner may release, and a lease with
//! fencing tokens.

use hashbrown::HashSet;
use serde_json::Value;

use super::{Effect, Observed, Specification};
use crate::history::Outcome;

pub(crate) struct Lock {
    /// True if only the owner may release it.
    pub(crate) is_owned: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct LockOp {
    pub(crate) acquires: bool,
    /// True if it answered `false`: it was impossible, and changed nothing.
    pub(crate) is_refused: bool,
    /// None if owners do not matter.
    pub(crate) owner: Option<String>,
}

impl Specification for Lock {
    /// The holder. The inner option is none if owners do not matter.
    type State = Option<Option<String>>;
    type Op = LockOp;

    fn initial(&self) -> Self::State {
        None
    }

    fn decode(&self, call: &Observed<'_>) -> Result<Option<LockOp>, String> {
        if call.outcome == Outcome::Fail {
            return Ok(None);
        }
        let acquires = match call.f {
            "acquire" | "lock" => true,
            "release" | "unlock" => false,
            _ => return Err("one of acquire, release".into()),
        };
        let owner = self.is_owned.then(|| match &call.argument {
            Value::Null => call.process.to_string(),
            owner => owner.to_string(),
        });
        let is_refused = call.outcome == Outcome::Ok && call.answer == false;
        Ok(Some(LockOp {
            acquires,
            is_refused,
            owner,
        }))
    }

    fn apply(&self, holder: &mut Self::State, op: &LockOp) -> bool {
        if op.is_refused && op.acquires {
            holder.is_some()
        } else if op.is_refused {
            holder.as_ref() != Some(&op.owner)
        } else if op.acquires {
            holder.replace(op.owner.clone()).is_none()
        } else {
            holder.take().is_some_and(|owner| owner == op.owner)
        }
    }

    fn effect(&self, op: &LockOp) -> Effect {
        if op.is_refused {
            Effect::Observes
        } else {
            Effect::Updates
        }
    }

    fn resets(&self, op: &LockOp) -> bool {
        op.acquires && !op.is_refused
    }

    /// An acquire is needed by a release of the same owner, and a release by an acquire. If both are of unknown outcome,
    /// the lock may as well stay free, unless somebody has found it held.
    fn needed_by(&self, known: &[&LockOp]) -> impl Fn(&LockOp) -> bool {
        let was_found_held = known.iter().any(|op| op.acquires && op.is_refused);
        let done = known.iter().filter(|op| !op.is_refused);
        let done: HashSet<_> = done.map(|op| (op.owner.as_deref(), op.acquires)).collect();
        move |op| was_found_held || done.contains(&(op.owner.as_deref(), !op.acquires))
    }

    fn anomaly(&self, op: &LockOp) -> Option<&'static str> {
        Some(if op.acquires {
            "held-twice"
        } else {
            "release-unheld"
        })
    }

    fn show(&self, holder: &Self::State) -> Value {
        Value::from(match holder {
            None => "free".to_owned(),
            Some(None) => "held".to_owned(),
            Some(Some(owner)) => format!("held by {owner}"),
        })
    }
}

/// A lease that may expire at any time. Each `acquire` returns a larger token than all before;
/// `renew` and `release` take a token and succeed until the next `acquire`.
pub(crate) struct Lease;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum LeaseOp {
    /// With the token that was returned.
    Acquire(u64),
    /// Renews or releases the lease of this token.
    Use(u64),
}

impl Specification for Lease {
    /// The latest token.
    type State = Option<u64>;
    type Op = LeaseOp;

    fn initial(&self) -> Option<u64> {
        None
    }

    fn decode(&self, call: &Observed<'_>) -> Result<Option<LeaseOp>, String> {
        let token = |value: &Value| {
            let token = value.as_u64().or_else(|| value.get("token")?.as_u64());
            token.ok_or_else(|| format!("{} with a token: an integer from 0", call.f))
        };
        match (call.f, call.outcome) {
            // An unknown outcome says nothing: nobody saw the token of the acquisition, and a lease
            // may expire instead of being released.
            (_, Outcome::Fail) | ("acquire" | "renew" | "release", Outcome::Info) => Ok(None),
            ("acquire", Outcome::Ok) => Ok(Some(LeaseOp::Acquire(token(&call.answer)?))),
            ("renew" | "release", Outcome::Ok) => Ok(Some(LeaseOp::Use(token(&call.argument)?))),
            _ => Err("one of acquire, renew, release".into()),
        }
    }

    fn apply(&self, latest: &mut Option<u64>, op: &LeaseOp) -> bool {
        match *op {
            LeaseOp::Acquire(token) => latest.replace(token) < Some(token),
            LeaseOp::Use(token) => *latest == Some(token),
        }
    }

    fn resets(&self, op: &LeaseOp) -> bool {
        matches!(op, LeaseOp::Acquire(_))
    }

    fn anomaly(&self, op: &LeaseOp) -> Option<&'static str> {
        Some(match op {
            LeaseOp::Acquire(_) => "token-order",
            LeaseOp::Use(_) => "fence-broken",
        })
    }

    fn show(&self, latest: &Option<u64>) -> Value {
        latest.map_or(Value::Null, Value::from)
    }
}
