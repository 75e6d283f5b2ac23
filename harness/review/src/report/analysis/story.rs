//! The story of an invalid run: what was done, what the node said, and what the clients saw, up to the first symptom.

use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{Outage, Property, RECOVERY, ServerError, Trigger};
use schemars::JsonSchema;
use serde::Serialize;

use super::circumstances::Circumstances;
use super::faults::FaultView;
use crate::report::Report;
use crate::report::text::{clip, count, duration_ns, many};

const LINES_MAX: usize = 6;
const LINE_BYTES_MAX: usize = 400;

/// One line of the story of an invalid run.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct Event {
    pub time_ns: u64,
    pub text: String,
    /// False for what Ordeal did.
    pub(crate) is_symptom: bool,
}

impl Event {
    pub(crate) fn time(&self) -> String {
        format!("{:.1} s", self.time_ns as f64 / 1e9)
    }
}

/// In order of time. Empty unless the run is invalid.
pub(crate) fn of(report: &Report) -> Vec<Event> {
    let mut events = symptoms(report);
    let Some(first_ns) = events.first().map(|it| it.time_ns) else {
        return events;
    };
    let mut faults: Vec<&FaultView> = report.cluster.faults.iter().collect();
    faults.retain(|it| (it.installed || it.may_have_acted) && it.start_ns <= first_ns);
    let room = LINES_MAX - events.len();
    let done = |time_ns, text| Event {
        time_ns,
        text,
        is_symptom: false,
    };
    if faults.is_empty() {
        events.push(done(
            0,
            "The clients began. No fault came before the failure.".into(),
        ));
    } else if faults.len() > room {
        // Those on the nodes that have failed stay first, then the last one, then those whose damage lasts.
        let (last, results) = (faults[faults.len() - 1].number, report.results());
        let failed = Failure::all(results).into_iter();
        let failed: Vec<String> = failed.flat_map(|it| it.nodes(results)).collect();
        faults.sort_by_key(|it| {
            let is_on_failed = failed.iter().any(|node| it.affects(node));
            let lasts = it.harms_data || !it.losses.is_empty();
            (is_on_failed, it.number == last, lasts, it.number)
        });
        let others: Vec<_> = faults.drain(..=faults.len() - room).collect();
        let kinds: std::collections::BTreeSet<&str> = others.iter().map(|it| &*it.kind).collect();
        let text = format!(
            "Left out here: {} ({}).",
            many(others.len(), "fault"),
            Vec::from_iter(kinds).join(", ")
        );
        let first_ns = others.iter().map(|it| it.start_ns).min();
        events.push(done(first_ns.unwrap_or(0), text));
    }
    events.extend(faults.iter().map(|it| done(it.start_ns, plainly(it))));
    events.sort_by_key(|it| (it.time_ns, it.is_symptom));
    for event in &mut events {
        event.text = clip(&event.text, LINE_BYTES_MAX);
    }
    events
}

/// A fault without its counters and patterns.
fn plainly(fault: &FaultView) -> String {
    let (what, nodes) = (&fault.action, fault.targets.join(", "));
    let lasted = duration_ns(fault.end_ns - fault.start_ns);
    let what = match (&*fault.kind, fault.outage) {
        ("partition", _) => format!("The network was split for {lasted}: {what}"),
        ("kill", _) => format!("Ordeal killed {nodes}"),
        ("stop", _) => format!("Ordeal stopped {nodes}"),
        ("power-cut", _) if !fault.losses.is_empty() => {
            format!("{nodes} lost power, and with it unsynced writes")
        }
        ("power-cut", _) => format!("{nodes} lost power"),
        (_, Some(Outage::Paused)) => format!("Ordeal paused {nodes} for {lasted}"),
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
    let losses = (!fault.losses.is_empty()).then(|| format!(" {}.", fault.losses.join("; ")));
    let details = [moment, restart, Some(".".into()), losses];
    what + &details.into_iter().flatten().collect::<String>()
}

/// The failure of a server, in the server's own words.
fn as_logged(failure: &Failure, title: &str, evidence: &Property) -> String {
    let lines = evidence.evidence.iter().flat_map(|it| &it.log);
    let log: Vec<&str> = lines.map(String::as_str).collect();
    let logged = ServerError::as_logged(&log.join("\n"), title);
    failure
        .to_string()
        .replacen(title, logged.as_deref().unwrap_or(title), 1)
}

/// The first two failures, and what an outage meant for the clients.
fn symptoms(report: &Report) -> Vec<Event> {
    let (results, end_ns) = (report.results(), report.timeline.end_ns);
    let (failures, mut events) = (Failure::all(results), Vec::new());
    for (at, failure) in failures.iter().enumerate() {
        // A failed recovery comes after its crash, and says more.
        let is_last = failures[at + 1..]
            .iter()
            .all(|it| it.signature() != failure.signature());
        let Some(property) = failure.evidence(results).filter(|_| is_last) else {
            continue;
        };
        let circumstances = Circumstances::of(&property, report);
        let proven_ns = failure.proven_after(results).map(|it| it.as_nanos() as u64);
        let mut time_ns = proven_ns
            .or(circumstances.as_ref().map(|it| it.proven_ns))
            .unwrap_or(end_ns)
            .min(end_ns);
        let text = match (failure.error(), circumstances) {
            (Some(title), _) => {
                let node = property.nodes().next().map(String::as_str);
                let what = as_logged(failure, title, &property);
                format!("{} {what}", node.unwrap_or("A node"))
            }
            (_, Some(it)) if !property.is_observed() => {
                let summary = it.summary(&property.reason);
                let violations = property.violations().into_iter();
                let name = violations.min_by_key(|it| Some(&*it.id) != failure.anomaly());
                let name = name.filter(|it| !summary.starts_with(&it.name));
                let name = name.map(|it| format!(" ({})", it.name)).unwrap_or_default();
                format!("The clients saw a violation{name}: {summary}")
            }
            _ => property.reason.clone(),
        };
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
        events.push(Event {
            time_ns,
            text,
            is_symptom: true,
        });
    }
    events.sort_by_key(|it| it.time_ns);
    events.truncate(2);
    if let Some(last) = events
        .last()
        .filter(|_| failures.iter().all(Failure::is_outage) && report.operations() > 0)
    {
        let text = match report.timeline.ok_between(last.time_ns, end_ns).round() as u64 {
            0 => "The clients got no answer from then on.".into(),
            answers => format!(
                "The clients got about {} more answers, and none was found to be wrong.",
                count(answers)
            ),
        };
        events.push(Event {
            time_ns: end_ns,
            text,
            is_symptom: true,
        });
    }
    events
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
        let failure = serde_json::from_value(failure).unwrap();
        let mut evidence = Property::new("crashes", ordeal_checker::Verdict::Invalid, None);
        assert_eq!(
            as_logged(&failure, title, &evidence),
            format!("crashes: {title}")
        );
        evidence.explain_with(vec![ordeal_store::verdict::NodeEvidence {
            log: vec!["panic: commit 1059 is out of range".into()],
            ..Default::default()
        }]);
        assert_eq!(
            as_logged(&failure, title, &evidence),
            "crashes: commit 1059 is out of range"
        );
    }
}
