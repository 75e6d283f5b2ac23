//! Runs the scripts in `tests/scripts`. Each shows one behaviour of the protocol: commands,
//! followed by everything that happens as a result. `script/command.rs` lists the commands.
//!
//! Nothing happens by itself. Time passes when a script says so, and messages wait on the network
//! until a script delivers, drops or holds them. Disks and state machines finish their work at once
//! unless a script holds them.
//!
//! To accept changed results, run the test with `UPDATE_GOLDENFILES=1` and review the diff.

mod script;

use std::panic::{AssertUnwindSafe, catch_unwind};

use script::Script;

#[test]
fn scripts_produce_the_recorded_results() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts");
    let mut paths: Vec<_> = std::fs::read_dir(folder)
        .expect("the folder exists")
        .map(|entry| entry.expect("the folder is readable").path())
        .collect();
    paths.sort();
    assert!(!paths.is_empty(), "no scripts in {folder}");
    let mut failures = Vec::new();
    for path in paths {
        let run = || goldenscript::run(&mut Script::default(), &path);
        let name = path.file_name().unwrap_or_default().display();
        match catch_unwind(AssertUnwindSafe(run)) {
            Ok(Ok(())) => {}
            Ok(Err(error)) => failures.push(format!("{name}: {error}")),
            Err(_) => failures.push(format!("{name}: panicked or differs; see above")),
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}
