//! What each rule of the property [`INVARIANTS`](super::INVARIANTS) demands, for readers who do not have the manual.

pub struct RaftRule {
    pub demand: &'static str,
    /// The keys of `raft.answers` in a system file that show a violation.
    pub values: &'static [&'static str],
}

impl RaftRule {
    /// The rule whose violation has this name.
    pub fn named(name: &str) -> Option<RaftRule> {
        let (demand, values): (_, &[_]) = match name {
            "two-leaders" => ("A term has at most one leader.", &["term", "leader"]),
            "term-decreased" => (
                "A running server never goes back to an earlier term.",
                &["term"],
            ),
            "vote-changed" => (
                "A running server never changes its vote within a term.",
                &["term", "vote"],
            ),
            "commit-decreased" => (
                "A running server never lowers its commit index.",
                &["commit"],
            ),
            "term-lost" => (
                "A server never forgets a term that it has synced.",
                &["synced-term"],
            ),
            "vote-lost" => (
                "A server never forgets a vote that it has synced.",
                &["synced-term", "synced-vote"],
            ),
            "committed-entries-differ" => (
                "At most one entry is committed at each index.",
                &["commit", "terms"],
            ),
            "incomplete-leader" => (
                "A leader has all entries that were committed in earlier terms.",
                &["term", "leader", "commit", "last", "terms"],
            ),
            "old-term-committed" => (
                "A leader commits an entry of an earlier term only together with one of its own.",
                &["term", "leader", "commit", "terms"],
            ),
            "configurations-differ" => (
                "All servers have the same voters at a committed entry.",
                &["commit", "voters", "voters-index"],
            ),
            "changes-overlap" => (
                "A leader changes the members only after the previous change is committed.",
                &["leader", "commit", "voters-index"],
            ),
            "change-before-commit" => (
                "A leader changes the members only after it has committed an entry of its term.",
                &["term", "leader", "commit", "terms", "voters-index"],
            ),
            "commit-without-quorum" => (
                "A majority of the voters has each committed entry on disk.",
                &["commit", "voters", "synced-index"],
            ),
            _ => return None,
        };
        Some(RaftRule { demand, values })
    }
}
