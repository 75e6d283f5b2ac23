//! All unsafe code of the workspace: system calls and machine code for the injector, and the
//! trap for the connections of client programs.
//!
//! The functions are thin wrappers that make no decisions. The machine code never runs in this
//! process: it is copied into the daemon under test.
//!
//! This crate is internal to `ordeal`: any release may change its API.

pub mod clock_code;
pub mod counter;
pub mod spawn;
pub mod trace;
pub mod trap;

use std::io::{Error, Result};
use std::os::fd::RawFd;
use std::time::Duration;

fn check(result: impl Into<i64>) -> Result<i64> {
    match result.into() {
        -1 => Err(Error::last_os_error()),
        value => Ok(value),
    }
}

/// Reads a clock such as `CLOCK_MONOTONIC`.
pub fn clock_ns(clock: i32) -> Result<i64> {
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: `time` is a valid place for the result.
    check(unsafe { libc::clock_gettime(clock, &raw mut time) })?;
    Ok(time.tv_sec * 1_000_000_000 + time.tv_nsec)
}

/// Sends SIGSTOP to one thread.
pub fn stop_thread(process: i32, thread: i32) -> Result<()> {
    // SAFETY: the call takes no pointers.
    check(unsafe { libc::syscall(libc::SYS_tgkill, process, thread, libc::SIGSTOP) }).map(drop)
}

/// Waits until a file is readable, a signal arrives, or the timeout expires.
pub fn wait_readable(fd: RawFd, timeout: Duration) {
    wait_any_readable([Some(fd)], timeout);
}

/// The same for several files. Tells which of them can be read without waiting.
pub fn wait_any_readable<const N: usize>(fds: [Option<RawFd>; N], timeout: Duration) -> [bool; N] {
    let mut files = fds.map(|fd| libc::pollfd {
        fd: fd.unwrap_or(-1),
        events: libc::POLLIN,
        revents: 0,
    });
    let timeout = libc::timespec {
        tv_sec: timeout.as_secs().cast_signed(),
        tv_nsec: timeout.subsec_nanos().into(),
    };
    // SAFETY: the pointers are valid for `N` files and one timeout, and the signal mask may be null.
    unsafe {
        libc::ppoll(
            files.as_mut_ptr(),
            N as libc::nfds_t,
            &raw const timeout,
            std::ptr::null(),
        )
    };
    files.map(|file| file.revents != 0)
}

/// `time_ms` counts from the Unix epoch.
pub fn set_wall_clock(time_ms: i64) -> Result<()> {
    let time = libc::timespec {
        tv_sec: time_ms / 1000,
        tv_nsec: time_ms % 1000 * 1_000_000,
    };
    // SAFETY: `time` is valid.
    check(unsafe { libc::clock_settime(libc::CLOCK_REALTIME, &raw const time) }).map(drop)
}

/// The last 256 KiB of the kernel's log.
pub fn kernel_log() -> Result<Vec<u8>> {
    const READ_ALL: i32 = 3;
    let mut log = vec![0_u8; 256 << 10];
    // SAFETY: the buffer has the given length.
    let length =
        check(unsafe { libc::klogctl(READ_ALL, log.as_mut_ptr().cast(), log.len() as i32) })?;
    log.truncate(length as usize);
    Ok(log)
}

/// Makes glibc look up names only in the ways that it has built in. A statically linked program would otherwise load the
/// host's modules, which belong to another glibc. Call it before any thread starts.
#[cfg(target_env = "gnu")]
pub fn use_built_in_name_services() {
    unsafe extern "C" {
        fn __nss_configure_lookup(
            database: *const libc::c_char,
            services: *const libc::c_char,
        ) -> i32;
    }
    for (database, services) in [(c"hosts", c"files dns"), (c"passwd", c"files")] {
        // SAFETY: both are C strings that live for ever.
        unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
    }
}

/// Sets the size of a socket's receive buffer, also beyond the limit for ordinary users.
pub fn force_receive_buffer(socket: RawFd, bytes: i32) -> Result<()> {
    let (value, length) = ((&raw const bytes).cast(), size_of::<i32>() as u32);
    let (level, option) = (libc::SOL_SOCKET, libc::SO_RCVBUFFORCE);
    // SAFETY: `value` points to `length` bytes.
    check(unsafe { libc::setsockopt(socket, level, option, value, length) }).map(drop)
}
