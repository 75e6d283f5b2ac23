//! The stage that [sweeps](crate::sweep): first the [cells](crate::call_coverage) of the first pass, and then one state of each class, for
//! each variant of the settings.

use std::collections::BTreeMap;

use anyhow::Result;
use ordeal_launch::trials::Source;
use ordeal_runner::Plan;

use super::passes::{self, Effort, Pass};
use super::reach::Reach;
use super::record::Swept;
use super::stage::{Done, Overview, Row, Stage, SweepTask, Work};
use super::work_list::WorkList;
use crate::call_coverage::CallCoverage;

/// The cost of a sweep. It is a guess, because its states are only known once it has recorded a run.
const COST: usize = 4 * passes::RUN;

#[derive(Clone, Copy, PartialEq)]
struct Key {
    pass: Pass,
    variant: usize,
}

const FIRST: Key = Key {
    pass: Pass::First,
    variant: 0,
};

pub(super) struct Sweeps {
    /// The runs to record, one for each variant of the settings.
    plans: Vec<Plan>,
    shard: (usize, usize),
    calls: CallCoverage,
    work: WorkList<Key>,
    /// By the name of the sweep's folder.
    swept: BTreeMap<String, Swept>,
}

impl Sweeps {
    pub(super) fn new(
        plans: Vec<Plan>,
        shard: (usize, usize),
        last_pass: Option<Pass>,
        calls: CallCoverage,
    ) -> Sweeps {
        let mut work = WorkList::new(last_pass);
        work.add(FIRST, Pass::First, COST);
        for variant in 0..plans.len() {
            let pass = Pass::Second;
            work.add(Key { pass, variant }, pass, COST);
        }
        Sweeps {
            plans,
            shard,
            calls,
            work,
            swept: BTreeMap::new(),
        }
    }

    /// True if this shard has finished a sweep, or all shards of another division have, whose stores were merged.
    fn is_finished(&self, key: Key) -> bool {
        let all = self.swept.values();
        let finished =
            all.filter(|swept| swept.variant == key.variant && swept.passes > key.pass as usize);
        let shards: Vec<(usize, usize)> = finished.map(|swept| swept.shard).collect();
        let is_whole =
            |&(_, of): &(usize, usize)| (1..=of).all(|number| shards.contains(&(number, of)));
        shards.contains(&self.shard) || shards.iter().any(is_whole)
    }
}

impl Stage for Sweeps {
    fn source(&self) -> Source {
        Source::Sweep
    }

    fn has_work(&self) -> bool {
        self.work.has_open()
    }

    fn next(&mut self, _reach: &Reach) -> Result<Option<Work>> {
        let task = self
            .work
            .begin_next()
            .map(|Key { pass, variant }| SweepTask {
                plan: self.plans[variant].clone(),
                pass,
                variant,
            });
        Ok(task.map(|task| Work::Sweep(Box::new(task))))
    }

    fn take(&mut self, done: &Done) -> Result<()> {
        let Done::Sweep {
            name,
            swept,
            is_earlier,
        } = *done
        else {
            return Ok(());
        };
        if swept.variant >= self.plans.len() {
            return Ok(());
        }
        self.swept.insert(name.to_owned(), swept.clone());
        self.calls.merge(&swept.cells);

        for pass in [Pass::First, Pass::Second] {
            let key = Key {
                pass,
                variant: swept.variant,
            };
            if self.is_finished(key) {
                self.work.finish(key);
            }
        }
        // A scene may have held a cell while the sweep passed it, and then missed it.
        if is_earlier && self.calls.own().iter().any(|(_, cell)| !cell.is_settled()) {
            self.work.reopen(FIRST);
        }
        Ok(())
    }

    fn effort(&self, pass: Pass) -> Effort {
        self.work.effort(pass)
    }

    fn describe(&self, _reach: &Reach, overview: &mut Overview) {
        let (mut tried, mut possible) = (0, 0);
        for swept in self.swept.values() {
            let (its_tried, its_possible) = swept.classes;
            tried += its_tried;
            possible += its_possible;
            overview.unconfirmed.extend_from_slice(&swept.unconfirmed);
        }
        overview.has_swept = tried > 0;

        let variants = self.plans.len();
        let is_unswept = |variant: &usize| self.swept.values().all(|it| it.variant != *variant);
        let unswept = (0..variants).filter(is_unswept).count();
        overview.rows.push(Row {
            name: "sweep".into(),
            unit: "classes",
            made: tried,
            possible,
            note: (unswept > 0).then(|| format!("{unswept} of {variants} settings not swept yet")),
            ..Row::default()
        });
    }
}
