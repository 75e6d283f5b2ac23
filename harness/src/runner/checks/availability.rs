//! Checks a playbook's promise that writes succeed, unless a fault excuses their failure.

use ordeal_checker::Verdict;
use ordeal_nemesis::Fault;

use crate::playbook::Availability;
use crate::verdict::{AVAILABILITY, BY_HAND, FaultRecord, Outcomes, Property, Violation};

const SECOND_NS: u64 = 1_000_000_000;

/// Writes must have failed in this many different seconds. If the harness itself was stalled, all
/// its requests time out together.
const FAILED_SECONDS_MIN: usize = 3;

/// `writes` has the outcomes of each second of the run.
pub(crate) fn judge(
    promise: &Availability,
    writes: &[Outcomes],
    faults: &[FaultRecord],
) -> Property {
    let excuses = |fault: &FaultRecord, second: u64| {
        let end = fault.end_ns.unwrap_or(u64::MAX) / SECOND_NS;
        (fault.installed || Fault::properties_of(&fault.kind).acts_despite_failure)
            && !fault.never_began()
            && !promise.despite.contains(&fault.kind)
            && (fault.start_ns / SECOND_NS..=end).contains(&second)
    };
    let (mut failed, mut has_succeeded) = (Vec::new(), false);
    for (second, outcomes) in (0..).zip(writes) {
        if outcomes.ok > 0 || faults.iter().any(|fault| excuses(fault, second)) {
            failed.clear();
        } else if outcomes.total() > 0 {
            failed.push(second);
        }
        if outcomes.total() > 0 {
            has_succeeded = outcomes.ok > 0;
        }
        if failed.len() >= FAILED_SECONDS_MIN
            && failed.last() == Some(&second)
            && (second - failed[0]) as f64 > promise.within.0.as_secs_f64()
        {
            let description = format!(
                "every write failed from {} s to {second} s; the playbook allows an outage of at most {}",
                failed[0], promise.within
            );
            let time_ns = (second + 1) * SECOND_NS;
            // The effect of a command such as `cluster kill` outlasts the command.
            let may_explain = |it: &&FaultRecord| {
                it.kind == BY_HAND
                    && it.installed
                    && it.start_ns < time_ns
                    && !promise.despite.contains(&it.kind)
            };
            if let Some(command) = faults.iter().find(may_explain) {
                let reason = format!(
                    "{description}; but `{}` may be the cause",
                    command.description
                );
                return Property::new(AVAILABILITY, Verdict::Unknown, Some(reason));
            }
            return Property::observed(
                AVAILABILITY,
                &[Violation {
                    name: "unavailable",
                    description,
                    time_ns,
                }],
            );
        }
    }
    if has_succeeded {
        return Property::observed(AVAILABILITY, &[]);
    }
    let reason = "no write succeeded at the end of the run, but an outage is not proven; increase `time.after`";
    Property::new(AVAILABILITY, Verdict::Unknown, Some(reason.into()))
}

#[cfg(test)]
mod tests {
    use ordeal_control::yaml::units::Span;

    use super::*;

    /// Each character is a second: `+` has a success, `-` a failure. A fault lasts from 1 s to 3 s.
    fn verdict(seconds: &str, fault: &str) -> Verdict {
        verdict_with(seconds, fault, true)
    }

    fn verdict_with(seconds: &str, fault: &str, installed: bool) -> Verdict {
        let outcomes = |c| Outcomes {
            ok: u64::from(c == '+'),
            fail: 0,
            info: u64::from(c == '-'),
        };
        let writes: Vec<Outcomes> = seconds.chars().map(outcomes).collect();
        let fault = FaultRecord {
            kind: fault.into(),
            start_ns: SECOND_NS,
            end_ns: Some(3 * SECOND_NS),
            installed,
            ..FaultRecord::default()
        };
        let promise = Availability {
            within: Span::seconds(3),
            despite: vec!["partition".into()],
        };
        judge(&promise, &writes, &[fault]).verdict
    }

    #[test]
    fn an_outage_needs_repeated_failures_that_no_fault_excuses() {
        assert_eq!(verdict("+- - -+", "partition"), Verdict::Invalid);
        assert_eq!(verdict("+----+----+", "partition"), Verdict::Valid);
        assert_eq!(verdict("+-        -+", "partition"), Verdict::Valid);
        assert_eq!(verdict("+-------+", "kill"), Verdict::Valid);
        assert_eq!(verdict("+--------+", "kill"), Verdict::Invalid);
        assert_eq!(verdict("+-----", "kill"), Verdict::Unknown);
        assert_eq!(verdict("+--------+", BY_HAND), Verdict::Unknown);
        assert_eq!(verdict("", "kill"), Verdict::Unknown);
    }

    #[test]
    fn a_failed_fault_is_an_excuse_only_if_it_may_still_take_effect() {
        let after_failed = |kind| verdict_with("+-------+", kind, false);
        assert_eq!(after_failed("membership"), Verdict::Valid);
        assert_eq!(after_failed("kill"), Verdict::Invalid);
    }
}
