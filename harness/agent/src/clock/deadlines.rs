//! Translates absolute deadlines in system calls from virtual time to real time.
//!
//! Without this, a daemon whose clock is an hour ahead would wait an hour too long. A wait is cut into
//! slices, so that it also follows later changes of the clock. A timer is translated once, when it is set.
//! All numbers of calls and registers are those of x86-64.

use std::fs::read_to_string;
use std::io::Result;
use std::os::unix::fs::FileExt;

use libc::{
    BPF_ABS, BPF_JEQ, BPF_JMP, BPF_JSET, BPF_LD, BPF_RET, CLOCK_MONOTONIC, CLOCK_REALTIME,
    sock_filter,
};
use ordeal_sys::clock_code::{CLOCKS, RATE_ONE, Settings};
use ordeal_sys::trace::{self, Registers, Thread};

use super::real_ns;
use super::vdso::open_memory;

const SECOND_NS: i64 = 1_000_000_000;
const SLICE_NS: i64 = SECOND_NS / 4;

const FUTEX: u64 = 202;
const TIMER_SETTIME: u64 = 223;
const CLOCK_NANOSLEEP: u64 = 230;
const MQ_TIMEDSEND: u64 = 242;
const MQ_TIMEDRECEIVE: u64 = 243;
const TIMERFD_SETTIME: u64 = 286;
const FUTEX_WAITV: u64 = 449;

/// The calls with deadlines: the number, the argument that points to the deadline, and the bits of
/// argument 1 of which one is set if the deadline is absolute.
const CALLS: [(u64, usize, Option<u32>); 7] = [
    (FUTEX, 3, Some(0b1100)),
    (CLOCK_NANOSLEEP, 2, Some(1)),
    (TIMER_SETTIME, 2, Some(1)),
    (TIMERFD_SETTIME, 2, Some(1)),
    (MQ_TIMEDSEND, 4, None),
    (MQ_TIMEDRECEIVE, 4, None),
    (FUTEX_WAITV, 3, None),
];

// Indices into `Registers`.
const ARGUMENTS: [usize; 5] = [14, 13, 12, 7, 9];
const RESULT: usize = 10;
const NUMBER: usize = 15;
const INSTRUCTION: usize = 16;
const STACK: usize = 19;

/// A function may use this many bytes below the stack pointer.
const RED_ZONE: u64 = 128;
const SYSCALL_BYTES: u64 = 2;

// The kernel continues an interrupted call with its old deadline, or repeats it from the start.
const ERESTART_RESTARTBLOCK: i64 = 516;
const ERESTARTNOHAND: i64 = 514;

/// Makes this process and its children stop for the tracer at calls with absolute deadlines.
pub(crate) fn intercept_deadlines() -> Result<()> {
    let instruction = |code: u32, k: u32, jt: u8, jf: u8| sock_filter {
        code: code as u16,
        jt,
        jf,
        k,
    };
    let load = |offset: usize| instruction(BPF_LD | BPF_ABS, offset as u32, 0, 0);
    let skip_if_equal = |value, equal, other| instruction(BPF_JMP | BPF_JEQ, value, equal, other);
    let allow = instruction(BPF_RET, libc::SECCOMP_RET_ALLOW, 0, 0);
    let stop = instruction(BPF_RET, libc::SECCOMP_RET_TRACE, 0, 0);
    let argument = |index: usize| std::mem::offset_of!(libc::seccomp_data, args) + 8 * index;
    let mut program = vec![load(std::mem::offset_of!(libc::seccomp_data, nr))];
    for (number, pointer, absolute) in CALLS {
        let mut tests = Vec::new();
        if let Some(bits) = absolute {
            tests.extend([
                load(argument(1)),
                instruction(BPF_JMP | BPF_JSET, bits, 1, 0),
                allow,
            ]);
        }
        for half in [0, 4] {
            tests.extend([load(argument(pointer) + half), skip_if_equal(0, 1, 0), stop]);
        }
        tests.push(allow);
        program.push(skip_if_equal(number as u32, 0, tests.len() as u8));
        program.extend(tests);
    }
    program.push(allow);
    trace::filter_calls(&mut program).or_else(|_| {
        // Required without CAP_SYS_ADMIN.
        rustix::thread::set_no_new_privs(true)?;
        trace::filter_calls(&mut program)
    })
}

/// A system call in progress whose deadline was replaced.
pub(super) struct Translated {
    /// The register that points to the deadline, and its original value.
    register: usize,
    pointer: u64,
    clock: i32,
    deadline_ns: i64,
}

impl Translated {
    /// Points a call at a translated copy of its deadline. Invalid arguments are left for the kernel to
    /// reject.
    pub(super) fn begin(thread: Thread, settings: &Settings) -> Result<Option<Translated>> {
        let mut registers = thread.registers()?;
        let call = CALLS.iter().find(|call| call.0 == registers[NUMBER]);
        let (Some(&(number, argument, _)), Some(clock)) = (call, clock_of(thread, &registers))
        else {
            return Ok(None);
        };
        let register = ARGUMENTS[argument];
        let pointer = registers[register];
        // A timer's deadline follows its interval.
        let is_timer = matches!(number, TIMER_SETTIME | TIMERFD_SETTIME);
        let at = if is_timer { 16 } else { 0 };
        let mut copy = vec![0; at + 16];
        let memory = open_memory(thread)?;
        let read = memory.read_exact_at(&mut copy, pointer).ok();
        let Some(deadline_ns) = read.and_then(|()| decode(&copy[at..])) else {
            return Ok(None);
        };
        let call = Translated {
            register,
            pointer,
            clock,
            deadline_ns,
        };
        let limit_ns = if is_timer { i64::MAX } else { SLICE_NS };
        let left_ns = call.left_ns(settings).clamp(0, limit_ns);
        let due_ns = real_ns(clock).saturating_add(left_ns);
        copy[at..].copy_from_slice(
            [due_ns / SECOND_NS, due_ns % SECOND_NS]
                .map(i64::to_le_bytes)
                .as_flattened(),
        );
        registers[register] = registers[STACK] - RED_ZONE - copy.len() as u64;
        memory.write_all_at(&copy, registers[register])?;
        thread.set_registers(registers)?;
        Ok(Some(call))
    }

    /// Restores the argument. Repeats a wait that has timed out before its virtual deadline.
    pub(super) fn end(self, thread: Thread, settings: &Settings) -> Result<()> {
        let mut registers = thread.registers()?;
        registers[self.register] = self.pointer;
        let error = -registers[RESULT].cast_signed();
        let timed_out = match registers[NUMBER] {
            CLOCK_NANOSLEEP => error == 0,
            _ => error == i64::from(libc::ETIMEDOUT),
        };
        if timed_out && self.left_ns(settings) > 0 {
            registers[RESULT] = registers[NUMBER];
            registers[INSTRUCTION] -= SYSCALL_BYTES;
        } else if error == ERESTART_RESTARTBLOCK {
            registers[RESULT] = (-ERESTARTNOHAND).cast_unsigned();
        }
        thread.set_registers(registers)
    }

    /// The real time until the deadline.
    fn left_ns(&self, settings: &Settings) -> i64 {
        let left = self.deadline_ns - settings.time_ns(self.clock, real_ns(CLOCK_MONOTONIC));
        (left as f64 * RATE_ONE as f64 / settings.rate as f64).ceil() as i64
    }
}

/// Reads a `timespec`. None if it is invalid, centuries away, or 0, which stops a timer.
fn decode(timespec: &[u8]) -> Option<i64> {
    let seconds = i64::from_le_bytes(*timespec.first_chunk()?);
    let nanos = i64::from_le_bytes(*timespec.last_chunk()?);
    let total = seconds.checked_mul(SECOND_NS)?.checked_add(nanos)?;
    (total > 0 && (0..SECOND_NS).contains(&nanos)).then_some(total)
}

/// The clock of a call's deadline. None if it has no deadline on a virtual clock.
fn clock_of(thread: Thread, registers: &Registers) -> Option<i32> {
    let argument = |index: usize| registers[ARGUMENTS[index]] as i32;
    let number_after = |text: &str, key: &str| {
        text.split_once(key)?
            .1
            .split_whitespace()
            .next()?
            .parse()
            .ok()
    };
    let clock = match registers[NUMBER] {
        FUTEX => futex_clock(argument(1))?,
        CLOCK_NANOSLEEP => argument(0),
        FUTEX_WAITV => argument(4),
        TIMERFD_SETTIME => {
            let info = read_to_string(format!("/proc/{}/fdinfo/{}", thread.0, argument(0))).ok()?;
            number_after(&info, "clockid:")?
        }
        TIMER_SETTIME => {
            let timers = read_to_string(format!("/proc/{}/timers", thread.0)).ok()?;
            let (_, timer) = timers.split_once(&format!("ID: {}\nsignal", argument(0)))?;
            number_after(timer, "ClockID:")?
        }
        _ => CLOCK_REALTIME,
    };
    (CLOCKS.checked_shr(clock.cast_unsigned())? & 1 == 1).then_some(clock)
}

fn futex_clock(operation: i32) -> Option<i32> {
    let is_wall = operation & libc::FUTEX_CLOCK_REALTIME != 0;
    match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_LOCK_PI => Some(CLOCK_REALTIME),
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAIT_REQUEUE_PI | libc::FUTEX_LOCK_PI2 => {
            Some(if is_wall {
                CLOCK_REALTIME
            } else {
                CLOCK_MONOTONIC
            })
        }
        _ => None,
    }
}
