//! Chores: maintenance that a system file defines, such as a compaction.

use std::time::Duration;

use ordeal_control::names;

use super::Probes;
use super::query::{CompiledQuery, Timeouts};
use crate::definition::Query;
use crate::template::variables::PROBE;
use crate::{Node, System};

const TIMEOUTS: Timeouts = Timeouts {
    http: Duration::from_secs(30),
    command: Duration::from_secs(60),
};

impl System {
    /// The steps of a chore.
    pub fn chore(&self, name: &str) -> Result<&[Query], String> {
        let (chores, system) = (&self.definition.chores, &self.definition.name);
        let hint = if chores.is_empty() {
            "add `chores:` to its file".to_owned()
        } else {
            format!("expected one of {}", names::join(chores.keys(), ", "))
        };
        let steps = chores.get(name).map(Vec::as_slice);
        steps.ok_or_else(|| format!("unknown chore `{name}` for the system `{system}`; {hint}"))
    }
}

impl Probes {
    /// Sends the steps of a chore to a node, until one fails.
    pub async fn do_chore(&self, name: &str, node: &Node) -> Result<(), String> {
        let own = self.system.node_context(node);
        let mut context = own.clone();
        for step in self.system.chore(name)? {
            let query = CompiledQuery::new(&self.system, step, &PROBE)?;
            let sending = query.send(&self.system, &self.control, node, &context, TIMEOUTS);
            let response = sending.await?;
            if !response.is_success {
                let what = format!("the chore `{name}`");
                self.ledger.keep(what, &node.name, || response.whole());
                return Err(format!("it was answered with {}", response.summary()));
            }
            context = response.variables(&own);
        }
        Ok(())
    }
}
