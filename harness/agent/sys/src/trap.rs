//! Lets this process handle some system calls of its children, with a seccomp filter.

use std::io::{Error, Result};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

use crate::check;

/// Receives the trapped calls.
#[derive(Debug)]
pub struct Trap(OwnedFd);

/// The system calls that can be trapped.
#[derive(Clone, Copy, Debug)]
pub enum Trapped {
    Connect,
    /// `sync` and `syncfs`.
    Sync,
}

/// A call that waits for its answer. Its arguments are named as those of `connect`.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    id: u64,
    pub thread: u32,
    pub socket: RawFd,
    /// The location of the socket address in the caller's memory.
    pub address: u64,
    pub address_bytes: u32,
}

#[derive(Clone, Copy, Debug)]
pub enum Answer {
    /// The kernel executes the call.
    Proceed,
    Success,
    Errno(i32),
}

impl Trap {
    /// Traps the calls of this thread, and of all threads and processes that it starts. This cannot
    /// be undone. Without `CAP_SYS_ADMIN`, they also cannot gain privileges.
    pub fn set(trapped: Trapped) -> Result<Self> {
        let instruction = |code: u32, k: u32, jf: u8| libc::sock_filter {
            code: code as u16,
            jt: 0,
            jf,
            k,
        };
        let numbers: &[libc::c_long] = match trapped {
            Trapped::Connect => &[libc::SYS_connect],
            Trapped::Sync => &[libc::SYS_sync, libc::SYS_syncfs],
        };
        // The number of the system call is the first word.
        let mut filter = vec![instruction(
            libc::BPF_LD | libc::BPF_W | libc::BPF_ABS,
            0,
            0,
        )];
        for number in numbers {
            filter.push(instruction(
                libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K,
                *number as u32,
                1,
            ));
            filter.push(instruction(libc::BPF_RET, libc::SECCOMP_RET_USER_NOTIF, 0));
        }
        filter.push(instruction(libc::BPF_RET, libc::SECCOMP_RET_ALLOW, 0));
        let program = libc::sock_fprog {
            len: filter.len() as u16,
            filter: filter.as_mut_ptr(),
        };
        let mode = libc::SECCOMP_SET_MODE_FILTER;
        let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        // SAFETY: `program` describes `filter`, and the kernel copies both.
        let install =
            || unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) };
        let fd = check(install()).or_else(|_| {
            let (on, unused): (libc::c_ulong, libc::c_ulong) = (1, 0);
            // SAFETY: the call takes no pointers.
            check(unsafe { libc::prctl(libc::PR_SET_NO_NEW_PRIVS, on, unused, unused, unused) })?;
            check(install())
        })?;
        // SAFETY: the descriptor is new, so nothing else owns it.
        Ok(Self(unsafe { OwnedFd::from_raw_fd(fd as RawFd) }))
    }

    /// Waits for a call. Returns `None` when all trapped processes have ended.
    pub fn receive(&self) -> Result<Option<Call>> {
        let mut file = libc::pollfd {
            fd: self.0.as_raw_fd(),
            events: libc::POLLIN,
            revents: 0,
        };
        // SAFETY: the pointer is valid for one element.
        check(unsafe { libc::poll(&raw mut file, 1, -1) })?;
        if file.revents & libc::POLLHUP != 0 {
            return Ok(None);
        }
        if file.revents & libc::POLLIN == 0 {
            return Err(Error::from_raw_os_error(libc::EINTR));
        }
        // SAFETY: the structure has only integers, and the kernel requires them to be zero.
        let mut call: libc::seccomp_notif = unsafe { std::mem::zeroed() };
        // SAFETY: the request writes one such structure.
        check(unsafe { libc::ioctl(file.fd, libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call) })?;
        let [socket, address, address_bytes, ..] = call.data.args;
        Ok(Some(Call {
            id: call.id,
            thread: call.pid,
            socket: socket as RawFd,
            address,
            address_bytes: address_bytes as u32,
        }))
    }

    /// False once a signal has interrupted the call, or its process has ended.
    pub fn is_waiting(&self, call: &Call) -> bool {
        let request = libc::SECCOMP_IOCTL_NOTIF_ID_VALID;
        // SAFETY: the request reads one `u64`.
        unsafe { libc::ioctl(self.0.as_raw_fd(), request, &raw const call.id) == 0 }
    }

    /// Ends a call. Does nothing if it is not waiting.
    pub fn answer(&self, call: &Call, answer: Answer) {
        let (error, flags) = match answer {
            Answer::Proceed => (0, libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32),
            Answer::Success => (0, 0),
            Answer::Errno(errno) => (-errno, 0),
        };
        let mut response = libc::seccomp_notif_resp {
            id: call.id,
            val: 0,
            error,
            flags,
        };
        let request = libc::SECCOMP_IOCTL_NOTIF_SEND;
        // SAFETY: the request reads one such structure.
        unsafe { libc::ioctl(self.0.as_raw_fd(), request, &raw mut response) };
    }
}
