//! What a run of an experiment proves.

use ordeal_checker::Verdict;
use ordeal_review::report::clip;
use ordeal_store::verdict::failure::Failure;
use ordeal_store::verdict::{Coverage, Property, RECOVERY, Results};

const ERROR_BYTES_MAX: usize = 1000;

/// What a repetition says about a failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    Failed,
    /// There was no violation, and all faults struck.
    Passed,
    /// It was cut short, and so is no repetition.
    Interrupted,
    /// Has the reason why it counts for neither side.
    Undecided(String),
}

impl Outcome {
    pub fn of(results: &Results, failure: &Failure) -> Outcome {
        if failure.is_in(results) {
            return Outcome::Failed;
        } else if let Some(other) = Failure::of(results) {
            return Outcome::Undecided(format!("another violation: {other}"));
        } else if results.interrupted.is_some() {
            return Outcome::Interrupted;
        }
        let has_acted = |entry| {
            results
                .faults
                .iter()
                .any(|it| it.entry == entry && it.may_have_acted())
        };
        let missed = results.faults.iter().find(|it| !has_acted(it.entry));
        let missed = missed.map(|it| format!("the fault `{}` did not strike", it.kind));
        doubt(results)
            .or(missed)
            .map_or(Outcome::Passed, Outcome::Undecided)
    }
}

/// Why a run without a violation proves nothing. Its verdict does not tell, because some faults of a
/// random schedule cannot be installed.
pub fn doubt(results: &Results) -> Option<String> {
    doubt_unless(results, |_| false)
}

/// The same for a run that need not meet some further goals.
pub fn doubt_unless(results: &Results, is_optional: impl Fn(&Coverage) -> bool) -> Option<String> {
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
    } else if let Some(gap) = results.decisive_gap() {
        Some(gap.to_string())
    } else if let Some(recovery) = unknown_recovery(results) {
        // It explains the goals that are not met.
        Some(recovery.reason.clone())
    } else if let Some(goal) =
        goals.find(|it| !it.met && !it.is_about_a_fault() && !is_optional(it))
    {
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
pub fn is_due_to_load(results: &Results) -> bool {
    results.first(Verdict::Invalid).is_none()
        && unknown_recovery(results).is_some_and(|it| it.is_due_to_load)
}

#[cfg(test)]
mod tests {
    use ordeal_store::verdict::{Figures, GoalKind};

    use super::*;

    #[test]
    fn a_missed_goal_leaves_a_run_undecided_but_a_skipped_fault_does_not() {
        let with_unmet = |kind, name: &str| {
            let goals = vec![Coverage::at_least(kind, name.into(), 1, 0)];
            let figures = Figures {
                ok: 10,
                ..Figures::default()
            };
            doubt(&Results::new(vec![], goals, vec![], figures, vec![], None))
        };
        assert_eq!(with_unmet(GoalKind::FaultEntry, "kill"), None);
        let doubt = with_unmet(
            GoalKind::WriteBeforeFault,
            "ok writes before the last fault",
        );
        assert_eq!(doubt.unwrap(), "ok writes before the last fault: got 0");
    }

    #[test]
    fn a_repetition_only_passes_if_it_is_whole_and_its_faults_struck() {
        use ordeal_store::verdict::{FaultRecord, TurnOutcome};
        let run = |verdict, turn, interrupted: Option<&str>| {
            let (property, fault) = (
                Property::new("set", verdict, None),
                FaultRecord::example("kill: one", &["n1"], 1..2, turn),
            );
            let figures = Figures {
                ok: 10,
                ..Figures::default()
            };
            Results::new(
                vec![property],
                vec![],
                vec![],
                figures,
                vec![fault],
                interrupted.map(Into::into),
            )
        };
        let failed = run(Verdict::Invalid, TurnOutcome::Effective, None);
        let outcome = |results| Outcome::of(&results, &Failure::of(&failed).unwrap());
        assert_eq!(outcome(failed.clone()), Outcome::Failed);
        assert_eq!(
            outcome(run(Verdict::Valid, TurnOutcome::Effective, None)),
            Outcome::Passed
        );
        assert_eq!(
            outcome(run(Verdict::Valid, TurnOutcome::Effective, Some("SIGINT"))),
            Outcome::Interrupted
        );
        assert!(matches!(
            outcome(run(Verdict::Valid, TurnOutcome::Skipped, None)),
            Outcome::Undecided(_)
        ));
    }

    #[test]
    fn only_a_recovery_that_the_load_has_left_unknown_is_due_to_it() {
        let with = |verdict, is_due_to_load| {
            let property = Property {
                is_due_to_load,
                ..Property::new(RECOVERY, verdict, None)
            };
            Results::unfinished(false).with_properties(vec![property])
        };
        assert!(is_due_to_load(&with(Verdict::Unknown, true)));
        assert!(!is_due_to_load(&with(Verdict::Invalid, true)));
        assert!(!is_due_to_load(&with(Verdict::Unknown, false)));
    }
}
