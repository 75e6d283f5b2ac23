//! Models that are defined at run time, for example by a program in another language.
//!
//! [`Model::sequential`] and [`Model::inspecting`] make a [`Model`] that works wherever a built-in
//! one does. For a sequential model with types of its own, [`Specification`](crate::Specification)
//! is faster.
//!
//! # Examples
//! ```
//! use ordeal_checker::custom::{Call, Definition, Input, Sequential};
//! use ordeal_checker::history::{History, Op, Type};
//! use ordeal_checker::{Model, Options, Verdict, check};
//!
//! /// A ticket that can be taken once.
//! struct Ticket;
//!
//! impl Definition for Ticket {
//!     fn name(&self) -> &str {
//!         "ticket"
//!     }
//! }
//!
//! impl Sequential for Ticket {
//!     fn initial(&self) -> String {
//!         "false".into()
//!     }
//!
//!     fn decode(&self, call: Call) -> Result<Option<Input>, String> {
//!         Ok((call.outcome != Type::Fail).then(|| Input::new(call.f, false)))
//!     }
//!
//!     fn step(&self, is_taken: &str, _: &Input) -> Result<Vec<String>, String> {
//!         Ok(if is_taken == "true" { vec![] } else { vec!["true".into()] })
//!     }
//! }
//!
//! let take = |process| [Type::Invoke, Type::Ok].map(|it| Op::new(process, it, "take", ()));
//! let history: History = [take(0), take(1)].into_iter().flatten().collect();
//! let report = check(&history, &Options::new(Model::sequential(&Ticket)));
//! assert_eq!(report.verdict, Verdict::Invalid);
//! ```

use std::ops::Deref;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use hashbrown::HashSet;

use crate::history::History;
use crate::model::Model;
pub use crate::model::custom::{Call, Definition, Input, Inspection, Sequential, Violation};
use crate::model::definition::{Custom, OfInspection, OfSequential, Owner};
use crate::model::options::Options;
use crate::report::details::Example;
use crate::report::{Anomaly, Report, Verdict};
use crate::sort::Sort;
use crate::{glossary, integer, linearizability};

impl Model {
    /// A model whose objects must be linearizable with respect to these steps. It keeps the pointer, which may be
    /// a `Box`, an `Arc` or a static reference.
    pub fn sequential<S: Sequential>(
        steps: impl Deref<Target = S> + Send + Sync + RefUnwindSafe + 'static,
    ) -> Model {
        Model {
            spans_keys: steps.spans_keys(),
            ..model(Arc::new(OfSequential(steps)))
        }
    }

    /// A model that holds if this check finds nothing. It keeps the pointer, as [`Model::sequential`] does.
    pub fn inspecting<I: Inspection>(
        inspection: impl Deref<Target = I> + Send + Sync + RefUnwindSafe + 'static,
    ) -> Model {
        Model {
            spans_keys: true,
            ..model(Arc::new(OfInspection(inspection)))
        }
    }
}

fn model(owner: Arc<dyn Owner>) -> Model {
    Model {
        owner: Some(owner),
        check,
        ..Model::DEFAULT
    }
}

fn check(history: &History, options: &Options) -> Result<Report, String> {
    match options
        .model
        .custom()
        .expect("only custom models have this check")
    {
        Custom::Sequential(steps) => linearizability::check_custom(steps, history, options),
        Custom::Inspection(inspection) => inspect(inspection, history, options),
    }
}

fn inspect(
    inspection: &dyn Inspection,
    history: &History,
    options: &Options,
) -> Result<Report, String> {
    let calls = history.calls()?;
    let mut described = calls.iter().map(|call| Call::new(history, *call));
    let mut violations = inspection.inspect(&mut described, options.budget.time)?;
    // Those that are certain make the better examples.
    violations.order_by(|it| it.is_at_the_end);
    let mut report = Report::new(options.model.name(), Verdict::Valid);
    for violation in violations {
        let mut anomalies = report.anomalies.iter_mut();
        if let Some(known) = anomalies.find(|it| it.name == violation.name) {
            known.count += 1;
            continue;
        }
        let mut rows = Vec::new();
        for &start in &violation.calls {
            let call = u32::try_from(start)
                .ok()
                .and_then(|it| calls.invoked_in(it));
            let call = call.ok_or_else(|| format!("no operation starts at position {start}"))?;
            rows.push(start);
            rows.extend(call.completion());
        }
        rows.sort_unstable();
        rows.dedup();
        report.anomalies.push(Anomaly {
            name: violation.name,
            count: 1,
            is_minimum: false,
            explanation: vec![violation.message],
            ops: rows.into_iter().map(|row| history.op(row)).collect(),
            details: Example {
                at_the_end: Some(violation.is_at_the_end),
                ..Example::default()
            },
        });
    }
    if let Some(first) = report.anomalies.first() {
        let (name, message) = (glossary::look_up(&first.name).0, first.explanation.concat());
        report.verdict = Verdict::Invalid;
        report.reason = Some(match first.count {
            1 => format!("{name}: {message}"),
            count => {
                let count = integer::with_commas(count);
                format!("{name}, {count} times; for example, {message}")
            }
        });
        report.explanation.clone_from(&first.explanation);
        report.counterexample.clone_from(&first.ops);
    }
    let keys = calls.iter().map(|it| history.row(it.invoke as usize).key);
    report.figures.keys = keys.collect::<HashSet<_>>().len() as u64;
    report.figures.ops = calls.len() as u64;
    Ok(report)
}
