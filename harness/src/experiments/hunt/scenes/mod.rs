//! The stage of a hunt that brings each [scene](crate::playbook::scenes) about, and strikes at each of its steps.
//!
//! A *rehearsal* is a recorded run of the scene alone. It shows whether the system has the scene, and its [`steps`].
//! Each later run has the scene several times on one cluster, each time with another of the [`strikes`].

mod playbooks;
mod steps;
mod strikes;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, bail};
use ordeal_system::Scene;
use regex_lite::Regex;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::grammar::Grammar;
use super::stages::Row;
use super::subject::Subject;
use crate::experiments::launcher::FinishedRun;
use crate::experiments::timeline::Timeline;
use crate::playbook::Cast;
use crate::playbook::scenes::{self, Way};
use crate::runner::Plan;
use crate::verdict::FaultRecord;
use playbooks::Playbooks;
use steps::{Calls, Step};
use strikes::{Blow, Strike};

const STRIKES_PER_RUN: usize = 6;

/// A strike that has not landed in this many runs is given up.
const ATTEMPTS_MAX: u32 = 3;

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
}

/// A scene under one variant of the settings.
struct Staging {
    name: String,
    variant: usize,
    scene: Scene,
    /// The first is in use. None is left if the scene does not come about.
    ways: Vec<Way>,
    /// Why the last way has failed.
    obstacle: Option<String>,
    is_rehearsed: bool,
    /// The strikes that are left, each with its attempts so far.
    left: Vec<(Strike, u32)>,
    possible: usize,
    made: usize,
    missed: usize,
    /// The runs that had a violation. They take long, and mostly show the same again.
    failed: u32,
    /// The time of its runs, and how often they had the scene.
    spent: (f64, usize),
}

/// A run that has begun.
#[derive(Clone)]
pub(super) struct Task {
    staging: usize,
    /// Each with its attempts so far and its entry. Empty for a rehearsal.
    strikes: Vec<(Strike, u32, usize)>,
}

/// What a run has added to a scene. It is stored with the run.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Account {
    scene: String,
    variant: usize,
    /// The number of ways that were left, with this one.
    ways: usize,
    seconds: f64,
    has_failed: bool,
    rehearsal: Option<Result<Vec<Step>, String>>,
    /// Each with its attempts so far, and whether it landed. None if its turn never came.
    strikes: Vec<(Strike, u32, Option<bool>)>,
}

impl Staging {
    fn cost_of(&self, (strike, attempts): &(Strike, u32)) -> f64 {
        let of_part = if strike.step.part == self.scene.parts[0] {
            1.0
        } else {
            2.5
        };
        strike.cost() * of_part * f64::from(1 + attempts)
    }

    /// That of its next run, if it has one. The lowest comes first.
    fn cost(&self) -> Option<f64> {
        self.ways.first()?;
        let own = if self.is_rehearsed {
            self.left
                .iter()
                .map(|it| self.cost_of(it))
                .reduce(f64::min)?
        } else {
            1.0
        };
        let worth = self.scene.worth.map_or(1, u8::from);
        Some(own * (1 + 2 * self.variant) as f64 * f64::from(2 + self.failed) / f64::from(worth))
    }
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
        let (playbooks, mut all) = (
            Playbooks::new(grammar.variants.clone(), &definition.promises),
            Vec::new(),
        );
        for (name, (scene, mut ways)) in known {
            let (mut obstacle, is_own) = (None, definition.promises.scenes.contains_key(&name));
            ways.retain(|way| {
                let is_too_small =
                    !is_own && playbooks.nodes() < 3 && way.entries.iter().any(Cast::is_needed_by);
                let why = is_too_small.then(|| "it needs three nodes".to_owned());
                let why =
                    why.or_else(|| playbooks.rehearsal(0, way).err().map(|it| it.to_string()));
                why.map(|it| obstacle = Some(it)).is_none()
            });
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
            all.extend((0..playbooks.drafts.len()).map(|variant| Staging {
                name: name.clone(),
                variant,
                scene: scene.clone(),
                ways: ways.clone(),
                obstacle: obstacle.clone(),
                is_rehearsed: false,
                left: Vec::new(),
                possible: 0,
                made: 0,
                missed: 0,
                failed: 0,
                spent: (0.0, 0),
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
            drawn: 0,
            shard: (1, 1),
        })
    }

    /// The plans that may need more than the episodes do, such as the files of an upgrade.
    pub(super) fn upgrades(&self) -> impl Iterator<Item = Plan> {
        let ways = self
            .all
            .iter()
            .filter(|it| it.variant == 0)
            .flat_map(|it| &it.ways);
        ways.filter(|way| way.entries.iter().any(|it| it.fault.kind() == "upgrade"))
            .filter_map(|it| self.playbooks.rehearsal(0, it).ok())
    }

    /// Other settings are only tried on a scene that has come about.
    fn next(&self) -> Option<usize> {
        let all = self
            .all
            .iter()
            .enumerate()
            .filter(|(at, it)| it.variant == 0 || self.all[at - it.variant].possible > 0);
        let costs = all.filter_map(|(at, it)| Some((at, it.cost()?)));
        costs
            .min_by(|one, other| one.1.total_cmp(&other.1))
            .map(|it| it.0)
    }

    pub(super) fn has_task(&self) -> bool {
        self.next().is_some()
    }

    pub(super) fn draw(&mut self) -> Result<Option<(Task, Plan)>> {
        let Some(at) = self.next() else {
            return Ok(None);
        };
        let (own, mut strikes) = (&mut self.all[at], Vec::new());
        let mut plan = if std::mem::replace(&mut own.is_rehearsed, true) {
            let mut left = std::mem::take(&mut own.left);
            left.sort_by(|one, other| own.cost_of(one).total_cmp(&own.cost_of(other)));
            // A node can only be upgraded once.
            let is_single = own.ways[0]
                .entries
                .iter()
                .any(|it| it.fault.kind() == "upgrade");
            own.left = left.split_off(left.len().min(if is_single { 1 } else { STRIKES_PER_RUN }));
            let chosen: Vec<Strike> = left.iter().map(|it| it.0.clone()).collect();
            let (plan, entries) =
                self.playbooks
                    .with_strikes(own.variant, self.drawn, &own.ways[0], &chosen)?;
            strikes.extend(
                left.into_iter()
                    .zip(entries)
                    .map(|((strike, attempts), entry)| (strike, attempts, entry)),
            );
            self.drawn += 1;
            plan
        } else {
            self.playbooks.rehearsal(own.variant, &own.ways[0])?
        };
        plan.purpose = Some(format!(
            "hunt: {} {}",
            if strikes.is_empty() {
                "rehearsal of"
            } else {
                "scene"
            },
            own.name
        ));
        Ok(Some((
            Task {
                staging: at,
                strikes,
            },
            plan,
        )))
    }

    pub(super) fn account(
        &self,
        task: &Task,
        plan: &Plan,
        ran: &FinishedRun,
        took: Duration,
        is_in_lab: bool,
    ) -> Account {
        let (own, results) = (&self.all[task.staging], ran.report.results());
        let strikes = task
            .strikes
            .iter()
            .enumerate()
            .map(|(at, (strike, attempts, entry))| {
                let turn = results.faults.get(*entry);
                let has_come = results
                    .faults
                    .get(entry - 1)
                    .is_some_and(FaultRecord::has_struck);
                // The first one always counts, or a scene that no longer comes about would be tried for ever.
                let counts = has_come
                    || (at == 0 && turn.is_none_or(|it| it.description != FaultRecord::LEFT_OUT));
                (
                    strike.clone(),
                    attempts + u32::from(counts),
                    has_come.then(|| turn.is_some_and(FaultRecord::is_effective)),
                )
            });
        Account {
            scene: own.name.clone(),
            variant: own.variant,
            ways: own.ways.len(),
            seconds: took.as_secs_f64(),
            has_failed: results.verdict == ordeal_checker::Verdict::Invalid,
            rehearsal: task
                .strikes
                .is_empty()
                .then(|| self.steps(own, plan, ran, is_in_lab)),
            strikes: strikes.collect(),
        }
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
        let began_ns = steps::beginning(&own.ways[0], turns)?;
        let timeline = plan
            .records_calls
            .then(|| Timeline::read(&ran.folder, plan, is_in_lab))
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
            let node = turns[0].parts.get(part).map_or(part, |nodes| &nodes[0]);
            let calls = Calls::of(&timeline, node, &calm_ns, began_ns);
            if let Some(sign) = own
                .scene
                .shows
                .as_ref()
                .filter(|_| at == 0 && !calls.has_new_files())
            {
                let lines =
                    crate::report::log_since(&ran.report.folder, node, began_ns.unsigned_abs());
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
                event: json!({"message": kind}),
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
        let is_own = |it: &&mut Staging| {
            (&it.name, it.variant, it.ways.len()) == (&account.scene, account.variant, account.ways)
        };
        let Some(own) = self.all.iter_mut().find(is_own) else {
            return;
        };
        own.failed += u32::from(account.has_failed);
        match account.rehearsal.filter(|_| own.possible == 0) {
            Some(Ok(steps)) => {
                let all = steps.iter().flat_map(|step| {
                    Blow::ALL.map(|blow| Strike {
                        step: step.clone(),
                        blow,
                    })
                });
                let allowed = all.filter(|it| self.playbooks.allows(&own.ways[0], it));
                own.left = allowed
                    .skip(self.shard.0 - 1)
                    .step_by(self.shard.1)
                    .map(|it| (it, 0))
                    .collect();
                (own.possible, own.is_rehearsed, own.spent) =
                    (own.left.len(), true, (account.seconds, 1));
            }
            Some(Err(why)) => {
                own.ways.remove(0);
                (own.obstacle, own.is_rehearsed) = (Some(why), false);
            }
            None => own.spent.0 += account.seconds,
        }
        for (strike, attempts, has_landed) in account.strikes {
            own.left.retain(|(it, _)| {
                (it.blow, &it.step.part, &it.step.event)
                    != (strike.blow, &strike.step.part, &strike.step.event)
            });
            own.spent.1 += usize::from(has_landed.is_some());
            own.made += usize::from(has_landed == Some(true));
            own.missed += usize::from(has_landed == Some(false));
            own.left.extend(
                (has_landed != Some(true) && attempts < ATTEMPTS_MAX).then_some((strike, attempts)),
            );
        }
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = Row> {
        self.all
            .chunk_by(|one, next| one.name == next.name)
            .map(|all| {
                let (first, sum) = (&all[0], |of: fn(&Staging) -> usize| {
                    all.iter().map(of).sum::<usize>()
                });
                let note = if first.ways.is_empty() {
                    let needs = first
                        .scene
                        .needs
                        .as_ref()
                        .map(|it| format!("it needs {it}"));
                    Some(format!(
                        "left out: {}",
                        first
                            .obstacle
                            .iter()
                            .cloned()
                            .chain(needs)
                            .collect::<Vec<_>>()
                            .join("; ")
                    ))
                } else {
                    match sum(|it| usize::from(it.possible == 0 && !it.ways.is_empty())) {
                        0 => None,
                        _ if first.possible == 0 => Some("not rehearsed yet".into()),
                        more => Some(format!(
                            "{more} of {} settings not rehearsed yet",
                            all.len()
                        )),
                    }
                };
                Row {
                    name: format!("scene {}", first.name),
                    unit: "strikes",
                    made: sum(|it| it.made),
                    possible: sum(|it| it.possible),
                    missed: sum(|it| it.missed),
                    seconds_left: Some(sum(|it| {
                        (it.spent.0 / it.spent.1.max(1) as f64 * it.left.len() as f64) as usize
                    }) as u64),
                    note,
                }
            })
    }
}
