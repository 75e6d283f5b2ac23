//! Counts how often threads pass a tracepoint of the kernel, such as the entry of a system call.

use std::fs::File;
use std::io::{Read, Result};
use std::os::fd::{FromRawFd, RawFd};

use crate::check;

const PERF_TYPE_TRACEPOINT: u32 = 2;
const PERF_FLAG_FD_CLOEXEC: libc::c_ulong = 8;
/// The bit `inherit` of `perf_event_attr`.
const INHERIT: u64 = 1 << 1;

/// The first version of `perf_event_attr`, which every kernel takes.
#[derive(Default)]
#[repr(C)]
struct Attributes {
    kind: u32,
    size: u32,
    config: u64,
    sampling: [u64; 3],
    flags: u64,
    unused: [u64; 2],
}

#[derive(Debug)]
pub struct Counter(File);

impl Counter {
    /// Counts for a thread, and for all threads and processes that it starts from now on. `tracepoint` is an ID from tracefs.
    pub fn attach(tracepoint: u64, thread: i32) -> Result<Self> {
        let attributes = Attributes {
            kind: PERF_TYPE_TRACEPOINT,
            size: size_of::<Attributes>() as u32,
            config: tracepoint,
            flags: INHERIT,
            ..Attributes::default()
        };
        let (any_processor, no_group) = (-1, -1);
        // SAFETY: the kernel only reads the attributes, whose size they state.
        let fd = check(unsafe {
            libc::syscall(
                libc::SYS_perf_event_open,
                &raw const attributes,
                thread,
                any_processor,
                no_group,
                PERF_FLAG_FD_CLOEXEC,
            )
        })?;
        // SAFETY: the descriptor is new, so nothing else owns it.
        Ok(Self(unsafe { File::from_raw_fd(fd as RawFd) }))
    }

    /// Works also after the threads have ended.
    pub fn count(&self) -> Result<u64> {
        let mut bytes = [0; 8];
        (&self.0).read_exact(&mut bytes)?;
        Ok(u64::from_ne_bytes(bytes))
    }
}
