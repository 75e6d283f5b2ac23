//! The sentences about faults, for the terminal, the pages, Markdown and issues alike. No code reads them back.

use std::fmt;

use ordeal_nemesis::{Call, Fault, Loss, Matched, Source};

use super::{FaultRecord, Leadership, Trigger};

/// The most losses that a description names.
const LOSSES_NAMED: usize = 2;

/// A title names at most this many kinds of faults.
const KINDS_NAMED: usize = 3;

/// The end of a title, such as `after a pause and a kill`. `is_on_leader` is true if all these faults were aimed at the leader.
pub fn occasion(kinds: &[&str], is_on_leader: bool) -> String {
    let nouns: Vec<&str> = kinds.iter().map(|kind| noun(kind)).collect();
    match (kinds, &nouns[..]) {
        (["partition"], _) if is_on_leader => "after the leader is cut off".into(),
        (["kill"], _) if is_on_leader => "after the leader is killed".into(),
        (["pause"], _) if is_on_leader => "after the leader is paused".into(),
        (_, []) => "without faults".into(),
        (_, [only]) if is_on_leader => format!("after {only} on the leader"),
        (_, [only]) => format!("after {only}"),
        _ if kinds.len() > KINDS_NAMED => format!("after {} kinds of faults", kinds.len()),
        (_, [others @ .., last]) => format!("after {} and {last}", others.join(", ")),
    }
}

fn noun(kind: &str) -> &str {
    match kind {
        "kill" => "a kill",
        "stop" => "a restart",
        "pause" => "a pause",
        "restart" => "a rolling restart",
        "upgrade" => "an upgrade",
        "slow" => "a slowdown",
        "busy" => "CPU load",
        "memory" => "memory pressure",
        "partition" => "a partition",
        "loss" => "packet loss",
        "delay" => "packet delay",
        "reorder" => "reordered packets",
        "duplicate" => "duplicated packets",
        "rate" => "a bandwidth limit",
        "corrupt" => "corrupted packets",
        "message" => "a message fault",
        "client" => "a client connection fault",
        "ballast" => "unchecked writes",
        "silence" => "silent clients",
        "full-disk" => "a full disk",
        "power-cut" => "a power cut",
        "reboot" => "a reboot",
        "disk" => "a disk fault",
        "damage" => "file corruption",
        "clock" => "clock skew",
        "command" => "a custom fault",
        "chore" => "a maintenance task",
        "membership" => "a membership change",
        "manual" => "a manual step",
        super::BY_HAND => "an operator's command",
        other => other,
    }
}

impl FaultRecord {
    /// All that is known of the turn: `n1 killed; after n1 logged "elected"`.
    pub fn description(&self) -> String {
        if self.stored_description.is_empty() {
            self.clauses().join("; ")
        } else {
            self.stored_description.clone()
        }
    }

    /// What was done, followed by each effect and by its moment.
    pub fn clauses(&self) -> Vec<String> {
        let mut clauses = vec![match self.survivors.join(" ").as_str() {
            "" => self.action.clone(),
            nodes => format!("{}, but the server on {nodes} went on", self.action),
        }];
        clauses.extend(self.losses_in_words());
        clauses.extend_from_slice(&self.remarks);
        clauses.extend(self.trigger.iter().map(|it| format!("after {it}")));
        clauses.extend(self.affected.map(|count| {
            let unit = Fault::properties_of(&self.kind).affected_unit;
            let others = self.unrelated_packets;
            let others = others.map(|it| format!(" of the system, {it} of other programs"));
            format!("{unit} affected: {count}{}", others.unwrap_or_default())
        }));
        clauses.extend(self.leadership.iter().map(Leadership::to_string));
        clauses
    }

    /// The largest losses: `n1 lost 9 bytes of /data/log`.
    pub fn losses_in_words(&self) -> impl Iterator<Item = String> {
        let largest = self.losses.iter().take(LOSSES_NAMED);
        largest.map(|Loss { node, file, bytes }| {
            let unit = if *bytes == 1 { "byte" } else { "bytes" };
            format!("{node} lost {bytes} {unit} of {file}")
        })
    }
}

impl Trigger {
    /// Without the playbook's patterns, and with only the message of a log line in JSON. None unless the fault
    /// struck at a log line or at a call.
    pub fn briefly(&self) -> Option<String> {
        let shown = self
            .matched
            .iter()
            .filter(|it| it.source != Source::Message);
        let events: Vec<String> = shown.map(|it| event(it.source, message(it))).collect();
        (!events.is_empty()).then(|| format!("{} {}", self.node, events.join(", and then ")))
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let events = self.matched.iter().map(|it| event(it.source, &it.subject));
        let events = events.collect::<Vec<_>>().join(", and then ");
        match (&self.node, &self.condition) {
            (node, Some(condition)) if events.is_empty() => write!(f, "{node} had {condition}"),
            (node, Some(condition)) => write!(f, "{node} {events} ({condition})"),
            (node, None) => write!(f, "{node} {events}"),
        }
    }
}

fn event(source: Source, subject: &str) -> String {
    match source {
        Source::Log => format!("logged {subject:?}"),
        Source::Message => "had a matching message in transit".into(),
        Source::MidWrite => format!("was in the middle of a write to {subject:?}"),
        Source::Call(Call::Fsync) => format!("began to sync {subject:?}"),
        Source::Call(_) => format!("began to {source} {subject:?}"),
    }
}

/// The message of a log line in JSON, which may be cut off. Any other subject stays whole.
fn message(Matched { source, subject }: &Matched) -> &str {
    let field = regex_lite::Regex::new(r#"^\{.*?"@?(?:msg|message)":\s*"([^"\\]+)"#);
    let found = field.expect("a valid pattern").captures(subject);
    let found = found.filter(|_| *source == Source::Log);
    found
        .and_then(|it| it.get(1))
        .map_or(subject, |it| it.as_str())
}

impl fmt::Display for Leadership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Leadership { before, after, .. } = self;
        if self.moved {
            write!(
                f,
                "the leadership moved from {before} to {}",
                after.join(" ")
            )?;
            match self.contested_ns {
                Some(ns) => write!(
                    f,
                    ", but {before} also claimed to lead for {:.1} s",
                    ns as f64 / 1e9
                ),
                None => Ok(()),
            }
        } else if after.is_empty() {
            f.write_str("no node reported a leader at the end")
        } else {
            write!(f, "the leadership did not move from {before}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_json_is_told_by_its_message() {
        let matched = [
            (
                Source::Log,
                r#"{"level":"info","msg":"applying snapshot","index":10"#,
            ),
            (Source::Call(Call::Fsync), "/db/wal"),
        ];
        let trigger = Trigger {
            node: "n3".into(),
            matched: matched
                .map(|(source, it)| Matched {
                    source,
                    subject: it.into(),
                })
                .into(),
            condition: Some("fsync number 2 of `*`".into()),
        };
        assert_eq!(
            trigger.briefly().unwrap(),
            r#"n3 logged "applying snapshot", and then began to sync "/db/wal""#
        );
    }

    #[test]
    fn a_title_has_words_for_every_kind_of_fault() {
        for kind in Fault::KINDS {
            assert_ne!(noun(kind), *kind);
        }
        for (kinds, is_on_leader, words) in [
            (&[][..], true, "without faults"),
            (&["partition"], true, "after the leader is cut off"),
            (&["partition"], false, "after a partition"),
            (
                &["disk", "kill", "loss"],
                true,
                "after a disk fault, a kill and packet loss",
            ),
            (
                &["disk", "kill", "loss", "stop"],
                false,
                "after 4 kinds of faults",
            ),
        ] {
            assert_eq!(occasion(kinds, is_on_leader), words);
        }
    }
}
