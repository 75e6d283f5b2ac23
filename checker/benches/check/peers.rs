//! Compares with other checkers on the same files: whole processes, in turns.
//!
//! Measures elapsed time, processor time and peak resident memory with GNU `time`. The two weaker levels
//! of AWDIT include the order of sessions, and ours do not. So in those rows each transaction is a session
//! of its own. Most of Porcupine's time goes to decoding JSON, so the checks alone are compared too.

use std::ffi::OsString;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use ordeal_checker::history::{Format, History, Process, Type};
use serde_json::Value;

use crate::Row;
use crate::process::{Measurement, measure, ordeal};

const ROUNDS: usize = 5;

/// `ORDEAL_AWDIT` names the program.
pub(crate) fn awdit(row: &Row) -> String {
    let Some(program) = std::env::var_os("ORDEAL_AWDIT") else {
        return "SKIPPED awdit: ORDEAL_AWDIT is not set; see docs/speed.md".into();
    };
    let file = tempfile::Builder::new().suffix(".txt").tempfile().unwrap();
    std::fs::write(
        &file,
        as_text(&row.history(), row.get("sessions").unwrap_or(true)),
    )
    .unwrap();
    let (level, theirs): (String, String) = (row.get("level").unwrap(), row.get("peer").unwrap());
    let peer = [
        program,
        "check".into(),
        "-i".into(),
        theirs.into(),
        file.path().into(),
    ];
    let rounds = in_turns(&ordeal("rw-register", &level, &[file.path()]), &peer);
    for [own, peer] in &rounds {
        let agree = verdicts(own) == ["valid"] && peer.output.contains("Consistent.");
        assert!(agree, "{}{}", own.output, peer.output);
    }
    ratios(&rounds)
}

/// The committed transactions in the text format of `PolySI`, one session after the other. AWDIT's
/// two weaker levels include the order of sessions, so they equal ours only without sessions.
fn as_text(history: &History, has_sessions: bool) -> String {
    let mut txns: Vec<_> = history.rows().filter(|it| it.type_ == Type::Ok).collect();
    let session = |process| match process {
        Process::Client(session) => session,
        Process::Nemesis => unreachable!("only clients are generated"),
    };
    txns.sort_by_key(|it| session(it.process));
    let mut text = String::new();
    for (id, txn) in txns.iter().enumerate() {
        let session = if has_sessions {
            session(txn.process)
        } else {
            id as u32
        };
        for step in history.values().value(txn.value).as_array().unwrap() {
            let (f, value) = (
                step[0].as_str().unwrap(),
                step[2].as_u64().map_or(0, |it| it + 1),
            );
            writeln!(text, "{f}({},{value},{session},{id})", step[1]).unwrap();
        }
    }
    text
}

/// Builds the program in `benches/porcupine`. Checks a generated history, or the recordings of etcd
/// in the folder that `ORDEAL_HISTORIES` names.
pub(crate) fn porcupine(row: &Row) -> String {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("porcupine");
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("benches/porcupine");
    let built = Command::new("go")
        .args(["build", "-o"])
        .arg(&program)
        .current_dir(source)
        .status();
    if !built.is_ok_and(|it| it.success()) {
        return "SKIPPED porcupine: `go build` failed; install Go".into();
    }
    let histories = match (
        row.get::<String>("recorded"),
        std::env::var_os("ORDEAL_HISTORIES"),
    ) {
        (None, _) => vec![row.history()],
        (Some(name), Some(all)) => recorded(&Path::new(&all).join(name)),
        (Some(_), None) => return "SKIPPED porcupine: ORDEAL_HISTORIES is not set".into(),
    };
    let write = |(number, history): (usize, &History)| {
        let path = folder.path().join(format!("{number}.jsonl"));
        let mut file = std::io::BufWriter::new(std::fs::File::create(&path).unwrap());
        ordeal_checker::history::write(history, &mut file, Format::Jsonl).unwrap();
        path
    };
    let paths: Vec<PathBuf> = histories.iter().enumerate().map(write).collect();
    let peer: Vec<OsString> = [program].iter().chain(&paths).map(OsString::from).collect();
    let rounds = in_turns(&ordeal("register", "strict-serializable", &paths), &peer);
    let mut gave_up = "";
    for [own, peer] in &rounds {
        for (own, peer) in verdicts(own).iter().zip(verdicts(peer)) {
            assert!(
                own != "unknown" && (*own == peer || peer == "unknown"),
                "{own} and {peer}"
            );
            if peer == "unknown" {
                gave_up = "the peer GAVE UP; ";
            }
        }
    }
    let check = |it: &Measurement| {
        results(it)
            .filter_map(|it| it["check_ms"].as_f64())
            .sum::<f64>()
            / 1e3
    };
    format!(
        "{gave_up}{}; {}",
        ratios(&rounds),
        ratio("check alone", "s", &rounds, check)
    )
}

fn recorded(folder: &Path) -> Vec<History> {
    let paths = folder.read_dir().unwrap().map(|it| it.unwrap().path());
    let read = |path: PathBuf| ordeal_checker::history::read_file(&path, <_>::default()).unwrap();
    paths.map(read).collect()
}

fn results(measured: &Measurement) -> impl Iterator<Item = Value> {
    measured
        .output
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
}

fn verdicts(measured: &Measurement) -> Vec<String> {
    results(measured)
        .map(|it| it["verdict"].as_str().unwrap().to_owned())
        .collect()
}

/// Stops early if the peer gives up, which takes it long.
fn in_turns(own: &[OsString], peer: &[OsString]) -> Vec<[Measurement; 2]> {
    let mut rounds: Vec<[Measurement; 2]> = Vec::new();
    while rounds.len() < ROUNDS && !rounds.iter().any(|[_, it]| it.output.contains("unknown")) {
        rounds.push([measure(own), measure(peer)]);
    }
    rounds
}

fn ratios(rounds: &[[Measurement; 2]]) -> String {
    [
        ratio("processor", "s", rounds, |it| it.processor_seconds),
        ratio("elapsed", "s", rounds, |it| it.seconds),
        ratio("memory", "MB", rounds, |it| it.megabytes),
    ]
    .join("; ")
}

/// The medians of both sides, and the median and the range of the peer's figure divided by Ordeal's.
fn ratio(
    name: &str,
    unit: &str,
    rounds: &[[Measurement; 2]],
    figure: fn(&Measurement) -> f64,
) -> String {
    let sorted = |of: &dyn Fn(f64, f64) -> f64| {
        let mut all: Vec<f64> = rounds
            .iter()
            .map(|[own, peer]| of(figure(own), figure(peer)))
            .collect();
        all.sort_by(f64::total_cmp);
        [all[0], all[all.len() / 2], all[all.len() - 1]]
    };
    let ([_, own, _], [_, peer, _]) = (sorted(&|own, _| own), sorted(&|_, peer| peer));
    let [least, median, most] = sorted(&|own, peer| peer / own);
    format!("{name} {own:.3} and {peer:.3} {unit}, {median:.1} times ({least:.1} to {most:.1})")
}
