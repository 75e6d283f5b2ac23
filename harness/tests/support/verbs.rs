//! Runs the operator's commands on a lab with a cluster.

use std::io::Write;
use std::process::{Output, Stdio};

use super::{Lab, stdout_of};

/// A lab with a cluster on its first three hosts. None if there is no root or no node to deploy; the
/// reason is printed.
pub(crate) fn three(test: &str, nodes: u16) -> Option<Lab> {
    let node = super::built("ordeal-node");
    if !node.is_file() {
        super::skip(test, "ordeal-node is not built; run `cargo build`");
        return None;
    }
    let lab = Lab::up(test, nodes)?;
    done(&lab, &["cluster", "deploy", "n1", "n2", "n3"]);
    Some(lab)
}

/// Runs a command, and types an answer in case it asks for confirmation.
pub(crate) fn typed(lab: &Lab, arguments: &[&str], answer: &str) -> Output {
    let mut child = lab
        .command(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("ordeal runs");
    let mut stdin = child.stdin.take().expect("it is piped");
    // A verb that asks nothing does not read it.
    let _ = writeln!(stdin, "{answer}");
    drop(stdin);
    child.wait_with_output().expect("ordeal ends")
}

/// The output of a command that is forced, after confirming with the cluster's name.
pub(crate) fn forced(lab: &Lab, arguments: &[&str]) -> String {
    let arguments = [arguments, &["--force"]].concat();
    stdout_of(&arguments, typed(lab, &arguments, &lab.name))
}

/// The output of a command that succeeds.
pub(crate) fn done(lab: &Lab, arguments: &[&str]) -> String {
    stdout_of(arguments, typed(lab, arguments, ""))
}

/// Asserts the exit code of a command, and returns all its output.
#[track_caller]
pub(crate) fn exits(lab: &Lab, arguments: &[&str], code: i32) -> String {
    super::exits_with(code, &mut lab.command(arguments))
}

/// The error of a command that is refused, or whose answer is no.
pub(crate) fn refused(lab: &Lab, arguments: &[&str], answer: &str) -> String {
    let output = typed(lab, arguments, answer);
    let stderr = String::from_utf8(output.stderr).expect("text");
    assert_eq!(output.status.code(), Some(1), "{arguments:?}: {stderr}");
    stderr
}

pub(crate) fn json(lab: &Lab, arguments: &[&str]) -> serde_json::Value {
    let text = done(lab, &[arguments, &["--json"]].concat());
    serde_json::from_str(&text).expect("--json prints JSON")
}
