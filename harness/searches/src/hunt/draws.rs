//! Chooses the next run of each stage.

use std::ops::Range;

use anyhow::Context as _;
use ordeal_launch::launcher::changed;
use ordeal_playbook::{Availability, While};
use ordeal_runner::Plan;
use ordeal_store::verdict::Gap;
use ordeal_system::generator;
use ordeal_system::workload::{Kind, Load};
use rand::{Rng, RngExt};

use super::grammar::{Order, Outline};
use super::scenes::Task;
use super::schedule::{Mutator, Schedule};
use super::stages::Stage;
use super::{Draw, Hunter, Part, Track};

/// One run in this many starts from a new schedule of the playbook.
const FRESH_EVERY: usize = 5;

impl Draw {
    /// The turns that are left out once the time is over. A run keeps its first act and its final restart. The first
    /// run with episodes keeps the first of them.
    pub(super) fn optional(&self, is_first: bool) -> Range<usize> {
        let (Outline { starts, end, .. }, all) =
            (&self.outline, self.plan.loaded.playbook.faults.len());
        match self.part {
            Part::Basic(_) => 1..all,
            Part::Scene(Task::Rehearsal(_)) => 0..0,
            Part::Scene(_) => 1..all - 1,
            _ if is_first => *starts.get(1).unwrap_or(end)..*end,
            _ => 1..*end,
        }
    }
}

impl Track {
    fn variation(&self, number: usize, random: &mut impl Rng) -> anyhow::Result<(Schedule, Plan)> {
        let Track { plan, corpus, .. } = self;
        let fresh = Plan::of(plan.loaded.clone(), random.random::<u32>().into())?;
        let mut schedule = Schedule::of(&fresh);
        if let Some(earlier) = corpus.choose(random) {
            let parent = if number.is_multiple_of(FRESH_EVERY) {
                &schedule
            } else {
                earlier
            };
            schedule = Mutator::new(&fresh).mutate(parent, random);
        }
        let plan = changed(&fresh, |playbook| schedule.apply(playbook));
        let plan =
            plan.context("cannot vary the playbook: it would exceed a limit; use fewer clients")?;
        Ok((schedule, plan))
    }
}

impl Hunter {
    pub(super) fn has_task(&self, stage: Stage) -> bool {
        match stage {
            Stage::Basics => !self.basics.0.is_empty(),
            Stage::Scenes => self.scenes.has_task(),
            _ => true,
        }
    }

    /// The next run of a stage. It must keep the system's promise of availability, unless it has one of its own.
    pub(super) fn draw(&mut self, stage: Stage) -> anyhow::Result<Option<Draw>> {
        let mut drawn = self.draw_faults(stage)?;
        if let Some(Draw { plan, track, .. }) = &mut drawn {
            let spare = self.tracks[*track].plan.loaded.playbook.workloads.clone();
            self.leave_out_failing_workloads(plan, &spare)?;
        }
        if let Some(Draw { plan, .. }) = &mut drawn
            && let Some(within) = plan.system.definition.promises.available_within
            && plan.loaded.playbook.expect.available.is_none()
            && self.grammar.is_some()
            && plan.has_writers()
        {
            let fails_over = plan.system.definition.promises.fails_over != Some(false);
            plan.loaded.playbook.expect.available = Some(Availability {
                within,
                despite: Vec::new(),
                during: Some(if fails_over {
                    While::Majority
                } else {
                    While::All
                }),
                hold_faults: fails_over,
            });
            plan.loaded = plan.loaded.clone().written_again()?;
        }
        Ok(drawn)
    }

    /// A workload that fails without faults would make every run invalid. If no other workload of the plan writes,
    /// one of `spare` takes its place. If there is none, the plan stays as it is, since it can still find crashes.
    pub(super) fn leave_out_failing_workloads(
        &mut self,
        plan: &mut Plan,
        spare: &[Load],
    ) -> anyhow::Result<()> {
        let failing = self.summary.failing_workloads();
        let is_sound = |load: &Load| !failing.contains(load.kind.name());
        let (mut kept, left_out): (Vec<Load>, Vec<Load>) = plan
            .loaded
            .playbook
            .workloads
            .iter()
            .cloned()
            .partition(is_sound);
        let Some(first) = left_out.first() else {
            return Ok(());
        };
        let writes = |load: &Load| load.kind.writes(load);
        if !kept.iter().any(writes) {
            // A compaction among the plan's faults may end a watch.
            let Some(other) = spare
                .iter()
                .find(|it| is_sound(it) && writes(it) && it.kind != Kind::WATCH)
            else {
                return Ok(());
            };
            kept.push(Load {
                rate: first.rate.or(other.rate),
                ..other.clone()
            });
        }
        plan.loaded.playbook.workloads = kept;
        // Goals can name the operations of a workload.
        plan.loaded.playbook.expect = plan.loaded.playbook.expect.without_coverage();
        plan.loaded = plan.loaded.clone().written_again()?;
        for load in left_out {
            let workload = format!("the workload {}", load.kind.name());
            let cause = "it fails without faults".into();
            self.summary.add_gap(&Gap::left_out(&workload, None, cause));
        }
        Ok(())
    }

    fn draw_faults(&mut self, stage: Stage) -> anyhow::Result<Option<Draw>> {
        let drawn = match (stage, &self.grammar) {
            (Stage::Scenes, _) => self
                .scenes
                .draw()?
                .map(|(task, plan)| (Part::Scene(task), plan)),
            (Stage::Basics, Some(grammar)) => {
                let Some(number) = self.basics.0.pop_first() else {
                    return Ok(None);
                };
                let plan = grammar.basic(
                    number,
                    &mut generator::random(self.options.seed, "basics", number as u64),
                )?;
                Some((
                    Part::Basic(number),
                    Plan {
                        purpose: Some("hunt".into()),
                        ..plan
                    },
                ))
            }
            _ => return self.episode().map(Some),
        };
        Ok(drawn.map(|(part, plan)| Draw {
            track: 0,
            schedule: Schedule::default(),
            plan: Plan {
                is_frugal: true,
                ..plan
            },
            outline: Outline::default(),
            part,
        }))
    }

    /// The next run, of the track that has had the fewest.
    fn episode(&mut self) -> anyhow::Result<Draw> {
        let begun = |track: &usize| self.tracks[*track].begun;
        let track = (0..self.tracks.len()).min_by_key(begun).unwrap_or_default();
        let (number, stream) = (begun(&track), format!("hunt {}", self.options.shard.0));
        self.tracks[track].begun += 1;
        let mut random = generator::random(self.options.seed, &stream, number as u64);
        let (schedule, mut plan, outline) = if let Some(grammar) = &self.grammar {
            let order = Order {
                number,
                episodes: self.options.episodes,
            };
            let (plan, outline) = grammar.run(order, &self.summary.reach, &mut random)?;
            (Schedule::of(&plan), plan, outline)
        } else {
            let (schedule, plan) = self.tracks[track].variation(number, &mut random)?;
            (schedule, plan, Outline::default())
        };
        plan.purpose = Some("hunt".into());
        plan.is_frugal = self.grammar.is_some();
        // The failure of one workload must not cut the others short.
        plan.stop_on_violation = plan.loaded.playbook.workloads.len() == 1;
        Ok(Draw {
            track,
            schedule,
            plan,
            outline,
            part: Part::Episode,
        })
    }
}
