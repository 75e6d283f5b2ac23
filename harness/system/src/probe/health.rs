//! The probes in the section `health` of a system file. Each gives `None` if the file lacks it.

use std::time::Duration;

use minijinja::value::{Value, ValueKind};

use super::query::Timeouts;
use super::{Probes, compile, position_and_hash};
use crate::Node;
use crate::definition::Probe;

const TIMEOUT: Duration = Duration::from_secs(3);

impl Probes {
    /// The reasons why a node cannot write.
    pub async fn alarms(&self, node: &Node) -> Option<Result<Vec<String>, String>> {
        let probe = self.system.definition.health.as_ref()?.alarms.as_ref()?;
        let answer = self.ask_within(probe, node, TIMEOUT).await;
        Some(answer.and_then(|answer| {
            match (answer.kind(), answer.try_iter()) {
                (ValueKind::Seq | ValueKind::Iterable, Ok(alarms)) => Ok(alarms
                    .map(|alarm| alarm.to_string().trim().to_owned())
                    .collect()),
                _ => Err(format!("expected a list of alarms, not {answer}")),
            }
        }))
    }

    /// Succeeds if the cluster commits a request that is sent to this node.
    pub async fn commit(&self, node: &Node) -> Option<Result<(), String>> {
        let probe = self.system.definition.health.as_ref()?.commit.as_ref()?;
        Some(match self.ask_within(probe, node, TIMEOUT).await {
            Ok(answer) if answer.is_true() => Ok(()),
            Ok(_) => Err("the request was not committed".into()),
            Err(why) => Err(why),
        })
    }

    /// The index of the last entry that a node has stored.
    pub async fn stored(&self, node: &Node) -> Option<Result<u64, String>> {
        let probe = self.system.definition.health.as_ref()?.stored.as_ref()?;
        let answer = self.ask_within(probe, node, TIMEOUT).await;
        Some(answer.and_then(|answer| {
            u64::try_from(answer.clone()).map_err(|_| format!("expected an index, not {answer:?}"))
        }))
    }

    /// A node's position in the log, and a hash of its data there.
    pub async fn replica_hash(&self, node: &Node) -> Option<Result<(String, String), String>> {
        let probe = self.system.definition.health.as_ref()?.state.as_ref()?;
        let answer = self.ask_within(probe, node, probe.within.0).await;
        Some(answer.and_then(|answer| position_and_hash(&answer)))
    }

    /// A response with an error is no evidence, whatever `answer` makes of it.
    async fn ask_within(
        &self,
        probe: &Probe,
        node: &Node,
        limit: Duration,
    ) -> Result<Value, String> {
        let probe = compile(&self.system, probe)?;
        let context = self.system.node_context(node);
        let timeouts = Timeouts {
            http: limit,
            command: limit,
        };
        let sent = probe
            .query
            .send(&self.system, &self.control, node, &context, timeouts);
        let response = sent.await?;
        if !response.is_success {
            return Err(format!("its response has {}", response.summary()));
        }
        Ok(response.read(&probe.answer, &response.variables(&context))?)
    }
}
