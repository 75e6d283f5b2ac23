//! The tests of the public interface, in one program so that it is linked once.
//!
//! Random tests compare each engine but `stats` with a brute-force reference, on small histories. They
//! corrupt answers at random, so that only the reference knows the verdict. `ORDEAL_SEED` repeats a
//! run, and `ORDEAL_ROUNDS` makes it longer. `examples/` has short histories with their verdicts, and
//! `generated/` plants known anomalies in large ones.
//!
//! `.cargo/mutants.toml` says how to run mutation tests. A mutant that changes only speed, memory
//! accounting, or the choice among correct explanations is expected to survive.

mod blame;
mod budgets;
mod custom;
mod documentation;
mod drawn;
mod evidence;
mod examples;
mod final_reads;
mod findings;
mod foreign_operations;
mod formats;
mod generated;
mod large;
mod named_levels;
mod open_questions;
mod proofs;
mod random;
mod recorded;
mod references;
mod services;
mod short_proofs;
mod slow_corners;
mod styles;

use ordeal_checker::history::{Format, History, Op, ReadError, ReadOptions, read};
use ordeal_checker::{Report, Verdict};

/// The verdict of the model itself, which does not ask for evidence.
fn verdict_of_model(report: &Report) -> Verdict {
    report
        .missing_evidence()
        .map_or(report.verdict, |_| Verdict::Valid)
}

/// For thousands of tiny checks, which take less time than other threads need to wake up.
fn on_one_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(1).build();
    pool.unwrap().install(work)
}

fn ops(history: &History) -> Vec<Op> {
    history.ops().collect()
}

fn read_text(text: &str) -> History {
    read(text.as_bytes(), ReadOptions::default()).expect(text)
}

fn read_as(format: Format, bytes: &[u8], independent: bool) -> Result<History, ReadError> {
    read(
        bytes,
        ReadOptions {
            format: Some(format),
            independent: Some(independent),
            ..ReadOptions::default()
        },
    )
}
