//! The runs of an experiment that prove nothing.

use ordeal_checker::Verdict;

use crate::report::clip;
use crate::verdict::{OVERLOADED, Property, RECOVERY, Results};

const ERROR_BYTES_MAX: usize = 1000;

/// Why a run without a violation proves nothing. Its verdict does not tell, because some faults of a
/// random schedule cannot be installed.
pub(super) fn doubt(results: &Results) -> Option<String> {
    let (properties, mut goals) = (results.properties.iter(), results.coverage.iter());
    if !results.harness.ok {
        let error = results.harness.errors.first().map_or("", String::as_str);
        let words: Vec<&str> = error.split_whitespace().collect();
        Some(format!(
            "the harness failed: {}",
            clip(&words.join(" "), ERROR_BYTES_MAX)
        ))
    } else if let Some(why) = &results.interrupted {
        Some(why.clone())
    } else if let Some(recovery) = unknown_recovery(results) {
        // It explains the goals that are not met.
        Some(recovery.reason.clone())
    } else if let Some(goal) = goals.find(|it| !it.met && !it.is_about_a_fault()) {
        Some(format!("{}: got {}", goal.name, goal.got))
    } else if results.figures.ok == 0 {
        Some("no operation succeeded".into())
    } else {
        let open = properties.filter(|it| it.verdict != Verdict::Valid);
        let open: Vec<String> = open
            .map(|it| format!("{}: {}", it.name, it.reason))
            .collect();
        (!open.is_empty()).then(|| open.join("; "))
    }
}

fn unknown_recovery(results: &Results) -> Option<&Property> {
    let mut properties = results.properties.iter();
    properties.find(|it| it.name == RECOVERY && it.verdict == Verdict::Unknown)
}

/// True if a run might have been invalid on an idle machine.
pub(super) fn is_due_to_load(results: &Results) -> bool {
    results.first(Verdict::Invalid).is_none()
        && unknown_recovery(results).is_some_and(|it| it.reason.contains(OVERLOADED))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::{Coverage, Figures, INSTALLED};

    #[test]
    fn a_missed_goal_leaves_a_run_undecided_but_a_skipped_fault_does_not() {
        let with_unmet = |name: String| {
            let goals = vec![Coverage::at_least(name, 1, 0, None)];
            let figures = Figures {
                ok: 10,
                ..Figures::default()
            };
            doubt(&Results::new(vec![], goals, vec![], figures, vec![], None))
        };
        assert_eq!(with_unmet(format!("kill {INSTALLED}")), None);
        let doubt = with_unmet("ok writes before the last fault".into());
        assert_eq!(doubt.unwrap(), "ok writes before the last fault: got 0");
    }

    #[test]
    fn only_a_recovery_that_the_load_has_left_unknown_is_due_to_it() {
        let with = |verdict, reason: &str| {
            let property = Property::new(RECOVERY, verdict, Some(reason.into()));
            Results::unfinished(false).with_properties(vec![property])
        };
        let starved = format!("n1 was not ready; but {OVERLOADED}");
        assert!(is_due_to_load(&with(Verdict::Unknown, &starved)));
        assert!(!is_due_to_load(&with(Verdict::Invalid, &starved)));
        let unreachable = "n1 was not ready; but the host of n1 does not work";
        assert!(!is_due_to_load(&with(Verdict::Unknown, unreachable)));
    }
}
