//! Elle's other levels: each is refuted by its own anomaly, and by no other.

use ordeal_checker::{Options, Verdict, check, models};

use crate::examples::history;

fn verdict(name: &str, calls: &str) -> Verdict {
    let mut options = Options::new(models::AUTOMATIC_WITH_LEVELS);
    options.set_level(name.parse().unwrap());
    check(&history(calls), &options).verdict
}

#[test]
fn each_session_guarantee_is_refuted_by_its_own_anomaly() {
    let cases = [
        (
            "read-your-writes",
            "txn [[:append x 1]], txn [[:r x []]], 1 txn [[:r x [1]]]",
        ),
        (
            "Read Your Writes",
            "txn [[:w x 1]], txn [[:r x nil]], 1 txn [[:r x 1]]",
        ),
        (
            "monotonic-reads",
            "txn [[:append x 1]], 1 txn [[:r x [1]]], 1 txn [[:r x []]]",
        ),
        (
            "monotonic-writes",
            "txn [[:w x 1]], txn [[:w y 1]], 1 txn [[:r y 1] [:r x nil]]",
        ),
        (
            "writes-follow-reads",
            "txn [[:w x 1]], 1 txn [[:r x 1]], 1 txn [[:w y 1]], 2 txn [[:r y 1] [:r x nil]]",
        ),
    ];
    let plain = |name: &str| name.to_lowercase().replace(' ', "-");
    for (violated, calls) in cases {
        for (name, _) in cases {
            let expected =
                [Verdict::Valid, Verdict::Invalid][usize::from(plain(name) == plain(violated))];
            assert_eq!(verdict(name, calls), expected, "{name}: {calls}");
            assert_eq!(
                verdict(name, "txn [[:w x 1]], txn [[:r x 1]]"),
                Verdict::Valid
            );
        }
        let is_invalid = verdict("pram", calls) == Verdict::Invalid;
        assert_eq!(is_invalid, violated != "writes-follow-reads", "{calls}");
    }
}

#[test]
fn other_levels_are_decided_where_that_is_plain() {
    let stale = "txn [[:w x 1]], 1 txn [[:r x nil]], 1 txn [[:r x 1]]";
    let effect = "txn [[:w x 1]], 1 txn [[:r x 1] [:w y 1]], 2 txn [[:r y 1] [:r x nil]]";
    let fork = "txn [[:append x 1]] || txn [[:append y 1]] || txn [[:r x [1]] [:r y []]] || \
                txn [[:r x []] [:r y [1]]]";
    let lost = "txn [[:r x nil] [:w x 1]] || txn [[:r x nil] [:w x 2]]";
    for (name, calls, expected) in [
        ("linearizable", stale, Verdict::Invalid),
        ("sequential", stale, Verdict::Valid),
        (
            "sequential",
            "txn [[:w x 1]], txn [[:r x nil]]",
            Verdict::Invalid,
        ),
        ("causal-cerone", effect, Verdict::Invalid),
        ("prefix", effect, Verdict::Invalid),
        ("prefix", fork, Verdict::Invalid),
        ("parallel-snapshot-isolation", effect, Verdict::Invalid),
        ("parallel-snapshot-isolation", fork, Verdict::Valid),
        ("parallel-snapshot-isolation", lost, Verdict::Invalid),
        ("UPDATE_ATOMIC", lost, Verdict::Invalid),
        ("serializable", "write 1, read → 1", Verdict::Unknown),
    ] {
        assert_eq!(verdict(name, calls), expected, "{name}: {calls}");
    }
}
