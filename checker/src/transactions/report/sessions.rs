//! Reports on session guarantees. Causal consistency implies them all.

use super::Reporter;
use crate::budget::BudgetTracker;
use crate::level::LevelStatus;
use crate::model::options::{Level, Options};
use crate::report::{Report, Verdict};
use crate::transactions::analysis::level_status::Analysis;
use crate::transactions::anomaly::{Anomaly, AnomalyKind, Evidence, ExtraOrder, Shape};
use crate::transactions::detectors::sessions::{Outcome, check};
use crate::transactions::named_level::NamedLevel;
use crate::transactions::table::Data;

impl Reporter<'_> {
    /// The report on a session guarantee, if one is expected and `causal` does not prove it. None also
    /// if reads are ambiguous or make no sense, and the others satisfy it.
    pub(super) fn of_guarantee(
        &self,
        options: &Options,
        analysis: &Analysis,
        budget: &BudgetTracker,
        causal: &Report,
    ) -> Option<Report> {
        let level: NamedLevel = options.model.level_name?.parse().ok()?;
        let is_open =
            options.transactions.level == Level::Causal && causal.verdict != Verdict::Valid;
        let guarantee = level.guarantee.filter(|_| is_open)?;
        let mut report = Report::new(&causal.model, Verdict::Valid);
        report.figures = causal.figures.clone();
        report.details = super::details(analysis, Level::Causal);
        report.details.is_of_guarantee = true;
        match check(self.table, guarantee, budget).ok()? {
            Outcome::Violated(evidence) => {
                let kind = match evidence {
                    Evidence::Cycle(ref steps)
                        if self.table.is_of_objects
                            && self.table.is_own_later_write(steps[0].from, steps[0].to) =>
                    {
                        AnomalyKind::Cycle(Shape::G1c, ExtraOrder::Process)
                    }
                    _ => AnomalyKind::Session(guarantee),
                };
                let found = Anomaly {
                    kind,
                    evidence,
                    smallest: true,
                };
                let mut anomaly = self.anomaly(&found, 1, &[Level::Causal], options.explain);
                anomaly.is_minimum = true;
                report.verdict = Verdict::Invalid;
                report.reason = Some(format!("not {level}, which forbids {kind}"));
                report.counterexample.clone_from(&anomaly.ops);
                report.explanation.clone_from(&anomaly.explanation);
                report.anomalies.push(anomaly);
                Some(report)
            }
            Outcome::Holds => {
                let weakest = match self.table.data() {
                    Data::Lists => Level::ReadUncommitted,
                    Data::Registers => Level::ReadCommitted,
                };
                // The check leaves out aborted writes, although a client that has seen one can miss it later.
                let is_sound = analysis.status(weakest) == LevelStatus::Holds
                    && !analysis.findings.counts.contains_key(&AnomalyKind::G1a);
                (is_sound && self.table.ambiguous().is_none()).then_some(report)
            }
            Outcome::Disagreement => None,
        }
    }
}
