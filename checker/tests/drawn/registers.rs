//! The levels of registers that have no single order, by trying every outcome of the calls that timed out, and
//! every source of each read.

use serde_json::Value;

use crate::references::simulation::Call;

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Read,
    /// It read any value but this one.
    Differs,
    Write,
}

/// A read or a write. A `cas` has both.
struct Access<'a> {
    call: &'a Call,
    kind: Kind,
    value: &'a Value,
    /// True if it timed out and its client went on.
    is_detached: bool,
}

fn accesses<'a>(call: &'a Call, all: &[Call]) -> Vec<Access<'a>> {
    use Kind::{Differs, Read, Write};
    let (argument, answer) = (&call.argument, call.is_ok().then_some(&call.answer));
    let read = answer.map(|it| (Read, if *it == "" { &Value::Null } else { it }));
    let parts = match (call.f, answer.and_then(Value::as_bool)) {
        ("read" | "get", _) => [read, None],
        ("swap", _) => [read, Some((Write, argument))],
        ("cas", Some(false)) => [Some((Differs, &argument[0])), None],
        ("cas", _) => [Some((Read, &argument[0])), Some((Write, &argument[1]))],
        ("delete", Some(false)) => [Some((Read, argument)), None],
        (_, found) => [found.map(|_| (Differs, argument)), Some((Write, argument))],
    };
    let is_detached = !call.is_ok()
        && all
            .iter()
            .any(|it| it.process == call.process && it.invoked > call.invoked);
    parts
        .into_iter()
        .flatten()
        .map(|(kind, value)| Access {
            call,
            kind,
            value,
            is_detached,
        })
        .collect()
}

pub(super) fn holds(calls: &[Call], level: &str) -> bool {
    let mut choices: Vec<Vec<&Call>> = vec![Vec::new()];
    for call in calls.iter().filter(|it| it.may_have_happened()) {
        let without = if call.is_ok() {
            Vec::new()
        } else {
            choices.clone()
        };
        choices = choices
            .into_iter()
            .map(|it| [it, vec![call]].concat())
            .chain(without)
            .collect();
    }
    choices.iter().any(|happened| {
        let all = happened.iter().flat_map(|it| accesses(it, calls));
        let all: Vec<Access> = all
            .filter(|it| it.kind != Kind::Differs || level == "regular")
            .collect();
        Execution {
            all: &all,
            versions: Vec::new(),
        }
        .can_satisfy(level)
    })
}

struct Execution<'a> {
    all: &'a [Access<'a>],
    /// For each access, the write that it is or reads. None is the initial value.
    versions: Vec<Option<usize>>,
}

type Relation<'a> = &'a dyn Fn(usize, usize) -> bool;

impl Execution<'_> {
    fn can_satisfy(&mut self, level: &str) -> bool {
        let (all, at) = (self.all, self.versions.len());
        let Some(access) = all.get(at) else {
            return match level {
                "regular" => self.is_regular(),
                "causal" => self.is_causal(),
                "PRAM" => all
                    .iter()
                    .all(|it| self.guarantees(level, Some(it.call.process))),
                _ => self.guarantees(level, None),
            };
        };
        let writes: Vec<usize> = self.writes(at).collect();
        writes.into_iter().map(Some).chain([None]).any(|version| {
            let is_same = version.map_or(&Value::Null, |it| all[it].value) == access.value;
            self.versions.truncate(at);
            self.versions.push(version);
            let fits = if access.kind == Kind::Write {
                version == Some(at)
            } else {
                is_same == (access.kind == Kind::Read)
            };
            fits && self.can_satisfy(level)
        })
    }

    /// The writes to the key of an access.
    fn writes(&self, of: usize) -> impl Iterator<Item = usize> {
        (0..self.all.len())
            .filter(move |&it| !self.is_read(it) && self.all[it].call.key == self.all[of].call.key)
    }

    fn is_read(&self, at: usize) -> bool {
        self.all[at].kind != Kind::Write
    }

    fn reads(&self, write: usize, read: usize) -> bool {
        write != read && self.versions[read] == Some(write)
    }

    fn is_same_call(&self, read: usize, write: usize) -> bool {
        read < write && self.all[read].call.invoked == self.all[write].call.invoked
    }

    fn is_earlier(&self, a: usize, b: usize) -> bool {
        let [one, other] = [a, b].map(|it| self.all[it].call);
        self.is_same_call(a, b) || (one.process == other.process && one.ended() < other.invoked)
    }

    fn any(&self, holds: impl Fn(usize) -> bool) -> bool {
        (0..self.all.len()).any(holds)
    }

    /// For each access, the bits of those that it leads to.
    fn closure(&self, relation: Relation) -> Vec<u32> {
        let all = || 0..self.all.len();
        let mut reached: Vec<u32> = all()
            .map(|a| all().map(|b| u32::from(relation(a, b)) << b).sum())
            .collect();
        for (via, from) in all().flat_map(|via| all().map(move |from| (via, from))) {
            reached[from] |= reached[via] * (reached[from] >> via & 1);
        }
        reached
    }

    fn is_acyclic(&self, relation: Relation) -> bool {
        let reached = self.closure(relation);
        !self.any(|it| reached[it] >> it & 1 == 1)
    }

    /// True if some order extends `known`, and has no access before a write of its key that it must see.
    fn has_order(&self, known: Relation, must_see: Relation) -> bool {
        let pairs =
            (0..self.all.len()).flat_map(|at| self.writes(at).map(move |write| (write, at)));
        let pairs: Vec<_> = pairs
            .filter(|it| must_see(it.0, it.1))
            .map(|it| (it.0, self.versions[it.1]))
            .collect();
        pairs.iter().all(|it| it.1.is_some())
            && self.is_acyclic(&|a, b| known(a, b) || (a != b && pairs.contains(&(a, Some(b)))))
    }

    fn is_regular(&self) -> bool {
        let precedes = |a: usize, b: usize| self.all[a].call.ended() < self.all[b].call.invoked;
        let is_stale = |read: usize| {
            self.writes(read).any(|it| {
                precedes(it, read) && self.versions[read].is_none_or(|source| precedes(source, it))
            })
        };
        self.is_acyclic(&|a, b| precedes(a, b) || self.reads(a, b) || self.is_same_call(a, b))
            && !self.any(|it| self.is_read(it) && is_stale(it))
    }

    fn is_causal(&self) -> bool {
        let reached = self.closure(&|a, b| self.is_earlier(a, b) || self.reads(a, b));
        let causes = |a: usize, b: usize| reached[a] >> b & 1 == 1;
        self.has_order(&causes, &causes)
    }

    fn is_in_session(&self, a: usize, b: usize) -> bool {
        self.is_same_call(a, b) || (self.is_earlier(a, b) && !self.all[b].is_detached)
    }

    fn must_see(&self, level: &str, write: usize, at: usize) -> bool {
        let observed = |a, b| self.any(|it| self.reads(a, it) && self.is_in_session(it, b));
        let is_via = |before: Relation| {
            if self.is_read(at) {
                self.any(|it| (self.reads(it, at) || observed(it, at)) && before(write, it))
            } else {
                before(write, at)
            }
        };
        match level {
            "read-your-writes" => self.is_in_session(write, at),
            "monotonic-reads" => self.is_read(at) && observed(write, at),
            "monotonic-writes" => is_via(&|a, b| self.is_in_session(a, b)),
            "writes-follow-reads" => is_via(&observed),
            _ => ["read-your-writes", "monotonic-reads", "monotonic-writes"]
                .iter()
                .any(|it| self.must_see(it, write, at)),
        }
    }

    fn guarantees(&self, level: &str, reader: Option<u32>) -> bool {
        let counts = |at: usize| {
            !self.is_read(at) || reader.is_none_or(|it| it == self.all[at].call.process)
        };
        !self.any(|read| self.versions[read].is_some_and(|it| self.is_in_session(read, it)))
            && self.has_order(
                &|a, b| self.reads(a, b) || self.is_same_call(a, b),
                &|write, at| counts(at) && self.must_see(level, write, at),
            )
    }
}
