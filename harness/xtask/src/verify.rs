//! `cargo verify`: everything that must hold before a change lands. Runs every step, even after a
//! failure, and ends with one line of totals.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use crate::machine::{is_root, obstacle_to_labs};
use crate::step::{Outcome, binaries, cargo, root, run, run_expecting, start};
use crate::totals::Totals;

/// The known bugs are built on their own, so that everything else is tested as it ships. With `--workspace` and a
/// test, the dependencies have the same features as in all other tests, and are not built again.
const WITH_BUGS: &str = "--workspace --features ordeal-node/bugs --test simulation --test node";

/// Also builds the programs. A plain `cargo build` gives the dependencies other features, and so builds them again.
const BUILD: &str = "test --no-run --workspace";

/// The time that the tests of `cargo verify` may take on two idle cores. More is a warning and no failure,
/// because machines differ.
const BUDGET: Duration = Duration::from_secs(12 * 60);

/// How much is repeated that a shorter test shows too.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    Usual,
    /// `cargo verify all`: open searches, new seeds, long random series, more kinds of hosts, and a lab of 100 nodes.
    All,
}

/// Runs all steps and prints the summary. True if all of them passed. Without root, the tests that
/// need it are skipped and listed.
pub(crate) fn verify(depth: Depth) -> bool {
    let is_root = is_root();
    if let Some(why) = obstacle_to_labs().filter(|_| is_root) {
        eprintln!("error: {why}, or run `cargo verify quick`, which needs no lab");
        return false;
    }
    if !is_root {
        println!(
            "note: without root, the tests that need hosts, containers, disks or packages are skipped"
        );
    }
    let mut outcomes = vec![run("files for CI services", &mut script("check-workflows"))];
    // On a fresh machine, this mostly waits for downloads. It follows the step that installs Python's `venv`.
    let other_languages = start("other languages", script("lint"));
    outcomes.extend(lint_rust());
    let docs = "doc --no-deps --document-private-items --workspace --features ordeal-node/bugs";
    outcomes.extend([
        run("docs", cargo(docs).env("RUSTDOCFLAGS", "-D warnings")),
        run("build the broken node", &mut broken_node()),
        run("build", &mut cargo(BUILD)),
        other_languages(),
    ]);
    if is_root {
        outcomes.push(run("doctor", &mut ordeal("doctor --fix")));
    }
    let mut totals = Totals::default();
    outcomes.push(test(
        "tests",
        &mut nextest("--workspace", depth),
        &mut totals,
    ));
    if depth == Depth::Usual {
        totals.skipped.insert(
            "the searches and repetitions that .config/nextest.toml lists: run `cargo verify all`"
                .into(),
        );
    }
    if let Some(folder) = recorded_histories() {
        let mut tests = nextest("--workspace --run-ignored only recorded::", depth);
        outcomes.push(test(
            "recorded histories",
            tests.env("ORDEAL_HISTORIES", folder),
            &mut totals,
        ));
    } else {
        totals
            .skipped
            .insert("recorded histories: set ORDEAL_HISTORIES to their folder".into());
    }
    let (sound, broken) = ("a sound cluster passes", "a broken cluster is caught");
    let no_labs = if is_root { None } else { lab_error() };
    // Its clients have a low rate, so it mostly waits.
    let sound_run = no_labs
        .is_none()
        .then(|| start(sound, playbook("quickstart.yaml --on lab:verify")));
    let mut simulation = nextest(&format!("{WITH_BUGS} bugs::"), Depth::All);
    outcomes.extend([
        test(
            "the simulation finds known bugs",
            &mut simulation,
            &mut totals,
        ),
        run("examples in the docs", &mut cargo("test --workspace --doc")),
    ]);
    if let Some(why) = no_labs {
        let skipped = [sound, broken].map(|name| format!("{name}: {why}"));
        totals.skipped.extend(skipped);
    } else {
        let canary = "canary/stale-reads.yaml --stop-on-violation --on lab:verify-canary";
        outcomes.push(run_expecting(broken, &mut playbook(canary), 1));
    }
    outcomes.extend(sound_run.map(|wait| wait()));
    summarize(&outcomes, totals, (depth == Depth::Usual).then_some(BUDGET))
}

/// `cargo verify quick`: formatting, lints, and the tests that need no lab.
pub(crate) fn quick() -> bool {
    let mut outcomes = lint_rust();
    outcomes.push(run("other languages", &mut script("lint")));
    let (mut tests, mut totals) = (nextest("--workspace", Depth::Usual), Totals::default());
    outcomes.push(test("tests", tests.env("ORDEAL_QUICK", "1"), &mut totals));
    summarize(&outcomes, totals, None)
}

/// `cargo verify manual`: builds the book, and runs the commands of all its pages.
pub(crate) fn manual() -> bool {
    let test = "test --workspace --test integration -- --ignored manual::";
    run("build the broken node", &mut broken_node()).ok
        && run("build", &mut cargo(BUILD)).ok
        && run(
            "book",
            script("book").env("ORDEAL", binaries("debug").join("ordeal")),
        )
        .ok
        && run("doctor", &mut ordeal("doctor --fix")).ok
        && run("commands", &mut cargo(test)).ok
}

/// `cargo verify upgrade`: upgrades a cluster of the last release, one node at a time.
pub(crate) fn upgrade() -> bool {
    run("build", &mut cargo(BUILD)).ok
        && run("doctor", &mut ordeal("doctor --fix")).ok
        && run("upgrade", script("try-upgrade").arg(binaries("debug"))).ok
}

/// `cargo verify containers`: tests with a real Docker and a real Kubernetes.
pub(crate) fn containers() -> bool {
    let on = |engine| {
        run(
            engine,
            script("try-containers").arg(engine).arg(binaries("debug")),
        )
        .ok
    };
    run("build", &mut cargo(BUILD)).ok
        && run("doctor", &mut ordeal("doctor --fix")).ok
        && ["docker", "kubernetes"].map(on) == [true; 2]
}

fn lint_rust() -> Vec<Outcome> {
    // With the feature, because it only adds code.
    let clippy = "clippy --all-targets --workspace --features ordeal-node/bugs -- -D warnings";
    vec![
        run("format", &mut cargo("fmt --all --check")),
        run("clippy", &mut cargo(clippy)),
    ]
}

/// The folder with the histories of other projects, which are not part of this one.
fn recorded_histories() -> Option<PathBuf> {
    let given = std::env::var_os("ORDEAL_HISTORIES").and_then(|it| std::path::absolute(it).ok());
    let root = root();
    let mut above = root.ancestors().map(|it| it.join("shared/histories"));
    given.or_else(|| above.find(|it| it.is_dir()))
}

fn broken_node() -> Command {
    cargo(&format!("build {WITH_BUGS} --bin ordeal-node-bugs"))
}

/// Runs nextest, and counts its results.
fn test(name: &'static str, nextest: &mut Command, totals: &mut Totals) -> Outcome {
    let report = root().join("target/nextest/default/junit.xml");
    // There is none before the first run.
    let _ = std::fs::remove_file(&report);
    let mut outcome = run(name, nextest);
    let read = std::fs::read_to_string(&report);
    outcome.ok &= read.map(|it| totals.add_report(&it)).is_ok();
    outcome
}

fn nextest(selection: &str, depth: Depth) -> Command {
    let mut command = script("nextest");
    command.arg("run").args(selection.split(' '));
    if depth == Depth::All {
        command
            .env("ORDEAL_NODES", "100")
            .env("ORDEAL_LONG", "1")
            .arg("--ignore-default-filter");
    } else {
        for (name, default) in [("ORDEAL_SEEDS", "50"), ("PROPTEST_RNG_SEED", "1")] {
            if std::env::var_os(name).is_none() {
                command.env(name, default);
            }
        }
    }
    if std::env::var_os("NEXTEST_TEST_THREADS").is_none() {
        // Most tests wait for a cluster, so more of them run at once than there are cores. With still more, the clusters
        // only keep each other from the processors.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let threads = (3 * cores).min(16);
        command.env("NEXTEST_TEST_THREADS", threads.to_string());
    }
    command
}

/// Prints each step and the totals. True if nothing failed.
fn summarize(outcomes: &[Outcome], mut totals: Totals, budget: Option<Duration>) -> bool {
    totals.add_skipped(outcomes.iter().flat_map(|it| &it.lines).map(String::as_str));
    println!("\n==> summary");
    for what in &totals.skipped {
        println!("skipped            {what}");
    }
    for step in outcomes {
        let (result, seconds) = (step.result(), step.elapsed.as_secs_f64());
        println!("{result:<6} {seconds:>7.1} s  {}", step.name);
    }
    println!("the ten slowest tests:");
    for (seconds, test) in totals.slowest(10) {
        println!("       {seconds:>7.1} s  {test}");
    }
    if let Some((tests, budget)) = outcomes
        .iter()
        .find(|step| step.name == "tests")
        .zip(budget)
    {
        let (used, budget) = (tests.elapsed.as_secs(), budget.as_secs());
        println!("the tests took {used} s of a budget of {budget} s");
        if used > budget {
            println!("warning: over budget; see \"Where a test belongs\" in CONTRIBUTING.md");
        }
    }
    for test in &totals.failed {
        println!("FAILED             {test}");
    }
    // The total shows failed tests or failed steps, whichever number is higher.
    let failed = outcomes.iter().filter(|outcome| !outcome.ok).count();
    let failed = failed.max(totals.failed.len());
    println!(
        "{} passed, {failed} failed, {} skipped",
        totals.passed,
        totals.skipped.len()
    );
    failed == 0
}

fn script(name: &str) -> Command {
    Command::new(root().join(".ci").join(name))
}

/// A command for the `ordeal` of this build, with arguments separated by spaces.
fn ordeal(arguments: &str) -> Command {
    let mut command = Command::new(binaries("debug").join("ordeal"));
    command.args(arguments.split(' '));
    command
}

/// The reason why this user cannot start a lab or partition it, if there is one.
fn lab_error() -> Option<String> {
    let error_of = |arguments: &str| {
        let output = ordeal(arguments).output().ok()?;
        let error = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        (!output.status.success()).then_some(error)
    };
    let error = error_of("lab up --name verify --nodes 1")
        .or_else(|| error_of("lab exec --name verify n1 -- /usr/sbin/iptables -S"));
    let _ = ordeal("lab down --name verify").output();
    error
}

/// A run of one of the node's playbooks.
fn playbook(arguments: &str) -> Command {
    let mut command = ordeal(&format!("run playbooks/raft-node/{arguments} --store"));
    command.arg(binaries("verify-store"));
    command
}
