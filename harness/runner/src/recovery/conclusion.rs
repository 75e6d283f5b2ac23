//! Says what is wrong with a cluster when the wait for its recovery has ended, and what else may be to blame.

use super::member::{Member, State};
use super::{IDLE_MAX, MEMBERS_SAMPLED_MAX, Recovery};
use crate::checks::crashes::LOG_LINES_SHOWN;
use crate::checks::recovery::{Ailment, Caveat, OVERLOADED, Observed, Problem};
use crate::monitors::own_waits::{OwnWaits, THREADS};
use crate::tally::{Access, Unserved};

impl Recovery<'_> {
    /// What the daemon that was held up most has done with its time, or else how long Ordeal itself has waited.
    pub(super) fn describe_load(&self) -> String {
        let starved = self.members.iter().filter(|it| it.pace.is_starved());
        match starved.min_by_key(|it| it.pace.unhindered()) {
            Some(member) => format!(": {} {}", member.node.name, member.pace),
            None => format!(": Ordeal itself was held up for {:.1?}", self.lag),
        }
    }

    pub(super) fn is_harness_starved(&self) -> bool {
        5 * self.lag > self.healed.elapsed()
    }

    pub(super) async fn conclude(&mut self, unserved: &[Unserved]) -> Observed {
        let is_starved =
            self.members.iter().any(|it| it.pace.is_starved()) || self.is_harness_starved();
        let mut problems: Vec<Problem> = self
            .members
            .iter()
            .filter_map(|it| self.problem_of(it, unserved))
            .collect();
        let of_cluster = unserved.iter().find(|it| it.node.is_none());
        problems.extend(of_cluster.map(|it| self.problem_of_service(it)));
        let unreachable = self.members.iter().find_map(|member| match &member.state {
            Some(State::Unreachable(why)) => Some(format!(
                "the host of {} does not work: {why}",
                member.node.name
            )),
            _ => None,
        });
        let overloaded = (is_starved && !self.has_had_its_time())
            .then(|| Caveat::of_load(&self.describe_load()));
        for (at, problem) in problems.iter_mut().enumerate() {
            let member = self
                .members
                .iter()
                .find(|it| problem.node.as_ref() == Some(&it.node.name));
            // Neither a hang nor an exit is caused by a busy machine.
            let may_be_slow = member.is_none_or(|it| {
                it.is_ready() || (!it.keeps_exiting() && self.is_anyone_working(unserved))
            });
            let of_machine = unreachable
                .as_ref()
                .map(Caveat::from)
                .or(overloaded.clone().filter(|_| may_be_slow));
            problem.doubt = problem.doubt.take().or(of_machine);
            if let Some(member) = member.filter(|_| at < MEMBERS_SAMPLED_MAX) {
                let tail = self
                    .deployed
                    .deployment
                    .log_tail(member.node, LOG_LINES_SHOWN)
                    .await;
                problem.log = tail.unwrap_or_default().join("\n");
            }
        }
        let mut gaps = Vec::new();
        match self
            .late
            .take()
            .filter(|late| problems.iter().all(|it| it.node != late.node))
        {
            Some(late) if is_starved => {
                let cause = format!("{}; {OVERLOADED}", late.description);
                gaps.push((cause, "run it again on an idle machine"));
            }
            late => problems.extend(late),
        }
        if self
            .deployed
            .tally
            .read(|counts| counts.service().awaits_any_write())
        {
            let cause = format!("no write was tried after {}", self.occasion);
            gaps.push((
                cause,
                "increase `time.after`, or the workload's `operations`",
            ));
        }
        Observed {
            members: self.members.iter().map(|it| it.node.name.clone()).collect(),
            problems,
            gaps,
            ended_ns: self.recorder.now_ns(),
        }
    }

    fn is_anyone_working(&self, unserved: &[Unserved]) -> bool {
        self.sampled(unserved)
            .any(|it| it.pace.may_be_working(IDLE_MAX))
    }

    fn problem_of(&self, member: &Member<'_>, unserved: &[Unserved]) -> Option<Problem> {
        let (name, seconds) = (&member.node.name, self.healed.elapsed().as_secs_f64());
        let occasion = self.occasion;
        let description = match &member.state {
            _ if member.keeps_exiting() => {
                format!(
                    "{name} keeps exiting: it was started {} times after {occasion}",
                    member.restarts
                )
            }
            Some(State::Ready) => {
                let own = unserved.iter().filter(|it| it.node == Some(member.index));
                return Some(
                    self.problem_of_service(own.max_by_key(|it| self.doubt_about(it).is_none())?),
                );
            }
            None | Some(State::Exited) => {
                format!("{name} has exited, and is not running after {occasion}")
            }
            Some(State::Unready(why) | State::Unreachable(why)) => {
                format!(
                    "{name} was not ready {seconds:.0} s after {occasion}, and {}: {why}",
                    self.limit()
                )
            }
        };
        let (node, time_ns) = (Some(name.clone()), self.recorder.now_ns());
        let exits = member.keeps_exiting() || matches!(member.state, None | Some(State::Exited));
        Some(Problem {
            ailment: if exits {
                Ailment::Exits
            } else {
                Ailment::Unready
            },
            node,
            description,
            time_ns,
            ..Problem::default()
        })
    }

    fn problem_of_service(&self, unserved: &Unserved) -> Problem {
        let node = self.name_of(unserved);
        let subject = node
            .as_ref()
            .map_or("no node serves".into(), |it| format!("{it} does not serve"));
        let access = if unserved.access == Access::Read {
            "reads"
        } else {
            "writes"
        };
        let group = unserved.group.map_or_else(String::new, |number| {
            let tally = &self.deployed.tally;
            tally.read(|it| format!(" of the group {}", it.groups.name(number)))
        });
        let workload = self.context.plan.loaded.playbook.workloads[unserved.workload]
            .kind
            .name();
        let (
            Unserved {
                failures, error, ..
            },
            seconds,
        ) = (unserved, self.healed.elapsed().as_secs_f64());
        Problem {
            node,
            description: format!(
                "{subject} {access}{group} {seconds:.0} s after {}: all {failures} of the workload \
                 {workload} failed, the last with {error:?}",
                self.occasion
            ),
            ailment: Ailment::Unserved,
            doubt: self.doubt_about(unserved),
            time_ns: self.recorder.now_ns(),
            ..Problem::default()
        }
    }

    /// Why the system may not be to blame for operations that fail.
    fn doubt_about(&self, unserved: &Unserved) -> Option<Caveat> {
        let tally = &self.deployed.tally;
        if unserved.has_other_cause {
            Some("the client, or the size of the data, may be the cause".into())
        } else if unserved.access == Access::Read
            && !tally.read(|it| it.readback.has_read(unserved.workload))
        {
            Some("no read has ever returned a value; check them with `ordeal try`".into())
        } else if unserved.has_timed_out
            && let Some(earlier) = &self.own_waits
            && let Some(wait) = OwnWaits::read(THREADS).starvation_since(earlier)
        {
            Some(Caveat::of_load(&format!(
                ": Ordeal waited {wait:.0?} for each turn on a processor"
            )))
        } else {
            (!unserved.is_proven).then(|| "too few operations were tried to be sure".into())
        }
    }
}
