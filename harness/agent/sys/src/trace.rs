//! `ptrace` and `seccomp`. Only the thread that has attached to a process can control it.

use std::io::{ErrorKind, Result};

use crate::check;

/// The general registers of x86-64, in the order of the kernel's `user_regs_struct`.
pub type Registers = [u64; 27];

/// A traced thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Thread(pub i32);

impl Thread {
    /// Traces a process and all its future threads and children. They are killed if the tracer ends.
    pub fn attach(self) -> Result<()> {
        let options = libc::PTRACE_O_TRACEEXEC
            | libc::PTRACE_O_TRACEFORK
            | libc::PTRACE_O_TRACEVFORK
            | libc::PTRACE_O_TRACECLONE
            | libc::PTRACE_O_TRACESECCOMP
            | libc::PTRACE_O_TRACESYSGOOD
            | libc::PTRACE_O_EXITKILL;
        self.request(libc::PTRACE_SEIZE, options)
    }

    /// Continues the thread and delivers a signal, unless that is 0.
    pub fn resume(self, signal: i32) -> Result<()> {
        self.request(libc::PTRACE_CONT, signal)
    }

    /// Continues the thread until its system call returns.
    pub fn finish_call(self) -> Result<()> {
        self.request(libc::PTRACE_SYSCALL, 0)
    }

    /// Leaves the thread stopped until it receives SIGCONT.
    pub fn keep_stopped(self) -> Result<()> {
        self.request(libc::PTRACE_LISTEN, 0)
    }

    pub fn registers(self) -> Result<Registers> {
        let mut registers = Registers::default();
        self.transfer(libc::PTRACE_GETREGSET, &mut registers)?;
        Ok(registers)
    }

    pub fn set_registers(self, mut registers: Registers) -> Result<()> {
        self.transfer(libc::PTRACE_SETREGSET, &mut registers)
    }

    fn request(self, request: impl Into<i64>, number: i32) -> Result<()> {
        let (thread, number) = (i64::from(self.0), i64::from(number));
        // SAFETY: the requests of all callers take a number, not a pointer.
        let result =
            unsafe { libc::syscall(libc::SYS_ptrace, request.into(), thread, 0_i64, number) };
        check(result).map(drop)
    }

    fn transfer(self, request: impl Into<i64>, registers: &mut Registers) -> Result<()> {
        let mut buffer = libc::iovec {
            iov_base: registers.as_mut_ptr().cast(),
            iov_len: size_of::<Registers>(),
        };
        let (request, thread, set) = (
            request.into(),
            i64::from(self.0),
            i64::from(libc::NT_PRSTATUS),
        );
        // SAFETY: the kernel accesses at most `iov_len` bytes of the registers.
        let result =
            unsafe { libc::syscall(libc::SYS_ptrace, request, thread, set, &raw mut buffer) };
        check(result).map(drop)
    }
}

/// Waits until a traced thread stops or ends, and returns its wait status. None if all have ended.
pub fn wait() -> Option<(Thread, i32)> {
    let mut status = 0;
    loop {
        // SAFETY: `status` is a valid place for the result.
        let id = unsafe { libc::waitpid(-1, &raw mut status, libc::__WALL | libc::__WNOTHREAD) };
        match check(id) {
            Ok(_) => return Some((Thread(id), status)),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(_) => return None,
        }
    }
}

/// Installs a filter for the system calls of this thread and all its future children.
pub fn filter_calls(program: &mut [libc::sock_filter]) -> Result<()> {
    let program = libc::sock_fprog {
        len: program.len() as u16,
        filter: program.as_mut_ptr(),
    };
    let mode = u64::from(libc::SECCOMP_MODE_FILTER);
    // SAFETY: the kernel copies `len` instructions, which the slice has.
    check(unsafe { libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const program) }).map(drop)
}
