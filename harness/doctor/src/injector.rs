//! Tries the parts of the injector on this machine.

use std::path::Path;

use ordeal_control::cluster::Kind;
use ordeal_system::find_program;

use super::Finding;

/// Defines `serve SETUP`. The program is opened first, because the mount could hide it.
const PRELUDE: &str = r#"
    set -e
    exec 3<"$program"
    mount -t proc proc /proc; mount -t tmpfs none /mnt; mkdir /mnt/data
    export ORDEAL_INJECTOR_SOCKET=/mnt/socket
    injector=/proc/self/fd/3
    serve() {
        $injector serve "$1" &
        until $injector check 2>/dev/null; do kill -0 $!; sleep 0.01; done
    }
"#;

/// The subject, a script that tries it, and a fix.
const TRIALS: [(&str, &str, &str); 2] = [
    (
        "disk faults",
        r#"serve '{"folders": ["/mnt/data"]}'; echo x >/mnt/data/x"#,
        "they need FUSE: modprobe fuse",
    ),
    (
        "clock faults",
        r#"serve {}; $injector add 1 '{"clock": {"jump_ms": 3600000}}'
        shifted=$($injector exec date +%s); $injector check; test "$shifted" -gt "$(date +%s)""#,
        "they need x86-64 and ptrace; the clocks of virtual machines can jump without them",
    ),
];

/// `run` executes a script in namespaces of its own.
pub(super) fn examine(place: &str, run: impl Fn(&str) -> Result<(), String>) -> Vec<Finding> {
    let Ok(program) = find_program("ordeal-injector", Path::new("."), Kind::Lab) else {
        let found = "not found; every command on a host needs it";
        return vec![Finding::bad(
            place,
            "ordeal-injector",
            found,
            "install Ordeal again, with all its programs",
        )];
    };
    let program = program.to_string_lossy().replace('\'', r"'\''");
    let findings = TRIALS.into_iter().map(|(subject, script, fix)| {
        match run(&format!("program='{program}'{PRELUDE}{script}")) {
            Ok(()) => Finding::good(place, subject, "work"),
            Err(error) => Finding::limited(place, subject, error, fix),
        }
    });
    findings.collect()
}
