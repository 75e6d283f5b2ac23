//! Which exits of a daemon that expects a supervisor are by design. Real runs and rebuilt states must agree on that.

/// The variable in a daemon's command that has it started again after each exit that is no crash.
pub const SUPERVISED: &str = "ORDEAL_SUPERVISED";

/// `code` is 128 plus the number of the signal, if one has ended the daemon. A script may pass such a code on.
pub(crate) fn is_plain_exit(code: u8) -> bool {
    // A shell gives these for a program that it cannot run, which no further start cures.
    const CANNOT_RUN: u8 = 126;
    code < CANNOT_RUN
}
