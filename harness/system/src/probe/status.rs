//! Conditions on a node's status: the response that its gauges are read from.

use std::time::Duration;

use minijinja::value::{Serde, Value};

use crate::template::Expr;
use crate::template::variables::PROBE;
use crate::{Node, Probes, System};

const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// An expression over the response, the `gauges`, and their values `before` the wait.
#[derive(Debug)]
pub struct StatusCondition(Expr);

impl StatusCondition {
    pub fn new(system: &System, expression: &str) -> Result<StatusCondition, String> {
        if system.definition.gauges.is_none() {
            let name = &system.definition.name;
            return Err(format!(
                "the system `{name}` has no status; add `gauges:` to its file"
            ));
        }
        let names = [&PROBE[..], &["gauges", "before"]].concat();
        system
            .engine
            .expression(expression, &names)
            .map(StatusCondition)
    }

    /// Waits until the condition holds. It counts as false while the node fails to answer or lacks
    /// a value.
    pub async fn wait(&self, probes: &Probes, node: &Node) {
        let mut first = None;
        loop {
            if let Ok((gauges, response)) = probes.status(node).await
                && !gauges.is_empty()
            {
                let gauges = Value::from(Serde(&gauges));
                let before = first.get_or_insert_with(|| gauges.clone()).clone();
                let variables = minijinja::context! { gauges, before, ..response };
                if self.0.eval(&variables).is_ok_and(|holds| holds.is_true()) {
                    return;
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
