//! The state of the daemons and their hosts, as far as it shows whether a node is coming back.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use futures::future::join_all;
use ordeal_agent::requests::daemons::AgeOfJob;
use ordeal_agent::requests::facts::AskIncarnation;
use ordeal_control::ControlError;
use ordeal_control::daemon::{Activity, State};

use super::Deployment;
use crate::{Node, Services};

impl Deployment {
    /// True if a daemon of a node has exited on its own, and does not run now.
    pub async fn has_exited(&self, node: &Node) -> Result<bool, ControlError> {
        let session = self.session(&node.name);
        for (_, part) in self.daemons[&node.name].parts() {
            if part.exit(session, 0, 0).await?.is_some()
                && part.status(session).await? == State::Stopped
                && self.completed(node).await?.is_none()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The time since the container of a node has ended as a job, if it has.
    pub async fn completed(&self, node: &Node) -> Result<Option<Duration>, ControlError> {
        if self.system.services == Services::None {
            return Ok(None);
        }
        self.session(&node.name).ask(AgeOfJob).await
    }

    /// Starts the daemons of a node that do not run. A daemon that exits at once is no error.
    pub async fn revive(&self, node: &Node) -> Result<()> {
        let daemon = self.settings[&node.name].lock().await.daemon(self.traced)?;
        match self.start(node, &daemon).await {
            Err(_) if self.has_exited(node).await? => Ok(()),
            started => started,
        }
    }

    pub async fn activity(&self, node: &Node) -> Result<Activity, ControlError> {
        let daemon = &self.daemons[&node.name];
        daemon.activity(self.session(&node.name)).await
    }

    /// For each host that answers, a text that stays the same until it reboots or is replaced.
    pub async fn incarnations(&self) -> BTreeMap<String, String> {
        let asked = self.control.sessions().map(async |session| {
            Some((
                session.name().to_owned(),
                session.ask(AskIncarnation).await.ok()?,
            ))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }
}
