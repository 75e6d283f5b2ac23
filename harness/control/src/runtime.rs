//! The async runtime, which a command starts after it has entered its cluster.

use anyhow::Context as _;
use tokio::runtime::Runtime;

/// Starts an async runtime. Its threads inherit the namespaces of the calling thread, so enter the
/// cluster first.
pub fn runtime() -> anyhow::Result<Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = builder.enable_all().build();
    runtime.context("cannot start the asynchronous runtime")
}

/// Runs a function on a new thread, because a thread can enter the network of only one cluster.
pub fn on_new_thread<T: Send>(
    work: impl FnOnce() -> anyhow::Result<T> + Send,
) -> anyhow::Result<T> {
    std::thread::scope(|scope| scope.spawn(work).join()).expect("the work does not panic")
}
