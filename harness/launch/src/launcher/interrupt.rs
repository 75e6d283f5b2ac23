//! The signals of a command that starts runs. The first one ends them in an orderly way, the third one exits immediately.

use std::sync::{LazyLock, OnceLock};

use anyhow::anyhow;
use ordeal_control::signals;
use ordeal_control::stderr::note;
use ordeal_store::exit::Exit;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::watch;

/// The signal that has interrupted this command. A lab that is still starting must learn of it too.
static INTERRUPT: LazyLock<watch::Sender<Option<&'static str>>> =
    LazyLock::new(watch::Sender::default);

/// True once the user has interrupted this command.
pub fn is_interrupted() -> bool {
    INTERRUPT.borrow().is_some()
}

pub(super) fn subscribe() -> watch::Receiver<Option<&'static str>> {
    INTERRUPT.subscribe()
}

/// Handles signals until the process ends. A signal that has had a handler no longer ends the process, so it would be lost between
/// two launchers if each had a listener of its own.
pub(super) fn listen() -> anyhow::Result<()> {
    static LISTENER: OnceLock<std::io::Result<Runtime>> = OnceLock::new();
    let started = LISTENER.get_or_init(|| {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let received = runtime.block_on(async { signals::listen() });
        runtime.spawn(handle(received));
        Ok(runtime)
    });
    started
        .as_ref()
        .map(drop)
        .map_err(|error| anyhow!("cannot listen for signals: {error}"))
}

async fn handle(mut signals: UnboundedReceiver<&'static str>) {
    for message in [
        "interrupted: healing faults, then checking the history so far",
        "still healing faults; press Ctrl-C again to exit without healing",
    ] {
        let Some(signal) = signals.recv().await else {
            return;
        };
        INTERRUPT.send_replace(Some(signal));
        note(message);
    }
    if signals.recv().await.is_some() {
        ordeal_system::child::kill_all();
        std::process::exit(Exit::Harness as i32)
    }
}
