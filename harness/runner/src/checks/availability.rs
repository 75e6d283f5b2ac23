//! Checks a playbook's promise that writes succeed, unless a fault excuses their failure.

use std::ops::Range;

use ordeal_checker::Verdict;
use ordeal_playbook::Availability;
use ordeal_store::verdict::{
    AVAILABILITY, Behaviour, Excuse, FaultRecord, Outcomes, Property, Violation,
};

const SECOND_NS: u64 = 1_000_000_000;

/// Writes must have failed in this many different seconds. If the harness itself was stalled, all
/// its requests time out together.
const FAILED_SECONDS_MIN: usize = 3;

/// `writes` has the outcomes of each second of the run. In the `blind` periods, Ordeal could not reach the system.
pub(crate) fn judge(
    promise: &Availability,
    writes: &[Outcomes],
    faults: &[FaultRecord],
    blind: &[Range<u64>],
) -> Property {
    let others = faults
        .iter()
        .filter(|it| !promise.despite.contains(&it.kind));
    let excuses = others.flat_map(|fault| fault.excuses.iter().map(move |it| (fault, it)));
    let excuses = excuses.filter(|(_, it)| it.behaviours.contains(&Behaviour::Outage));
    let (certain, doubtful): (Vec<_>, Vec<_>) = excuses.partition(|(_, it)| it.is_certain);
    // Each second in which writes failed, with the fault that may have caused that.
    let (mut failed, mut has_succeeded, mut doubt) = (Vec::new(), false, None);
    for (second, outcomes) in (0..).zip(writes) {
        let time_ns = (second + 1) * SECOND_NS;
        let covers = |it: &&(_, &Excuse)| it.1.overlaps(second * SECOND_NS, time_ns - 1);
        let is_blind = blind
            .iter()
            .any(|it| it.start < time_ns && second * SECOND_NS < it.end);
        if outcomes.ok > 0 || is_blind || certain.iter().any(|it| covers(&it)) {
            failed.clear();
        } else if outcomes.total() > 0 {
            failed.push((second, doubtful.iter().find(covers).map(|it| it.0)));
        }
        // The last second is only a part of one, and may have nothing but the timeouts of earlier requests.
        let is_remnant = matches!(&writes[(second as usize).saturating_sub(1)..], [before, _] if second > 0 && before.ok > 0);
        if outcomes.total() > 0 {
            has_succeeded = outcomes.ok > 0 || is_remnant;
        }
        let outage = |failed: &[(u64, _)]| {
            let (first, last) = (failed.first()?.0, failed.last()?.0);
            let is_too_long = (last - first) as f64 > promise.within.0.as_secs_f64();
            (failed.len() >= FAILED_SECONDS_MIN && is_too_long).then(|| {
                let most = promise.within;
                format!("every write failed from {first} s to {last} s; the playbook allows an outage of at most {most}")
            })
        };
        let unexplained = failed.rsplit(|(_, cause)| cause.is_some()).next();
        if let Some(description) = unexplained.and_then(outage) {
            let name = "unavailable";
            return Property::observed(
                AVAILABILITY,
                &[Violation {
                    name,
                    description,
                    time_ns,
                    nodes: Vec::new(),
                }],
            );
        }
        if let Some((outage, cause)) = outage(&failed).zip(failed.iter().find_map(|it| it.1)) {
            doubt.get_or_insert(format!(
                "{outage}; but `{}` may be the cause",
                cause.description()
            ));
        }
    }
    if doubt.is_some() {
        return Property::new(AVAILABILITY, Verdict::Unknown, doubt);
    }
    if has_succeeded {
        return Property::observed(AVAILABILITY, &[]);
    }
    let reason = "no write succeeded at the end of the run, but an outage is not proven; increase `time.after`";
    Property::new(AVAILABILITY, Verdict::Unknown, Some(reason.into()))
}

#[cfg(test)]
mod tests {
    use ordeal_store::verdict::{BY_HAND, TurnOutcome, excuses};
    use ordeal_yaml::units::Span;

    use super::*;

    /// Each character is a second: `+` has a success, `-` a failure. A fault lasts from 1 s to 3 s.
    fn verdict(seconds: &str, fault: &str) -> Verdict {
        let outcomes = |c| Outcomes {
            ok: u64::from(c == '+'),
            fail: 0,
            info: u64::from(c == '-'),
        };
        let writes: Vec<Outcomes> = seconds.chars().map(outcomes).collect();
        let mut faults = [FaultRecord::example(
            fault,
            &["n1"],
            1..3,
            TurnOutcome::Effective,
        )];
        excuses::settle(&mut faults, &[]);
        let promise = Availability {
            within: Span::seconds(3),
            despite: vec!["partition".into()],
            during: None,
            hold_faults: false,
        };
        judge(&promise, &writes, &faults, &[]).verdict
    }

    #[test]
    fn an_outage_needs_repeated_failures_that_no_fault_excuses() {
        let (partition, kill) = ("partition: one", "kill: one");
        assert_eq!(verdict("+- - -+", partition), Verdict::Invalid);
        assert_eq!(verdict("+----+----+", partition), Verdict::Valid);
        assert_eq!(verdict("+-        -+", partition), Verdict::Valid);
        assert_eq!(verdict("+-------+", kill), Verdict::Valid);
        assert_eq!(verdict("+--------+", kill), Verdict::Invalid);
        assert_eq!(verdict("+-----", kill), Verdict::Unknown);
        assert_eq!(verdict("+--------+", BY_HAND), Verdict::Unknown);
        assert_eq!(verdict("+----+-", kill), Verdict::Valid);
        assert_eq!(verdict("+----+--", kill), Verdict::Unknown);
        assert_eq!(verdict("", kill), Verdict::Unknown);
    }
}
