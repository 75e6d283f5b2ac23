//! The stage of a hunt that brings each [scene](ordeal_playbook::scenes) about, and strikes at each of its steps.
//!
//! A *rehearsal* is a recorded run of the scene alone. It shows whether the system has the scene, and its [`steps`].
//! Each later run has several scenes on one cluster, each with one of the [`strikes`].

mod order;
mod overview;
mod playbooks;
mod stage;
mod staging;
mod steps;
mod strikes;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use anyhow::{Result, bail};
use ordeal_checker::Verdict;
use ordeal_launch::launcher::FinishedRun;
use ordeal_playbook::{Until, scenes};
use ordeal_runner::Plan;
use ordeal_runner::checks::scenes::{beginning, node_of};
use ordeal_store::logs::RunLogs;
use ordeal_store::verdict::{FaultRecord, RECOVERY};
use ordeal_system::Scene;
use regex_lite::Regex;

use super::grammar::Grammar;
use super::passes::Pass;
use super::subject::Subject;
use crate::call_coverage::CallCoverage;
use crate::timeline::Timeline;
use playbooks::Playbooks;
pub(super) use stage::SceneStage;
use staging::{ATTEMPTS_MAX, Account, Rehearsal, Staging, Tried};
use steps::{Calls, Step};
pub(super) use strikes::KINDS;
use strikes::Strike;

const STRIKES_PER_RUN: usize = 8;

#[derive(Default)]
pub(super) struct Scenes {
    playbooks: Playbooks,
    all: Vec<Staging>,
    /// For each situation, the log lines that show it.
    signs: BTreeMap<String, Regex>,
    message_kinds: Vec<String>,
    drawn: usize,
    /// Its number, and the number of shards.
    pub(super) shard: (usize, usize),
    pub(super) last_pass: Option<Pass>,
    pub(super) calls: CallCoverage,
    /// The pairs of the strikes that have landed, and of those in running labs.
    pairs: HashSet<u64>,
    claimed_pairs: HashSet<u64>,
}

/// A run that has begun.
#[derive(Clone)]
pub(super) enum Task {
    /// Has the index of its staging.
    Rehearsal(usize),
    Strikes(Vec<Attempt>),
}

/// A strike in a run.
#[derive(Clone)]
pub(super) struct Attempt {
    staging: usize,
    strike: Strike,
    /// The number of earlier attempts.
    earlier: u32,
    /// Its index among the faults of the run.
    entry: usize,
}

impl Scenes {
    /// Without `chosen` names, it has all scenes.
    pub(super) fn new(subject: &Subject, grammar: &Grammar, chosen: &[&str]) -> Result<Scenes> {
        let (definition, mut known) = (&subject.system.definition, scenes::all(&subject.system)?);
        if let Some(name) = chosen.iter().find(|it| !known.contains_key(**it)) {
            bail!(
                "unknown scene `{name}`; expected one of {}",
                known.into_keys().collect::<Vec<_>>().join(", ")
            );
        }
        known.retain(|name, _| chosen.is_empty() || chosen.contains(&name.as_str()));
        let playbooks = Playbooks::new(grammar.variants.clone(), &definition.promises)?;
        let mut all = Vec::new();
        // Otherwise a majority of the cluster need not be enough. The promise of all runs then applies, which knows each quorum.
        let majority_serves =
            !definition.is_sharded() && definition.promises.fails_over != Some(false);
        for (name, (mut scene, candidates)) in known {
            let is_own = definition.promises.scenes.contains_key(&name);
            scene.keeps_majority &= is_own || majority_serves;
            let (mut ways, mut obstacle) = (Vec::new(), None);
            for mut way in candidates {
                playbooks.lengthen(&scene, &mut way);
                match playbooks.obstacle(subject, &scene, &way, is_own)? {
                    None => ways.push(way),
                    why => obstacle = why,
                }
            }
            if let Some(why) = obstacle.clone().filter(|_| is_own) {
                Err(subject.source.error(
                    &["promises".into(), "scenes".into(), name.as_str().into()],
                    why,
                ))?;
            }
            let scene = Scene {
                needs: scene.needs.filter(|_| obstacle.is_none()),
                ..scene
            };
            all.extend((0..playbooks.drafts.len()).map(|variant| {
                let key = (name.clone(), variant);
                Staging::new(key, scene.clone(), ways.clone(), obstacle.clone())
            }));
        }
        let signs = grammar
            .situations
            .iter()
            .filter_map(|it| Some((it.name.clone(), Regex::new(it.log.as_ref()?).ok()?)));
        let message_kinds = definition
            .messages
            .iter()
            .flat_map(|it| it.kinds.keys().cloned())
            .collect();
        Ok(Scenes {
            playbooks,
            all,
            signs: signs.collect(),
            message_kinds,
            shard: (1, 1),
            ..Scenes::default()
        })
    }

    /// The plans that may need more than the episodes do, such as the files of an upgrade or a spare node.
    pub(super) fn demanding(&self) -> Result<Vec<Plan>> {
        let all = self.all.iter().filter(|it| it.variant == 0);
        let ways = all.flat_map(|it| it.ways.iter().map(|way| (&it.scene, way)));
        ways.filter(|(_, way)| way.has_upgrade() || way.has_spare())
            .map(|(scene, way)| self.playbooks.rehearsal(0, scene, way))
            .collect()
    }

    pub(super) fn draw(&mut self) -> Result<Option<(Task, Plan)>> {
        let strike = self.next_strike(|_| true);
        let rehearsal = self.next_rehearsal();
        if let Some((_, at)) = rehearsal.filter(|it| strike.is_none_or(|other| it.0 <= other.0)) {
            let own = &mut self.all[at];
            own.rehearsal = Rehearsal::Running;
            let plan = Plan {
                purpose: Some(format!("hunt: rehearsal of {}", own.name)),
                ..self
                    .playbooks
                    .rehearsal(own.variant, &own.scene, &own.ways[0])?
            };
            return Ok(Some((Task::Rehearsal(at), plan)));
        }
        strike.map_or(Ok(None), |(_, (first, _))| self.draw_strikes(first))
    }

    /// The cheapest strikes that can share a cluster with those of a staging.
    fn draw_strikes(&mut self, first: usize) -> Result<Option<(Task, Plan)>> {
        let (variant, is_single) = (self.all[first].variant, self.all[first].is_single());
        let voters = self.all[first].scene.voters;
        let fits = |it: &Staging| {
            (it.variant, it.is_single(), it.scene.voters) == (variant, is_single, voters)
        };
        let mut chosen = Vec::new();
        while chosen.len() < if is_single { 1 } else { STRIKES_PER_RUN }
            && let Some((_, (at, index))) = self.next_strike(fits)
        {
            let taken = self.all[at].take(index);
            if let Some(cell) = taken.cell.filter(|it| self.calls.needs_a_run(it)) {
                self.calls.claim(&cell);
            }
            self.claimed_pairs.extend(taken.pairs);
            chosen.push((at, (taken.strike, taken.attempts)));
        }
        // The sweep has just claimed that cell.
        if chosen.is_empty() {
            return self.draw();
        }
        let acts = chosen.iter();
        let acts: Vec<_> = acts
            .map(|(at, (strike, _))| (&self.all[*at].ways[0], strike))
            .collect();
        let (mut plan, entries) = self.playbooks.with_strikes(
            variant,
            self.drawn,
            &self.all[chosen[0].0].scene,
            &acts,
        )?;
        self.drawn += 1;
        let names: BTreeSet<&str> = chosen.iter().map(|it| &*self.all[it.0].name).collect();
        plan.purpose = Some(format!("hunt: scene {}", Vec::from_iter(names).join(", ")));
        let strikes = chosen.into_iter().zip(entries);
        let strikes = strikes.map(|((staging, (strike, earlier)), entry)| Attempt {
            staging,
            strike,
            earlier,
            entry,
        });
        Ok(Some((Task::Strikes(strikes.collect()), plan)))
    }

    pub(super) fn account(
        &self,
        task: &Task,
        plan: &Plan,
        ran: &FinishedRun,
        took: Duration,
        is_in_lab: bool,
    ) -> Vec<Account> {
        let (results, mut blamed) = (ran.report.results(), BTreeSet::new());
        let mut properties = results.properties.iter();
        let has_failed = properties.any(|it| it.name == RECOVERY && it.verdict != Verdict::Valid);
        let mut account = |at: usize, share: usize, result| Account {
            scene: self.all[at].name.clone(),
            variant: self.all[at].variant,
            seconds: took.as_secs_f64() / share as f64,
            has_failed: has_failed && blamed.insert(at),
            result,
        };
        let strikes = match task {
            Task::Strikes(strikes) => strikes,
            Task::Rehearsal(at) => {
                let own = &self.all[*at];
                let (ways, steps) = (own.ways.len(), self.steps(own, plan, ran, is_in_lab));
                return vec![account(*at, 1, Tried::Rehearsal { ways, steps })];
            }
        };
        let has_come = |entry: usize| {
            let cause = results.faults.get(entry - 1);
            cause.is_some_and(FaultRecord::has_struck)
        };
        let share = strikes
            .iter()
            .filter(|it| has_come(it.entry))
            .count()
            .max(1);
        let strikes = strikes.iter().zip(0..);
        let accounts = strikes.map(|(attempt, number)| {
            let (turn, has_come) = (results.faults.get(attempt.entry), has_come(attempt.entry));
            let is_left_out = turn.is_some_and(|it| it.is_left_out);
            // If the cluster has recovered, only the scene itself can be why its turn never came. It must not be tried for ever.
            let may_be_hindered = number > 0 && has_failed;
            let counts = has_come || !(is_left_out || may_be_hindered);
            let result = Tried::Strike {
                strike: attempt.strike.clone(),
                attempts: attempt.earlier + u32::from(counts),
                has_landed: has_come.then(|| turn.is_some_and(FaultRecord::is_effective)),
            };
            account(attempt.staging, share, result)
        });
        accounts.collect()
    }

    /// The steps of a rehearsal, or why the scene did not come about.
    fn steps(
        &self,
        own: &Staging,
        plan: &Plan,
        ran: &FinishedRun,
        is_in_lab: bool,
    ) -> Result<Vec<Step>, String> {
        let turns = &ran.report.results().faults;
        let began_ns = beginning(&own.ways[0], turns)?;
        let timeline = plan
            .records_calls
            .map(|_| Timeline::read(&ran.folder, plan, is_in_lab))
            .transpose();
        let timeline = timeline
            .map_err(|why| format!("{why:#}"))?
            .unwrap_or_default();
        // Until a node restarts or returns, the others only do what they always do.
        let upsets = turns.iter().filter(|it| it.has_struck()).filter_map(|it| {
            if it.kind == "partition" {
                it.end_ns
            } else {
                Some(it.start_ns)
            }
        });
        let (calm_ns, mut steps) = (
            0..upsets.map(u64::cast_signed).fold(began_ns, i64::min),
            Vec::new(),
        );
        for (at, part) in own.scene.parts.iter().enumerate() {
            let node = node_of(part, &own.ways[0], turns);
            let calls = Calls::of(&timeline, node, &calm_ns, began_ns);
            if let Some(sign) = own
                .scene
                .shows
                .as_ref()
                .filter(|_| at == 0 && !calls.has_new_files())
            {
                let logs = RunLogs::new(ran.folder.path(), &ran.report.folder.run);
                let lines = logs.since(node, began_ns.unsigned_abs());
                if !self
                    .signs
                    .get(sign)
                    .is_some_and(|sign| lines.iter().any(|it| sign.is_match(it)))
                {
                    return Err(format!(
                        "{part} neither logged `{sign}` nor made a new kind of file"
                    ));
                }
            }
            steps.extend(calls.steps(part));
            steps.extend(self.message_kinds.iter().map(|kind| Step {
                part: part.clone(),
                event: Until::Message(kind.clone()),
                call: None,
                is_usual: true,
                position: 0,
                after_ms: 0,
            }));
        }
        Some(steps)
            .filter(|it| !it.is_empty())
            .ok_or_else(|| "its nodes made no call to their `data` folders".into())
    }

    /// Takes the account of a run, also of an earlier command or of another shard.
    pub(super) fn add(&mut self, account: Account) {
        let is_own = |it: &Staging| (&it.name, it.variant) == (&account.scene, account.variant);
        let Some(at) = self.all.iter().position(is_own) else {
            return;
        };
        if let Tried::Strike {
            strike,
            attempts,
            has_landed,
        } = &account.result
        {
            let tried = self.all[at].pending(strike.clone(), *attempts);
            self.claimed_pairs.retain(|it| !tried.pairs.contains(it));
            self.pairs.extend(
                tried
                    .pairs
                    .into_iter()
                    .filter(|_| *has_landed == Some(true)),
            );
            if let Some(cell) = tried.cell.filter(|it| self.calls.has(it)) {
                // The last attempts count as misses even if their scene did not come about.
                self.calls.settle(
                    &cell,
                    has_landed.or((attempts + 1 >= ATTEMPTS_MAX).then_some(false)),
                );
            }
        }
        let Some(steps) = self.all[at].add(account) else {
            return;
        };
        self.plan(at, Strike::at_each(&steps));
        if self.all[at].variant > 0 {
            return;
        }
        // These strikes need no steps, so they need not wait for the rehearsals with other settings.
        let lasting = Strike::throughout(&steps, &self.all[at].scene.parts[0]);
        let ways = self.all[at].ways.clone();
        for other in at..at + self.playbooks.drafts.len() {
            self.all[other].ways.clone_from(&ways);
            self.plan(other, lasting.iter().cloned());
        }
        for cell in self.all[at].left.iter().flat_map(|it| &it.cell) {
            self.calls.offer(cell, false);
        }
    }

    fn plan(&mut self, at: usize, strikes: impl Iterator<Item = Strike>) {
        let is_wanted =
            |it: &Strike| self.is_own(at, it) && self.playbooks.allows(&self.all[at].ways[0], it);
        let wanted: Vec<Strike> = strikes.filter(is_wanted).collect();
        self.all[at].plan(wanted.into_iter());
    }
}
