//! Chooses the faults that a story tells. `.ci/stories` measures how often they include those that a bug needs.

use std::collections::BTreeSet;

use super::faults::FaultView;

const FAULTS_MAX: usize = 5;

/// If there are more faults than that, repetitions and slight faults only fill the story up to this many.
const FILLED: usize = 3;

/// Timeouts of elections and requests are seldom shorter.
const BRIEF_NS: u64 = 300_000_000;

/// Where and when a failure began.
pub(super) struct Focus<'a> {
    pub(super) nodes: &'a [String],
    pub(super) proven_ns: u64,
    /// For a lost write: when it was acknowledged. The loss may only be proven at the end of the run.
    pub(super) written_ns: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// The nearest fault, or a serious one that is on a failed node or the nearest of its kind.
    Central,
    Serious,
    /// A repetition or a slight fault, on a failed node.
    Nearby,
    Other,
}

impl Focus<'_> {
    /// The faults that can have caused the failure come first, and the nearest of those.
    fn distance(&self, fault: &FaultView) -> (bool, u64) {
        match self.written_ns {
            Some(written_ns) if fault.end_ns < written_ns => (true, written_ns - fault.end_ns),
            Some(written_ns) => (false, fault.start_ns.saturating_sub(written_ns)),
            None => (false, self.proven_ns.saturating_sub(fault.end_ns)),
        }
    }

    /// Divides faults into those to tell, and those to leave out.
    pub(super) fn choose<'f>(
        &self,
        mut faults: Vec<&'f FaultView>,
    ) -> (Vec<&'f FaultView>, Vec<&'f FaultView>) {
        if faults.len() <= FAULTS_MAX {
            return (faults, Vec::new());
        }
        faults.sort_by_key(|it| self.distance(it));
        let mut kinds = BTreeSet::new();
        let mut actions = BTreeSet::new();
        let mut ranked = Vec::new();
        for fault in faults {
            let is_on_failed = self.nodes.iter().any(|node| fault.affects(node));
            let is_serious =
                is_serious(fault) && actions.insert((&fault.action, fault.losses.is_empty()));
            // A power cut that lost nothing adds nothing to a nearer one.
            actions.extend(is_serious.then_some((&fault.action, true)));
            let rank = match (is_serious, is_on_failed) {
                (true, _) if kinds.insert(&fault.kind) || is_on_failed => Rank::Central,
                _ if ranked.is_empty() => Rank::Central,
                (true, _) => Rank::Serious,
                (false, true) => Rank::Nearby,
                (false, false) => Rank::Other,
            };
            ranked.push((rank, fault));
        }
        ranked.sort_by_key(|it| it.0);
        let count = ranked.partition_point(|it| it.0 <= Rank::Serious);
        let mut told: Vec<&FaultView> = ranked.into_iter().map(|it| it.1).collect();
        let others = told.split_off(count.clamp(FILLED, FAULTS_MAX));
        (told, others)
    }
}

/// A fault that only slows a node or its packets down must last ten times as long as one that cuts it off.
fn is_serious(fault: &FaultView) -> bool {
    let cuts_off = fault.outage.is_some() || !fault.grudge.is_empty();
    let brief_ns = if cuts_off { BRIEF_NS } else { 10 * BRIEF_NS };
    fault.changes_state || fault.trigger.is_some() || fault.end_ns - fault.start_ns > brief_ns
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// The numbers of the faults that are told if n3 fails at the end. Fault n, written as `KIND:NODE`, begins at n s.
    fn told(faults: &str, written_ns: Option<u64>) -> Vec<usize> {
        let fault = |(word, number): (&str, usize)| {
            let (kind, node) = word.split_once(':').unwrap();
            FaultView {
                number,
                kind: kind.into(),
                action: word.into(),
                targets: vec![node.into()],
                start_ns: number as u64 * SECOND,
                end_ns: number as u64 * SECOND + SECOND / 10,
                changes_state: kind != "delay",
                ..FaultView::default()
            }
        };
        let faults: Vec<FaultView> = faults.split(' ').zip(1..).map(fault).collect();
        let focus = Focus {
            nodes: &["n3".into()],
            proven_ns: 99 * SECOND,
            written_ns,
        };
        let mut numbers: Vec<usize> = focus
            .choose(faults.iter().collect())
            .0
            .iter()
            .map(|it| it.number)
            .collect();
        numbers.sort_unstable();
        numbers
    }

    #[test]
    fn faults_on_other_nodes_are_left_out_first() {
        assert_eq!(
            told(
                "kill:n3 kill:n1 kill:n2 stop:n2 stop:n1 stop:n4 power-cut:n3",
                None
            ),
            [1, 3, 5, 6, 7]
        );
    }

    #[test]
    fn repetitions_and_slight_faults_do_not_displace_another_kind() {
        assert_eq!(
            told(
                "disk:n1 kill:n3 kill:n3 kill:n3 delay:n3 delay:n3 delay:n2",
                None
            ),
            [1, 4, 7]
        );
    }

    #[test]
    fn a_lost_write_is_told_with_the_faults_just_after_it() {
        let cuts = ["power-cut:n3"; 9].join(" ");
        assert_eq!(told(&cuts, Some(5 * SECOND / 2)), [3, 4, 5]);
        assert_eq!(told(&cuts, None), [7, 8, 9]);
    }
}
