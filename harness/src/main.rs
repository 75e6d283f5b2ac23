//! `ordeal`: everything is in [`ordeal::cli`], so that tests and tools can reach it too.

use std::process::ExitCode;

/// Most allocations last for only one operation.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Deliberately starts without an async runtime: the main thread enters the lab's namespaces first,
/// because only threads that start later inherit them.
fn main() -> ExitCode {
    ordeal_control::memory::on_excess(|message| {
        ordeal_control::stderr::note(format_args!("error: {message}"));
        std::process::exit(ordeal::cli::Exit::Usage as i32)
    });
    ordeal_store::set_commit(env!("ORDEAL_COMMIT"));
    ordeal_system::shipped::embed(include!(concat!(env!("OUT_DIR"), "/shipped.rs")));
    ordeal_control::programs::build_missing_agents_with(|processor| {
        let sources = include!(concat!(env!("OUT_DIR"), "/agent_sources.rs"));
        let built = ordeal_system::build_agent(processor, sources, &|line| {
            ordeal_control::stderr::note(format_args!("{line}"));
        });
        built.map_err(|error| format!("{error:#}"))
    });
    ordeal::cli::main()
}
