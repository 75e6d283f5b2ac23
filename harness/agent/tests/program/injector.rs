//! The program `ordeal-injector`, for this crate's tests and for hosts with another processor.

use std::process::ExitCode;

fn main() -> ExitCode {
    ordeal_agent::program::main()
}
