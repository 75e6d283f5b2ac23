//! Notes which expressions of `members.view` work. One that never does is a gap.

use minijinja::value::{Serde, Value, ValueKind};

use super::Members;
use crate::Node;
use crate::probe::query::Response;
use crate::template::Expr;

impl Members {
    pub(super) fn audit(&self, node: &Node, response: &Response, variables: &Value) {
        let record =
            |key, expression: &Expr, variables: &Value, expected, fits: &dyn Fn(&Value) -> bool| {
                let checked = response.read(expression, variables).and_then(|value| {
                    let unfit = || response.unfit(&format!("expected {expected}, not {value:?}"));
                    fits(&value).then_some(()).ok_or_else(unfit)
                });
                self.probes
                    .note(&["members", "view", key], node, response, &checked);
            };
        let names_nodes = |list: &Value| {
            let mut members = list.try_iter().into_iter().flatten();
            list.kind() != ValueKind::String
                && members.any(|member| self.name_of(&member).is_some())
        };
        let is_number = |value: &Value| u64::try_from(value.clone()).is_ok();
        let view = &self.view;
        self.probes.note(&["members"], node, response, &Ok(()));
        record(
            "voters",
            &view.voters,
            variables,
            "a list of nodes",
            &names_nodes,
        );
        record("version", &view.version, variables, "a number", &is_number);
        // Many servers leave out a field that is empty or false.
        record(
            "learners",
            &view.learners,
            variables,
            "a list of nodes",
            &|list| list.try_iter().into_iter().flatten().next().is_none() || names_nodes(list),
        );
        // Each cluster is at rest at some time.
        for (key, expression, at_rest) in [
            ("changing", &view.changing, false),
            ("wiped", &view.wiped, false),
            ("committed", &view.committed, true),
        ] {
            let expected = if at_rest { "true" } else { "false" };
            record(key, expression, variables, expected, &|value| {
                value.is_true() == at_rest
            });
        }
        record("history", &view.history, variables, "a value", &|value| {
            !value.is_undefined()
        });
        // Only a leader knows the lag, and in some systems only that of a learner.
        let mut peers = self
            .system
            .nodes
            .iter()
            .filter(|peer| peer.id != node.id && !peer.joins);
        if let (Some(lag), Some(peer)) = (&view.lag, peers.next()) {
            let variables =
                minijinja::context! { target => Value::from(Serde(peer)), ..variables.clone() };
            record("lag", lag, &variables, "a number", &|value| {
                !value.is_true() || is_number(value)
            });
        }
    }
}
