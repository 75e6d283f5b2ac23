//! The signals and the lines of logs that reveal an error in a program, or a shortage on its host.

use std::sync::LazyLock;

use ordeal_store::verdict::{Behaviour, DaemonExit};
use regex_lite::Regex;

/// Lines of a log that reveal an error in the program, as extended regular expressions.
const ERRORS: [&str; 15] = [
    "^thread '.*' (\\([0-9]+\\) )?panicked at ", // Rust
    "^(panic|fatal error): ",                    // Go
    "^SIG(ILL|TRAP|ABRT|BUS|FPE|SEGV|SYS): ",    // Go
    "^WARNING: DATA RACE",                       // Go
    "http2?: panic serving ",                    // Go
    "^fatal runtime error: ",                    // Rust
    "^terminate called ",                        // C++
    "^Fatal Python error: (Segm|Floating|Bus|Illegal|Aborted)",
    "Assertion .*failed",          // C
    "(PANIC:  |failed Assert\\()", // PostgreSQL
    "java\\.lang\\.AssertionError",
    "(ERROR: [A-Za-z]+Sanitizer|==WARNING: [A-Za-z]+Sanitizer: |Sanitizer: .*\\(pid=)",
    ":[0-9]+:[0-9]+: runtime error: ", // UndefinedBehaviorSanitizer
    "terminated by signal (4|6|7|8|11)([^0-9]|$)",
    "^# A fatal error has been detected by the Java Runtime",
];

/// Lines that tell of a crash in other words, such as those of a supervisor or a handler of signals. They may be about
/// another program, so they only leave the verdict unknown.
const HINTS: &str = concat!(
    "Segmentation fault|\\(core dumped\\)|panicked at .*\\.rs:[0-9]|[Pp]anic.*runtime error: ",
    "|([Cc]aught|[Gg]ot|[Rr]eceived|[Ff]atal|by|on|with) (signal:? (6|11)([^0-9]|$)|(signal:? )?SIG(SEGV|ABRT))",
);

/// Signals by which the kernel or the C library terminates a faulty program.
const ERROR_SIGNALS: [(u8, &str); 7] = [
    (4, "SIGILL"),
    (5, "SIGTRAP"),
    (6, "SIGABRT"),
    (7, "SIGBUS"),
    (8, "SIGFPE"),
    (11, "SIGSEGV"),
    (31, "SIGSYS"),
];

/// Log messages that show resource exhaustion on the host, in lower case.
const SHORTAGES: [&str; 6] = [
    "out of memory",
    "outofmemory",
    "bad_alloc",
    "memory allocation of",
    "cannot allocate memory",
    NO_SPACE,
];

/// Of the signals above, those that no program raises on purpose. SIGBUS can come from a full disk.
const UNINTENDED_SIGNALS: [u8; 2] = [8, 11];

/// The parts of a logged error that show the same.
const UNINTENDED: [&str; 8] = [
    ": runtime error: ",
    "DATA RACE",
    "Segmentation fault",
    "SIGFPE",
    "Sanitizer",
    "terminated by signal 8",
    "terminated by signal 11",
    "SIGSEGV",
];

/// The only entry of [`SHORTAGES`] that cannot lead to an invalid access to memory.
const NO_SPACE: &str = "no space left on device";

/// The regular expressions for errors in the nodes' logs. `own` has the strings from the system
/// file.
pub(crate) fn patterns(own: &[String]) -> Vec<String> {
    let mut patterns = ERRORS.map(str::to_owned).to_vec();
    patterns.push(HINTS.into());
    for text in own {
        let mut escaped = String::new();
        for c in text.chars() {
            if "\\.[]{}()*+?^$|".contains(c) {
                escaped.push('\\');
            }
            escaped.push(c);
        }
        patterns.push(escaped);
    }
    patterns
}

/// What an exit shows, by its code or by an uncaught assertion.
pub(super) fn of_exit(exit: &DaemonExit) -> Behaviour {
    let title = exit.error.as_ref().map_or("", |it| &it.title);
    match exit.code.checked_sub(128) {
        Some(signal) if UNINTENDED_SIGNALS.contains(&signal) => Behaviour::Segfault,
        Some(signal) if ERROR_SIGNALS.iter().any(|it| it.0 == signal) => Behaviour::Panic,
        None if title.starts_with("AssertionError") => Behaviour::Panic,
        _ => Behaviour::Exit,
    }
}

/// What a line shows that one of the [`patterns`] has matched. `title` is that of the error which it begins.
pub(super) fn of_logged(line: &str, title: &str, own: &[String]) -> Behaviour {
    static PROOFS: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(&ERRORS.join("|")).expect("valid patterns"));
    let is_unintended = UNINTENDED
        .iter()
        .any(|it| line.contains(it) || title.starts_with(it));
    if !PROOFS.is_match(line) && !own.iter().any(|it| line.contains(it)) {
        Behaviour::Exit
    } else if is_unintended && !line.contains("LeakSanitizer") {
        // A program that gives up on purpose may leak.
        Behaviour::Segfault
    } else {
        Behaviour::Panic
    }
}

/// True if a text has an error that a faulty disk or a lack of memory returns.
pub(super) fn names_injected_error(text: &str) -> bool {
    let text = text.to_lowercase();
    let mut errors = SHORTAGES.iter().chain(&["input/output error", "i/o error"]);
    errors.any(|it| text.contains(it))
}

/// True if a log shows that the host lacked something, which can have caused the behaviour.
pub(crate) fn reports_shortage(log: &str, behaviour: Behaviour) -> bool {
    let log = log.to_lowercase();
    let is_cause = |text: &str| text != NO_SPACE || behaviour != Behaviour::Segfault;
    SHORTAGES
        .iter()
        .any(|text| is_cause(text) && log.contains(text))
}

pub(crate) fn describe(code: u8) -> String {
    match code.checked_sub(128) {
        None | Some(0) => format!("exit code {code}"),
        Some(9) => "killed by SIGKILL, which did not come from Ordeal".into(),
        Some(signal) => match ERROR_SIGNALS.iter().find(|(number, _)| *number == signal) {
            Some((_, name)) => format!("killed by {name}"),
            None => format!("killed by signal {signal}"),
        },
    }
}
