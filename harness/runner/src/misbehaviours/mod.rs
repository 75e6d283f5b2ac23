//! Runs every workload against a server that misbehaves, with the clients, the final reads and the
//! checks of a real run. The table in `docs/workloads.md` has the expected results.

mod server;

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use futures::{StreamExt, stream};
use ordeal_checker::Verdict;
use ordeal_store::verdict::Results;
use ordeal_system::workload::Kind;
use ordeal_yaml::source::Source;
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::checks::{coverage, judge};
use super::clients::worker::{Recording, run_workers};
use super::clients::{final_reads, local};
use super::plan::Plan;
use super::recorder::Recorder;
use super::tally::{Period, Tally};
use server::{Misbehaviour, Server};

/// The columns of the table.
const COLUMNS: [(&str, Misbehaviour); 9] = [
    ("lose early", Misbehaviour::LoseEarly),
    ("lose late", Misbehaviour::LoseLate),
    ("lose after a read", Misbehaviour::LoseAfterRead),
    ("lose on one node", Misbehaviour::LoseOnOneNode),
    ("stale", Misbehaviour::Stale),
    ("duplicate", Misbehaviour::Duplicate),
    ("reorder", Misbehaviour::Reorder),
    ("skip", Misbehaviour::Skip),
    ("invent", Misbehaviour::Invent),
];

/// A file of this repository.
fn read(name: &str) -> String {
    std::fs::read_to_string(
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../..")
            .join(name),
    )
    .unwrap()
}

fn named(name: &str) -> Kind {
    Kind::named(name).unwrap()
}

/// The settings with which a few hundred operations are enough.
fn settings(kind: Kind) -> &'static str {
    match kind.name() {
        "register" | "kv" => "keys: 8",
        "set" | "log" | "watch" => "converge: 100ms",
        "queue" => "converge: 100ms, mix: {enqueue: 3, dequeue: 1}",
        "lock" => "ttl: 1h, keys: 12, mix: {release: 3, renew: 1}",
        _ => "",
    }
}

fn plan(folder: &Path, address: &str, kind: Kind, settings: &str) -> Plan {
    let others = kind.operations().filter(|f| *f != "read");
    let others: Vec<String> = others.map(|f| format!("  {f}: *all\n")).collect();
    let system = read("harness/runner/src/misbehaviours/system.yaml");
    let system = system.replace("ADDRESS", address) + &others.concat();
    std::fs::write(folder.join("system.yaml"), system).unwrap();
    let text = format!(
        "name: test\nsystem: {{use: ./system.yaml}}\nnodes: 3\n\
         workloads: [{{kind: {}, operations: 420, {settings}}}]\n",
        kind.name()
    );
    let file = folder.join("playbook.yaml");
    let loaded = ordeal_playbook::parse(Source { file, text });
    let plan = loaded.and_then(|loaded| Plan::of(loaded, 1));
    plan.unwrap_or_else(|error| panic!("{error}"))
}

async fn run(kind: Kind, settings: &str, misbehaviour: Misbehaviour) -> Results {
    run_rounds(kind, settings, misbehaviour, 1).await
}

/// Between two rounds of operations, the clients read everything back.
async fn run_rounds(
    kind: Kind,
    settings: &str,
    misbehaviour: Misbehaviour,
    rounds: u32,
) -> Results {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = Server::new(kind.name(), misbehaviour);
    let serving = tokio::spawn(server::serve(listener, Arc::clone(&server)));
    let folder = tempfile::tempdir().unwrap();
    let plan = plan(folder.path(), &address, kind, settings);

    let workers = local::start(&plan, 0, folder.path()).await.unwrap();
    let recorder = Arc::new(Recorder::create(folder.path(), Instant::now()).unwrap());
    let tally = Arc::new(Tally::new(3, []));
    let recording = Recording::new(&recorder, &tally);
    let (_stop, stopped) = watch::channel(false);
    tally.enter(Period::After);
    let mut workers = run_workers(workers, recording.clone(), stopped.clone()).await;
    server.lock().unwrap().begin_final_reads();
    tally.enter(Period::Final);
    let sources = final_reads::Sources {
        members: vec![0, 1, 2],
        recovered: Vec::new(),
    };
    for _ in 1..rounds {
        final_reads::read(&plan, &mut workers, &sources, &*recording).await;
        for worker in &mut workers {
            worker.left = 200;
        }
        workers = run_workers(workers, recording.clone(), stopped.clone()).await;
    }
    final_reads::run(&plan, workers, &sources, &*recording).await;
    recorder.finish();
    serving.abort();

    let counts = tally.counts();
    Results::new(
        judge::judge(folder.path(), &plan.parts(), &[]).unwrap(),
        coverage::measure(&plan, &counts, &[]),
        recording.failure.get().cloned().into_iter().collect(),
        counts.figures(1.0),
        Vec::new(),
        None,
    )
}

/// The cells of the manual's row that begins with a text.
fn row(first: &str) -> Vec<String> {
    let page = read("docs/workloads.md");
    let (_, table) = page.split_once("<!-- misbehaviours").unwrap();
    let start = format!("| {first} |");
    let cells = table.lines().find_map(|line| line.strip_prefix(&start));
    let cells = cells.unwrap_or_else(|| panic!("the table has no row {first}"));
    cells
        .split_terminator('|')
        .map(|cell| cell.trim().to_owned())
        .collect()
}

#[tokio::test]
async fn each_workload_detects_what_the_manual_says() {
    assert_eq!(row("workload"), COLUMNS.map(|(name, _)| name));
    let mut cells = Vec::new();
    for kind in Kind::all() {
        let row = row(&format!("`{}`", kind.name()));
        assert_eq!(row.len(), COLUMNS.len(), "{kind:?}");
        cells.extend(
            COLUMNS
                .into_iter()
                .zip(row)
                .map(|(column, cell)| (kind, column, cell)),
        );
    }
    let runs = stream::iter(cells).map(|(kind, (name, misbehaviour), cell)| async move {
        let results = run(kind, settings(kind), misbehaviour).await;
        let found = match results.verdict {
            Verdict::Invalid => "yes",
            Verdict::Valid => "no",
            Verdict::Unknown => "unknown",
        };
        let reason = &results.properties[0].reason;
        let is_expected = found == cell || (cell == "by chance" && found != "unknown");
        (!is_expected).then(|| format!("{kind:?}, {name}: {found}, expected {cell}; {reason}"))
    });
    let wrong: Vec<Option<String>> = runs.buffered(4).collect().await;
    let wrong: Vec<String> = wrong.into_iter().flatten().collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test]
async fn a_sound_server_is_valid_even_if_only_its_leader_serves() {
    for kind in Kind::all() {
        for misbehaviour in [Misbehaviour::None, Misbehaviour::Redirect] {
            let results = run(kind, settings(kind), misbehaviour).await;
            assert_eq!(
                results.exit_code, 0,
                "{kind:?} {misbehaviour:?}: {results:#?}"
            );
        }
    }
}

#[tokio::test]
async fn a_replica_may_catch_up_within_the_time_to_converge() {
    for (kind, requests) in [(named("set"), 2), (named("log"), 8)] {
        let results = run(kind, "keys: 1, converge: 10m", Misbehaviour::Lag(requests)).await;
        assert_eq!(results.exit_code, 0, "{kind:?}: {results:#?}");
    }
}

#[tokio::test]
async fn no_removal_follows_a_read_back_that_has_missed_records() {
    let settings = "clients: 1, keys: 1, converge: 0s, mix: {send: 30, poll: 1, purge: 1}";
    for (misbehaviour, goes_on) in [(Misbehaviour::LoseLate, false), (Misbehaviour::None, true)] {
        let purges = async |rounds| {
            let results = run_rounds(named("log"), settings, misbehaviour, rounds).await;
            assert_eq!(results.verdict == Verdict::Valid, goes_on, "{results:#?}");
            results.figures.functions["purge"].total()
        };
        assert_eq!(purges(2).await > purges(1).await, goes_on);
    }
}

#[tokio::test]
async fn one_client_reads_through_every_node() {
    for kind in [named("set"), named("log")] {
        let results = run(
            kind,
            "clients: 1, converge: 0s",
            Misbehaviour::LoseOnOneNode,
        )
        .await;
        let first = results.properties[0].report.violations().next();
        assert_eq!(
            first.map(|it| &*it.name),
            Some("not-replicated"),
            "{kind:?}"
        );
    }
}

#[tokio::test]
async fn a_node_that_fails_its_final_reads_is_a_missed_goal() {
    let results = run(named("counter"), "", Misbehaviour::FailOnOneNode).await;
    let missed: Vec<_> = results.missed_goals().map(|goal| &goal.got).collect();
    assert_eq!((results.exit_code, missed), (2, vec![&"n2".into()]));
}

#[tokio::test]
async fn a_playbook_can_make_skips_and_rewinds_violations() {
    for (records, name) in [(1, "poll-skip"), (-1, "poll-back")] {
        for (settings, exit_code) in [("", 0), ("check: log-strict", 1)] {
            let results = run(named("log"), settings, Misbehaviour::Seek(records)).await;
            let anomalies = &results.properties[0].report.anomalies;
            assert_eq!((results.exit_code, &*anomalies[0].name), (exit_code, name));
        }
    }
    let sound = run(named("log"), "check: log-strict", Misbehaviour::None).await;
    assert_eq!(sound.exit_code, 0, "{sound:#?}");
}

#[tokio::test]
async fn a_watch_must_not_skip_go_back_or_fall_silent() {
    let watch = Kind::named("watch").unwrap();
    for (misbehaviour, check, name) in [
        (Misbehaviour::Seek(1), "watch", Some("lost-event")),
        (Misbehaviour::Seek(1), "watch-latest", None),
        (Misbehaviour::Seek(-2), "watch-latest", Some("watch-rewind")),
        (
            Misbehaviour::Silent,
            "watch-latest",
            Some("undelivered-event"),
        ),
    ] {
        let settings = format!("keys: 4, converge: 100ms, check: {check}");
        let results = run(watch, &settings, misbehaviour).await;
        let mut found = results.properties[0].report.anomalies.iter();
        let is_found = name.is_none_or(|name| found.any(|it| it.name == name));
        assert!(is_found, "{misbehaviour:?}: {results:#?}");
        assert_eq!(results.exit_code, u8::from(name.is_some()), "{results:#?}");
    }
}

#[tokio::test]
async fn a_log_whose_records_expire_is_not_read_from_the_beginning() {
    let results = run(
        named("log"),
        "from_beginning: false",
        Misbehaviour::LoseAfterRead,
    )
    .await;
    assert_eq!(results.exit_code, 0, "{results:#?}");
}

#[tokio::test]
async fn transactions_that_never_overlap_miss_the_goal_of_contention() {
    let folder = tempfile::tempdir().unwrap();
    for (settings, expected) in [("clients: 2", false), ("clients: 1", true)] {
        let plan = plan(folder.path(), "127.0.0.1:1", named("append"), settings);
        let mut counts = Tally::new(3, []).counts();
        let contention = counts.contention.entry(0).or_default();
        contention.count(&serde_json::json!([["append", "k0", 1]]), &(0..1));
        let goals = coverage::contention(&plan.loaded, &counts, None);
        assert_eq!(goals.iter().all(|goal| goal.met), expected, "{goals:?}");
    }
}
