//! Watches: clients write and delete keys, and follow their changes.
//!
//! Each client has a position in each key: the revision up to which it has received the changes. Now
//! and then it reconnects, and resumes at its position, before it, at the last compaction, or at the
//! newest revision that any client knows, which its own node may not have yet.
//! If the changes after its position were
//! compacted, it reads the key and continues from there.

use std::collections::VecDeque;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::answer::{Format, is_list_of, is_number_or_null};
use super::shared::Shared;
use super::{GeneratorContext, Workload};
use crate::generator::{CatchUp, Completion, Generator, Invocation, Keys, Mix, Unique};

/// One of this many watches reconnects.
const WATCHES_PER_RECONNECT: u32 = 10;

/// Rewinds and compactions choose from the revisions of this many events.
const RECENT_MAX: usize = 16;

pub(super) const WATCH: Workload = Workload {
    name: "watch",
    about: "Keys are written, deleted and watched. Watchers must get every change in order, once.",
    model: "watch",
    keys: 2,
    initial: "null",
    operations: &[
        ("write", 45, Some(REVISION)),
        ("delete", 10, Some(REVISION_OR_NULL)),
        ("watch", 42, Some(EVENTS)),
        ("read", 2, Some(SNAPSHOT)),
        ("compact", 1, None),
    ],
    reads: &["watch", "read"],
    // Somebody else may have compacted further.
    may_fail: &["compact"],
    conditional: &["compact"],
    optional: &["delete", "compact"],
    settings: &["converge"],
    generator: |context| Box::new(Watches::new(context)),
    trial: |context| {
        let trial = if has_watches(context) {
            Invocation::new("watch", json!({"after": 0}))
        } else {
            Invocation::new("read", ())
        };
        Some(trial.on(context.unused_key().into()))
    },
    ..Workload::DEFAULT
};

const REVISION: Format = Format {
    text: "the revision: a number",
    example: "4",
    accepts: |_, it| it.is_i64(),
};

const REVISION_OR_NULL: Format = Format {
    text: "the revision: a number or null",
    example: "6",
    accepts: |_, it| is_number_or_null(it),
};

const EVENTS: Format = Format {
    text: "a list of [revision, value], with the value null for a delete",
    example: "[[4, 1], [6, null]]",
    accepts: |_, it| is_list_of(it, is_versioned),
};

const SNAPSHOT: Format = Format {
    text: "the current [revision, value], with the value null if there is none",
    example: "[4, 1]",
    accepts: |_, it| is_versioned(it),
};

fn is_versioned(value: &Value) -> bool {
    let pair = value.as_array().map(Vec::as_slice);
    matches!(pair, Some([revision, value]) if revision.is_i64() && is_number_or_null(value))
}

fn has_watches(context: GeneratorContext<'_>) -> bool {
    context.read_only || context.load.kind.needs(context.load).any(|f| f == "watch")
}

#[derive(Debug)]
struct Watches {
    random: ChaCha8Rng,
    mix: Mix,
    keys: Keys,
    values: Unique,
    shared: Shared,
    converge: Duration,
    /// One for each key. Empty if the mix has no watches.
    watchers: Vec<Watcher>,
    /// The key of the last operation.
    at: usize,
}

/// A client's watch of one key.
#[derive(Debug, Clone, Default)]
struct Watcher {
    position: i64,
    /// The revisions of the last events.
    recent: VecDeque<i64>,
    /// True if the changes after its position are gone.
    is_compacted: bool,
    /// While it catches up: since when its watches have succeeded without an event.
    idle_since: Option<Duration>,
    /// True while it catches up, unless other client hosts have written, too.
    knows_all_writes: bool,
    is_done: bool,
}

impl Watches {
    fn new(context: GeneratorContext<'_>) -> Watches {
        let (keys, load) = (context.keys(), context.load);
        let watches = has_watches(context);
        Watches {
            random: context.random(),
            mix: context.mix(),
            values: Unique::new(context.slot),
            shared: context.shared.clone(),
            converge: load.converge(),
            watchers: vec![Watcher::default(); if watches { keys.count() } else { 0 }],
            keys,
            at: 0,
        }
    }

    fn invocation(&self, f: &'static str, value: impl Into<Value>) -> Invocation {
        Invocation::new(f, value).on(self.keys.name(self.at))
    }

    fn newest(&self) -> i64 {
        self.shared.revisions(&self.keys.name(self.at)).changed
    }

    fn recent_revision(&mut self) -> i64 {
        match self.watchers.get(self.at).map(|it| &it.recent) {
            Some(recent) if !recent.is_empty() => recent[self.random.random_range(0..recent.len())],
            _ => self.newest(),
        }
    }

    fn watch(&mut self) -> Invocation {
        let watcher = &self.watchers[self.at];
        let position = watcher.position;
        if watcher.is_compacted {
            return self.invocation("read", ());
        }
        if !self.random.random_ratio(1, WATCHES_PER_RECONNECT) {
            return self.invocation("watch", json!({"after": position}));
        }
        let compacted = self.shared.revisions(&self.keys.name(self.at)).compacted;
        let after = match self.random.random_range(0..5) {
            0 => (self.recent_revision() - 1).max(0),
            1 => self.newest(),
            // The oldest change that a compaction must keep.
            2 if compacted > 0 => compacted - 1,
            _ => position,
        };
        self.watchers[self.at].position = after;
        self.invocation("watch", json!({"after": after, "reconnect": true}))
    }
}

impl Generator for Watches {
    fn next(&mut self) -> Option<Invocation> {
        let f = self.mix.choose(&mut self.random);
        self.at = self.keys.choose(&mut self.random);
        let value: Value = match f {
            "watch" => return Some(self.watch()),
            "write" => self.values.take().into(),
            "compact" => self.recent_revision().max(1).into(),
            _ => Value::Null,
        };
        Some(self.invocation(f, value))
    }

    fn completed(&mut self, invocation: &Invocation, completion: Completion<'_>) {
        let f = invocation.f.as_ref();
        if let (Completion::Ok(answer), "write" | "delete") = (completion, f)
            && let Some(revision) = answer.as_i64()
        {
            self.shared.note_change(self.keys.name(self.at), revision);
        }
        if let (Completion::Ok(_), "compact") = (completion, f) {
            let revision = invocation.value.as_i64().unwrap_or_default();
            self.shared
                .note_compaction(self.keys.name(self.at), revision);
        }
        let newest = self.newest();
        let Some(watcher) = self.watchers.get_mut(self.at) else {
            return;
        };
        match (completion, f) {
            (Completion::Ok(answer), "read") if watcher.is_compacted => {
                watcher.position = answer[0].as_i64().unwrap_or(watcher.position);
                watcher.is_compacted = false;
            }
            (Completion::Ok(answer), "watch") => watcher.receive(&invocation.value, answer, newest),
            _ => watcher.idle_since = None,
        }
    }

    fn failed_with(&mut self, invocation: &Invocation, error: &str) {
        if invocation.f == "watch" && error == "compacted" {
            self.watchers[self.at].is_compacted = true;
        }
    }

    fn catch_up(&mut self, stage: CatchUp) -> Option<Invocation> {
        for watcher in self.watchers.iter_mut().filter(|_| stage.begins) {
            (watcher.is_done, watcher.idle_since) = (false, None);
        }
        let count = self.watchers.len();
        let mut in_turn = (1..=count).map(|step| (self.at + step) % count);
        self.at = in_turn.find(|at| !self.watchers[*at].is_done)?;
        let watcher = &mut self.watchers[self.at];
        if watcher.is_compacted {
            return Some(self.invocation("read", ()));
        }
        watcher.knows_all_writes = stage.knows_all_writes;
        let mut value = json!({"after": watcher.position, "final": true});
        match watcher.idle_since {
            Some(since) if stage.elapsed >= since + self.converge => value["overdue"] = true.into(),
            Some(_) => {}
            None => watcher.idle_since = Some(stage.elapsed),
        }
        Some(self.invocation("watch", value))
    }
}

impl Watcher {
    /// `newest` is the revision of the last acknowledged change that this host knows of.
    fn receive(&mut self, argument: &Value, events: &Value, newest: i64) {
        let events = events.as_array().map_or(&[][..], Vec::as_slice);
        for revision in events.iter().filter_map(|event| event[0].as_i64()) {
            self.position = self.position.max(revision);
            if self.recent.len() == RECENT_MAX {
                self.recent.pop_front();
            }
            self.recent.push_back(revision);
            self.idle_since = None;
        }
        let has_all = self.knows_all_writes && self.position >= newest;
        self.is_done = has_all || (events.is_empty() && argument["overdue"] == true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generator::Slot;
    use crate::workload::Load;

    /// A watcher of one key, whose last change has the revision 9.
    fn watcher() -> Watches {
        let load = json!({"kind": "watch", "keys": 1, "converge": "5s"});
        let load: Load = serde_json::from_value(load).unwrap();
        let watches = Watches::new(GeneratorContext {
            load: &load,
            number: 0,
            slot: Slot { number: 0, of: 1 },
            seed: 1,
            read_only: false,
            shared: &Shared::default(),
        });
        watches.shared.note_change("k0".into(), 9);
        watches
    }

    /// Answers the next operation at a second of the catch-up, and returns it.
    fn step(watches: &mut Watches, second: u64, answer: Result<Value, &str>) -> Option<Invocation> {
        let invocation = watches.catch_up(CatchUp {
            begins: false,
            elapsed: Duration::from_secs(second),
            knows_all_writes: true,
        })?;
        match answer {
            Ok(answer) => watches.completed(&invocation, Completion::Ok(&answer)),
            Err(error) => {
                watches.completed(&invocation, Completion::Fail);
                watches.failed_with(&invocation, error);
            }
        }
        Some(invocation)
    }

    #[test]
    fn a_watcher_is_overdue_only_after_it_was_idle_for_the_time_to_converge() {
        let mut watches = watcher();
        for (second, answer, is_overdue) in [
            (0, Ok(json!([])), false),
            (4, Ok(json!([[3, 1]])), false),
            (6, Ok(json!([])), false),
            (10, Err("timeout"), false),
            (20, Ok(json!([])), false),
            (25, Ok(json!([])), true),
        ] {
            let watch = step(&mut watches, second, answer).unwrap();
            assert_eq!(watch.value["overdue"] == true, is_overdue, "{second}");
        }
        assert_eq!(step(&mut watches, 26, Ok(json!([]))), None);
    }

    #[test]
    fn a_watcher_that_has_caught_up_once_does_so_again() {
        let mut watches = watcher();
        step(&mut watches, 0, Ok(json!([[9, 1]])));
        assert_eq!(step(&mut watches, 0, Ok(json!([]))), None);
        watches.shared.note_change("k0".into(), 12);
        let again = watches.catch_up(CatchUp {
            begins: true,
            elapsed: Duration::ZERO,
            knows_all_writes: true,
        });
        assert_eq!(again.unwrap().value, json!({"after": 9, "final": true}));
    }

    #[test]
    fn after_a_compaction_a_watcher_reads_and_continues_from_there() {
        let mut watches = watcher();
        step(&mut watches, 0, Err("compacted"));
        assert_eq!(step(&mut watches, 0, Ok(json!([7, 1]))).unwrap().f, "read");
        let watch = step(&mut watches, 0, Ok(json!([[9, 2]]))).unwrap();
        assert_eq!(watch.value["after"], 7);
        assert_eq!(step(&mut watches, 0, Ok(json!([]))), None);
    }
}
