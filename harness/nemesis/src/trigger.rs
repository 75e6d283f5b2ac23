//! Triggers: the injector on a node waits for a log line, a call to the disk or a message.
//!
//! A trigger can freeze the daemon, so it is journaled and healed like a fault.

use futures::future::select_all;
use ordeal_agent::requests::faults::HostFault;
use ordeal_agent::{Matched, Rule, Trigger};
use rand::Rng;

use super::{Action, Nemesis, NemesisError, Plan, Target};

impl Nemesis {
    /// The nodes that a target currently selects.
    pub async fn choose(
        &self,
        target: &Target,
        group: Option<&ordeal_system::Group>,
        rng: &mut impl Rng,
    ) -> Result<Vec<String>, NemesisError> {
        let needs_members = self.members_change || *target.nodes() == Target::Learners;
        let view = self
            .view(group, target.needs_leader(), needs_members, rng)
            .await;
        target.choose(&view, rng)
    }

    /// Arms a trigger on some nodes and returns its ID. [`heal`](Self::heal) removes it, and resumes
    /// the daemons that it has frozen.
    pub async fn arm(&self, trigger: Trigger, nodes: Vec<String>) -> Result<u64, NemesisError> {
        self.prepare().await?;
        let waiting = format!("waiting for `{}`", trigger.first.pattern.as_str());
        let freezes = trigger.freeze;
        let rule = Rule::Trigger(trigger);
        let plan = Plan::on_each(nodes, &waiting, |node| {
            let freezes = if freezes {
                Some(self.daemon(node, None)?.path())
            } else {
                None
            };
            Ok(Action::Agent(HostFault::Inject {
                rule: rule.clone(),
                freezes,
            }))
        })?;
        Ok(self.execute(&plan).await?.0)
    }

    /// Waits until a trigger fires. Returns the node, and the events that it has matched.
    pub async fn fired(&self, id: u64) -> Result<(String, Vec<Matched>), NemesisError> {
        let waiting = self.hosts_of(id)?.into_iter().map(|host| {
            Box::pin(async move {
                loop {
                    let boot = self.boots.of(&host).read().await.clone();
                    match self.agent(&host).wait_for_trigger(id).await {
                        // A reboot has armed the trigger again.
                        Err(_) if *self.boots.of(&host).read().await != boot => {}
                        event => return Ok((host, event?)),
                    }
                }
            })
        });
        select_all(waiting).await.0
    }
}
