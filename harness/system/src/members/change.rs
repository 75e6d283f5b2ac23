//! Requests membership changes, and waits until they have taken effect.

use std::time::{Duration, Instant};

use minijinja::value::{Serde, Value};

use super::configuration::{Change, ChangeStep, Join};
use super::{Members, Observation};
use crate::Node;
use crate::definition::{MembersDefinition, Query, Starts};
use crate::probe::query::{CompiledQuery, Timeouts};
use crate::template::variables::MEMBER;

/// Timeout of a request that changes the members.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// A request that cannot succeed is not worth waiting for.
const BLIND_TIMEOUT: Duration = Duration::from_millis(1500);

/// A system that adds only when healthy is also asked through its other voters after this time.
const LEADER_ALONE: Duration = Duration::from_secs(8);

/// Interval between checks whether a change has taken effect.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A learner this close to the end of the log has caught up: a growing log is never fully reached.
const CAUGHT_UP_LAG_MAX: u64 = 64;

impl MembersDefinition {
    /// The changes that the system supports, by name.
    pub(crate) fn changes(&self) -> impl Iterator<Item = (&'static str, &Query)> {
        let all = [
            (Change::Add, &self.add),
            (Change::AddLearner, &self.add_learner),
            (Change::Promote, &self.promote),
            (Change::Demote, &self.demote),
            (Change::Remove, &self.remove),
            (Change::Replace, &self.replace),
            (Change::Transfer, &self.transfer),
            (Change::Readmit, &self.readmit),
        ];
        let known = all.into_iter();
        known.filter_map(|(change, request)| Some((change.name(), request.as_ref()?)))
    }

    /// The default way for a new voter to join: as a learner, if the system has learners.
    pub fn usual_join(&self) -> Join {
        if self.add.is_some() && self.add_learner.is_none() {
            Join::VoteAtOnce
        } else {
            Join::SyncFirst
        }
    }

    /// True if the system supports a change.
    pub fn can(&self, change: Change) -> bool {
        self.changes().any(|(name, _)| name == change.name())
    }
}

impl Observation {
    fn is_near_end(&self, node: &str) -> bool {
        // In a short log, even a node that has received nothing is close to the end.
        let lag = self
            .lags
            .get(node)
            .filter(|_| !self.uninformed.contains(node));
        lag.is_some_and(|lag| *lag <= CAUGHT_UP_LAG_MAX)
    }

    /// True if a majority of the voters report these voters. A leader that is cut off has them to itself.
    fn is_widely_known(&self) -> bool {
        self.configuration.as_ref().is_some_and(|members| {
            2 * members.voters.intersection(&self.agreeing).count() > members.voters.len()
        })
    }
}

/// Why a system did not accept a change.
enum Refusal {
    /// Repeating the request is pointless.
    Final(String),
    /// It may have been accepted, or may be accepted later.
    Temporary(String),
}

impl Members {
    /// True if a member has the log, according to the leader. Unlike the operator's proof, this commits nothing,
    /// so it does not disturb a test.
    pub async fn has_caught_up(&self, node: &str) -> bool {
        self.observe().await.is_near_end(node)
    }

    /// Takes one step of a change and waits until it has taken effect.
    ///
    /// Learners get the time `catch_up` to receive the log, or else the system's usual limit.
    /// `progress` receives the number of missing entries.
    pub async fn take(
        &self,
        step: &ChangeStep,
        catch_up: Option<Duration>,
        progress: impl FnMut(u64),
    ) -> Result<(), String> {
        let usual = self.definition.within.0;
        let catch_up = catch_up.unwrap_or(usual);
        match step {
            ChangeStep::CatchUp(node) => self.caught_up(node, catch_up, progress).await,
            ChangeStep::Request {
                change,
                target,
                other,
            } => {
                // A system that reports no lag refuses to promote a learner that lacks the log.
                let waits =
                    self.view.lag.is_none() && matches!(change, Change::Promote | Change::Replace);
                let within = if waits { catch_up } else { usual };
                self.change(*change, target, other.as_deref(), within).await
            }
        }
    }

    async fn caught_up(
        &self,
        node: &str,
        within: Duration,
        mut progress: impl FnMut(u64),
    ) -> Result<(), String> {
        if self.view.lag.is_none() {
            return Ok(());
        }
        let deadline = Instant::now() + within;
        loop {
            let now = self.observe().await;
            let lag = now.lags.get(node).copied();
            if let Some(lag) = lag {
                progress(lag);
            }
            if now.is_near_end(node) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let lag = lag.map_or("an unknown number of".into(), |lag| lag.to_string());
                return Err(format!(
                    "{node} timed out after {within:?} catching up: it is {lag} entries behind"
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Requests a change and waits until it has taken effect. If the leader fails meanwhile, the
    /// next one is asked.
    async fn change(
        &self,
        change: Change,
        target: &str,
        other: Option<&str>,
        within: Duration,
    ) -> Result<(), String> {
        let mut requests = self.definition.changes();
        let request = requests.find(|(name, _)| *name == change.name());
        let (name, request) = request.ok_or_else(|| {
            let system = &self.system.definition.name;
            format!("the system `{system}` does not support `{}`", change.name())
        })?;
        let request = self.compile_change(request)?;
        let (start, is_new) = (
            Instant::now(),
            matches!(change, Change::Add | Change::AddLearner),
        );
        let (mut tried, mut accepted) = (false, false);
        let mut problem = "there is no leader".to_owned();
        // A node that leaves is then stopped, so the next leader must not be able to undo its removal.
        let needs_majority = matches!(change, Change::Remove | Change::Replace)
            && self.definition.view.committed.is_none();
        let is_done = |now: &Observation, accepted: bool| match (change, &now.configuration) {
            (Change::Transfer, _) => now.leader.as_deref() == Some(target),
            (_, Some(members)) => {
                let is_final =
                    !members.is_uncommitted && (!needs_majority || now.is_widely_known());
                members.shows(change, target, other) && (accepted || is_final)
            }
            (_, None) => false,
        };
        while start.elapsed() < within {
            let now = self.observe().await;
            if is_done(&now, accepted) {
                if tried && !accepted {
                    // It was accepted, and the response was lost.
                    self.start_at(Starts::WhenAdded, change, target).await?;
                }
                return match (change, other) {
                    (Change::Remove, _) => self.stop_removed(target).await,
                    (Change::Replace, Some(other)) => self.stop_removed(other).await,
                    _ => Ok(()),
                };
            }
            let deputy = self.deputy(&now, start.elapsed()).filter(|_| is_new);
            let members = now.configuration.clone();
            if !accepted && let Some(leader) = deputy.or_else(|| self.coordinator(now, target)) {
                if is_new && !tried {
                    self.prepare_addition(change, target, members.as_ref())
                        .await?;
                }
                let is_repeated = std::mem::replace(&mut tried, true);
                // The cluster knows a member by its former address until it is readdressed.
                let known = |name: &str| {
                    let node = self.counted(self.system.node(name)?);
                    Some(if is_new { node } else { node.before_move() })
                };
                match self
                    .ask(&request, leader, known(target), other.and_then(known))
                    .await
                {
                    Ok(()) => {
                        accepted = true;
                        self.start_at(Starts::WhenAdded, change, target).await?;
                    }
                    // It may only have refused because it does not lead.
                    Err(_) if deputy.is_some() => {}
                    // An earlier request may have been committed in the meantime.
                    Err(_) if is_repeated && is_done(&self.observe().await, false) => {}
                    Err(Refusal::Final(why)) => return Err(format!("{name} {target}: {why}")),
                    Err(Refusal::Temporary(why)) => problem = why,
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        if accepted {
            problem = "the change was accepted but has not taken effect".into();
            if change == Change::Transfer {
                problem += "; a node that is set to be the preferred leader takes the lead back";
            }
        } else if change != Change::Transfer && is_done(&self.observe().await, true) {
            problem += "; the change has begun, and the next leader may commit or undo it";
        }
        Err(format!(
            "{name} {target}: timed out after {within:?}: {problem}"
        ))
    }

    /// Asks the leader once to hand over to a node, and does not wait for the effect. Returns its answer in words, or why
    /// nobody was asked.
    pub async fn ask_for_transfer(&self, target: &str) -> Result<String, String> {
        let request = self.definition.transfer.as_ref();
        let request = self.compile_change(request.ok_or("the system has no `transfer`")?)?;
        let leader = self.coordinator(self.observe().await, target);
        let leader = leader.ok_or("there is no leader")?;
        let target = self.system.node(target).map(|node| self.counted(node));
        let timeouts = Timeouts {
            http: BLIND_TIMEOUT,
            command: BLIND_TIMEOUT,
        };
        Ok(
            match self
                .ask_within(timeouts, &request, leader, target, None)
                .await
            {
                Ok(()) => format!("{} accepted", leader.name),
                Err(Refusal::Temporary(why) | Refusal::Final(why)) => why,
            },
        )
    }

    /// Tells the cluster the new address of a member that has moved.
    pub async fn readdress(&self, node: &Node) -> Result<(), String> {
        let request = self.definition.readdress.as_ref();
        let request = self.compile_change(request.ok_or("the system has no `readdress`")?)?;
        let deadline = Instant::now() + self.definition.within.0;
        loop {
            let asked = match self.coordinator(self.observe().await, &node.name) {
                Some(leader) if self.knows_addresses(leader, node).await => Ok(()),
                Some(leader) => {
                    self.ask(
                        &request,
                        leader,
                        Some(node.clone()),
                        Some(node.before_move()),
                    )
                    .await
                }
                None => Err(Refusal::Temporary("there is no leader".into())),
            };
            match asked {
                Ok(()) => return Ok(()),
                Err(Refusal::Temporary(_)) if Instant::now() < deadline => {}
                Err(Refusal::Temporary(why) | Refusal::Final(why)) => {
                    return Err(format!("readdress {}: {why}", node.name));
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// True if the leader's view has the present addresses of a node. Some systems refuse a request that
    /// changes nothing.
    async fn knows_addresses(&self, leader: &Node, node: &Node) -> bool {
        let answer = self.answer(leader).await.unwrap_or_default();
        let text = answer.get_attr("text").unwrap_or_default().to_string();
        let is_there = |address: &String| {
            ordeal_control::names::mentions(&text, address)
                || text.contains(&format!("[{address}]"))
        };
        let lists = [&self.view.voters, &self.view.learners].map(|list| list.eval(&answer));
        let members = lists
            .into_iter()
            .flatten()
            .flat_map(|list| list.try_iter())
            .flatten();
        let members: Vec<String> = members.map(|member| member.to_string()).collect();
        let is_listed = |address: &String| members.iter().any(|it| it.contains(address));
        let old = node.before_move().peer_address;
        // If members are listed by ID, the new address in the text may be that of another one.
        let is_old_gone = if is_listed(&node.peer_address) {
            !is_listed(&old)
        } else {
            !is_there(&old)
        };
        node.addresses().into_iter().all(is_there) && is_old_gone
    }

    /// Compiles a change. A request without an address of its own goes to that of the view.
    fn compile_change(&self, query: &Query) -> Result<CompiledQuery, String> {
        let mut query = query.clone();
        if let (Query::Http(request), Some(view)) = (&mut query, &self.definition.view.http)
            && request.address.is_none()
        {
            request.address.clone_from(&view.address);
        }
        if let (Query::Http(request), Some(_)) = (&mut query, self.token()) {
            let header = request.headers.entry("authorization".into());
            header.or_insert_with(|| "Bearer {{ bearer_token }}".into());
        }
        CompiledQuery::new(
            &self.system,
            &query,
            &[&MEMBER[..], &["bearer_token"]].concat(),
        )
    }

    fn token(&self) -> Option<&str> {
        self.operated.as_ref()?.token.as_deref()
    }

    /// The node that gets a change: the leader, or in systems without one, a voter other than the target.
    fn coordinator(&self, seen: Observation, target: &str) -> Option<&Node> {
        if self.system.definition.has_leader() {
            return self.system.node(&seen.leader?);
        }
        let now = seen.configuration?;
        let mut voters = now.voters.intersection(&now.reachable);
        self.system.node(voters.find(|voter| *voter != target)?)
    }

    /// The follower whose turn it is to be asked for an addition. Each member of etcd judges the health by its own connections, and
    /// can go on taking a peer for lost after that has moved.
    fn deputy(&self, seen: &Observation, waited: Duration) -> Option<&Node> {
        let turn = waited
            .checked_sub(LEADER_ALONE)
            .filter(|_| self.definition.adds_only_when_healthy)?;
        let mut voters = seen.configuration.as_ref()?.voters.iter().cycle();
        let voter = voters.nth(turn.as_secs() as usize)?;
        self.system
            .node(voter)
            .filter(|_| seen.leader.as_ref().is_some_and(|it| it != voter))
    }

    async fn ask(
        &self,
        request: &CompiledQuery,
        leader: &Node,
        target: Option<Node>,
        other: Option<Node>,
    ) -> Result<(), Refusal> {
        let timeouts = Timeouts {
            http: CHANGE_TIMEOUT,
            command: self.definition.within.0,
        };
        self.ask_within(timeouts, request, leader, target, other)
            .await
    }

    async fn ask_within(
        &self,
        timeouts: Timeouts,
        request: &CompiledQuery,
        leader: &Node,
        target: Option<Node>,
        other: Option<Node>,
    ) -> Result<(), Refusal> {
        let view = self.answer(leader).await.map_err(Refusal::Temporary)?;
        let target = Value::from(Serde(target));
        let other = Value::from(Serde(other));
        let context = minijinja::context! { target, other, bearer_token => self.token(), ..view };
        let control = &self.probes.control;
        let sent = request.send(&self.system, control, leader, &context, timeouts);
        let response = sent.await.map_err(|why| Refusal::Temporary(why.into()))?;
        if response.is_success {
            return Ok(());
        }
        let why = format!("{} responded with {}", leader.name, response.summary());
        // Another node leads now, or another change is in progress.
        let is_busy = matches!(response.status, 409 | 421 | 429 | 500..);
        let again = self.again.eval(&response.variables(&context));
        if is_busy || again.is_ok_and(|again| again.is_true()) {
            Err(Refusal::Temporary(why))
        } else {
            Err(Refusal::Final(why))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Configuration;

    #[test]
    fn a_removal_that_only_a_cut_off_leader_reports_is_not_widely_known() {
        let names = |text: &str| text.split(' ').map(str::to_owned).collect();
        let is_widely_known = |agreeing| {
            let configuration = Configuration {
                voters: names("n2 n3"),
                ..Configuration::default()
            };
            let seen = Observation {
                configuration: Some(configuration),
                agreeing: names(agreeing),
                ..Observation::default()
            };
            seen.is_widely_known()
        };

        assert!(!is_widely_known("n3"));
        assert!(!is_widely_known("n1 n3"), "the node that leaves has no say");
        assert!(is_widely_known("n2 n3"));
    }
}
