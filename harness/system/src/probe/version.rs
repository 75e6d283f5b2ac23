//! Asks a node for the version of its server.

use std::time::Duration;

use minijinja::value::{Value, ValueKind};

use super::query::Timeouts;
use super::{ProbeError, Probes};
use crate::Node;

/// The question is not repeated, so a busy node gets more time than for other probes.
const TIMEOUTS: Timeouts = Timeouts {
    http: Duration::from_secs(5),
    command: Duration::from_secs(15),
};

const VERSION_CHARACTERS_MAX: usize = 200;

impl Probes {
    /// The version that a node's server reports. None if the system has no `version` probe, or the
    /// node serves no clients.
    pub async fn version(&self, node: &Node) -> Option<Result<String, ProbeError>> {
        let probe = self
            .version
            .as_ref()
            .filter(|_| self.system.serves_clients(node))?;
        let (system, context) = (&self.system, self.system.node_context(node));
        let sent = probe
            .query
            .send(system, &self.control, node, &context, TIMEOUTS);
        let version = sent.await.and_then(|response| {
            // The text of an error must not pass for a version.
            if !response.is_success {
                let why = format!("the response has {}", response.summary());
                return Err(ProbeError::Unanswered(why));
            }
            let answer = response.read(&probe.answer, &response.variables(&context))?;
            version_in(&answer).ok_or_else(|| response.unfit("found no version"))
        });
        self.ledger.note(&["version"], &node.name, &version);
        Some(version)
    }
}

/// The first line of a text or a number.
fn version_in(answer: &Value) -> Option<String> {
    if !matches!(answer.kind(), ValueKind::String | ValueKind::Number) {
        return None;
    }
    let text = answer.to_string();
    let line = text.trim().lines().next()?.trim_end();
    Some(line.chars().take(VERSION_CHARACTERS_MAX).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_the_first_line_of_a_text_or_a_number() {
        for (answer, version) in [
            (Value::from("\n3.4.23\r\nGo 1.19\n"), Some("3.4.23")),
            (Value::from(15), Some("15")),
            (Value::from(" \n"), None),
            (Value::from(true), None),
            (Value::from(()), None),
            (Value::UNDEFINED, None),
        ] {
            assert_eq!(version_in(&answer).as_deref(), version, "{answer:?}");
        }
    }
}
