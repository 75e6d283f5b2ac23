//! Chooses the entry of a log that says why its process has ended.
//!
//! A process has survived any error after which it went on, so its last words count, whatever their format. There are
//! three exceptions. A notice of the shutdown gives no reason. A fatal error outranks the lines after it. And the first
//! panic usually causes the others.

use super::entry::Entry;
use super::line::Rank;
use super::text::{generalise, is_of_network};
use super::{pattern, title};

/// A burst of errors has at most this many other entries in a row, also after its last error.
pub(super) const GAP_MAX: usize = 25;

/// The index of the entry. None if the log gives no reason.
pub(super) fn find(entries: &[Entry<'_>], code: u8) -> Option<usize> {
    let burst = last_burst(entries);
    let rank = |at: &usize| entries[*at].head.rank;
    if let Some(first) = burst.iter().copied().rfind(|at| rank(at) == Rank::Panic) {
        return Some(first);
    }
    // A signal ends a process at any line, so an ordinary error before it is chance.
    if (129..160).contains(&code) && !burst.iter().any(|at| rank(at) == Rank::Fatal) {
        return None;
    }
    let has_reason = |at: &usize| !is_notice(&entries[*at]);
    let mut errors = burst.iter().copied().filter(has_reason);
    let last_words = (0..entries.len()).rfind(has_reason);
    let cause = (errors.clone().find(|at| rank(at) == Rank::Fatal))
        .or(last_words.filter(|at| rank(at) == Rank::Plain))
        .or_else(|| errors.next())
        .or(last_words.filter(|at| rank(at) > Rank::Routine))
        .or(burst.first().copied())
        .or(entries
            .len()
            .checked_sub(1)
            .filter(|at| rank(at) > Rank::Routine))?;
    // An exception is logged again as it is passed on, with less detail.
    let (message, function) = title::parts(&entries[cause]);
    let is_same = |at: &usize| {
        let earlier = title::parts(&entries[*at]);
        earlier.0 == message && (function.is_none() || earlier.1 == function)
    };
    let earlier = burst.iter().copied().filter(|at| *at < cause).take(GAP_MAX);
    Some(earlier.filter(is_same).min().unwrap_or(cause))
}

/// The indices of the errors near the end, the latest first.
fn last_burst(entries: &[Entry<'_>]) -> Vec<usize> {
    let mut burst = Vec::new();
    for (at, Entry { head, lines }) in entries.iter().enumerate().rev() {
        if burst.last().unwrap_or(&entries.len()) - at > GAP_MAX {
            break;
        }
        let is_expected = || lines.iter().take(2).any(|it| is_of_network(it));
        if head.rank > Rank::Error || (head.rank == Rank::Error && !is_expected()) {
            burst.push(at);
        }
    }
    burst
}

/// True if an entry only says that the process ends. It may have one other word, such as the program's name.
fn is_notice(entry: &Entry<'_>) -> bool {
    let end = pattern!(r"(?i)^(exit|abort|shut|terminat|stop|quit|halt|giving|bye|goodbye|start)");
    let filler = pattern!(
        r"(?i)^(.{1,2}|the|has|with|now|due|not|down|code|status|server|process|fatal|error|exception|unexpected|abnormally|failed|cannot|could|unable|complete)$"
    );
    let message = generalise(&title::parts(entry).0);
    let words = message.split(|it: char| !it.is_alphabetic());
    let words = words.filter(|it| !it.is_empty() && !filler.is_match(it));
    let (ends, others): (Vec<_>, Vec<_>) = words.partition(|it| end.is_match(it));
    others.len() <= usize::from(!ends.is_empty()) && entry.lines.len() == 1
}
