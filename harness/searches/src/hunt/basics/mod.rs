//! The stage that tries each fault alone, and each other mechanism of the episodes once. The [grammar](super::grammar) writes the
//! playbooks.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Result;
use ordeal_launch::trials::Source;
use ordeal_system::generator;

use super::grammar::Grammar;
use super::passes::{self, Effort, Pass};
use super::reach::Reach;
use super::record::Accounts;
use super::stage::{Done, Ended, Overview, Row, Stage, Trial, Work};
use super::work_list::WorkList;

/// The key of its account, which is the number of the run.
const ACCOUNT: &str = "basic";

pub(super) struct Basics {
    grammar: Arc<Grammar>,
    seed: u64,
    /// The numbers of this shard's runs.
    work: WorkList<usize>,
    /// Those that any shard has made.
    made: BTreeSet<usize>,
}

impl Basics {
    pub(super) fn new(grammar: Arc<Grammar>, seed: u64, (shard, shards): (usize, usize)) -> Basics {
        let mut work = WorkList::new(None);
        for number in (shard - 1..grammar.basics()).step_by(shards) {
            work.add(number, Pass::First, passes::RUN);
        }
        Basics {
            grammar,
            seed,
            work,
            made: BTreeSet::new(),
        }
    }
}

impl Stage for Basics {
    fn source(&self) -> Source {
        Source::Basics
    }

    fn has_work(&self) -> bool {
        self.work.has_open()
    }

    fn next(&mut self, reach: &Reach) -> Result<Option<Work>> {
        let Some(number) = self.work.begin_next() else {
            return Ok(None);
        };
        let mut random = generator::random(self.seed, "basics", number as u64);
        let plan = self.grammar.basic(number, reach, &mut random)?;
        Ok(Some(Trial::generated(number, plan).into()))
    }

    fn account(&mut self, trial: &Trial, ended: &Ended) -> Result<Accounts> {
        // A run that the end of the time has shortened is made again by the next command.
        let faults = &ended.run.report.results().faults;
        let is_whole = faults.iter().all(|turn| !turn.is_left_out);
        let account = is_whole.then(|| (ACCOUNT.to_owned(), trial.number.into()));
        Ok(account.into_iter().collect())
    }

    fn take(&mut self, done: &Done) -> Result<()> {
        if let Done::Run { record, .. } = done
            && let Some(number) = record.account(ACCOUNT)?
        {
            self.work.finish(number);
            self.made.insert(number);
        }
        Ok(())
    }

    fn effort(&self, pass: Pass) -> Effort {
        self.work.effort(pass)
    }

    fn describe(&self, _reach: &Reach, overview: &mut Overview) {
        let kinds = self.grammar.fault_kinds().map(str::to_owned);
        overview.fault_kinds.extend(kinds);
        overview.rows.push(Row {
            name: "each fault alone".into(),
            unit: "runs",
            made: self.made.len(),
            possible: self.grammar.basics(),
            ..Row::default()
        });
    }
}
