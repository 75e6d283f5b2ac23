//! Finds the commit that introduced a failure, even an intermittent one.

use std::process::Command;

use anyhow::{Context as _, bail};
use ordeal_checker::Verdict;
use ordeal_launch::launcher::{FinishedRun, Place};
use ordeal_launch::trials::{Labs, Outcome, Pool};
use ordeal_review::report::many;
use ordeal_runner::{Plan, Progress};
use ordeal_store::verdict::failure::Failure;
use serde::Serialize;

use super::failure_rate::{CONFIDENCE, FailureRate};
use super::repetitions::{Counts, Enough, repeat};

#[derive(Debug, Serialize)]
pub struct Finding {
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

struct Search<'a> {
    plan: &'a Plan,
    runs_max: u32,
    /// The command that builds the checkout.
    build: Vec<String>,
    pool: &'a Pool,
}

/// Builds and tests `commits` in the current git checkout, and then checks out its branch again.
pub fn bisect(
    place: &Place,
    plan: &Plan,
    commits: &[String],
    build: Vec<String>,
    runs_max: u32,
    labs: Labs,
    progress: Progress,
) -> anyhow::Result<Finding> {
    let here = git(&["symbolic-ref", "--short", "-q", "HEAD"]);
    let here = here.or_else(|_| git(&["rev-parse", "HEAD"]))?;
    let search = |pool: &Pool| {
        let finding = Search {
            plan,
            runs_max,
            build,
            pool,
        }
        .run(commits);
        let back = git(&["checkout", "-q", &here]);
        finding.and_then(|finding| back.map(|_| finding))
    };
    Pool::scope(place, [plan], labs, progress, search)?.cleanly()
}

/// The commits from the good one to the bad one, including both.
pub fn commits(good: &str, bad: &str) -> anyhow::Result<Vec<String>> {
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
    pub fn text(&self) -> anyhow::Result<String> {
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
        self.pool.progress.log(&format!(
            "{failure}: {} of {} runs failed; a good commit must pass {passed_runs}",
            rate.failed, rate.runs
        ));
        let mut good_commits = 0;
        let commits = first_bad(commits, |commit| {
            let judgement = self.judge(commit, &failure, passed_runs)?;
            good_commits += u32::from(judgement == Judgement::Good);
            self.pool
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
        self.build(commit)?;

        // The first violation says what to look for.
        let mut failure = None;
        let enough = Enough::Failures(FAILURES_ENOUGH);
        let counts = self.repeat(commit, None, self.runs_max, enough, |run| {
            let results = run.report.results();
            if results.verdict != Verdict::Invalid && !results.harness.ok {
                bail!(
                    "cannot test {commit}: {}",
                    results.harness.errors.join("; ")
                );
            }
            failure = failure.take().or_else(|| Failure::of(results));
            let outcome = failure
                .as_ref()
                .map(|failure| Outcome::of(results, failure));
            Ok(outcome.unwrap_or(Outcome::Passed))
        })?;

        let (failed, runs) = (counts.failed, counts.whole());
        let failure = failure.with_context(|| {
            format!("{commit} did not fail in {runs} runs; use --runs for more")
        })?;
        Ok((failure, FailureRate { failed, runs }))
    }

    /// Only valid runs count in favour of a commit. It gets twice as many attempts as it needs.
    fn judge(&self, commit: &str, failure: &Failure, needed: u32) -> anyhow::Result<Judgement> {
        if let Err(error) = self.build(commit) {
            self.pool.progress.log(&format!("{error:#}"));
            return Ok(Judgement::Skipped);
        }
        let judge = |run: &FinishedRun| Ok(Outcome::of(run.report.results(), failure));
        let counts = self.repeat(
            commit,
            Some(failure),
            2 * needed,
            Enough::Passes(needed),
            judge,
        )?;
        Ok(if counts.failed > 0 {
            Judgement::Bad
        } else if counts.passed == needed {
            Judgement::Good
        } else {
            Judgement::Skipped
        })
    }

    fn build(&self, commit: &str) -> anyhow::Result<()> {
        self.pool.progress.log(&format!("building {commit}"));
        git(&["checkout", "-q", "--detach", commit])?;
        let command = self.build.join(" ");
        let output = Command::new(&self.build[0]).args(&self.build[1..]).output();
        let output = output.with_context(|| format!("cannot run `{command}`"))?;
        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr);
            bail!("`{command}` failed for {commit}: {}", stderr.trim());
        }
        Ok(())
    }

    /// Runs the current build. Each run has a new seed, unless the playbook names one.
    fn repeat(
        &self,
        commit: &str,
        failure: Option<&Failure>,
        runs_max: u32,
        enough: Enough,
        judge: impl FnMut(&FinishedRun) -> anyhow::Result<Outcome> + Send,
    ) -> anyhow::Result<Counts> {
        let plan = || {
            let loaded = self.plan.loaded.clone();
            let seed = loaded.playbook.seed.unwrap_or_else(rand::random);
            Ok(Plan {
                stop_on_violation: true,
                purpose: Some(format!("bisect: commit {commit}")),
                awaits: failure.cloned(),
                ..Plan::of(loaded, seed)?
            })
        };
        let counts = repeat(self.pool, runs_max, enough, plan, judge)?;
        if self.pool.is_closed() {
            bail!("interrupted");
        }
        Ok(counts)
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
