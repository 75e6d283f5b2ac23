//! What the disk can do, which limits both systems alike.

use anyhow::Result;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Instant;

const FILE_LEN: u64 = 128 << 20;
const SMALL_WRITES: u64 = 500;

/// Prints the rate of large writes and the time of small ones, each followed by a sync.
pub(crate) fn describe(scratch: &Path) -> Result<()> {
    let file = tempfile::tempfile_in(scratch)?;
    let seconds_for = |count: u64, len: usize| -> Result<f64> {
        let block = vec![7; len];
        let started = Instant::now();
        for number in 0..count {
            file.write_all_at(&block, number * len as u64)?;
            file.sync_data()?;
        }
        Ok(started.elapsed().as_secs_f64())
    };

    // The first pass allocates the file, as a snapshot or a growing log does. Later ones overwrite it.
    let large_len = 1 << 20;
    let rate = |seconds: f64| FILE_LEN as f64 / 1e6 / seconds;
    let new = rate(seconds_for(FILE_LEN / large_len as u64, large_len)?);
    let overwritten = rate(seconds_for(FILE_LEN / large_len as u64, large_len)?);
    let small_ms = seconds_for(SMALL_WRITES, 4096)? * 1e3 / SMALL_WRITES as f64;
    println!(
        "disk: in synced writes of 1 MB, {new:.0} MB/s to a new file and {overwritten:.0} MB/s over an old one; \
         {small_ms:.2} ms for a synced write of 4 kB"
    );
    Ok(())
}
