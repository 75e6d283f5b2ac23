//! Settings of a child process that the standard library lacks.

use std::io::Error;
use std::os::unix::process::CommandExt;
use std::process::Command;

use super::check;

pub fn in_new_session(command: &mut Command) -> &mut Command {
    // SAFETY: the closure makes one system call, and allocates nothing.
    unsafe { command.pre_exec(|| check(libc::setsid()).map(drop)) }
}

/// The kernel kills the child when the thread that starts it ends.
pub fn ending_with_thread(command: &mut Command) -> &mut Command {
    let parent = std::process::id().cast_signed();
    // SAFETY: the closure only makes system calls without pointers, and allocates nothing.
    unsafe {
        command.pre_exec(move || {
            check(libc::prctl(
                libc::PR_SET_PDEATHSIG,
                libc::SIGKILL as libc::c_ulong,
            ))?;
            (libc::getppid() == parent)
                .then_some(())
                .ok_or(Error::from_raw_os_error(libc::ESRCH))
        })
    }
}
