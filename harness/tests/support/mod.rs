//! Helpers for all integration tests. A typical test reads:
//!
//! ```ignore
//! let Some(lab) = Lab::up("example", 3) else { return };
//! let output = lab.run(PLAYBOOK).exits(1);
//! assert_contains(&output.stdout, &["INVALID"]);
//! ```

#![allow(dead_code, reason = "each test file uses only part of this module")]

mod command;
mod engine;
mod folder;
mod hosts;
mod lab;
pub(crate) mod load;
pub(crate) mod scene;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

#[allow(unused_imports, reason = "each test file uses only some")]
pub(crate) use {
    command::{Output, Run, finish, kill, ordeal, signal},
    engine::Engine,
    folder::{Folder, read, read_json},
    hosts::{Hosts, State, Trait},
    lab::{Lab, processes_in},
};

#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing from:\n{text}");
    }
}

/// The path of another program of this build.
pub(crate) fn built(program: &str) -> PathBuf {
    Path::new(env!("CARGO_BIN_EXE_ordeal")).with_file_name(program)
}

/// The path of a file in this repository.
pub(crate) fn repository(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(file)
}

#[track_caller]
pub(crate) fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Prints that the current test, or a part of it, is skipped. `cargo verify` lists these lines.
pub(crate) fn skip(why: &str) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or_default();
    // The test runner would hide the output of `println!`.
    let _ = writeln!(std::io::stdout(), "SKIPPED {test}: {why}");
}

/// True under `cargo verify quick`, after printing that the test is skipped.
pub(crate) fn is_quick() -> bool {
    let is_quick = std::env::var_os("ORDEAL_QUICK").is_some();
    if is_quick {
        skip("left out of `cargo verify quick`");
    }
    is_quick
}

/// True for root. Otherwise, prints that the test is skipped.
pub(crate) fn has_root() -> bool {
    if is_quick() {
        return false;
    }
    let is_root = nix::unistd::geteuid().is_root();
    if !is_root {
        skip("requires root");
    }
    is_root
}

/// Waits while another test installs packages. Their programs appear before they are ready for use.
pub(crate) fn lock_packages() -> std::fs::File {
    let lock = std::fs::File::open(env!("CARGO_MANIFEST_DIR")).expect("a folder");
    lock.lock().expect("it can be locked");
    lock
}

/// Installs a Debian package, unless its program is there.
pub(crate) fn install(package: &str, program: &str) {
    let _turn = lock_packages();
    if ordeal_control::programs::find(program).is_none() {
        ordeal_control::packages::install(&[package]).expect("apt works");
    }
}
