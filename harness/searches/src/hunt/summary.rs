//! The result of a hunt. Its text fits one screen, and its page has the tables.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;

use ordeal_checker::Verdict;
use ordeal_launch::Place;
use ordeal_review::findings::known::Known;
use ordeal_review::findings::{RECIPE, warning_without_faults};
use ordeal_review::report::{clip, many, plain};
use ordeal_store::exit::Exit;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{Gap, GapKind};
use serde::Serialize;

use super::findings::{HuntFinding, RunCounts, StoreView};
use super::passes::PassProgress;
use super::reach::Reach;
use super::stage::Row;
use crate::shrink::Shrunk;

/// The most faults of a smallest plan that the text lists, and the most bytes for each.
const FAULTS_SHOWN: (usize, usize) = (6, 160);
const REASON_BYTES_MAX: usize = 300;
const SUGGESTIONS_SHOWN: usize = 3;

/// The JSON of a gap that is a part of the hunt, or one of its faults.
#[derive(Debug, Serialize)]
pub(super) struct Dropped {
    scenario: String,
    /// The kind of the fault. None for the whole scenario.
    fault: Option<String>,
    reason: String,
}

impl Dropped {
    pub(super) fn of(gap: &Gap) -> Option<Dropped> {
        let scenario = match gap.kind {
            GapKind::LeftOut => gap.subject.clone(),
            GapKind::Stage => "a sweep".into(),
            _ => return None,
        };
        Some(Dropped {
            scenario,
            fault: gap.fault.clone(),
            reason: gap.cause.clone(),
        })
    }
}

#[derive(Debug, Default, Serialize)]
pub struct Summary {
    /// The runs of the search itself, and those of them that prove nothing.
    pub runs: usize,
    pub(super) undecided: usize,
    pub(super) store: RunCounts,
    pub(super) behaviours: usize,
    pub(super) findings: Vec<HuntFinding>,
    /// The first pass that is not done. None for a hunt that has only random runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) pass: Option<PassProgress>,
    /// The changes to the system file that would test more, the best first.
    pub(super) suggestions: Vec<String>,
    /// For each kind of fault of the hunt, the number of turns that had an effect.
    pub(super) faults: BTreeMap<String, usize>,
    /// The scenarios that have had no run.
    pub(super) not_reached: Vec<String>,
    /// A view of the gaps.
    pub(super) dropped: Vec<Dropped>,
    /// What the hunt and its runs could not read or do, each once.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) gaps: Vec<Gap>,
    /// The patterns of `--known` that match no finding.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) unmatched: Vec<String>,
    #[serde(flatten)]
    pub(super) reach: Reach,
    /// None until there is a run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) page: Option<PathBuf>,
    #[serde(skip)]
    pub(super) place: Place,
    /// True if it was to finish a pass, and has not.
    #[serde(skip)]
    pub(super) is_unfinished: bool,
    #[serde(skip)]
    pub(super) has_swept: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) stages: Vec<Row>,
    /// The states of its sweeps that have failed, and that no run has confirmed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) unconfirmed: Vec<String>,
    /// The runs that had not ended when the overtime did.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) cut_short: Vec<String>,
}

impl Summary {
    /// Takes the findings and the counts from the store. `patterns` are those of `--known`.
    pub(super) fn read(
        &mut self,
        view: &mut StoreView,
        listed: &Known,
        patterns: &[String],
    ) -> anyhow::Result<()> {
        view.refresh(&self.place.store, patterns)?;
        (self.findings, self.store) = (view.findings(listed), view.counts());
        for gap in view.gaps() {
            self.add_gap(&gap);
        }
        self.unmatched = patterns
            .iter()
            .filter(|it| !view.has_match(it))
            .cloned()
            .collect();
        Ok(())
    }

    /// Notes a gap, unless it is known and was needed as much.
    pub(super) fn add_gap(&mut self, gap: &Gap) {
        let is_same = |it: &&mut Gap| {
            (it.kind, &it.subject, &it.fault) == (gap.kind, &gap.subject, &gap.fault)
                && (it.kind != GapKind::LeftOut || it.cause == gap.cause)
        };
        match self.gaps.iter_mut().find(is_same) {
            Some(known) if !known.is_decisive() => known.clone_from(gap),
            Some(_) => {}
            None => self.gaps.push(gap.clone()),
        }
        self.dropped = self.gaps.iter().filter_map(Dropped::of).collect();
    }

    /// The gaps that are no mere omissions, each in one line.
    pub(super) fn troubles(&self) -> impl Iterator<Item = String> {
        let gaps = self.gaps.iter().cloned();
        let gaps = gaps.filter(|it| !matches!(it.kind, GapKind::LeftOut | GapKind::Check));
        gaps.map(|mut gap| {
            gap.cause
                .truncate(gap.cause.find('\n').unwrap_or(gap.cause.len()));
            gap.to_string()
        })
    }

    /// The violations.
    pub fn failures(&self) -> impl Iterator<Item = &Failure> {
        self.findings
            .iter()
            .map(|it| &it.failure)
            .filter(|it| !it.is_undecided())
    }

    /// The workloads that fail without faults. A known failure stops no workload, because the hunt could then pass
    /// without having tested it.
    pub(super) fn failing_workloads(&self) -> BTreeSet<String> {
        let new = self.findings.iter().filter(|it| !it.known);
        new.filter_map(|it| it.fails_without_faults.clone())
            .collect()
    }

    fn has_had_a_fault(&self) -> bool {
        self.has_swept || self.faults.values().any(|turns| *turns > 0)
    }

    pub fn exit(&self) -> Exit {
        let has = |verdict| {
            self.findings
                .iter()
                .any(|it| !it.known && it.verdict == verdict)
        };
        if has(Verdict::Invalid) {
            Exit::Invalid
        } else if has(Verdict::Unknown) || !self.is_conclusive() {
            Exit::Unknown
        } else {
            Exit::Valid
        }
    }

    /// True if the hunt would be valid without its findings.
    pub(super) fn is_conclusive(&self) -> bool {
        let doubts = self.undecided + self.unconfirmed.len() + self.cut_short.len();
        doubts == 0
            && !self.is_unfinished
            && !self.gaps.iter().any(Gap::is_decisive)
            && self.has_had_a_fault()
    }

    /// Why the hunt proves less than its counts suggest.
    pub(super) fn caveat(&self) -> Option<&'static str> {
        if self.gaps.iter().any(Gap::is_decisive) {
            Some("The hunt is incomplete.")
        } else if !self.has_had_a_fault() && self.findings.is_empty() {
            Some("No fault has had an effect, so the hunt proves nothing.")
        } else {
            None
        }
    }

    pub(super) fn headline(&self) -> String {
        if self.store.runs == 0 {
            return "This hunt has had no run in this store.".into();
        }
        let findings = many(self.findings.len(), "finding");
        let caveat = self.caveat().map(|it| format!(" {it}")).unwrap_or_default();
        format!("{findings} in {}.{caveat}", many(self.store.runs, "run"))
    }

    fn write_finding(&self, f: &mut fmt::Formatter<'_>, at: usize) -> fmt::Result {
        let (finding @ HuntFinding { id, headline, .. }, place) = (&self.findings[at], &self.place);
        writeln!(
            f,
            "{id} {headline}{}",
            if finding.known { " (known)" } else { "" }
        )?;
        if !finding.failure.is_specific() {
            writeln!(
                f,
                "  reason:     {}",
                clip(&finding.reason, REASON_BYTES_MAX)
            )?;
        }
        if let Some(workload) = &finding.fails_without_faults {
            writeln!(f, "  note:       {}", warning_without_faults(workload))?;
        }
        let shared = finding
            .listed_with
            .as_ref()
            .map(|it| format!(", together with {it}"));
        writeln!(
            f,
            "  found in:   {}{}",
            many(finding.seen, "run"),
            shared.unwrap_or_default()
        )?;
        if let Some(build) = &finding.fixed_in {
            writeln!(f, "  fixed in:   {build}")?;
        }
        for it in self.findings.iter().filter(|it| it.symptom_of == Some(at)) {
            writeln!(f, "  with it:    {} {}", it.id, it.headline)?;
        }
        for other in self.findings.iter().filter(|it| it.is_alike(finding)) {
            writeln!(f, "  likewise:   {} {}", other.id, other.headline)?;
        }
        for anomaly in &finding.uncovered {
            writeln!(f, "  with it:    {anomaly}, which --known does not match")?;
        }
        if finding.verdict == Verdict::Unknown {
            writeln!(
                f,
                "  verdict:    unknown; it may be a bug, but no run proves that"
            )?;
            return writeln!(f, "  read it:    {}\n", place.command_to_read("report", id));
        }
        if let Some(smallest) = &finding.smallest {
            write_smallest(f, smallest)?;
        }
        let repeat = match finding.smallest.as_ref().filter(|it| it.has_recipe) {
            Some(it) => place.command_to_repeat(
                "run",
                &place.store.join(&it.run).join(RECIPE).to_string_lossy(),
            ),
            None => place.command_to_repeat("replay", &finding.runs[0]),
        };
        writeln!(f, "  repeat it:  {repeat}")?;
        if !finding.known && finding.smallest.as_ref().is_none_or(|it| it.is_unfinished) {
            writeln!(f, "  shrink it:  {}", place.command_to_repeat("shrink", id))?;
        }
        if finding.smallest.is_some() {
            writeln!(
                f,
                "  test a fix: {}",
                place.command_to_repeat("findings retest", id)
            )?;
        }
        writeln!(
            f,
            "  report it:  {} --upstream\n",
            place.command_to_read("report", id)
        )
    }
}

fn write_smallest(f: &mut fmt::Formatter<'_>, smallest: &Shrunk) -> fmt::Result {
    writeln!(f, "  smallest:   {}", smallest.size)?;
    let shown = smallest.story.as_ref().unwrap_or(&smallest.faults);
    let shown = &shown[..shown.len().min(FAULTS_SHOWN.0)];
    for fault in shown {
        writeln!(f, "              {}", clip(&plain(fault), FAULTS_SHOWN.1))?;
    }
    if let more @ 1.. = smallest.faults.len().saturating_sub(shown.len()) {
        writeln!(f, "              and {more} more")?;
    }
    if smallest.repeated > 0 {
        writeln!(
            f,
            "  reproduced: {} of {} times",
            smallest.failed, smallest.repeated
        )?;
    }
    Ok(())
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, finding) in self.findings.iter().enumerate() {
            let has_heading = |head: &&HuntFinding| head.symptom_of.is_none();
            let mut heads = self.findings.iter().filter(has_heading);
            let has_symptoms = self.findings.iter().any(|it| it.symptom_of == Some(at));
            let is_listed = !has_symptoms && heads.any(|head| finding.is_alike(head));
            if finding.symptom_of.is_none() && !is_listed {
                self.write_finding(f, at)?;
            }
        }
        let pass = self.pass.as_ref().map(|it| format!(" {it}"));
        writeln!(f, "{}{}", self.headline(), pass.unwrap_or_default())?;
        if self.store.runs > 0 && self.pass.iter().any(|it| it.percent < 100) {
            writeln!(f, "The same command continues this hunt.")?;
        }
        if let unknown @ 1.. = self.store.unknown.len() {
            let list = self.place.command_to_read("runs", "--verdict=unknown");
            writeln!(
                f,
                "{} ended as unknown; `{list}` says why.",
                many(unknown, "run")
            )?;
        }
        for run in &self.cut_short {
            writeln!(
                f,
                "cut short: {run} had no verdict when the time was over; give the hunt more `--overtime`"
            )?;
        }
        for state in &self.unconfirmed {
            writeln!(f, "unconfirmed: {state}")?;
        }
        for trouble in self.troubles() {
            writeln!(f, "{}", plain(&trouble))?;
        }
        for gap in &self.gaps {
            if gap.kind == GapKind::LeftOut && gap.fault.is_none() {
                writeln!(f, "dropped: {}: {}", gap.subject, gap.cause)?;
            }
        }
        for pattern in &self.unmatched {
            writeln!(f, "no finding matches --known {pattern}")?;
        }
        for suggestion in self.suggestions.iter().take(SUGGESTIONS_SHOWN) {
            writeln!(f, "to test more: {suggestion}")?;
        }
        self.page
            .iter()
            .try_for_each(|page| writeln!(f, "report: {}", page.display()))
    }
}
