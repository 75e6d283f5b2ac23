//! The commit that this program was built from. Only the top crate knows it, so that a new commit rebuilds no other.

use std::sync::OnceLock;

static COMMIT: OnceLock<&str> = OnceLock::new();

/// The program calls this first.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

pub fn commit() -> &'static str {
    COMMIT.get().unwrap_or(&"unknown")
}
