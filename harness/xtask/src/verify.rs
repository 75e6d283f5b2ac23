//! `cargo verify`: everything that must hold before a change lands. Runs every step, even after a
//! failure, and ends with one line of totals.

use std::collections::BTreeSet;
use std::process::Command;

use crate::step::{binaries, cargo, root, run, run_expecting};

/// Everything is built once, in the `dev` profile (which optimises the protocol and the checker),
/// with the historic bugs that the canaries need.
const FEATURES: &str = "--workspace --features ordeal-node/bugs";

/// Runs all steps and prints the summary. True if all of them passed. Without root, the tests that
/// need it are skipped and listed.
pub(crate) fn verify(is_root: bool) -> bool {
    let mut outcomes = vec![
        run("format", &mut cargo("fmt --all --check")),
        run("files for CI services", &mut script("check-workflows")),
        run(
            "clippy",
            cargo(&format!("clippy --all-targets {FEATURES}")).args(["--", "-D", "warnings"]),
        ),
        run(
            "docs",
            cargo(&format!(
                "doc --no-deps --document-private-items {FEATURES}"
            ))
            .env("RUSTDOCFLAGS", "-D warnings"),
        ),
        run("build", &mut cargo(&format!("test --no-run {FEATURES}"))),
    ];
    if is_root {
        outcomes.push(run("doctor", &mut ordeal("doctor --fix")));
    }
    let tests = run(
        "tests",
        &mut cargo(&format!("test --no-fail-fast {FEATURES}")),
    );
    let [tests_passed, tests_failed] = ["passed", "failed"].map(|it| count(&tests.lines, it));
    outcomes.push(tests);
    let mut skipped: BTreeSet<String> = outcomes
        .iter()
        .flat_map(|outcome| &outcome.lines)
        .filter_map(|line| Some(line.split_once("SKIPPED ")?.1.to_owned()))
        .collect();
    let playbooks = [
        ("a sound cluster passes", "quickstart.yaml", 0),
        ("a broken cluster is caught", "canary/stale-reads.yaml", 1),
    ];
    let no_labs = if is_root { None } else { lab_error() };
    for (name, file, exit_code) in playbooks {
        if let Some(why) = &no_labs {
            skipped.insert(format!("{name}: {why}"));
        } else {
            outcomes.push(run_expecting(name, &mut playbook(file), exit_code));
        }
    }

    println!("\n==> summary");
    for step in &outcomes {
        let (result, seconds) = (step.result(), step.elapsed.as_secs_f64());
        println!("{result:<6} {seconds:>7.1} s  {}", step.name);
    }
    for what in &skipped {
        println!("skipped            {what}");
    }
    // The total shows failed tests or failed steps, whichever number is higher.
    let failed = outcomes.iter().filter(|outcome| !outcome.ok).count();
    println!(
        "{tests_passed} passed, {} failed, {} skipped",
        tests_failed.max(failed),
        skipped.len()
    );
    failed == 0 && tests_failed == 0
}

/// `cargo verify manual`: builds the book, and runs the commands of all its pages.
pub(crate) fn manual() -> bool {
    let test = format!("test {FEATURES} --test manual -- --ignored");
    run("build", &mut cargo(&format!("build {FEATURES}"))).ok
        && run(
            "book",
            script("book").env("ORDEAL", binaries("debug").join("ordeal")),
        )
        .ok
        && run("doctor", &mut ordeal("doctor --fix")).ok
        && run("commands", &mut cargo(&test)).ok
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

/// A run of a playbook on a lab of its own.
fn playbook(file: &str) -> Command {
    let mut command = ordeal(&format!("run playbooks/{file} --on lab:verify --store"));
    command.arg(binaries("verify-store"));
    command
}

/// The number of tests with a result such as `passed`, from the closing line of each test binary.
fn count(lines: &[String], result: &str) -> usize {
    let number = |line: &String| {
        let (before, _) = line.strip_prefix("test result: ")?.split_once(result)?;
        before.split_whitespace().next_back()?.parse::<usize>().ok()
    };
    lines.iter().filter_map(number).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_of_all_test_binaries_are_added_up() {
        let lines = [
            "test result: ok. 12 passed; 0 failed; 1 ignored; 0 measured",
            "test some::name ... ok",
            "test result: FAILED. 3 passed; 2 failed; 0 ignored; 0 measured",
        ]
        .map(str::to_owned);
        assert_eq!((count(&lines, "passed"), count(&lines, "failed")), (15, 2));
    }
}
