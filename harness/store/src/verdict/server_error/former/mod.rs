//! The titles without a function, from which earlier releases derive the IDs of findings.
//!
//! Lists of known findings have only these IDs, so the result for any log must stay the same. No output shows it.

mod entry;
mod title;

use entry::Rank;

/// A burst of errors has at most this many other entries in a row, also after its last error.
const GAP_MAX: usize = 25;

/// The title of the first error in the last burst.
pub(super) fn of_exit(log: &str, code: u8) -> Option<String> {
    let entries = entry::parse(log);
    let (mut burst, mut end) = (Vec::new(), entries.len());
    for (at, entry) in entries.iter().enumerate().rev() {
        if end - at > GAP_MAX {
            break;
        }
        if entry.rank > Rank::Error || (entry.rank == Rank::Error && !entry.is_of_network()) {
            burst.insert(0, at);
            end = at;
        }
    }
    let worst = burst.iter().map(|at| entries[*at].rank).max();
    let first = burst
        .into_iter()
        .find(|at| Some(entries[*at].rank) == worst);
    // A signal ends a process at any line, so an ordinary error before it is chance.
    if (129..160).contains(&code) && worst < Some(Rank::Fatal) {
        return None;
    }
    // Many programs only print why they give up.
    let last = entries
        .len()
        .checked_sub(1)
        .filter(|at| entries[*at].rank > Rank::Routine);
    Some(title::of(&entries[first.or(last)?]))
}

/// The title of the first two lines.
pub(super) fn at_start(log: &str) -> Option<String> {
    let lines: Vec<&str> = log.lines().take(2).collect();
    entry::parse(&lines.join("\n")).first().map(title::of)
}
