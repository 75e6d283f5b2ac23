//! The story of an invalid run: what was done, what the node said, and what the clients saw, up to the first symptom.

use ordeal_checker::findings::{Finding, Kind};
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{Outage, Property, RECOVERY, Trigger};
use schemars::JsonSchema;
use serde::Serialize;

use super::circumstances::Circumstances;
use super::faults::FaultView;
use super::story_faults::Focus;
use crate::report::Report;
use crate::report::text::{clip, count, duration_ns, many};

const LINE_BYTES_MAX: usize = 400;

/// The anomaly of a write that some nodes have, and others lack.
const NOT_REPLICATED: &str = "not-replicated";

/// One line of the story of an invalid run.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub(crate) struct Event {
    pub time_ns: u64,
    pub text: String,
    /// False for what Ordeal did.
    pub(crate) is_symptom: bool,
    /// The number of the fault that it tells.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fault: Option<usize>,
    /// The ID of the anomaly that it tells, such as `stale-read`.
    #[serde(skip_serializing_if = "Option::is_none")]
    anomaly: Option<String>,
}

impl Event {
    fn at(time_ns: u64, text: &str) -> Event {
        Event {
            time_ns,
            text: clip(text, LINE_BYTES_MAX),
            ..Event::default()
        }
    }

    pub(crate) fn time(&self) -> String {
        format!("{:.1} s", self.time_ns as f64 / 1e9)
    }
}

/// A failure, placed in time.
pub(crate) struct Symptom {
    pub(crate) failure: Failure,
    /// See [`Failure::evidence`].
    pub(crate) evidence: Property,
    pub(crate) finding: Finding,
    circumstances: Option<Circumstances>,
    time_ns: u64,
}

/// In order of time. Empty unless the run is invalid.
pub(crate) fn of(report: &Report) -> Vec<Event> {
    tell(report, &symptoms(report))
}

/// The earliest failure, and then the one that the headline names, or else the next that is the worst of its property.
pub(crate) fn symptoms(report: &Report) -> Vec<Symptom> {
    let results = report.results();
    let failures = Failure::all(results);
    let mut all = Vec::new();
    for (at, failure) in failures.iter().enumerate() {
        // A failed recovery comes after its crash, and says more.
        let is_last = failures[at + 1..]
            .iter()
            .all(|it| it.signature() != failure.signature());
        let Some(worst) = Symptom::new(report, failure).filter(|_| is_last) else {
            continue;
        };
        let violations = worst.evidence.violations();
        let mut milder = failure.later(results);
        milder.retain(|other| violations.iter().any(|it| Some(&*it.id) == other.anomaly()));
        all.push(worst);
        all.extend(milder.iter().filter_map(|it| Symptom::new(report, it)));
    }
    all.sort_by_key(|it| it.time_ns);
    let mut all = all.into_iter();
    let first = all.next();
    let later = all.filter(|it| failures.contains(&it.failure));
    let second = later.min_by_key(|it| Some(&it.failure) != failures.first());
    first.into_iter().chain(second).collect()
}

/// The story that leads to the first of these symptoms.
pub(crate) fn tell(report: &Report, symptoms: &[Symptom]) -> Vec<Event> {
    let (Some(first), Some(last)) = (symptoms.first(), symptoms.last()) else {
        return Vec::new();
    };
    let struck = report
        .cluster
        .faults
        .iter()
        .filter(|it| it.installed || it.may_have_acted);
    let struck = struck.filter(|it| it.start_ns <= last.time_ns);
    let (before, between): (Vec<_>, Vec<_>) = struck.partition(|it| it.start_ns <= first.time_ns);
    let write = symptoms
        .iter()
        .find_map(|it| it.circumstances.as_ref()?.write.as_ref());
    let answering = first.finding.ops.iter().filter_map(|op| op.node.as_ref());
    let nodes: Vec<String> = first.evidence.nodes().chain(answering).cloned().collect();
    let focus = Focus {
        nodes: &nodes,
        proven_ns: first.time_ns,
        written_ns: first
            .circumstances
            .as_ref()
            .and_then(|it| Some(it.write.as_ref()?.0)),
    };
    let (told, others) = focus.choose(before);
    let mut events = Vec::from_iter(write.map(|(time_ns, text, _)| Event::at(*time_ns, text)));
    if told.is_empty() {
        events.push(Event::at(
            0,
            "The clients began. No fault came before the failure.",
        ));
    }
    events.extend([others, between].iter().filter_map(|it| left_out(it)));
    let answer = write.and_then(|(time_ns, _, node)| Some((*time_ns, node.as_ref()?)));
    events.extend(told.iter().copied().filter_map(first_stage));
    events.extend(told.iter().map(|it| {
        let period = it.strike_ns()..it.end_ns;
        let by_victim =
            answer.filter(|(_, node)| it.outage == Some(Outage::Down) && it.targets.contains(node));
        Event {
            fault: Some(it.number),
            ..Event::at(struck_ns(period, by_victim.map(|it| it.0)), &plainly(it))
        }
    }));
    events.extend(symptoms.iter().map(Symptom::event));
    events.extend(aftermath(report, last.time_ns));
    events.sort_by_key(|it| (it.time_ns, it.is_symptom));
    events
}

/// None unless the fault has two stages.
fn first_stage(fault: &FaultView) -> Option<Event> {
    let preparation = fault.preparation.as_ref()?;
    let text = format!("Ordeal {preparation} on {}.", fault.targets.join(", "));
    Some(Event::at(fault.start_ns, &text))
}

/// A fault begins when Ordeal asks for it. If the node that it ends has answered after that, it struck no earlier.
fn struck_ns(period: std::ops::Range<u64>, answered_ns: Option<u64>) -> u64 {
    let first_half = period.start..period.start.midpoint(period.end);
    answered_ns
        .filter(|it| first_half.contains(it))
        .unwrap_or(period.start)
}

fn left_out(faults: &[&FaultView]) -> Option<Event> {
    let first_ns = faults.iter().map(|it| it.start_ns).min()?;
    let kinds: std::collections::BTreeSet<&str> = faults.iter().map(|it| &*it.kind).collect();
    let kinds = Vec::from_iter(kinds).join(", ");
    Some(Event::at(
        first_ns,
        &format!("Left out here: {} ({kinds}).", many(faults.len(), "fault")),
    ))
}

/// A fault without its counters and patterns.
fn plainly(fault: &FaultView) -> String {
    let (what, nodes) = (&fault.action, fault.targets.join(", "));
    let lasted = duration_ns(fault.end_ns - fault.strike_ns());
    let what = match (&*fault.kind, fault.outage) {
        ("partition", _) => format!("The network was split for {lasted}: {what}"),
        ("kill", _) => format!("Ordeal killed {nodes}"),
        ("stop", _) => format!("Ordeal stopped {nodes}"),
        ("power-cut", _) if !fault.losses.is_empty() => {
            format!("{nodes} lost power, and with it unsynced writes")
        }
        ("power-cut", _) => format!("{nodes} lost power"),
        (_, Some(Outage::Paused)) => format!("Ordeal paused {nodes} for {lasted}"),
        (kind, None) if fault.healed && kind != "membership" && kind != "chore" => {
            format!("{kind} fault for {lasted}: {what}")
        }
        (kind, _) => format!("{kind}: {what}"),
    };
    let moment = fault.trigger.as_ref().and_then(Trigger::briefly);
    let moment = moment.map(|it| format!(", just as {}", clip(&it, 140)));
    let restart = if fault.is_in_first_start() {
        Some(", during its first start".into())
    } else {
        (fault.outage == Some(Outage::Down) && fault.healed)
            .then(|| format!("; restart after {lasted}"))
    };
    let losses = (!fault.losses.is_empty())
        .then(|| format!(" The largest losses: {}.", fault.losses.join("; ")));
    let contest = fault.contest.as_ref();
    let contest = contest.map(|it| format!(" Meanwhile {it}."));
    let details = [moment, restart, Some(".".into()), losses, contest];
    what + &details.into_iter().flatten().collect::<String>()
}

impl Symptom {
    /// None unless the run proves this failure.
    pub(crate) fn new(report: &Report, failure: &Failure) -> Option<Symptom> {
        let (results, end_ns) = (report.results(), report.timeline.end_ns);
        let evidence = failure
            .evidence(results)
            .filter(|_| !failure.is_undecided())?;
        let circumstances = Circumstances::of(&evidence, report);
        let proven_ns = failure.proven_after(results).map(|it| it.as_nanos() as u64);
        let mut time_ns = proven_ns
            .or(circumstances.as_ref().map(|it| it.proven_ns))
            .unwrap_or(end_ns)
            .min(end_ns);
        if failure.property() == RECOVERY && failure.error().is_none() {
            // It began with the last heal, and not when the wait ran out.
            let heals = report
                .cluster
                .faults
                .iter()
                .filter(|it| it.installed)
                .map(|it| it.end_ns);
            time_ns = heals.filter(|it| *it <= time_ns).max().unwrap_or(time_ns);
        }
        Some(Symptom {
            failure: failure.clone(),
            finding: failure.finding_in(&evidence)?,
            evidence,
            circumstances,
            time_ns,
        })
    }

    /// What a reader should know before trusting its story.
    pub(crate) fn caveat(&self) -> Option<&'static str> {
        self.evidence.is_of_earlier_release.then_some(
            "An earlier release has checked this run, so this may not be its first violation. `ordeal recheck` finds that.",
        )
    }

    fn event(&self) -> Event {
        let Symptom {
            failure,
            evidence,
            finding,
            ..
        } = self;
        let logged = failure
            .error()
            .and_then(|_| failure.as_logged(&evidence.log().join("\n")));
        let text = match (logged, &self.circumstances) {
            (Some(what), _) => format!(
                "{} {what}",
                evidence.nodes().next().map_or("A node", String::as_str)
            ),
            (_, Some(it)) if !evidence.is_observed() => match &it.answers {
                Some(answers) => {
                    let (name, extent) = (&finding.name, extent_of_loss(finding));
                    format!("The clients saw a violation ({name}): {answers}{extent}")
                }
                None => format!("The clients saw a violation: {}", evidence.reason),
            },
            _ => evidence.reason.clone(),
        };
        Event {
            is_symptom: true,
            anomaly: Some(finding.id.clone()),
            ..Event::at(self.time_ns, &text)
        }
    }
}

/// ` In all, 312 writes were lost.` Empty for other anomalies, and for a single write.
fn extent_of_loss(finding: &Finding) -> String {
    if finding.kind != Kind::LostWrite || finding.count < 2 {
        return String::new();
    }
    let bound = if finding.is_minimum { "at least " } else { "" };
    // Each of these writes is still on some node, and no single node need lack them all.
    let fate = match finding.id.as_str() {
        NOT_REPLICATED => "are missing on some node",
        _ => "were lost",
    };
    format!(" In all, {bound}{} writes {fate}.", count(finding.count))
}

/// What an outage meant for the clients.
fn aftermath(report: &Report, since_ns: u64) -> Option<Event> {
    if report.operations() == 0
        || !Failure::all(report.results())
            .iter()
            .all(Failure::is_outage)
    {
        return None;
    }
    let end_ns = report.timeline.end_ns;
    let text = match report.timeline.ok_between(since_ns, end_ns).round() as u64 {
        0 => "The clients got no answer from then on.".into(),
        answers => format!(
            "The clients got about {} more answers, and none was found to be wrong.",
            count(answers)
        ),
    };
    Some(Event {
        is_symptom: true,
        ..Event::at(end_ns, &text)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_told_without_its_patterns_and_counters() {
        let mut fault = FaultView {
            kind: "kill".into(),
            end_ns: 1,
            targets: vec!["n2".into()],
            trigger: serde_json::from_value(serde_json::json!({
                "node": "n2",
                "matched": [{"source": "rename", "subject": "/db/a.tmp"}],
                "condition": "rename number 2 of `*.tmp`",
            }))
            .unwrap(),
            ..FaultView::default()
        };
        assert_eq!(
            plainly(&fault),
            "Ordeal killed n2, just as n2 began to rename \"/db/a.tmp\"."
        );
        (fault.end_ns, fault.outage, fault.healed) = (0, Some(Outage::Down), true);
        assert_eq!(
            plainly(&fault),
            "Ordeal killed n2, just as n2 began to rename \"/db/a.tmp\", during its first start."
        );
    }

    #[test]
    fn an_error_is_told_with_its_numbers() {
        let title = "commit N is out of range";
        let failure = serde_json::json!({"property": "crashes", "broken": [], "behaviour": "crashes", "error": title});
        let failure: Failure = serde_json::from_value(failure).unwrap();
        assert_eq!(failure.as_logged("").unwrap(), format!("crashes: {title}"));
        assert_eq!(
            failure
                .as_logged("panic: commit 1059 is out of range")
                .unwrap(),
            "crashes: commit 1059 is out of range"
        );
    }

    #[test]
    fn a_node_is_not_told_as_dead_before_its_last_answer() {
        assert_eq!(struck_ns(100..400, Some(120)), 120);
        for answered_ns in [None, Some(90), Some(390)] {
            assert_eq!(struck_ns(100..400, answered_ns), 100);
        }
    }
}
