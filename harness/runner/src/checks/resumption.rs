//! How soon writes and reads resumed after each fault.

use std::ops::Range;

use ordeal_store::verdict::{FaultRecord, OperationKind, OutageRecord, Resumed};

use crate::tally::{Timeline, UNASKED_NS_MIN};

/// Faults that begin within this time of each other strike together. An operation that a fault catches may have begun this
/// long before it.
const TOGETHER_NS: u64 = 500_000_000;

/// Sets `resumed` for each fault that had an effect, unless the clients were mostly silent while it lasted.
pub(crate) fn record(faults: &mut [FaultRecord], timeline: &Timeline) {
    let outages = timeline.outages();
    let unasked = timeline.unasked(UNASKED_NS_MIN);
    let effective = faults.iter().filter(|fault| fault.is_effective());
    let periods: Vec<Range<u64>> = effective.map(period_of).collect();

    for fault in faults.iter_mut().filter(|fault| fault.is_effective()) {
        let period = period_of(fault);
        if is_mostly_within(&period, &unasked) {
            continue;
        }

        let after_ms = |kind| {
            let own = outages
                .iter()
                .filter(|outage| outage.kind == kind && is_due_to(outage, &period, &periods));
            match own.max_by_key(|outage| (!outage.has_ended, outage.length())) {
                Some(outage) if !outage.has_ended => None,
                Some(outage) => Some((outage.until_ns - period.start) as f64 / 1e6),
                None => Some(0.0),
            }
        };
        fault.resumed = Some(Resumed {
            writes_ms: after_ms(OperationKind::Writes),
            reads_ms: after_ms(OperationKind::Reads),
        });
    }
}

fn period_of(fault: &FaultRecord) -> Range<u64> {
    fault.start_ns..fault.end_ns.unwrap_or(u64::MAX)
}

fn is_mostly_within(period: &Range<u64>, others: &[Range<u64>]) -> bool {
    let shared = others.iter().map(|it| {
        it.end
            .min(period.end)
            .saturating_sub(it.start.max(period.start))
    });
    shared.sum::<u64>() > (period.end - period.start) / 2
}

/// An outage belongs to the faults that it overlaps, except those under which the system served until a later one struck.
fn is_due_to(outage: &OutageRecord, fault: &Range<u64>, all: &[Range<u64>]) -> bool {
    let overlaps =
        |period: &Range<u64>| outage.from_ns <= period.end && period.start < outage.until_ns;
    let is_likelier_cause = |other: &Range<u64>| {
        other.start > fault.start + TOGETHER_NS
            && other.start <= outage.from_ns + TOGETHER_NS
            && overlaps(other)
    };
    overlaps(fault) && !all.iter().any(is_likelier_cause)
}

#[cfg(test)]
mod tests {
    use ordeal_store::verdict::TurnOutcome;

    use super::*;
    use crate::tally::timeline::tests::{timeline, timeline_of};

    /// For each fault, when writes resumed. The faults are given by their first and last seconds.
    fn resumed(timeline: &Timeline, faults: &[(u64, u64)]) -> Vec<String> {
        let fault = |(start, end): &(u64, u64)| {
            FaultRecord::example("kill: n1", &["n1"], *start..*end, TurnOutcome::Effective)
        };
        let mut faults: Vec<FaultRecord> = faults.iter().map(fault).collect();
        record(&mut faults, timeline);

        let words = faults
            .iter()
            .map(|fault| match fault.resumed.map(|it| it.writes_ms) {
                None => "no figure".to_owned(),
                Some(None) => "never".to_owned(),
                Some(Some(ms)) => format!("{:.0} s", ms / 1e3),
            });
        words.collect()
    }

    #[test]
    fn writes_resume_when_the_outage_of_the_cluster_or_of_a_group_ends() {
        assert_eq!(
            resumed(&timeline(&["+---++", "rrrrrr"]), &[(1, 2), (5, 6)]),
            ["3 s", "0 s"]
        );
        assert_eq!(resumed(&timeline(&["+--"]), &[(1, 1)]), ["never"]);
        assert_eq!(resumed(&timeline_of(&["+bb"], true), &[(1, 1)]), ["never"]);
    }

    #[test]
    fn an_outage_does_not_belong_to_a_fault_that_had_not_stopped_the_writes() {
        assert_eq!(
            resumed(&timeline(&["+++++--+++"]), &[(1, 9), (5, 6)]),
            ["0 s", "2 s"]
        );
        assert_eq!(
            resumed(&timeline(&["+------+++"]), &[(1, 9), (5, 6)]),
            ["6 s", "2 s"]
        );
    }

    #[test]
    fn a_fault_during_which_nobody_asked_has_no_figure() {
        assert_eq!(
            resumed(&timeline(&["++        ++"]), &[(2, 10)]),
            ["no figure"]
        );
    }
}
