//! How long the harness waits for a processor. Its clients and their programs wait alike.
//!
//! An operation on a new connection needs a processor dozens of times. If each time takes long, it times out
//! although the servers are idle, and the next one needs a new connection again. More time does not end that.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// From this average wait for a turn on a processor, a timeout says nothing about a server.
const STARVED_WAIT: Duration = Duration::from_millis(10);

/// The folder with the threads of this process.
pub(crate) const THREADS: &str = "/proc/self/task";

/// For each thread, the nanoseconds that it has waited and the turns that it has had.
pub(crate) struct OwnWaits(BTreeMap<PathBuf, (u64, u64)>);

impl OwnWaits {
    pub(crate) fn read(threads: impl AsRef<Path>) -> OwnWaits {
        let threads = fs::read_dir(threads).into_iter().flatten().flatten();
        let waits = threads.filter_map(|thread| {
            let text = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            let mut numbers = text.split_whitespace().skip(1).map(|it| it.parse().ok());
            Some((thread.path(), (numbers.next()??, numbers.next()??)))
        });
        OwnWaits(waits.collect())
    }

    /// The average wait since an earlier reading, if it is long enough to cause timeouts.
    pub(crate) fn starvation_since(&self, earlier: &OwnWaits) -> Option<Duration> {
        let (mut waited_ns, mut turns) = (0, 0);
        for (thread, now) in &self.0 {
            let before = earlier.0.get(thread).unwrap_or(&(0, 0));
            waited_ns += now.0.saturating_sub(before.0);
            turns += now.1.saturating_sub(before.1);
        }
        Some(Duration::from_nanos(waited_ns.checked_div(turns)?)).filter(|it| *it >= STARVED_WAIT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_waits_since_the_earlier_reading_count() {
        let threads = tempfile::tempdir().unwrap();
        let after = |thread: &str, waited_ms: u64, turns: u64| {
            let folder = threads.path().join(thread);
            fs::create_dir_all(&folder).unwrap();
            fs::write(
                folder.join("schedstat"),
                format!("7 {waited_ms}000000 {turns}\n"),
            )
            .unwrap();
            OwnWaits::read(&threads)
        };
        let earlier = after("1", 90_000, 100);
        assert_eq!(earlier.starvation_since(&earlier), None);
        assert_eq!(after("1", 90_200, 200).starvation_since(&earlier), None);
        assert_eq!(
            after("2", 9_800, 100).starvation_since(&earlier),
            Some(Duration::from_millis(50))
        );
    }
}
