//! `ordeal findings`: lists the distinct bugs of a store, and keeps track of their states.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::SystemTime;

use clap::{Args, Subcommand};
use ordeal_checker::Verdict;
use ordeal_control::stderr::note;
use ordeal_playbook::system_parameters;
use ordeal_review::findings::known::{Fix, Known, Link, Timestamp};
use ordeal_review::findings::{self, Finding, Occurrence, State};
use ordeal_review::report::{clip, many};
use ordeal_runner::Progress;
use ordeal_searches::retest::{Retest, retest};
use ordeal_store::verdict::Results;

use crate::cli::arguments::{LabCount, Set};
use crate::cli::{Context, Exit, UsageError};

/// List the distinct bugs of all runs, and mark them as known or fixed
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    ordeal findings\n  \
    ordeal findings --check\n  \
    ordeal findings known F0123abcd --link https://example.org/issues/7\n  \
    ordeal findings retest F0123abcd --set version=3.5.16\n\n\
    Known findings are kept in ./ordeal-findings.yaml, or in the file that ORDEAL_FINDINGS names.")]
pub(super) struct Findings {
    #[command(subcommand)]
    action: Option<Action>,

    /// Exit with 1 if a finding is new or back, and with 2 if its verdict is unknown, there is no run, or one cannot be read
    #[arg(long)]
    check: bool,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Add a finding to the list of known ones
    Known {
        /// ID of the finding
        id: String,
        /// Its address in your issue tracker
        #[arg(long, value_name = "URL", value_parser = |text: &str| Link::try_from(text.to_owned()))]
        link: Option<Link>,
    },
    /// Repeat a finding on the current build, and mark it as fixed if it is gone with 95% confidence
    Retest {
        /// ID of the finding
        id: String,
        #[command(flatten)]
        set: Set,
        /// Maximum number of runs
        #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1_000))]
        runs: u32,
        #[command(flatten)]
        labs: LabCount,
    },
}

impl Findings {
    pub(super) fn run(self, context: &Context) -> anyhow::Result<Exit> {
        let file = Known::file(&context.store);
        let read = || Known::read(&file).map_err(UsageError::wrap);
        match self.action {
            None => list(context, &read()?, self.check),
            Some(Action::Known { id, link }) => {
                let mut known = read()?;
                let finding = context.open_finding(&id)?;
                let (id, entry) = (&finding.id, finding.note_in(&mut known));
                (entry.link, entry.fixed) = (link.or(entry.link.take()), None);
                known.write(&file)?;
                for other in findings::of_store(&context.store, &known)?.0 {
                    if other.state == State::New && other.only_with.contains(id) {
                        note(format_args!(
                            "its runs also have {}, which is new: {}",
                            other.id, other.headline
                        ));
                    }
                }
                context.print(
                    &context.open_finding(id)?,
                    format!("added {id} to {}; commit that file", file.display()),
                )?;
                Ok(Exit::Valid)
            }
            Some(Action::Retest {
                id,
                set,
                runs,
                labs,
            }) => {
                let (finding, with) =
                    (context.open_finding(&id)?, system_parameters(&set.values()));
                let result = retest(
                    &context.place_to_repeat(&context.open_run(&finding.example.run)?)?,
                    (&finding, &read()?),
                    with,
                    runs,
                    (&labs).into(),
                    Progress::brief(context.json),
                )?;
                let build = retested_build(&finding, &result, &set.values());
                let (exit, text) = conclusion(context, &finding, &result, &build);
                if result.is_fixed {
                    let (at, mut known) = (Timestamp(SystemTime::now()), read()?);
                    finding.note_in(&mut known).fixed = Some(Fix { build, at });
                    known.write(&file)?;
                }
                context.print(&result, text)?;
                Ok(exit)
            }
        }
    }
}

fn list(context: &Context, known: &Known, checks: bool) -> anyhow::Result<Exit> {
    let (all, errors) = findings::of_store(&context.store, known)?;
    for error in &errors {
        note(format_args!("warning: {error:#}"));
    }
    let folders = ordeal_store::sweeps::all_runs(&context.store)?;
    let runs = folders.len();
    let groups = all.chunk_by(|_, next| next.listed_with.is_some());
    let mut text: String = groups.map(|it| describe(&it[0], &it[1..])).collect();
    let urgent = all.iter().filter(|it| it.state <= State::New).count();
    let _ = write!(
        text,
        "{} in {}",
        many(all.len(), "finding"),
        many(runs, "run")
    );
    if let Some(first) = all.first() {
        let report = context.place().command_to_read("report", &first.id);
        let _ = write!(text, ", {urgent} new or back; `{report}` shows the first");
    }
    let to_read = folders.iter().filter(|(_, run)| {
        let is_miss = |results| {
            run.read_json("run.json")
                .is_ok_and(|it| findings::is_miss(&it, &results))
        };
        run.read_json("results.json")
            .is_ok_and(|it: Results| it.verdict == Verdict::Unknown && !is_miss(it))
    });
    let unknown = to_read.count();
    if unknown > 0 {
        let list = context.place().command_to_read("runs", "--verdict=unknown");
        let unknown = many(unknown, "run");
        let _ = write!(
            text,
            "\n{unknown} ended as unknown, and may hide more; `{list}` says why"
        );
    }
    context.print(&all, text)?;
    let is_proven = all
        .iter()
        .any(|it| it.state <= State::New && it.verdict == Verdict::Invalid);
    Ok(match urgent {
        1.. if checks && is_proven => Exit::Invalid,
        1.. if checks => Exit::Unknown,
        _ if checks && (runs == 0 || !errors.is_empty()) => Exit::Unknown,
        _ => Exit::Valid,
    })
}

fn describe(finding: &Finding, related: &[Finding]) -> String {
    let Finding {
        id,
        system,
        headline,
        example,
        ..
    } = finding;
    let when = |it: &Occurrence| format!("{:.10} on build {}", it.started, it.build);
    let mut seen = when(&finding.first);
    if when(&finding.last) != seen {
        seen = format!("first {seen}, last {}", when(&finding.last));
    }
    if let Some(build) = &finding.fixed_in {
        let _ = write!(seen, "; a retest has passed on build {build}");
    }
    if let Some(workload) = &finding.fails_without_faults {
        let _ = write!(
            seen,
            "\n  note:     {}",
            findings::warning_without_faults(workload)
        );
    }
    if finding.verdict == Verdict::Unknown {
        seen += "\n  verdict:  unknown; it may be a bug, but no run proves that";
    }
    if let Some(listed) = &finding.listed_as {
        let _ = write!(
            seen,
            "\n  listed:   as {listed}, which may cover other findings too"
        );
    }
    let mut lines = vec![
        format!(
            "{id} ({}) {system}: {headline}",
            <&str>::from(finding.state)
        ),
        format!("  seen:     in {}, {seen}", many(finding.runs.len(), "run")),
        format!(
            "  smallest: {} {}",
            example.run,
            clip(&example.circumstances, 80)
        ),
    ];
    if !example.failure.is_specific() {
        lines.push(format!("            {}", clip(&example.reason, 200)));
    }
    lines.extend(finding.link.iter().map(|it| format!("  link:     {it}")));
    for other @ Finding {
        id,
        state,
        headline,
        runs,
        example,
        ..
    } in related
    {
        let relation = if other.has_symptom_of(finding) {
            "likewise:"
        } else {
            "with it: "
        };
        lines.push(format!(
            "  {relation} {id} ({}) {headline}",
            <&str>::from(*state)
        ));
        lines.push(format!(
            "            in {}; smallest: {}",
            many(runs.len(), "run"),
            example.run
        ));
    }
    lines.join("\n") + "\n\n"
}

/// Names the build of a retest. If that build has failed before, only the settings can have fixed the bug.
fn retested_build(finding: &Finding, result: &Retest, set: &BTreeMap<String, String>) -> String {
    if set.is_empty() || result.build != finding.last.build {
        return result.build.clone();
    }
    // Without their values, which may be secrets.
    let names: Vec<String> = set.keys().map(|name| format!("`{name}`")).collect();
    format!("{} with {} changed", result.build, names.join(", "))
}

fn conclusion(
    context: &Context,
    finding: &Finding,
    result: &Retest,
    build: &str,
) -> (Exit, String) {
    let (id, before) = (&finding.id, result.before);
    let evidence = format!(
        "{} passed with all faults installed, and {} of {} repetitions failed before; confidence: {}%",
        many(result.passed as usize, "run"),
        before.failed,
        before.runs,
        (100.0 * result.confidence).floor()
    );
    let (exit, last) = match &result.failed_in {
        Some(run) => (
            Exit::Invalid,
            match &result.fails_as {
                Some(title) => format!(
                    "{id} still fails in build {build}, now as `{title}`: see `{}`",
                    context.place().command_to_read("report", run)
                ),
                None => format!("{id} is not fixed in build {build}: it occurred in {run}"),
            },
        ),
        None if before.failed == 0 => {
            let old = &finding.example.build;
            let why = match &result.not_measured {
                Some(why) => format!("build {old} cannot be measured: {why}"),
                None => format!(
                    "build {old} has passed {} too",
                    many(before.runs as usize, "repetition")
                ),
            };
            let shrink = context.place().command_to_repeat("shrink", id);
            let advice = format!("run `{shrink}` on that build, for a recipe that fails often");
            (
                Exit::Unknown,
                format!("cannot tell if {id} is fixed in build {build}: {why}; {advice}"),
            )
        }
        None if result.is_fixed => (
            Exit::Valid,
            format!("{id} is fixed in build {build}: {evidence}"),
        ),
        None => (
            Exit::Unknown,
            format!("cannot tell if {id} is fixed in build {build}: {evidence}; allow more --runs"),
        ),
    };
    let others = result
        .inconclusive
        .iter()
        .map(|it| format!("not counted: {it}\n"));
    (exit, others.chain([last]).collect())
}
