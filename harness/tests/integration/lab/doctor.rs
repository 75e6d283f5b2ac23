//! `ordeal doctor` finds problems on lab nodes and suggests fixes.

use crate::support::{Lab, Run};
use serde_json::Value;

fn examine(lab: &Lab, code: i32) -> Vec<Value> {
    let findings = lab.ordeal("doctor --json").exits(code).json();
    serde_json::from_value(findings).expect("a list")
}

fn finding<'a>(findings: &'a [Value], place: &str, subject: &str) -> &'a Value {
    let is_it = |finding: &&Value| finding["place"] == place && finding["subject"] == subject;
    findings
        .iter()
        .find(is_it)
        .unwrap_or_else(|| panic!("{place}: {subject}: not checked"))
}

#[test]
fn problems_are_only_found_in_a_broken_lab() {
    let Some(lab) = Lab::up("doctor", 2) else {
        return;
    };
    let findings = examine(&lab, 0);
    let bad: Vec<&Value> = findings
        .iter()
        .filter(|finding| finding["grade"] == "bad")
        .collect();
    assert!(bad.is_empty(), "{bad:?}");
    assert_eq!(
        finding(&findings, "n1", "clock")["grade"],
        if cfg!(target_arch = "x86_64") {
            "good"
        } else {
            "limited"
        }
    );
    assert_eq!(finding(&findings, "n2", "partition")["grade"], "good");
    assert!(
        finding(&findings, "n2", "clock offset")["found"]
            .as_str()
            .expect("text")
            .contains("ms")
    );

    lab.exec(
        "n1",
        &["mount", "--bind", "/bin/false", "/usr/sbin/iptables"],
    );
    lab.exec(
        "n2",
        &["sh", "-c", "echo > /run/ordeal-lab/authorized_keys"],
    );
    let findings = examine(&lab, 3);
    assert_eq!(finding(&findings, "n1", "partition")["grade"], "bad");
    let ssh = finding(&findings, "n2", "ssh");
    assert_eq!(ssh["grade"], "bad");
    assert!(
        ssh["mend"].as_str().expect("text").contains("ssh-copy-id"),
        "{ssh}"
    );
    for finding in findings.iter().filter(|finding| finding["grade"] != "good") {
        assert!(finding["mend"].is_string(), "no fix suggested: {finding}");
    }
}
