//! Final reads of sets and logs through several nodes, and consumers of logs.

use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::models::{eventual, eventual_counter, log, set_full};
use ordeal_checker::{Model, Options, Report, Verdict, check};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::random::{rounds, seed};
use crate::read_text;

/// Operations that do not overlap, a second apart.
#[derive(Default)]
struct Script(Vec<Op>);

impl Script {
    fn call(&mut self, by: (u32, &str), f: &str, argument: Value, end: (Type, Value)) -> &mut Self {
        for (type_, value) in [(Type::Invoke, argument), end] {
            let index = self.0.len() as u64;
            self.0.push(Op {
                index,
                time: index * 500_000_000,
                node: Some(by.1.to_owned()),
                ..Op::new(by.0, type_, f, value)
            });
        }
        self
    }

    fn add(&mut self, node: &str, element: i64) -> &mut Self {
        self.call((0, node), "add", json!(element), (Type::Ok, json!(element)))
    }

    fn read(&mut self, node: &str, elements: &[i64]) -> &mut Self {
        self.call((0, node), "read", Value::Null, (Type::Ok, json!(elements)))
    }

    fn fail(&mut self, by: (u32, &str), f: &str) -> &mut Self {
        self.call(by, f, Value::Null, (Type::Fail, Value::Null))
    }

    /// A log in which each value is its offset.
    fn log(offsets: &[i64]) -> Script {
        let mut script = Script::default();
        for offset in offsets {
            script.call((0, "a"), "send", json!(offset), (Type::Ok, json!(offset)));
        }
        script
    }

    fn poll(&mut self, by: (u32, &str), offsets: &[i64]) -> &mut Self {
        self.call(by, "poll", Value::Null, records(offsets))
    }

    fn poll_from_beginning(&mut self, by: (u32, &str), offsets: &[i64]) -> &mut Self {
        self.call(by, "poll", json!({"from": "beginning"}), records(offsets))
    }

    fn read_log(&mut self, by: (u32, &str), offsets: &[i64]) -> &mut Self {
        self.poll_from_beginning(by, offsets).poll(by, &[])
    }

    fn check(&self, model: &Model) -> Report {
        let history: History = self.0.iter().cloned().collect();
        check(&history, &Options::new(model.clone()))
    }

    /// The verdict, and the names of the anomalies.
    fn result(&self, model: &Model) -> String {
        let report = self.check(model);
        let names = report.anomalies.iter().map(|it| it.name.as_str());
        let words: Vec<&str> = [report.verdict.name()].into_iter().chain(names).collect();
        words.join(" ")
    }
}

fn records(offsets: &[i64]) -> (Type, Value) {
    (Type::Ok, offsets.iter().map(|it| json!([it, it])).collect())
}

#[test]
fn a_hole_in_a_poll_is_a_violation_but_a_gap_in_the_offsets_is_not() {
    let mut script = Script::log(&[0, 4, 9]);
    script.poll((1, "a"), &[0, 4, 9]);
    script.poll((2, "a"), &[0]).poll((2, "a"), &[4, 9]);
    assert_eq!(script.result(&log::STRICT), "valid");
    script.poll((3, "a"), &[0, 9]);
    assert_eq!(script.result(&log::MODEL), "invalid poll-hole");
}

#[test]
fn skips_and_rewinds_are_violations_only_if_the_model_is_strict() {
    for (next, name) in [(3, "poll-skip"), (0, "poll-back")] {
        let mut script = Script::log(&[0, 1, 2, 3]);
        script.poll((1, "a"), &[0, 1, 2, 3]);
        script.poll((2, "a"), &[0, 1]).poll((2, "a"), &[next]);
        assert_eq!(script.result(&log::MODEL), format!("valid {name}"));
        assert_eq!(script.result(&log::STRICT), format!("invalid {name}"));
    }
}

#[test]
fn a_consumer_may_go_back_after_a_failure_or_on_request() {
    let mut script = Script::log(&[0, 1]);
    script.poll((1, "a"), &[0, 1]).fail((1, "a"), "poll");
    script.poll((1, "a"), &[0, 1]).poll((1, "b"), &[0, 1]);
    script.read_log((1, "b"), &[0, 1]);
    assert_eq!(script.result(&log::STRICT), "valid");
}

#[test]
fn records_that_were_polled_must_still_be_there_at_the_end() {
    for left in [&[1, 2][..], &[0, 1], &[]] {
        let mut script = Script::log(&[0, 1, 2]);
        script.poll((1, "a"), &[0, 1, 2]).poll((2, "a"), &[0]);
        script.read_log((3, "a"), left).read_log((4, "b"), left);
        assert_eq!(script.result(&log::MODEL), "invalid purged", "{left:?}");
        let count = script.check(&log::MODEL).anomalies[0].count;
        assert_eq!(count, 3 - left.len() as u64);
    }
}

#[test]
fn a_client_that_never_went_back_proves_no_loss() {
    let mut script = Script::log(&[0, 1]);
    script.poll((1, "a"), &[0]).read_log((2, "a"), &[1]);
    assert_eq!(script.result(&log::MODEL), "unknown");
}

#[test]
fn a_final_read_that_was_cut_short_proves_nothing_about_the_rest() {
    let mut script = Script::log(&[0, 1]);
    script.poll((1, "a"), &[0, 1]).read_log((2, "a"), &[0, 1]);
    script.poll_from_beginning((3, "b"), &[0]);
    assert_eq!(script.result(&log::MODEL), "unknown");
    script.poll((3, "b"), &[]);
    assert_eq!(script.result(&log::MODEL), "invalid not-replicated");
    script.fail((4, "b"), "poll");
    assert_eq!(script.result(&log::MODEL), "unknown");
    script.read_log((5, "b"), &[0, 1]);
    assert_eq!(script.result(&log::MODEL), "valid");
}

/// The definition: the verdict depends on what each node returned last, and not on their order.
#[test]
fn the_last_read_of_each_node_decides() {
    let seed = seed();
    let mut rng = StdRng::seed_from_u64(seed);
    let (all, mut invalid) = ([0, 1, 2], 0);
    for _ in 0..rounds(500) {
        let (mut set, mut log) = (Script::default(), Script::log(&all));
        set.add("a", 0).add("b", 1).add("c", 2);
        log.poll((1, "a"), &all).poll((2, "a"), &all);
        let mut nodes = ["a", "b", "c", "a", "b", "c"];
        nodes.shuffle(&mut rng);
        let mut lengths = std::collections::BTreeMap::new();
        for (process, node) in (3..).zip(nodes) {
            let length = rng.random_range(1..9).min(all.len());
            lengths.insert(node, length);
            set.read(node, &all[..length]);
            log.read_log((process, node), &all[..length]);
        }
        let is_whole = lengths.values().all(|length| *length == all.len());
        invalid += u64::from(!is_whole);
        let expected = [Verdict::Invalid, Verdict::Valid][usize::from(is_whole)];
        for report in [set.check(&set_full::MODEL), log.check(&log::MODEL)] {
            assert_eq!(report.verdict, expected, "seed {seed}: {report:#?}");
        }
    }
    assert!(invalid > 0 && invalid < rounds(500));
}

#[test]
fn a_node_that_lags_and_then_fails_is_not_accused() {
    let mut script = Script::default();
    script.add("a", 1).add("a", 2).read("b", &[1]);
    script.read("a", &[1, 2]);
    assert_eq!(script.result(&set_full::MODEL), "invalid not-replicated");
    assert!(script.check(&set_full::MODEL).explanation[0].contains(r#""b""#));
    script.fail((0, "b"), "read");
    assert_eq!(script.result(&set_full::MODEL), "unknown stale");
}

#[test]
fn a_read_before_the_last_add_is_not_final() {
    let mut script = Script::default();
    script.add("a", 1).read("b", &[]).add("a", 2);
    script.read("a", &[1, 2]);
    assert_eq!(script.result(&set_full::MODEL), "valid stale");
}

#[test]
fn only_flagged_reads_are_final_if_there_are_any() {
    for (flag, expected) in [("true", Verdict::Invalid), ("false", Verdict::Valid)] {
        let history = read_text(&format!(
            "{{:type :invoke, :process 0, :f :add, :value 7}}
             {{:type :ok, :process 0, :f :add, :value 7}}
             {{:type :invoke, :process 1, :f :read, :value nil, :final? {flag}}}
             {{:type :ok, :process 1, :f :read, :value []}}
             {{:type :invoke, :process 2, :f :read, :value nil, :final? true}}
             {{:type :ok, :process 2, :f :read, :value [7]}}"
        ));
        let report = check(&history, &Options::new(set_full::MODEL));
        assert_eq!(report.verdict, expected, "{report:#?}");
    }
}

#[test]
fn unacknowledged_elements_are_told_apart() {
    let mut script = Script::default();
    script.add("a", 1);
    script.call((1, "a"), "add", json!(2), (Type::Info, json!(2)));
    script.read("a", &[1, 2]).read("a", &[1]);
    let name = "lost-unacknowledged";
    assert_eq!(script.result(&set_full::MODEL), format!("invalid {name}"));
    let lenient = set_full::ACKNOWLEDGED;
    assert_eq!(script.result(&lenient), format!("valid {name}"));
    script.read("a", &[]);
    assert_eq!(script.result(&lenient), format!("invalid lost {name}"));
}

#[test]
fn a_loss_is_lasting_once_every_node_has_shown_it_for_seconds() {
    let is_lasting = |script: &Script| set_full::has_lasting_loss(&script.check(&set_full::MODEL));
    let mut script = Script::default();
    script.add("a", 1).add("b", 2);
    for _ in 0..6 {
        script.read("b", &[2]);
    }
    assert!(!is_lasting(&script), "`a` may have it");
    assert!(is_lasting(script.read("a", &[2])));
    assert!(!is_lasting(script.read("a", &[1, 2]).read("b", &[2])));
}

#[test]
fn a_queue_says_how_many_items_it_forgave() {
    let mut script = Script::default();
    for item in 1..=4 {
        script.call((0, "a"), "enqueue", json!(item), (Type::Ok, json!(item)));
    }
    script.call((0, "a"), "dequeue", Value::Null, (Type::Ok, json!(1)));
    for process in 1..=2 {
        script.call(
            (process, "a"),
            "dequeue",
            Value::Null,
            (Type::Info, Value::Null),
        );
    }
    script.call((0, "a"), "dequeue", Value::Null, (Type::Ok, Value::Null));
    let report = script.check(&ordeal_checker::models::total_queue::MODEL);
    let counts = report.anomalies.iter().map(|it| (&*it.name, it.count));
    assert!(counts.eq([("lost", 1), ("forgiven", 2)]), "{report:#?}");
    assert_eq!(json!(report.details)["forgiven"], 2);
}

#[test]
fn convergence_needs_a_final_read_of_every_node_that_was_read() {
    for (model, f, [empty, full]) in [
        (eventual::REGISTER, "write", [Value::Null, json!(1)]),
        (eventual::SET, "add", [json!([]), json!([1])]),
        (eventual_counter::MODEL, "add", [json!(0), json!(1)]),
    ] {
        let mut script = Script::default();
        script.call((1, "b"), "read", Value::Null, (Type::Ok, empty));
        script.call((0, "a"), f, json!(1), (Type::Ok, json!(1)));
        script.call((0, "a"), "read", Value::Null, (Type::Ok, full.clone()));
        assert!(
            script
                .check(&model)
                .reason
                .unwrap()
                .starts_with("b has no final read")
        );
        script.call((1, "b"), "read", Value::Null, (Type::Ok, full));
        assert_eq!(script.result(&model), "valid");
    }
}

#[test]
fn the_node_that_differs_from_the_majority_is_blamed() {
    for odd in ["a", "b", "c"] {
        let mut script = Script::default();
        script.add("a", 1);
        for node in ["a", "b", "c"] {
            script.read(node, if node == odd { &[] } else { &[1] });
        }
        let reason = script.check(&eventual::SET).reason.unwrap();
        assert!(
            reason.contains(&format!("see read (process 0 on {odd},")),
            "{reason}"
        );
    }
}

/// Makes the `writes`, and then has two processes read through one node. The second begins `delay_ms` after the first.
fn with_two_last_reads(
    model: &Model,
    writes: &[(&str, Value, Value)],
    answers: [&Value; 2],
    delay_ms: u64,
) -> Report {
    let mut ops = Vec::new();
    let mut call = |process: u64, time_ms: u64, f: &str, argument: Value, answer: &Value| {
        for (time_ms, type_, value) in [(time_ms, "invoke", &argument), (time_ms + 5, "ok", answer)]
        {
            let op = json!({"process": process, "node": "a", "time_ms": time_ms, "type": type_, "f": f, "value": value});
            ops.push((time_ms, op.to_string()));
        }
    };
    for (nth, (f, argument, answer)) in (1..).zip(writes) {
        call(0, 10 * nth, f, argument.clone(), answer);
    }
    for (process, time_ms, answer) in [(1, 100, answers[0]), (2, 100 + delay_ms, answers[1])] {
        if *model == log::MODEL {
            call(
                process,
                time_ms,
                "poll",
                json!({"from": "beginning"}),
                answer,
            );
            call(
                process,
                time_ms + 10 * process,
                "poll",
                Value::Null,
                &json!([]),
            );
        } else {
            call(process, time_ms, "read", Value::Null, answer);
        }
    }
    ops.sort_by_key(|it| it.0);
    let lines: Vec<String> = ops.into_iter().map(|it| it.1).collect();
    check(&read_text(&lines.join("\n")), &Options::new(model.clone()))
}

#[test]
fn the_order_of_the_lines_does_not_decide_which_read_was_the_last() {
    let write = |f, value| (f, json!(value), json!(value));
    let poll = ("poll", Value::Null, records(&[0, 1]).1);
    let [adds, removal] =
        ["add", "remove"].map(|f| vec![write("add", 1), write("add", 2), write(f, 2)]);
    let sends = vec![write("send", 0), write("send", 1), poll];
    let deletion = [sends.clone(), vec![write("delete", 1)]].concat();
    let [one, both] = [json!([1]), json!([1, 2])];
    let [short, long] = [records(&[0]).1, records(&[0, 1]).1];
    let registers = vec![write("write", 1), write("write", 2)];
    for (model, writes, right, wrong) in [
        (set_full::MODEL, &adds, &both, &one),
        (set_full::MODEL, &removal, &one, &both),
        (eventual::SET, &adds, &both, &one),
        (eventual::REGISTER, &registers, &json!(2), &json!(1)),
        (log::MODEL, &sends, &long, &short),
        (log::MODEL, &deletion, &short, &long),
    ] {
        for (answers, delay_ms, expected) in [
            ([right, wrong], 0, Verdict::Unknown),
            ([wrong, right], 0, Verdict::Unknown),
            ([right, right], 0, Verdict::Valid),
            ([wrong, wrong], 0, Verdict::Invalid),
            ([right, wrong], 1, Verdict::Invalid),
            ([wrong, right], 1, Verdict::Valid),
        ] {
            let report = with_two_last_reads(&model, writes, answers, delay_ms);
            let case = format!("{model}, {answers:?}, {delay_ms} ms: {:?}", report.reason);
            assert_eq!(report.verdict, expected, "{case}");
            assert_eq!(
                case.contains("finer clock"),
                expected == Verdict::Unknown,
                "{case}"
            );
        }
    }
}

#[test]
fn tied_last_reads_prove_a_loss_if_each_lacks_an_element() {
    for (second, expected) in [("1,2", Verdict::Invalid), ("1,2,3", Verdict::Unknown)] {
        let log = format!(
            "client,op,value,start_ms,end_ms\n1,add,1,1,2\n1,add,2,3,4\n1,add,3,5,6\n2,read,\"[1,3]\",9,10\n3,read,\"[{second}]\",9,10\n"
        );
        let report = check(&crate::read_text(&log), &Options::new(set_full::MODEL));
        assert_eq!(report.verdict, expected);
        assert!(
            report.anomalies.iter().all(|it| it.name == "lost"),
            "{:?}",
            report.anomalies
        );
    }
}
