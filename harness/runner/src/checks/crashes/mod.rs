//! The property `crashes`: no daemon has an error in its program.
//!
//! A crash is a panic, a failed assertion or a fatal signal. A daemon can also exit on purpose, or because
//! its host has no memory left. That alone proves nothing about the system, so then the property is
//! unknown. Neither counts if a fault [excuses] it.

#[cfg(test)]
mod real_logs;
mod signs;
mod watching;

use std::collections::BTreeMap;

use ordeal_checker::{Report, Verdict};
use ordeal_control::daemon::Daemon;
use ordeal_nemesis::Strain;
use ordeal_system::LoggedError;

pub(crate) use signs::{describe, patterns, reports_shortage};
pub(crate) use watching::{LogSearch, further_exits, watch_exits, watch_logs};

use ordeal_playbook::Tolerance;
use ordeal_store::verdict::{
    Behaviour, CRASHES, DaemonExit, FaultRecord, Ground, Incident, NodeEvidence, Property,
    ServerError, excuses,
};

/// The length of the log tail that is shown with an exit.
pub(crate) const LOG_LINES_SHOWN: usize = 5;
const ERROR_LINES_SHOWN: usize = 10;
const LOG_LINE_CHARS_MAX: usize = 300;

/// Signs of crashes, collected during and after a run.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub exits: Vec<DaemonExit>,
    /// Lines in the log of each node that reveal an error in the program.
    pub errors: BTreeMap<String, Vec<LoggedError>>,
    /// The texts that the system file declares to be crashes.
    pub(crate) crash_log: Vec<String>,
    pub(crate) searches: Vec<LogSearch>,
    /// Lines in the kernel log of each node about processes killed for lack of memory, with their times.
    pub(crate) memory_kills: BTreeMap<String, Vec<(u64, String)>>,
}

/// An exit or a logged error.
struct Event<'a> {
    node: &'a str,
    /// The start of its process.
    start: Option<u64>,
    /// If that is unknown: a number that it does not exceed.
    latest_start: Option<u64>,
    behaviour: Behaviour,
    /// The earliest and the latest time at which it can have happened.
    between_ns: (u64, u64),
    text: String,
    /// The lines that would show a shortage on the host.
    log: String,
    /// The exit of the process, if it exited.
    exit: Option<&'a DaemonExit>,
    error: Option<ServerError>,
    former_titles: Vec<String>,
}

impl<'a> Event<'a> {
    fn of_exit(exit: &'a DaemonExit) -> Self {
        let (seconds, how) = (exit.time_ns as f64 / 1e9, describe(exit.code));
        let role = exit.role.as_ref().map(|role| format!("{role} on "));
        let (role, node) = (role.unwrap_or_default(), exit.node.as_str());
        let error = exit
            .error
            .as_ref()
            .map(|it| format!("; its error: {}", it.title));
        let error = error.unwrap_or_default();
        Self {
            node,
            start: exit.start,
            latest_start: None,
            behaviour: signs::of_exit(exit),
            between_ns: (exit.time_ns, exit.time_ns),
            text: format!("{role}{node} exited unexpectedly at {seconds:.1} s: {how}{error}"),
            log: exit.log.clone(),
            exit: Some(exit),
            error: exit.error.clone(),
            former_titles: vec![former_title(exit)],
        }
    }

    fn of_memory_kill(node: &'a str, (time_ns, line): &(u64, String)) -> Self {
        Self {
            node,
            start: None,
            latest_start: None,
            behaviour: Behaviour::Exit,
            between_ns: (*time_ns, *time_ns),
            text: format!("the kernel of {node} killed a process because memory ran out"),
            log: line.clone(),
            exit: None,
            error: None,
            former_titles: Vec::new(),
        }
    }

    /// The error with this index in a log. None if it only repeats what the exit of its process shows.
    fn of_logged(seen: &'a Evidence, log: &'a str, index: usize) -> Option<Self> {
        let node = Daemon::node_of_log(log);
        let LoggedError {
            text,
            start,
            latest_start,
        } = &seen.errors[log][index];
        let line = text.lines().next()?;
        let own = ServerError::at_start(text)?;
        let behaviour = signs::of_logged(line, &own.title, &seen.crash_log);
        let (from_ns, until_ns) = watching::logged_between(&seen.searches, log, index);
        let exits = seen
            .exits
            .iter()
            .filter(|it| it.node == node && it.time_ns >= from_ns);
        let mut exits =
            exits.filter(|it| it.start.zip(*start).is_none_or(|(one, other)| one == other));
        let has_line = |exit: &&DaemonExit| exit.error.iter().any(|it| it.excerpt.contains(line));
        let fatal = exits.clone().find(has_line);
        let exit = fatal.or_else(|| exits.next());
        let has_crashed = exit.is_some_and(|it| signs::of_exit(it) != Behaviour::Exit);
        if behaviour == Behaviour::Exit && (has_crashed || fatal.is_some()) {
            return None;
        }
        // One shortage can cause several errors, of which only the first names it.
        let of_process = seen.errors[log].iter().filter(|it| it.start == *start);
        let heads: Vec<&str> = of_process.flat_map(|it| it.text.lines().take(2)).collect();
        let former_titles = own
            .former_title
            .clone()
            .into_iter()
            .chain(fatal.map(former_title))
            .collect();
        // A panic may only follow from the cause of the exit. An invalid access to memory is a bug of its own.
        let cause = fatal
            .filter(|_| behaviour == Behaviour::Panic)
            .and_then(|it| it.error.clone());
        let error = cause.unwrap_or(own);
        let what = match behaviour {
            Behaviour::Exit => "logged what may be a crash",
            _ => "reported an error in the program",
        };
        // The time of an exit is more exact than the searches of the log.
        let exit_ns = fatal.map(|it| it.time_ns.min(until_ns));
        Some(Self {
            node,
            start: fatal.and_then(|it| it.start).or(*start),
            latest_start: *latest_start,
            behaviour,
            between_ns: exit_ns.map_or((from_ns, until_ns), |it| (it, it)),
            text: format!("{log} {what}: {}", error.title),
            log: format!("{}\n{}", heads.join("\n"), error.title),
            exit,
            error: Some(error),
            former_titles,
        })
    }

    fn excuse<'f>(&self, faults: &'f [FaultRecord]) -> Option<(&'f FaultRecord, Verdict)> {
        let find = |start| {
            excuses::find_for_process(faults, self.behaviour, (self.node, start), self.between_ns)
        };
        let title = self.error.as_ref().map_or("", |it| &it.title);
        let is_named = |fault: &FaultRecord| {
            fault.strain() == Strain::Shortage
                && fault.is_effective()
                && signs::names_injected_error(title)
        };

        // A process that has met the fault may report its error at any time.
        let start_at_most = self.start.or(self.latest_start);
        if start_at_most.is_some()
            && let Some((fault, _)) = find(start_at_most)
            && is_named(fault)
        {
            return Some((fault, Verdict::Valid));
        }

        // The kernel can report a failed write to the next process that syncs the file.
        find(self.start).or_else(|| {
            let (fault, _) = find(None).filter(|it| is_named(it.0))?;
            Some((fault, Verdict::Unknown))
        })
    }

    /// Its verdict. Adds the excuse to the text.
    fn judge(mut self, faults: &[FaultRecord]) -> (Verdict, Self) {
        let verdict = match self.excuse(faults) {
            Some((fault, Verdict::Valid)) => {
                self.text = format!("{}, which the fault `{}` explains", self.text, fault.kind);
                Verdict::Valid
            }
            Some((fault, doubt)) => {
                self.text = format!("{}, after `{}`", self.text, fault.description());
                doubt
            }
            None if self.behaviour == Behaviour::Exit
                || reports_shortage(&self.log, self.behaviour) =>
            {
                Verdict::Unknown
            }
            None => Verdict::Invalid,
        };
        (verdict, self)
    }

    fn evidence(&self) -> NodeEvidence {
        NodeEvidence {
            nodes: vec![self.node.to_owned()],
            sentences: vec![self.text.clone()],
            log: quote_error(self.error.as_ref(), &self.log),
        }
    }

    /// None for a kill by the kernel, which may have hit any program.
    fn incident(&self) -> Option<Incident> {
        let title = self.error.as_ref().map(|it| it.title.clone());
        let behaviour = match (self.behaviour, self.exit) {
            (Behaviour::Exit, Some(_)) => "exits",
            (Behaviour::Exit, None) => "logs",
            _ => "crashes",
        };
        Some(Incident {
            behaviour: behaviour.into(),
            is_own_error: title.is_some(),
            error: Some(title.or_else(|| self.exit.map(|it| describe(it.code)))?),
            former_errors: self.former_titles.iter().cloned().collect(),
            time_ns: Some(self.between_ns.1).filter(|it| *it < u64::MAX),
            explanation: self.evidence().steps(),
            evidence: self.evidence(),
        })
    }
}

/// The title of an exit in earlier releases.
pub(crate) fn former_title(exit: &DaemonExit) -> String {
    let title = exit.error.as_ref().and_then(|it| it.former_title.clone());
    title.unwrap_or_else(|| describe(exit.code))
}

fn events(seen: &Evidence) -> Vec<Event<'_>> {
    let mut events: Vec<Event> = seen.exits.iter().map(Event::of_exit).collect();
    for (node, kills) in &seen.memory_kills {
        events.extend(kills.iter().map(|it| Event::of_memory_kill(node, it)));
    }
    for (log, errors) in &seen.errors {
        events.extend((0..errors.len()).filter_map(|index| Event::of_logged(seen, log, index)));
    }
    events
}

/// Decides if the system crashed.
pub(crate) fn judge(tolerance: Tolerance, seen: &Evidence, faults: &[FaultRecord]) -> Property {
    let found: Vec<_> = events(seen)
        .into_iter()
        .map(|it| it.judge(faults))
        .collect();
    let with = |verdict| {
        found
            .iter()
            .filter(move |it| it.0 == verdict)
            .map(|it| &it.1)
    };
    let verdicts = found.iter().map(|it| it.0);
    let mut report = Report::new(CRASHES, verdicts.fold(Verdict::Valid, Verdict::and));
    if tolerance == Tolerance::Allowed {
        report.verdict = Verdict::Valid;
    }
    if report.verdict != Verdict::Valid
        && let Some(first) = with(report.verdict).next()
    {
        report.reason = Some(first.text.clone());
        let is_unexcused =
            |exit: &&DaemonExit| Event::of_exit(exit).judge(faults).0 != Verdict::Valid;
        let exit_ns = first.exit.filter(is_unexcused).map(|exit| exit.time_ns);
        Ground::Crash { exit_ns }.note_in(&mut report);
    }
    let incidents = |verdict| with(verdict).filter_map(Event::incident).collect();
    Incident::note_in(incidents(Verdict::Invalid), &mut report);
    Incident::note_undecided_in(incidents(Verdict::Unknown), &mut report);
    let mut property = Property::from_report(CRASHES, report);
    let mut ranked = Vec::from_iter(&found);
    ranked.sort_by_key(|it| it.0 != property.verdict);
    property.explain_with(ranked.iter().map(|it| it.1.evidence()).collect());
    if tolerance == Tolerance::Allowed {
        property.note_waiver("crashes");
    }
    property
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

/// The last lines of a log.
pub(crate) fn quote(log: &str) -> Vec<String> {
    let lines: Vec<&str> = log.lines().collect();
    let last = lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].iter();
    let clipped = last.map(|line| line.chars().take(LOG_LINE_CHARS_MAX).collect::<String>());
    clipped.collect()
}

#[cfg(test)]
mod tests;
