//! The program `ordeal-node`, which is installed with `ordeal`. No other file of the harness may use
//! the node's code.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    #[cfg(static_glibc)]
    ordeal_sys::use_built_in_name_services();
    ordeal_node::cli::main()
}
