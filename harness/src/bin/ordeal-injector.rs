//! The program `ordeal-injector`, which is installed with `ordeal`.

use std::process::ExitCode;

fn main() -> ExitCode {
    ordeal_agent::program::main()
}
