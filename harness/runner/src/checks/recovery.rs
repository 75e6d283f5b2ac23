//! The property `recovery`: after the faults, every member is ready, serves reads and writes and catches up, and
//! acknowledged data can be read.

use ordeal_checker::Verdict;
use ordeal_nemesis::Strain;
use ordeal_playbook::Tolerance;
use ordeal_store::verdict::{
    Behaviour, DaemonExit, FaultRecord, Incident, NodeEvidence, Property, RECOVERY, Violation,
    excuses,
};

use super::crashes::{self, Evidence};
use crate::tally::Unread;

const NOT_RECOVERED: &str = "not-recovered";
pub(crate) const OVERLOADED: &str = "the machine was overloaded";
const NOT_CAUGHT_UP: &str = "not-caught-up";
const LOST: &str = "lost-data";

/// The most problems that a report explains.
const PROBLEMS_SHOWN: usize = 5;

/// What the wait for the recovery has seen.
#[derive(Debug, Default)]
pub(crate) struct Observed {
    pub members: Vec<String>,
    pub problems: Vec<Problem>,
    /// What was not checked: each cause, and the next step.
    pub gaps: Vec<(String, &'static str)>,
    /// The end of the wait.
    pub(crate) ended_ns: u64,
}

/// Something that did not work in time after the faults.
#[derive(Debug, Default)]
pub(crate) struct Problem {
    /// None if it is about the whole cluster.
    pub node: Option<String>,
    pub description: String,
    /// The last lines of the node's log.
    pub log: String,
    pub doubt: Option<Caveat>,
    pub time_ns: u64,
    pub(crate) ailment: Ailment,
}

/// Why a [`Problem`] may not be the system's fault.
#[derive(Debug, Clone)]
pub(crate) struct Caveat {
    reason: String,
    is_of_load: bool,
}

impl Caveat {
    pub(crate) fn of_load(details: &str) -> Caveat {
        Caveat {
            reason: format!("{OVERLOADED}{details}"),
            is_of_load: true,
        }
    }
}

impl<T: AsRef<str>> From<T> for Caveat {
    fn from(reason: T) -> Caveat {
        Caveat {
            reason: reason.as_ref().into(),
            is_of_load: false,
        }
    }
}

/// The kind of a [`Problem`].
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ailment {
    Exits,
    #[default]
    Unready,
    Unserved,
    /// No node can read some acknowledged data.
    Loss,
    /// A member lacks data that others have.
    Behind,
    /// A member installs a snapshot again and again.
    SnapshotLoop,
    /// A change of members was begun, and has not ended.
    UnfinishedChange,
}

impl Ailment {
    /// True if it shows only when the clients are silent.
    pub(crate) fn is_of_catching_up(self) -> bool {
        matches!(
            self,
            Ailment::Behind | Ailment::SnapshotLoop | Ailment::UnfinishedChange
        )
    }
}

impl Problem {
    /// `workload` is the name of the workload whose key cannot be read.
    pub(crate) fn of_unread(unread: &Unread, workload: &str) -> Problem {
        let seconds = (unread.last_ns - unread.since_ns) as f64 / 1e9;
        let data = match unread.key.as_str() {
            "" => format!("the data of the workload {workload}"),
            key => format!("the key {key} of the workload {workload}"),
        };
        let subject = match &unread.node {
            Some(node) => format!("{node} cannot read {data}"),
            None => format!("acknowledged writes are lost: no node can read {data}"),
        };
        Problem {
            node: unread.node.clone(),
            description: format!(
                "{subject}; its final reads failed for {seconds:.0} s, the last with {:?}",
                unread.error
            ),
            time_ns: unread.last_ns,
            ailment: if unread.node.is_none() {
                Ailment::Loss
            } else {
                Ailment::Unserved
            },
            ..Problem::default()
        }
    }
}

/// Decides if the system recovered.
pub(crate) fn judge(
    tolerance: Tolerance,
    observed: &Observed,
    crashes: &Evidence,
    faults: &[FaultRecord],
) -> Property {
    let case = Case {
        observed,
        crashes,
        faults,
    };
    let mut judged: Vec<_> = observed
        .problems
        .iter()
        .map(|it| (it, case.judge(it)))
        .collect();
    let is_waived = tolerance == Tolerance::Allowed;
    let verdicts = judged.iter().map(|(_, (verdict, _))| *verdict);
    let verdict = verdicts
        .filter(|_| !is_waived)
        .fold(Verdict::Valid, Verdict::and);
    judged.sort_by_key(|(problem, (own, _))| (*own != verdict, problem.ailment != Ailment::Exits));
    // If some nodes do not start, the others may only lack their quorum.
    let violations = judged
        .iter()
        .filter(|(_, (own, _))| *own == Verdict::Invalid);
    let causes = violations
        .enumerate()
        .filter(|(at, it)| *at == 0 || it.0.ailment == Ailment::Exits);
    let incidents = causes
        .map(|(_, (problem, (_, text)))| case.incident(problem, text))
        .collect();
    judged.truncate(PROBLEMS_SHOWN);
    let first = judged.first().filter(|_| verdict != Verdict::Valid);
    let mut property = match first {
        Some((problem, (Verdict::Invalid, text))) => {
            let violation = Violation {
                name: match problem.ailment {
                    Ailment::Loss => LOST,
                    Ailment::Behind | Ailment::SnapshotLoop => NOT_CAUGHT_UP,
                    _ => NOT_RECOVERED,
                },
                description: text.clone(),
                time_ns: problem.time_ns,
                nodes: Vec::new(),
            };
            Property::observed(RECOVERY, &[violation])
        }
        _ => Property::new(RECOVERY, verdict, first.map(|(_, (_, text))| text.clone())),
    };
    property.is_due_to_load = verdict == Verdict::Unknown
        && first
            .and_then(|it| it.0.doubt.as_ref())
            .is_some_and(|it| it.is_of_load);
    let evidence = judged
        .iter()
        .map(|(problem, (_, text))| case.incident(problem, text).evidence);
    property.explain_with(evidence.collect());
    let report = &mut property.report;
    Incident::note_in(incidents, report);
    if let Some(anomaly) = report.anomalies.first_mut() {
        anomaly.explanation.clone_from(&report.explanation);
    }
    for (cause, next_step) in &observed.gaps {
        property.add_gap(cause.clone(), next_step);
    }
    if is_waived {
        property.note_waiver("unrecovered");
    }
    property
}

struct Case<'a> {
    observed: &'a Observed,
    crashes: &'a Evidence,
    faults: &'a [FaultRecord],
}

impl Case<'_> {
    fn incident(&self, problem: &Problem, text: &str) -> Incident {
        let exits = self
            .crashes
            .exits
            .iter()
            .filter(|it| problem.node.as_ref() == Some(&it.node));
        let exit = exits
            .clone()
            .max_by_key(|it| it.time_ns)
            .filter(|_| problem.ailment == Ailment::Exits);
        let error = exit.and_then(|it| it.error.as_ref());
        let title = |exit: &DaemonExit| (exit.code, exit.error.as_ref().map(|it| it.title.clone()));
        let first_ns = exits
            .filter(|it| exit.map(title) == Some(title(it)))
            .map(|it| it.time_ns)
            .min();
        let behaviour = match problem.ailment {
            Ailment::Exits => "does not start",
            Ailment::Unready => "does not become ready",
            Ailment::Unserved => "does not serve",
            Ailment::Loss => "cannot read acknowledged data",
            Ailment::Behind => "does not catch up",
            Ailment::SnapshotLoop => "keeps installing snapshots",
            Ailment::UnfinishedChange => "does not finish a change of members",
        };
        let is_up = matches!(
            problem.ailment,
            Ailment::Unready | Ailment::Unserved | Ailment::Behind
        );
        let note = self.note_on_disk_errors().filter(|_| is_up);
        let evidence = NodeEvidence {
            nodes: Vec::from_iter(problem.node.clone()),
            sentences: [text.to_owned()].into_iter().chain(note).collect(),
            log: crashes::quote_error(error, &problem.log),
        };
        Incident {
            behaviour: behaviour.into(),
            is_own_error: error.is_some(),
            error: error
                .map(|it| it.title.clone())
                .or(exit.map(|it| crashes::describe(it.code))),
            former_errors: exit.map(crashes::former_title).into_iter().collect(),
            time_ns: first_ns.or(Some(problem.time_ns)),
            explanation: evidence.steps(),
            evidence,
        }
    }

    /// A node whose disk has failed may hold up the others.
    fn note_on_disk_errors(&self) -> Option<String> {
        let failed = self
            .faults
            .iter()
            .filter(|it| it.is_effective() && it.kind == "disk" && it.strain() == Strain::Shortage);
        let nodes: std::collections::BTreeSet<_> = failed.flat_map(|it| &it.targets).collect();
        (!nodes.is_empty()).then(|| format!(
            "calls to the disk have failed on {}; if the system needs a restart after that, say so with `promises.restart_after_disk_error`",
            ordeal_control::names::join(nodes, " ")
        ))
    }

    fn excuse(&self, node: &str) -> Option<(&FaultRecord, Verdict)> {
        let ended_ns = self.observed.ended_ns;
        excuses::find(self.faults, Behaviour::StayDown, node, (ended_ns, ended_ns))
    }

    /// The verdict on a problem, and its description with the reason for that verdict.
    fn judge(&self, problem: &Problem) -> (Verdict, String) {
        let text = &match self.incident(problem, "").error {
            Some(error) => format!("{}; its error: {error}", problem.description),
            None => problem.description.clone(),
        };
        match problem.node.as_deref().and_then(|node| self.excuse(node)) {
            Some((fault, Verdict::Valid)) => (
                Verdict::Valid,
                format!("{text}, which the fault `{}` explains", fault.kind),
            ),
            Some((fault, doubt)) => (doubt, format!("{text}; but {}", may_be_cause(fault))),
            None => match self.doubt(problem) {
                Some(doubt) => (Verdict::Unknown, format!("{text}; but {doubt}")),
                None => (Verdict::Invalid, text.clone()),
            },
        }
    }

    fn doubt(&self, problem: &Problem) -> Option<String> {
        let Observed {
            members,
            problems,
            ended_ns,
            ..
        } = self.observed;
        // Other nodes may need one that is rightly down, and the cluster may need any data that is gone.
        let is_down = |node: &&String| problems.iter().any(|it| it.node.as_ref() == Some(node));
        let mut needed = members.iter().filter(|it| {
            problem.node.is_none() || problem.ailment.is_of_catching_up() || is_down(it)
        });
        let of_others = needed
            .find_map(|node| self.excuse(node))
            .map(|(fault, _)| may_be_cause(fault));
        let mut exits = self
            .crashes
            .exits
            .iter()
            .filter(|it| it.time_ns > *ended_ns);
        let late_exit = exits.next().filter(|_| problem.time_ns > *ended_ns);
        let late_exit =
            late_exit.map(|exit| format!("{} exited during the final reads", exit.node));
        let lacks = self
            .has_shortage(problem)
            .then(|| "a host has run out of memory or disk space".to_owned());
        problem
            .doubt
            .clone()
            .map(|it| it.reason)
            .or(of_others)
            .or(late_exit)
            .or(lacks)
    }

    /// True if a host lacked something that no fault had taken from it.
    fn has_shortage(&self, problem: &Problem) -> bool {
        let is_ours = self.faults.iter().any(|it| {
            it.is_effective()
                && it.strain() == Strain::Shortage
                && problem
                    .node
                    .as_ref()
                    .is_none_or(|node| it.targets.contains(node))
        });
        let is_reported = crashes::reports_shortage(&problem.log, Behaviour::Exit);
        !is_ours && (is_reported || !self.crashes.memory_kills.is_empty())
    }
}

fn may_be_cause(fault: &FaultRecord) -> String {
    let advice = match fault.strain() {
        Strain::Undeclared => " (state whether it `destroys_data`)",
        _ => "",
    };
    format!("`{}` may be the cause{advice}", fault.description())
}

#[cfg(test)]
mod tests {
    use ordeal_store::verdict::TurnOutcome;

    use super::*;

    fn judged(tolerance: Tolerance, problems: &[(Option<&str>, &str)], fault: &str) -> Property {
        let problems = problems.iter().map(|(node, log)| Problem {
            node: node.map(str::to_owned),
            description: "it is down".into(),
            log: (*log).into(),
            ..Problem::default()
        });
        let observed = Observed {
            members: vec!["n1".into(), "n2".into()],
            problems: problems.collect(),
            ended_ns: u64::MAX / 2,
            ..Observed::default()
        };
        let mut faults = [FaultRecord::example(
            fault,
            &["n1"],
            1..2,
            TurnOutcome::Effective,
        )];
        excuses::settle(&mut faults, &[]);
        judge(tolerance, &observed, &Evidence::default(), &faults)
    }

    #[test]
    fn a_node_that_lost_its_data_casts_doubt_on_others_only_if_it_is_down() {
        let verdict =
            |problems: &[_]| judged(Tolerance::None, problems, "damage: {files: /x}").verdict;
        let [n1, n2, cluster] = [Some("n1"), Some("n2"), None].map(|node| (node, ""));
        assert_eq!(verdict(&[n1]), Verdict::Valid);
        assert_eq!(verdict(&[n2]), Verdict::Invalid);
        assert_eq!(verdict(&[n1, n2]), Verdict::Unknown);
        assert_eq!(verdict(&[cluster]), Verdict::Unknown);
    }

    #[test]
    fn a_full_disk_is_the_hosts_fault_unless_a_fault_had_filled_it() {
        let full = [(Some("n1"), "No space left on device")];
        assert_eq!(
            judged(Tolerance::None, &full, "kill: one").verdict,
            Verdict::Unknown
        );
        assert_eq!(
            judged(Tolerance::None, &full, "full-disk: {}").verdict,
            Verdict::Invalid
        );
    }

    #[test]
    fn a_waiver_is_noted_beside_the_problem() {
        let waived = judged(Tolerance::Allowed, &[(Some("n1"), "stuck")], "kill: one");
        assert_eq!(waived.verdict, Verdict::Valid);
        assert!(waived.report.notes[0].starts_with("waived"));
        assert_eq!(waived.report.explanation, ["it is down", "log: stuck"]);
    }
}
