//! Each rule, with samples that break it and with similar ones that a correct cluster can give.

use ordeal_store::verdict::RaftRule;
use serde_json::{Map, Value};

use super::rules::{Invariants, Sample};

const HEALTHY: &str = "id: 1, term: 2, leader: 1, vote: 1, commit: 5, last: 9, terms: [[1, 1], [2, 2]], \
    voters: [1, 2, 3], voters-index: 1, disk: a, synced-term: 2, synced-vote: 1, synced-index: 5, \
    connection: 1";

/// The rules that samples break. Each sample lists its differences from those of a healthy cluster,
/// which come first.
fn broken(samples: &[&str]) -> String {
    let parse =
        |text: &str| ordeal_yaml::parse::<Map<String, Value>>(&format!("{{{text}}}")).unwrap();
    let mut invariants = Invariants::default();
    for (time, text) in (0..).zip(["id: 1", "id: 2", "id: 3"].iter().chain(samples)) {
        let mut fields = parse(HEALTHY);
        fields.extend(parse(text));
        let mut number = |name| fields.remove(name)?.as_u64();
        let sample = Sample {
            connection: number("connection").unwrap(),
            asked_ns: number("asked").unwrap_or(time),
            answered_ns: time,
            node: format!("n{}", fields["id"]),
            state: serde_json::from_value(fields.into()).unwrap(),
        };
        invariants.check(0, sample);
        if time == 2 {
            invariants.trust_disks();
        }
    }
    let names: Vec<&str> = invariants.violations.iter().map(|it| it.name).collect();
    for name in &names {
        let rule = RaftRule::named(name).expect("each rule is explained");
        assert!(
            rule.values
                .iter()
                .all(|it| parse(HEALTHY).contains_key(*it)),
            "{name}"
        );
    }
    names.join(" ")
}

#[test]
fn a_term_has_one_leader() {
    assert_eq!(broken(&["id: 2, leader: 2"]), "two-leaders");
    assert_eq!(broken(&["id: 2, leader: 2, term: 3", "id: 1"]), "");
    assert_eq!(broken(&["id: 2, leader: 2, history: restored"]), "");
}

#[test]
fn only_a_restart_may_lose_state_in_memory() {
    for (change, rule) in [
        ("term: 1", "term-decreased"),
        ("vote: null", "vote-changed"),
        ("commit: 4", "commit-decreased"),
    ] {
        assert_eq!(broken(&[change]), rule);
        assert_eq!(broken(&[&format!("{change}, connection: 2")]), "");
    }
}

#[test]
fn a_node_that_shuts_down_may_report_an_empty_state() {
    assert_eq!(
        broken(&["term: 0, leader: null, vote: null, commit: 0"]),
        ""
    );
}

#[test]
fn only_a_new_disk_may_lose_synced_state() {
    for (change, rule) in [
        ("synced-term: 1", "term-lost"),
        ("synced-vote: 3", "vote-lost"),
    ] {
        assert_eq!(broken(&[&format!("{change}, connection: 2")]), rule);
        assert_eq!(broken(&[&format!("{change}, connection: 2, disk: b")]), "");
    }
}

#[test]
fn only_uncommitted_entries_may_differ() {
    let other = "id: 2, term: 3, leader: 3, terms: [[2, 2], [6, 3]], commit: 7";
    assert_eq!(broken(&[other, "commit: 5"]), "");
    assert_eq!(broken(&[other, "commit: 6"]), "committed-entries-differ");
    assert_eq!(broken(&["id: 2, voters: [1, 2], voters-index: 6"]), "");
    assert_eq!(broken(&["id: 2, voters: [3, 2, 1], voters-index: 5"]), "");
    assert_eq!(
        broken(&["id: 2, voters: [1, 2], voters-index: 5"]),
        "configurations-differ"
    );
}

#[test]
fn only_a_deposed_leader_may_lack_committed_entries() {
    assert_eq!(
        broken(&["commit: 8", "id: 2, leader: 2, term: 3, last: 7"]),
        "incomplete-leader"
    );
    assert_eq!(
        broken(&["id: 2, leader: 2, term: 3, commit: 20, last: 20", "id: 1"]),
        ""
    );
}

#[test]
fn a_missing_quorum_is_proven_only_by_later_samples_of_the_same_disks_and_voters() {
    assert_eq!(
        broken(&["commit: 8", "id: 2", "id: 3"]),
        "commit-without-quorum"
    );
    assert_eq!(broken(&["commit: 8", "id: 2", "id: 2"]), "");
    assert_eq!(broken(&["commit: 8", "id: 2", "id: 3, asked: 2"]), "");
    assert_eq!(broken(&["commit: 8", "id: 2", "id: 3, disk: b"]), "");
    assert_eq!(
        broken(&["commit: 8, voters-index: 9", "id: 2", "id: 3"]),
        ""
    );
}

#[test]
fn a_new_leader_first_commits_an_entry_of_its_own() {
    let new = |more: &str| format!("term: 3, terms: [[2, 2], [8, 3]], {more}");
    assert_eq!(
        broken(&[&new("commit: 6"), &new("commit: 7")]),
        "old-term-committed"
    );
    assert_eq!(broken(&[&new("commit: 6"), &new("commit: 8")]), "");
    assert_eq!(broken(&[&new("voters-index: 9")]), "change-before-commit");
    assert_eq!(broken(&[&new("voters-index: 9, commit: 8")]), "");
}

#[test]
fn members_change_one_step_at_a_time() {
    assert_eq!(
        broken(&["voters-index: 7", "voters-index: 8"]),
        "changes-overlap"
    );
    assert_eq!(
        broken(&["voters-index: 7", "voters-index: 8, commit: 7"]),
        ""
    );
}
