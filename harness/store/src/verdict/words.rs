//! The sentences about a fault, for the terminal, the pages, Markdown and issues alike. No code reads them back.

use std::fmt;

use ordeal_nemesis::{Call, Fault, Loss, Matched, Source};

use super::{FaultRecord, Leadership, Trigger};

/// The most losses that a description names.
const LOSSES_NAMED: usize = 2;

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
            )
        } else if after.is_empty() {
            f.write_str("the leadership did not move: no node reported a leader at the end")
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
}
