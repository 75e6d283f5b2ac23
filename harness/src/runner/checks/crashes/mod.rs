//! The property `crashes`: no daemon has an error in its program.
//!
//! A crash is a panic, a failed assertion or a fatal signal. A daemon can also exit on purpose, or because
//! its host has no memory left. That alone proves nothing about the system, so then the property is
//! unknown. Neither counts if a fault [excuses] it.

mod signs;
mod watching;

use std::collections::BTreeMap;

use ordeal_checker::{Report, Verdict};
use ordeal_control::daemon::Daemon;

pub(crate) use signs::{describe, patterns, reports_shortage};
pub(crate) use watching::{LogSearch, further_exits, watch_exits, watch_logs};

use crate::playbook::Tolerance;
use crate::verdict::{
    Behaviour, CRASHES, DaemonExit, FaultRecord, Ground, Incident, Property, ServerError, excuses,
};

/// The length of the log tail that is shown with an exit.
pub(crate) const LOG_LINES_SHOWN: usize = 5;
const ERROR_LINES_SHOWN: usize = 10;
const LOG_LINE_CHARS_MAX: usize = 300;

/// Signs of crashes, collected during and after a run.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) exits: Vec<DaemonExit>,
    /// Lines in the log of each node that reveal an error in the program.
    pub(crate) errors: BTreeMap<String, Vec<String>>,
    pub(crate) searches: Vec<LogSearch>,
    /// Lines in the kernel log of each node about processes killed for lack of memory, with their times.
    pub(crate) memory_kills: BTreeMap<String, Vec<(u64, String)>>,
}

/// A piece of evidence, and the verdict that it supports.
struct Finding<'a> {
    verdict: Verdict,
    text: String,
    log: &'a str,
    /// The exit of the daemon, if it exited.
    exit: Option<&'a DaemonExit>,
    error: Option<ServerError>,
    /// The latest time at which it can have happened.
    time_ns: u64,
}

impl<'a> Finding<'a> {
    /// Judges a behaviour of a node at some moment between two times.
    fn new(
        (node, behaviour, between_ns): (&str, Behaviour, (u64, u64)),
        text: String,
        log: &'a str,
        faults: &[FaultRecord],
    ) -> Self {
        let (verdict, text) = match excuses::find(faults, behaviour, node, between_ns) {
            Some((fault, Verdict::Valid)) => {
                let text = format!("{text}, which the fault `{}` explains", fault.kind);
                (Verdict::Valid, text)
            }
            Some((fault, doubt)) => (doubt, format!("{text}, after `{}`", fault.description)),
            None if behaviour == Behaviour::Exit || reports_shortage(log, behaviour) => {
                (Verdict::Unknown, text)
            }
            None => (Verdict::Invalid, text),
        };
        let exit = None;
        Self {
            verdict,
            text,
            log,
            exit,
            error: None,
            time_ns: between_ns.1,
        }
    }

    fn explanation(&self) -> Vec<String> {
        [
            vec![self.text.clone()],
            quote_error(self.error.as_ref(), self.log),
        ]
        .concat()
    }

    fn incident(&self) -> Incident {
        let title = self.error.as_ref().map(|it| it.title.clone());
        Incident {
            behaviour: "crashes".into(),
            error: title.or_else(|| self.exit.map(|it| describe(it.code))),
            time_ns: Some(self.time_ns).filter(|it| *it < u64::MAX),
            explanation: self.explanation(),
        }
    }
}

/// The exit of a process that has logged an error after a time.
fn exit_with<'a>(
    error: &str,
    node: &str,
    from_ns: u64,
    exits: &'a [DaemonExit],
) -> Option<&'a DaemonExit> {
    let first_line = error.lines().next()?;
    let mut exits = exits
        .iter()
        .filter(|it| it.node == node && it.time_ns >= from_ns);
    exits.find(|exit| {
        exit.error
            .as_ref()
            .is_some_and(|it| it.excerpt.contains(first_line))
    })
}

fn findings<'a>(seen: &'a Evidence, faults: &[FaultRecord]) -> Vec<Finding<'a>> {
    let mut found = Vec::new();
    for exit in &seen.exits {
        let (seconds, how) = (exit.time_ns as f64 / 1e9, signs::describe(exit.code));
        let role = exit.role.as_ref().map(|role| format!("{role} on "));
        let (role, node) = (role.unwrap_or_default(), exit.node.as_str());
        let text = format!("{role}{node} exited unexpectedly at {seconds:.1} s: {how}");
        let what = (
            node,
            signs::of_exit(exit.code),
            (exit.time_ns, exit.time_ns),
        );
        found.push(Finding {
            exit: Some(exit),
            error: exit.error.clone(),
            ..Finding::new(what, text, &exit.log, faults)
        });
    }
    for (node, kills) in &seen.memory_kills {
        for (time_ns, line) in kills {
            let text = format!("the kernel of {node} killed a process because memory ran out");
            let what = (node.as_str(), Behaviour::Exit, (*time_ns, *time_ns));
            found.push(Finding::new(what, text, line, faults));
        }
    }
    for (log, logged) in &seen.errors {
        let (node, all) = (Daemon::node_of_log(log), logged.join("\n"));
        for (index, error) in logged.iter().enumerate() {
            let between_ns = watching::logged_between(&seen.searches, log, index);
            let fatal = exit_with(error, node, between_ns.0, &seen.exits);
            // The time of an exit is more exact than the searches of the log.
            let exit_ns = fatal.map(|it| it.time_ns.min(between_ns.1));
            let between_ns = exit_ns.map_or(between_ns, |it| (it, it));
            let own = fatal
                .and_then(|it| it.error.clone())
                .or_else(|| ServerError::at_start(error));
            let behaviour = signs::of_logged(error);
            let title = own.as_ref().map_or("", |it| &it.title);
            let text = format!("{log} reported an error in the program: {title}");
            let mut finding = Finding::new((node, behaviour, between_ns), text, error, faults);
            finding.error = own;
            // One shortage can cause several errors, of which only the first names it.
            if finding.verdict == Verdict::Invalid && reports_shortage(&all, behaviour) {
                finding.verdict = Verdict::Unknown;
            }
            let unexcused = found.iter().filter(|it| it.verdict != Verdict::Valid);
            let mut exits = unexcused.filter_map(|it| it.exit);
            finding.exit = exits.find(|exit| exit.node == node && exit.time_ns >= between_ns.0);
            found.push(finding);
        }
    }
    found
}

/// Decides if the system crashed.
pub(crate) fn judge(tolerance: Tolerance, seen: &Evidence, faults: &[FaultRecord]) -> Property {
    let found = findings(seen, faults);
    let verdicts = found.iter().map(|it| it.verdict);
    let mut report = Report::new(CRASHES, verdicts.fold(Verdict::Valid, Verdict::and));
    if tolerance == Tolerance::Allowed {
        Property::waive(&mut report, "crashes");
    }
    if report.verdict != Verdict::Valid
        && let Some(first) = found.iter().find(|it| it.verdict == report.verdict)
    {
        report.reason = Some(first.text.clone());
        let exit_ns = first.exit.map(|exit| exit.time_ns);
        Ground::Crash { exit_ns }.note_in(&mut report);
    }
    report.explanation = found.iter().flat_map(Finding::explanation).collect();
    let violations = found.iter().filter(|it| it.verdict == Verdict::Invalid);
    Incident::note_in(violations.map(Finding::incident).collect(), &mut report);
    Property::from_report(CRASHES, report)
}

/// The first lines of an error, or else the last lines of the log.
pub(crate) fn quote_error(error: Option<&ServerError>, log: &str) -> Vec<String> {
    let Some(error) = error else {
        return quote(log);
    };
    error
        .excerpt
        .lines()
        .take(ERROR_LINES_SHOWN)
        .flat_map(quote)
        .collect()
}

/// The last lines of a log, as steps of an explanation.
pub(crate) fn quote(log: &str) -> Vec<String> {
    let lines: Vec<&str> = log.lines().collect();
    let last = lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].iter();
    let clipped = last.map(|line| line.chars().take(LOG_LINE_CHARS_MAX).collect::<String>());
    clipped.map(|line| format!("log: {line}")).collect()
}

#[cfg(test)]
mod tests;
