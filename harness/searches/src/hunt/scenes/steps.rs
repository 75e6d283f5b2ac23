//! Reads from a rehearsal which steps each part took.

use std::collections::BTreeSet;
use std::ops::Range;

use ordeal_agent::{Call, Source};
use ordeal_playbook::{CallEvent, Until};
use serde::{Deserialize, Serialize};

use crate::timeline::{self, Timeline};

/// A class of calls to the disk or of messages, on one part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Step {
    pub(super) part: String,
    /// The value of `after`.
    pub(super) event: Until,
    /// The call, and the pattern of its file.
    pub(super) call: Option<(Call, String)>,
    /// True if the nodes do the same without the scene.
    pub(super) is_usual: bool,
    /// Its position among the steps of its part.
    pub(super) position: usize,
    /// The time from the beginning of the steps until this one.
    pub(super) after_ms: u64,
}

impl Step {
    /// The event as JSON with sorted keys. Shards divide the strikes by this text, so it must not change.
    pub(super) fn event_key(&self) -> String {
        let event = serde_json::to_value(&self.event);
        event.expect("an event is plain data").to_string()
    }
}

type Class<'a> = (String, &'a str);

fn class(step: &timeline::Step) -> Class<'_> {
    (Source::Call(step.call).to_string(), &step.pattern)
}

/// The calls of one part during the steps of a scene.
pub(super) struct Calls<'a> {
    own: Vec<&'a timeline::Step>,
    /// Those that any node made before.
    usual: BTreeSet<Class<'a>>,
    began_ns: i64,
}

impl<'a> Calls<'a> {
    /// `calm_ns` is the time in which the clients work and no node starts.
    pub(super) fn of(
        timeline: &'a Timeline,
        node: &str,
        calm_ns: &Range<i64>,
        began_ns: i64,
    ) -> Self {
        let steps = timeline.steps.iter();
        Calls {
            own: steps
                .clone()
                .filter(|it| it.time_ns >= began_ns && timeline.nodes[it.node] == node)
                .collect(),
            usual: steps
                .filter(|it| calm_ns.contains(&it.time_ns))
                .map(class)
                .collect(),
            began_ns,
        }
    }

    pub(super) fn has_new_files(&self) -> bool {
        self.own
            .iter()
            .any(|it| it.call == Call::Create && !self.usual.contains(&class(it)))
    }

    /// The first call of each class. A usual call is also a step where it first follows an unusual one, because there
    /// it stores something else. So is each second sync.
    pub(super) fn steps(&self, part: &str) -> Vec<Step> {
        let (mut steps, mut anchor) = (Vec::<Step>::new(), None::<CallEvent>);
        for call in &self.own {
            let plain = CallEvent::of(call.call, &call.pattern);
            let is_usual = self.usual.contains(&class(call));
            let second = (call.call == Call::Fsync).then(|| plain.clone().nth(2));
            let counted = [plain.clone()].into_iter().chain(second);
            let mut events = counted.map(|event| match anchor.clone().filter(|_| is_usual) {
                Some(first) => Until::from(first.then(event)),
                None => Until::from(event),
            });
            let Some(event) = events.find(|event| steps.iter().all(|it| it.event != *event)) else {
                continue;
            };
            if !is_usual && event == Until::from(plain.clone()) {
                anchor = Some(plain);
            }
            steps.push(Step {
                part: part.to_owned(),
                event,
                call: Some((call.call, call.pattern.clone())),
                is_usual: anchor.is_none(),
                position: steps.len(),
                after_ms: (call.time_ns - self.began_ns).unsigned_abs() / 1_000_000,
            });
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_usual_call_is_a_step_again_after_an_unusual_one() {
        use Call::{Create, Fsync, Write};
        let mut timeline = Timeline::default();
        timeline.nodes = vec!["n1".into()];
        let calls = [
            (Write, "log"),
            (Fsync, "log"),
            (Write, "log"),
            (Write, "log"),
            (Create, "snap"),
            (Fsync, "log"),
            (Fsync, "log"),
            (Fsync, "log"),
        ];
        for (time_ns, (call, file)) in (0..).zip(calls) {
            timeline.steps.push(timeline::Step {
                node: 0,
                change: 0,
                time_ns,
                call,
                pattern: file.into(),
            });
        }
        let calls = Calls::of(&timeline, "n1", &(0..2), 2);
        let events: Value = calls
            .steps("")
            .into_iter()
            .map(|it| json!(it.event))
            .collect();
        let after_snapshot = |then| json!({"create": "snap", "then": then});
        assert_eq!(
            events,
            json!([{"write": "log"}, {"create": "snap"}, after_snapshot(json!({"fsync": "log"})), after_snapshot(json!({"fsync": "log", "nth": 2}))])
        );
        assert!(calls.has_new_files() && !Calls::of(&timeline, "n1", &(0..2), 5).has_new_files());
    }
}
