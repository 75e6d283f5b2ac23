//! The locations of programs, on this machine and on hosts.

use std::path::PathBuf;

/// Includes the `sbin` folders, which are missing from the PATH of ordinary users.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Finds a program in [`PATH`].
pub fn find(program: &str) -> Option<PathBuf> {
    std::env::split_paths(PATH)
        .map(|folder| folder.join(program))
        .find(|path| path.exists())
}
