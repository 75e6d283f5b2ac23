//! The command line of the injector.

use std::process::Command;

#[test]
fn invalid_arguments_print_the_usage() {
    for arguments in [&[][..], &["x"], &["add", "1"]] {
        let mut engine = Command::new(env!("CARGO_BIN_EXE_injector-under-test"));
        let output = engine.args(arguments).output().expect("it runs");
        assert_eq!(output.status.code(), Some(64), "{arguments:?}");
        assert!(String::from_utf8_lossy(&output.stderr).starts_with("usage: "));
    }
}
