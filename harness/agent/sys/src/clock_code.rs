//! Replacements for the clock functions of the vDSO, in position-independent x86-64 code.
//!
//! The code expects its data directly behind it, as 64-bit words:
//!
//! | offset | contents |
//! | --- | --- |
//! | 0 | a counter that is odd while the settings change |
//! | 8 | the distance from the data to the original `clock_gettime` |
//! | 16 | the [`Settings`] |

/// The clocks that show the date, as a bit for each clock ID.
pub const WALL_CLOCKS: u32 = 1 << libc::CLOCK_REALTIME
    | 1 << libc::CLOCK_REALTIME_COARSE
    | 1 << libc::CLOCK_REALTIME_ALARM
    | 1 << libc::CLOCK_TAI;

/// All replaced clocks. The others measure processor time.
pub const CLOCKS: u32 = WALL_CLOCKS
    | 1 << libc::CLOCK_MONOTONIC
    | 1 << libc::CLOCK_MONOTONIC_RAW
    | 1 << libc::CLOCK_MONOTONIC_COARSE
    | 1 << libc::CLOCK_BOOTTIME
    | 1 << libc::CLOCK_BOOTTIME_ALARM;

/// The replaced functions, with their offsets in the code.
pub const ENTRIES: [(&str, usize); 3] = [("clock_gettime", 0), ("gettimeofday", 64), ("time", 128)];

pub const CODE_BYTES: usize = 320;
pub const ORIGINAL_OFFSET: usize = 8;
pub const SETTINGS_OFFSET: usize = 16;
pub const DATA_BYTES: usize = SETTINGS_OFFSET + size_of::<Settings>();

/// The rate of a correct clock.
pub const RATE_ONE: i64 = 1 << 32;

/// Defines all virtual clocks as functions of the real monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The real monotonic time when the settings began to apply.
    pub since_ns: i64,
    /// The virtual monotonic time at that moment.
    pub origin_ns: i64,
    /// The speed of all clocks, as a multiple of [`RATE_ONE`].
    pub rate: i64,
    /// Added to the wall clocks in every other period.
    pub jump_ns: i64,
    pub period_ns: i64,
    /// Each clock's distance from the virtual monotonic clock, by clock ID.
    pub offsets_ns: [i64; 12],
}

impl Settings {
    /// The time on one of the [`CLOCKS`]. The machine code computes the same.
    pub fn time_ns(&self, clock: i32, real_ns: i64) -> i64 {
        let elapsed = real_ns - self.since_ns;
        let scaled = ((i128::from(elapsed) * i128::from(self.rate)) >> 32) as i64;
        let has_jumped = WALL_CLOCKS >> clock & 1 == 1 && elapsed / self.period_ns % 2 == 0;
        let jump = if has_jumped { self.jump_ns } else { 0 };
        self.origin_ns + scaled + self.offsets_ns[clock as usize] + jump
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let words = [
            self.since_ns,
            self.origin_ns,
            self.rate,
            self.jump_ns,
            self.period_ns,
        ];
        let words = words.into_iter().chain(self.offsets_ns);
        words.flat_map(i64::to_le_bytes).collect()
    }
}

/// The machine code, if there is any for this processor.
#[cfg(not(target_arch = "x86_64"))]
pub fn code() -> Option<&'static [u8]> {
    None
}

/// The machine code, if there is any for this processor.
#[cfg(target_arch = "x86_64")]
pub fn code() -> Option<&'static [u8]> {
    // SAFETY: the symbol is defined below, read-only, and `.org` pads it to this length.
    unsafe extern "C" {
        safe static ORDEAL_CLOCK_CODE: [u8; CODE_BYTES];
    }
    Some(&ORDEAL_CLOCK_CODE)
}

#[cfg(target_arch = "x86_64")]
std::arch::global_asm!(
    r#"
    .pushsection .rodata.ordeal_clock, "a"
    .globl ORDEAL_CLOCK_CODE
ORDEAL_CLOCK_CODE:

    // clock_gettime(edi: clock, rsi: result)
    cmp edi, 31
    ja .Loriginal
    mov eax, {clocks}
    bt eax, edi
    jnc .Loriginal
    push rsi
    call .Lnow
    pop rsi
    mov [rsi], rax
    mov [rsi + 8], rdx
    xor eax, eax
    ret
.Loriginal:
    lea rax, [rip + .Ldata]
    add rax, [rax + 8]
    jmp rax

    // gettimeofday(rdi: result or null, rsi: time zone or null)
    .org {gettimeofday}
    test rsi, rsi
    jz .Lno_zone
    mov qword ptr [rsi], 0
.Lno_zone:
    test rdi, rdi
    jz .Lno_result
    push rdi
    xor edi, edi
    call .Lnow
    pop rdi
    mov [rdi], rax
    mov eax, edx
    xor edx, edx
    mov ecx, 1000
    div ecx
    mov [rdi + 8], rax
.Lno_result:
    xor eax, eax
    ret

    // time(rdi: result or null)
    .org {time}
    push rdi
    xor edi, edi
    call .Lnow
    pop rdi
    test rdi, rdi
    jz .Lreturn
    mov [rdi], rax
.Lreturn:
    ret

    // Reads clock edi. Returns seconds in rax and nanoseconds in rdx.
.Lnow:
    push rbx
    push r12
    push r13
    sub rsp, 16
    mov r12d, edi
    lea rbx, [rip + .Ldata]
.Lretry:
    mov r13, [rbx]
    test r13b, 1
    jnz .Lretry
    mov edi, {monotonic}
    mov rsi, rsp
    call .Loriginal
    imul rcx, [rsp], 1000000000
    add rcx, [rsp + 8]
    sub rcx, [rbx + 16]             // elapsed = real - since
    mov rax, rcx
    imul qword ptr [rbx + 32]       // * rate
    shrd rax, rdx, 32
    add rax, [rbx + 24]             // + origin
    add rax, [rbx + 56 + 8 * r12]   // + the clock's offset
    mov rsi, rax
    mov eax, {wall_clocks}
    bt eax, r12d
    jnc .Lcomputed
    mov rdi, [rbx + 48]
    test rdi, rdi                   // a half-written period can be 0
    jz .Lretry
    mov rax, rcx
    cqo
    idiv rdi                        // elapsed / period
    test al, 1
    jnz .Lcomputed
    add rsi, [rbx + 40]             // + jump
.Lcomputed:
    cmp r13, [rbx]
    jne .Lretry
    mov rax, rsi
    xor edx, edx
    mov ecx, 1000000000
    div rcx
    add rsp, 16
    pop r13
    pop r12
    pop rbx
    ret

    .org {code_bytes}
.Ldata:
    .popsection
    "#,
    clocks = const CLOCKS,
    wall_clocks = const WALL_CLOCKS,
    monotonic = const libc::CLOCK_MONOTONIC,
    gettimeofday = const ENTRIES[1].1,
    time = const ENTRIES[2].1,
    code_bytes = const CODE_BYTES,
);
