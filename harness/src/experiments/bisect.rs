//! Finds the commit that introduced a failure, even an intermittent one.

use std::process::{Command, Output};
use std::sync::mpsc;

use anyhow::{Context as _, bail};
use ordeal_checker::Verdict;
use ordeal_control::cluster;
use serde::Serialize;

use super::failure_rate::{CONFIDENCE, FailureRate};
use super::launcher::{Launcher, Place};
use crate::report::many;
use crate::runner::{Plan, Progress};
use crate::verdict::Results;
use crate::verdict::failure::Failure;

#[derive(Debug, Serialize)]
pub(crate) struct Finding {
    /// The first bad commit. If its parents were skipped, they are candidates too.
    commits: Vec<String>,
    failure: String,
    /// The number of runs that each good commit passed.
    passed_runs: u32,
    /// A lower bound of the probability that no bad commit was mistaken for a good one.
    confidence: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Judgement {
    Good,
    Bad,
    Skipped,
}

/// Builds on a thread that was started outside the lab, and therefore still has a network.
struct Builder {
    command: String,
    requests: mpsc::Sender<()>,
    outputs: mpsc::Receiver<std::io::Result<Output>>,
}

impl Builder {
    fn start(argv: Vec<String>) -> Self {
        let command = argv.join(" ");
        let (requests, requested) = mpsc::channel();
        let (done, outputs) = mpsc::channel();
        std::thread::spawn(move || {
            for () in requested {
                let _ = done.send(Command::new(&argv[0]).args(&argv[1..]).output());
            }
        });
        Self {
            command,
            requests,
            outputs,
        }
    }

    fn build(&self, commit: &str, progress: &Progress) -> anyhow::Result<()> {
        progress.log(&format!("building {commit}"));
        git(&["checkout", "-q", "--detach", commit])?;
        self.requests.send(())?;
        let command = &self.command;
        let output = self
            .outputs
            .recv()?
            .with_context(|| format!("cannot run `{command}`"))?;
        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr);
            bail!("`{command}` failed for {commit}: {}", stderr.trim());
        }
        Ok(())
    }
}

struct Search<'a> {
    plan: &'a Plan,
    runs_max: u32,
    builder: Builder,
    launcher: &'a Launcher,
}

/// Builds and tests `commits` in the current git checkout, and then checks out its branch again.
pub(crate) fn bisect(
    place: &Place,
    plan: &Plan,
    commits: &[String],
    build: Vec<String>,
    runs_max: u32,
    progress: Progress,
) -> anyhow::Result<Finding> {
    let here = git(&["symbolic-ref", "--short", "-q", "HEAD"]);
    let here = here.or_else(|_| git(&["rev-parse", "HEAD"]))?;
    // Without root, this is only possible before the builder starts a second thread.
    cluster::acquire_privileges(&place.selector)?;
    let builder = Builder::start(build);
    let search = |launcher: &Launcher| {
        let finding = Search {
            plan,
            runs_max,
            builder,
            launcher,
        }
        .run(commits);
        let back = git(&["checkout", "-q", &here]);
        finding.and_then(|finding| back.map(|_| finding))
    };
    Launcher::scope(place, [plan], false, progress, search)?.cleanly()
}

/// The commits from the good one to the bad one, including both.
pub(crate) fn commits(good: &str, bad: &str) -> anyhow::Result<Vec<String>> {
    if !git(&["status", "--porcelain", "--untracked-files=no"])?.is_empty() {
        bail!("the working tree has uncommitted changes; commit or stash them first");
    }
    let resolve = |name: &str| {
        git(&[
            "rev-parse",
            "--short",
            "--verify",
            "--end-of-options",
            &format!("{name}^{{commit}}"),
        ])
        .map_err(|_| anyhow::anyhow!("unknown commit {name}"))
    };
    let (good_name, bad_name) = (good, bad);
    let (good, bad) = (resolve(good)?, resolve(bad)?);
    if good == bad || git(&["merge-base", "--is-ancestor", &good, &bad]).is_err() {
        bail!("{good_name} is not an ancestor of {bad_name}; check --good and --bad");
    }
    let later = git(&[
        "rev-list",
        "--abbrev-commit",
        "--reverse",
        "--first-parent",
        &format!("{good}..{bad}"),
    ])?;
    Ok([good]
        .into_iter()
        .chain(later.lines().map(str::to_owned))
        .collect())
}

impl Finding {
    pub(crate) fn text(&self) -> anyhow::Result<String> {
        let mut lines = vec![match self.commits.len() {
            1 => format!("This commit introduced {}:", self.failure),
            _ => format!(
                "One of these commits introduced {}; all but the last were skipped:",
                self.failure
            ),
        }];
        for commit in &self.commits {
            lines.push(format!(
                "  {}",
                git(&["log", "-1", "--format=%h %as %an: %s", commit])?
            ));
        }
        lines.push(format!(
            "Confidence: {}%, if all bad commits fail equally often. Each good commit passed {}.",
            (100.0 * self.confidence).floor(),
            many(self.passed_runs as usize, "run")
        ));
        if self.confidence < CONFIDENCE {
            lines.push("Use --runs for more confidence.".into());
        }
        Ok(lines.join("\n"))
    }
}

impl Search<'_> {
    fn run(&self, commits: &[String]) -> anyhow::Result<Finding> {
        let (failure, rate) = self.measure(&commits[commits.len() - 1])?;
        let steps = commits.len().ilog2() + 1;
        let is_enough = |passes: &u32| rate.confidence(*passes, steps) >= CONFIDENCE;
        let passed_runs = (1..self.runs_max).find(is_enough).unwrap_or(self.runs_max);
        self.launcher.progress.log(&format!(
            "{failure}: {} of {} runs failed; a good commit must pass {passed_runs}",
            rate.failed, rate.runs
        ));
        let mut good_commits = 0;
        let commits = first_bad(commits, |commit| {
            let judgement = self.judge(commit, &failure, passed_runs)?;
            good_commits += u32::from(judgement == Judgement::Good);
            self.launcher
                .progress
                .log(&format!("{commit}: {judgement:?}").to_lowercase());
            Ok(judgement)
        })?;
        Ok(Finding {
            commits: commits.to_vec(),
            failure: failure.to_string(),
            passed_runs,
            confidence: rate.confidence(passed_runs, good_commits),
        })
    }

    /// Finds out how the bad commit fails, and how often.
    fn measure(&self, commit: &str) -> anyhow::Result<(Failure, FailureRate)> {
        const FAILURES_ENOUGH: u32 = 4;
        self.builder.build(commit, &self.launcher.progress)?;
        let (mut failure, mut failed, mut runs) = (None, 0, 0);
        while failed < FAILURES_ENOUGH && runs < self.runs_max {
            let results = self.run_once(commit)?;
            if results.verdict != Verdict::Invalid && !results.harness.ok {
                bail!(
                    "cannot test {commit}: {}",
                    results.harness.errors.join("; ")
                );
            }
            failure = failure.or_else(|| Failure::of(&results));
            failed += u32::from(failure.as_ref().is_some_and(|it| it.is_in(&results)));
            runs += 1;
        }
        let failure = failure.with_context(|| {
            format!("{commit} did not fail in {runs} runs; use --runs for more")
        })?;
        Ok((failure, FailureRate { failed, runs }))
    }

    /// Only valid runs count in favour of a commit. It gets twice as many attempts as it needs.
    fn judge(&self, commit: &str, failure: &Failure, needed: u32) -> anyhow::Result<Judgement> {
        if let Err(error) = self.builder.build(commit, &self.launcher.progress) {
            self.launcher.progress.log(&format!("{error:#}"));
            return Ok(Judgement::Skipped);
        }
        let mut passed = 0;
        for _ in 0..2 * needed {
            let results = self.run_once(commit)?;
            if failure.is_in(&results) {
                return Ok(Judgement::Bad);
            }
            passed += u32::from(results.verdict == Verdict::Valid);
            if passed == needed {
                return Ok(Judgement::Good);
            }
        }
        Ok(Judgement::Skipped)
    }

    fn run_once(&self, commit: &str) -> anyhow::Result<Results> {
        let loaded = self.plan.loaded.clone();
        let seed = loaded.playbook.seed.unwrap_or_else(rand::random);
        let mut plan = Plan::of(loaded, seed)?;
        plan.stop_on_violation = true;
        plan.purpose = Some(format!("bisect: commit {commit}"));
        let ran = self.launcher.run(plan)?;
        if self.launcher.is_interrupted() {
            bail!("interrupted");
        }
        Ok(ran.report.results().clone())
    }
}

/// The candidates for the first bad commit. The last commit is bad, the first is presumed good.
fn first_bad(
    commits: &[String],
    mut judge: impl FnMut(&str) -> anyhow::Result<Judgement>,
) -> anyhow::Result<&[String]> {
    let (mut good, mut bad) = (0, commits.len() - 1);
    let mut untested: Vec<usize> = (1..bad).collect();
    while !untested.is_empty() {
        let middle = untested.remove(untested.len() / 2);
        match judge(&commits[middle])? {
            Judgement::Good => good = middle,
            Judgement::Bad => bad = middle,
            Judgement::Skipped => {}
        }
        untested.retain(|commit| (good..bad).contains(commit));
    }
    if good == 0 && judge(&commits[0])? != Judgement::Good {
        bail!(
            "{} does not pass either; use an earlier commit for --good",
            commits[0]
        );
    }
    Ok(&commits[good + 1..=bad])
}

fn git(arguments: &[&str]) -> anyhow::Result<String> {
    let output = Command::new("git")
        .args(arguments)
        .output()
        .context("cannot run git")?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        bail!("git {}: {}", arguments.join(" "), stderr.trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a commit: good, bad or skipped.
    fn search(history: &str) -> Option<String> {
        let commits: Vec<String> = history
            .char_indices()
            .map(|(at, kind)| format!("{kind}{at}"))
            .collect();
        let found = first_bad(&commits, |commit| {
            Ok(match &commit[..1] {
                "g" => Judgement::Good,
                "b" => Judgement::Bad,
                _ => Judgement::Skipped,
            })
        });
        found.ok().map(|found| found.join(" "))
    }

    #[test]
    fn a_commit_is_blamed_alone_only_if_its_parent_passed() {
        assert_eq!(search("gb").unwrap(), "b1");
        assert_eq!(search("gggsggbb").unwrap(), "b6");
        assert_eq!(search("ggssbbb").unwrap(), "s2 s3 b4");
        assert_eq!(search("bbbb"), None);
    }
}
