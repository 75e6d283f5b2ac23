//! The result of a hunt: what it found, and what it did not try.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use minijinja::value::{Serde, Value};
use ordeal_checker::Verdict;
use ordeal_review::report::{clip, many, plain};
use ordeal_store::RunFolder;
use ordeal_store::exit::Exit;
use ordeal_store::verdict::Property;
use ordeal_store::verdict::failure::Failure;
use serde::Serialize;

use super::findings::{Finding, Findings};
use super::reach::Reach;
use super::side_findings::SideFinding;
use super::stages::Row;
use super::subject::Dropped;
use crate::shrink::{RECIPE, Shrunk};
use crate::{Place, page};

/// The most faults of a smallest plan that the text lists, and the most bytes for each.
const FAULTS_SHOWN: (usize, usize) = (6, 160);

#[derive(Debug, Default, Serialize)]
pub struct Summary {
    pub runs: usize,
    pub(super) undecided: usize,
    pub(super) behaviours: usize,
    pub(super) findings: Findings,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) side_findings: Vec<SideFinding>,
    /// For each kind of fault of the hunt, the number of turns that had an effect.
    pub(super) faults: BTreeMap<String, usize>,
    /// The scenarios that have had no run.
    pub(super) not_reached: Vec<String>,
    pub(super) dropped: Vec<Dropped>,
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
    #[serde(skip)]
    pub(super) shrinks: bool,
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
    /// Adds a run to the finding with the same cause. `property` is the one that has failed.
    pub(super) fn finding(
        &mut self,
        failure: &Failure,
        property: Option<&Property>,
        known: &[String],
        is_listed: bool,
    ) -> &mut Finding {
        self.unmatched.retain(|it| !is_known(failure, property, it));
        let known = is_listed || known.iter().any(|it| is_known(failure, property, it));
        self.findings.entry(failure, property, known)
    }

    /// Adds each error of a server that some of the runs have, and that is not yet among the findings.
    pub(super) fn add_side_findings(
        &mut self,
        of_store: &[ordeal_review::findings::Finding],
        runs: &BTreeMap<String, RunFolder>,
        known: &[String],
    ) {
        for finding in of_store {
            let error = finding.example.failure.error();
            if error.is_none() || self.failures().any(|it| it.error() == error) {
                continue;
            }
            let matches = |failure: &Failure, property: Option<&Property>| {
                self.unmatched.retain(|it| !is_known(failure, property, it));
                known.iter().any(|it| is_known(failure, property, it))
            };
            let side = SideFinding::of(finding, (&self.place.store, runs), matches);
            self.side_findings.extend(side);
        }
    }

    fn count_findings(&self) -> usize {
        self.findings.causes().count() + self.side_findings.len()
    }

    fn write_side_findings(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for finding in &self.side_findings {
            let known = if finding.known { " (known)" } else { "" };
            writeln!(f, "\n\n{}{known}", finding.title)?;
            writeln!(f, "  verdict:    {}", finding.verdict.name())?;
            writeln!(f, "  found in:   {}", many(finding.runs.len(), "run"))?;
            write!(
                f,
                "  read it:    {}",
                self.place.command_to_read("report", &finding.id)
            )?;
        }
        Ok(())
    }

    /// Writes the page into the store, beside the runs.
    pub(super) fn write_page(&mut self, system: &str, path: PathBuf) -> anyhow::Result<()> {
        let (kinds, idle): (Vec<_>, Vec<_>) =
            self.faults.keys().partition(|it| self.faults[*it] > 0);
        let values = minijinja::context! {
            hunt => Value::from(Serde(&self)),
            names => Value::from(Serde(self.failures().map(Failure::to_string).collect::<Vec<_>>())),
            kinds => Value::from(Serde(kinds)),
            idle => Value::from(Serde(idle)),
        };
        let headline = format!(
            "{} in {}",
            many(self.count_findings(), "finding"),
            many(self.runs, "run")
        );
        let html = page::render(
            &format!("Hunt on {system}"),
            &headline,
            self.exit(),
            include_str!("page.html"),
            values,
        )?;
        page::write(&path, &html)?;
        self.page = Some(path);
        Ok(())
    }

    /// `found` is the run that was shrunk.
    fn write_smallest(
        &self,
        f: &mut fmt::Formatter<'_>,
        smallest: &Shrunk,
        found: &str,
        shrink: &str,
    ) -> fmt::Result {
        if smallest.run == found {
            writeln!(f, "  not shrunk: `{shrink}` tries for longer")?;
        } else {
            writeln!(f, "  smallest:   {}", smallest.size)?;
            for fault in smallest.faults.iter().take(FAULTS_SHOWN.0) {
                writeln!(f, "              {}", clip(&plain(fault), FAULTS_SHOWN.1))?;
            }
            if let more @ 1.. = smallest.faults.len().saturating_sub(FAULTS_SHOWN.0) {
                writeln!(f, "              and {more} more")?;
            }
            if smallest.is_unfinished {
                writeln!(f, "  unfinished: `{shrink}` may find a smaller plan")?;
            }
        }
        if smallest.has_recipe {
            writeln!(
                f,
                "  recipe:     {}",
                self.place.store.join(&smallest.run).join(RECIPE).display()
            )?;
        }
        let (failed, repeated) = (smallest.failed, smallest.repeated);
        if repeated > 0 {
            writeln!(f, "  reproduced: {failed} of {repeated} times")?;
        }
        Ok(())
    }

    pub fn failures(&self) -> impl Iterator<Item = &Failure> {
        self.findings.all.iter().map(|finding| &finding.failure)
    }

    pub(super) fn has_finding_in(&self, property: &str) -> bool {
        self.failures().any(|it| it.property() == property)
    }

    fn has_swept(&self) -> bool {
        self.stages
            .iter()
            .any(|it| it.name == "sweep" && it.made > 0)
    }

    /// How far each stage has come, and what is left to do.
    fn write_rest(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, row) in self.stages.iter().enumerate() {
            write!(f, "{}\n{row}", if at == 0 { "\n" } else { "" })?;
        }
        if self.stages.iter().any(|it| it.made < it.possible) {
            write!(f, "\nthe same command continues the hunt")?;
        }
        for state in &self.unconfirmed {
            write!(f, "\nunconfirmed: {state}")?;
        }
        for run in &self.cut_short {
            write!(
                f,
                "\ncut short: `{}` repeats it",
                self.place.command_to_repeat("replay", run)
            )?;
        }
        Ok(())
    }

    pub fn exit(&self) -> Exit {
        let has_side = |verdict| {
            self.side_findings
                .iter()
                .any(|it| !it.known && it.verdict == verdict)
        };
        if self.findings.all.iter().any(|it| !it.known) || has_side(Verdict::Invalid) {
            Exit::Invalid
        } else if self.undecided + self.unconfirmed.len() + self.cut_short.len() > 0
            || has_side(Verdict::Unknown)
            || (self.faults.values().all(|turns| *turns == 0) && !self.has_swept())
        {
            Exit::Unknown
        } else {
            Exit::Valid
        }
    }
}

fn is_known(failure: &Failure, property: Option<&Property>, pattern: &str) -> bool {
    let mut headings = vec![failure.to_string(), failure.heading()];
    headings.extend(failure.former().map(|it| it.to_string()));
    let details = property.into_iter();
    let details = details.flat_map(|it| it.report.explanation.iter().chain([&it.reason]));
    let mut texts = details.chain(&headings);
    let matches = |it: regex_lite::Regex| texts.any(|text| it.is_match(text));
    property.is_some_and(|it| it.has_symptom(pattern))
        || regex_lite::Regex::new(pattern).is_ok_and(matches)
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (runs, findings) = (self.runs, &self.findings);
        write!(f, "runs: {runs}, undecided: {}, ", self.undecided)?;
        write!(f, "behaviours: {}, ", self.behaviours)?;
        write!(f, "findings: {}", self.count_findings())?;
        if self.reach.episodes > 0 {
            write!(f, ", episodes: {}", self.reach.episodes)?;
        }
        let faults = self
            .faults
            .iter()
            .map(|(kind, turns)| (format!("{kind} {turns}"), kind, *turns));
        let (effective, idle): (Vec<_>, Vec<_>) = faults.partition(|(.., turns)| *turns > 0);
        let effective: Vec<String> = effective.into_iter().map(|it| it.0).collect();
        match &effective[..] {
            [] if self.has_swept() => {}
            [] if runs == 0 => write!(f, "\nthis hunt has had no run in this store")?,
            [] => write!(
                f,
                "\nno fault has had an effect, so the hunt proves nothing"
            )?,
            _ => write!(f, "\nfaults with an effect: {}", effective.join(", "))?,
        }
        let idle: Vec<&str> = idle.iter().map(|it| it.1.as_str()).collect();
        if !idle.is_empty() {
            write!(f, "\nfaults not reached: {}", idle.join(", "))?;
        }
        if !self.not_reached.is_empty() {
            write!(
                f,
                "\nscenarios not reached: {}",
                self.not_reached.join(", ")
            )?;
        }
        for Dropped {
            scenario,
            fault,
            reason,
        } in &self.dropped
        {
            let part = fault
                .as_ref()
                .map(|kind| format!("{kind} in "))
                .unwrap_or_default();
            write!(f, "\ndropped: {part}{scenario}: {reason}")?;
        }
        for pattern in &self.unmatched {
            write!(f, "\nno finding matches --known {pattern}")?;
        }
        write!(f, "{}", self.reach)?;
        self.write_rest(f)?;
        if let Some(page) = &self.page {
            write!(f, "\nreport: {}", page.display())?;
        }
        for (at, finding) in findings.causes() {
            let known = if finding.known { " (known)" } else { "" };
            writeln!(f, "\n\n{}{known}", finding.failure)?;
            writeln!(f, "  reason:     {}", finding.reason)?;
            writeln!(f, "  found in:   {} of {runs} runs", finding.runs.len())?;
            for Finding { failure, runs, .. } in findings.symptoms_of(at) {
                writeln!(f, "  with it:    {failure} ({})", many(runs.len(), "run"))?;
            }
            let mut run = &finding.runs[0];
            let id = finding.id.as_ref().unwrap_or(run);
            let shrink = self.place.command_to_repeat("shrink", id);
            if let Some(smallest) = &finding.smallest {
                self.write_smallest(f, smallest, run, &shrink)?;
                run = &smallest.run;
            } else if self.shrinks && !finding.known {
                writeln!(f, "  not shrunk: `{shrink}` does that")?;
            }
            writeln!(
                f,
                "  repeat it:  {}",
                self.place.command_to_repeat("replay", run)
            )?;
            write!(
                f,
                "  report it:  {} --upstream",
                self.place.command_to_read("report", id)
            )?;
        }
        self.write_side_findings(f)
    }
}

#[cfg(test)]
mod tests {
    use ordeal_store::verdict::CRASHES;

    use super::*;

    fn crash() -> (Failure, Property) {
        let reason = Some("n1 exited".into());
        let property = Property::new(CRASHES, ordeal_checker::Verdict::Invalid, reason);
        let results = ordeal_store::verdict::Results::unfinished(false)
            .with_properties(vec![property.clone()]);
        (Failure::of(&results).unwrap(), property)
    }

    #[test]
    fn an_exit_in_a_run_of_the_shrinking_is_listed_and_one_in_another_run_is_not() {
        let store = tempfile::tempdir().unwrap();
        let fixture = "/../tests/fixtures/fa31b004/store/20261230T114910-valid/run.json";
        let record = std::fs::read_to_string(env!("CARGO_MANIFEST_DIR").to_owned() + fixture);
        let mut record: serde_json::Value = serde_json::from_str(&record.unwrap()).unwrap();
        let mut run = |error: &str, purpose: Option<String>| {
            let mut crashes = Property::new("crashes", Verdict::Unknown, None);
            let exit =
                serde_json::json!([{"behaviour": "exits", "error": error, "explanation": []}]);
            ordeal_store::verdict::Incident::note_undecided_in(
                serde_json::from_value(exit).unwrap(),
                &mut crashes.report,
            );
            let results =
                ordeal_store::verdict::Results::unfinished(false).with_properties(vec![crashes]);
            record["purpose"] = purpose.into();
            let folder = RunFolder::create(store.path(), error).unwrap();
            folder.write_json("run.json", &record).unwrap();
            folder.write_json("results.json", &results).unwrap();
            folder
        };
        let own = run("torn", None);
        run("unready", Some(crate::shrink::purpose(&own)));
        run("unrelated", None);
        let mut summary = Summary {
            faults: [("kill".into(), 1)].into(),
            ..Summary::default()
        };
        summary.findings.conclude(own.name(), [].iter());
        let listed = ordeal_review::findings::known::Known::default();
        let (all, _) = ordeal_review::findings::of_store(store.path(), &listed).unwrap();
        let runs = super::super::side_findings::runs(store.path(), &summary.findings, &[]).unwrap();
        summary.add_side_findings(&all, &runs, &["torn".into()]);
        let text = summary.to_string();
        for expected in ["findings: 2", "exits: torn (known)", "exits: unready\n"] {
            assert!(text.contains(expected), "{text}");
        }
        assert_eq!(summary.exit(), Exit::Unknown);
    }

    #[test]
    fn the_heading_of_a_finding_marks_it_as_known() {
        let (failure, property) = crash();
        let heading = format!("^{}$", regex_lite::escape(&failure.to_string()));
        assert!(is_known(&failure, Some(&property), &heading));
        assert!(!is_known(&failure, Some(&property), "^lost"));
    }

    #[test]
    fn a_pattern_that_matches_no_finding_is_listed() {
        let known = ["exited".to_owned(), "exitted".to_owned()];
        let mut summary = Summary {
            unmatched: known.to_vec(),
            ..Summary::default()
        };
        let (failure, property) = crash();
        let finding = summary.finding(&failure, Some(&property), &known, false);
        finding.runs.push("run".into());
        let text = summary.to_string();
        assert!(
            text.contains("no finding matches --known exitted"),
            "{text}"
        );
        assert!(!text.contains("--known exited"), "{text}");
    }

    #[test]
    fn a_finding_names_its_faults_and_commands_for_its_store_and_cluster() {
        let mut summary = Summary::default();
        let finding = summary.finding(&crash().0, None, &[], false);
        finding.runs.push("first".into());
        finding.smallest = Some(Shrunk {
            run: "small".into(),
            size: "8 faults".into(),
            failed: 0,
            repeated: 0,
            faults: vec!["kill: n1 killed".into(); 8],
            is_unfinished: true,
            has_recipe: false,
        });
        assert!(summary.to_string().contains("ordeal replay small\n"));
        summary.place = Place {
            selector: "vagrant".into(),
            store: "my runs".into(),
        };
        summary.findings.all[0].id = Some("ID".into());
        let text = summary.to_string();
        for part in [
            "kill: n1 killed\n              and 2 more",
            "unfinished: `ordeal shrink ID --store 'my runs' --on vagrant`",
            "ordeal report ID --store 'my runs' --upstream",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn crashes_are_grouped_by_their_message_and_known_ones_do_not_fail_a_hunt() {
        let mut summary = Summary {
            faults: [("kill".into(), 1)].into(),
            ..Summary::default()
        };
        let mut add = |line: &str| {
            let mut report = ordeal_checker::Report::unknown(CRASHES, "n1 has crashed");
            report.verdict = ordeal_checker::Verdict::Invalid;
            report.explanation = vec![format!("log: {line}")];
            let property = Property::from_report(CRASHES, report);
            let results =
                ordeal_store::verdict::Results::unfinished(false).with_properties(vec![property]);
            let (failure, known) = (Failure::of(&results).unwrap(), ["no space".to_owned()]);
            summary.finding(&failure, results.properties.first(), &known, false);
            (
                summary.findings.all.len(),
                summary.findings.open().len(),
                summary.exit(),
            )
        };
        assert_eq!(add("10:01 panic: no space at 0x17"), (1, 0, Exit::Valid));
        assert_eq!(add("11:42 panic: no space at 0x99"), (1, 0, Exit::Valid));
        assert_eq!(
            add("11:43 panic: index 7 is out of range"),
            (2, 1, Exit::Invalid)
        );
    }

    #[test]
    fn a_hunt_does_not_pass_unless_a_fault_had_an_effect() {
        for (kills, exit) in [(0, Exit::Unknown), (1, Exit::Valid)] {
            let summary = Summary {
                runs: 3,
                faults: [("kill".into(), kills), ("disk".into(), 0)].into(),
                ..Summary::default()
            };
            assert_eq!(summary.exit(), exit);
            assert!(summary.to_string().contains("faults not reached: disk"));
        }
    }
}
