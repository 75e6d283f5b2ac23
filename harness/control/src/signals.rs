//! The signals that end a command: SIGINT, SIGTERM and SIGHUP.

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// Receives the names of signals from now on, instead of being terminated by them.
pub fn listen() -> UnboundedReceiver<&'static str> {
    let (sender, receiver) = unbounded_channel();
    for (name, kind) in [
        ("SIGHUP", SignalKind::hangup()),
        ("SIGINT", SignalKind::interrupt()),
        ("SIGTERM", SignalKind::terminate()),
    ] {
        if !is_ignored(kind)
            && let Ok(mut signals) = signal(kind)
        {
            let sender = sender.clone();
            tokio::spawn(async move {
                while signals.recv().await.is_some() && sender.send(name).is_ok() {}
            });
        }
    }
    receiver
}

/// Waits for the first signal, and returns its name.
pub async fn interrupted() -> &'static str {
    match listen().recv().await {
        Some(signal) => signal,
        // All signals are ignored.
        None => std::future::pending().await,
    }
}

/// Runs endless work, for which a signal is the normal end.
pub async fn until_interrupted<E>(work: impl Future<Output = Result<(), E>>) -> Result<(), E> {
    tokio::select! {
        ended = work => ended,
        _ = interrupted() => Ok(()),
    }
}

/// True if this process was started with the signal ignored, as by `nohup`.
fn is_ignored(kind: SignalKind) -> bool {
    let status = procfs::process::Process::myself().and_then(|it| it.status());
    status.is_ok_and(|it| it.sigign >> (kind.as_raw_value() - 1) & 1 == 1)
}
