//! The memory of this process, and protection from templates that take too much of it.

use std::path::Path;
use std::sync::OnceLock;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

/// The maximum growth of the process while it renders the templates of a file.
const GROWTH_MIB_MAX: u64 = 1_024;

static ON_EXCESS: OnceLock<fn(&str)> = OnceLock::new();

/// The peak memory of this process. `None` if the kernel does not report it.
pub fn peak_bytes() -> Option<u64> {
    let status = procfs::process::Process::myself().ok()?.status().ok()?;
    Some(status.vmhwm? << 10)
}

/// Sets the function that gets the message of a [`guard`]. It runs on another thread, while the memory
/// keeps growing, so a program should end in it. Only the first call counts.
pub fn on_excess(handler: fn(&str)) {
    ON_EXCESS.get_or_init(|| handler);
}

/// Runs `render`, and reports to the handler of [`on_excess`], if there is one, when that takes too much
/// memory. A short template can describe a text of any length. The template engine limits only its
/// instructions, and cannot be interrupted.
pub fn guard<T>(file: &Path, render: impl FnOnce() -> T) -> T {
    let (Some(handler), Some(peak)) = (ON_EXCESS.get(), peak_bytes()) else {
        return render();
    };
    let (running, ended) = channel::<()>();
    thread::scope(|scope| {
        scope.spawn(move || {
            let pause = Duration::from_millis(5);
            while ended.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                if peak_bytes() > Some(peak + (GROWTH_MIB_MAX << 20)) {
                    return handler(&format!(
                        "{}: this file takes more than {GROWTH_MIB_MAX} MiB of memory; look for values \
                         that grow with every use",
                        file.display()
                    ));
                }
            }
        });
        let result = render();
        drop(running);
        result
    })
}
