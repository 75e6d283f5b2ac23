//! Lets the user's nemesis program begin and end turns, in place of the timetable.
//!
//! Its turns have the [life cycle](super::life_cycle) of all others. So they are journalled, verified, healed and recorded
//! whatever becomes of the program, and a replay does not need it.

use std::time::{Duration, Instant};

use ordeal_nemesis::Fault;
use ordeal_playbook::{FAULTS_MAX, FaultEntry, NemesisProgram, When};
use ordeal_store::verdict::FaultRecord;
use ordeal_system::generator;
use ordeal_system::program::Program;
use ordeal_system::program::nemesis::{self, Action};
use rand::RngExt;
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use super::board::Turn;
use super::conditions::Conditions;
use super::injection::Injection;
use super::turns::Turns;
use crate::RunContext;

/// Its file in the folder `logs` of a run.
const LOG: &str = "nemesis.log";

pub(crate) struct Director<'a> {
    context: &'a RunContext<'a>,
    conditions: &'a Conditions,
    turns: &'a mut Turns,
    /// The end of `time.during`.
    deadline: Instant,
    /// The turns that the program has begun, by their places on the board. The IDs that it gets are indexes into this.
    begun: Vec<usize>,
}

impl<'a> Director<'a> {
    /// Starts the clock of the timetable, by which a replay repeats the turns.
    pub(crate) fn new(context: &'a RunContext<'a>, injection: &'a mut Injection) -> Self {
        injection.turns.start_clock();
        Director {
            context,
            conditions: &injection.conditions,
            turns: &mut injection.turns,
            deadline: Instant::now() + context.plan.loaded.playbook.time.during.0,
            begun: Vec::new(),
        }
    }

    /// Runs the program until it ends, or `time.during` does. Its failure is one of the harness.
    pub(crate) async fn run(mut self, program: &NemesisProgram) {
        if let Err(why) = self.direct(program).await {
            self.turns.fail(why);
        }
    }

    async fn direct(&mut self, named: &NemesisProgram) -> Result<(), String> {
        let RunContext {
            plan,
            folder,
            ending,
            ..
        } = self.context;
        let file = plan.loaded.nemesis_file().expect("the playbook has one");
        let (options, seed) = (named.options.clone(), plan.seed);
        let log = folder.file("logs").join(LOG);
        let mut program: Program = blocking(move || {
            let logs = log.parent().expect("it is in a folder");
            std::fs::create_dir_all(logs)
                .map_err(|error| format!("{}: {error}", logs.display()))?;
            nemesis::start(&file, &options, seed, &log)
        })
        .await?;

        let mut outcome = Value::Null;
        while !ending.is_requested() && !self.left().is_zero() {
            let action;
            (program, action) = blocking(move || {
                let action = nemesis::next(&mut program, &outcome);
                (program, action)
            })
            .await;
            let Some(action) = action? else {
                break;
            };
            outcome = match self.act(action).await {
                Ok(outcome) => outcome,
                Err(why) => return Err(program.reject(&why)),
            };
        }
        Ok(())
    }

    fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// An error is a mistake of the program.
    async fn act(&mut self, action: Action) -> Result<Value, String> {
        match action {
            Action::Install(fault) => self.install(&fault).await,
            Action::Heal(id) => {
                let at = *self.begun.get(id).ok_or("no fault has this ID")?;
                Ok(outcome(id, &self.turns.release(at).await))
            }
            Action::Look {} => Ok(self.cluster().await),
            Action::Wait(seconds) => {
                let time = Duration::try_from_secs_f64(seconds).map_err(|it| it.to_string())?;
                self.context.ending.sleep(time.min(self.left())).await;
                Ok(Value::Null)
            }
        }
    }

    async fn install(&mut self, fault: &Value) -> Result<Value, String> {
        let (plan, id) = (self.context.plan, self.begun.len());
        if id == FAULTS_MAX {
            return Err(format!("a run may have {FAULTS_MAX} faults"));
        }
        let mut fault: Fault =
            ordeal_yaml::parse(&fault.to_string()).map_err(|it| it.to_string())?;
        fault.fill_defaults(&plan.system);
        let index = plan.entry_for(&fault)?;

        let lasts = if fault.is_instant() {
            Duration::ZERO
        } else {
            self.left()
        };
        let seed = generator::random(plan.seed, "nemesis-program", id as u64).random();
        let entry = FaultEntry::new(fault, When::default());
        let (at, record) = self
            .turns
            .take_whole(Turn::new(index, &entry, seed, lasts))
            .await;
        self.begun.push(at);
        Ok(outcome(id, &record))
    }

    async fn cluster(&self) -> Value {
        let events = &self.conditions.events;
        let members = async { self.conditions.members.as_ref()?.configuration().await };
        let (layout, members) = tokio::join!(events.probes.layout(), members);

        let nodes = &events.system.nodes;
        let roles = nodes.iter().map(|it| (it.name.clone(), json!(it.roles)));
        let claims = layout
            .groups
            .iter()
            .flat_map(|it| it.leader.iter().chain(&it.rivals));
        let mut leaders: Vec<&String> = claims.collect();
        leaders.sort();
        leaders.dedup();
        let turns = self.begun.iter().enumerate();
        let active = turns.filter_map(|(id, at)| Some(outcome(id, &self.turns.lasting(*at)?)));
        json!({
            "nodes": nodes.iter().map(|it| &it.name).collect::<Vec<_>>(),
            "roles": roles.collect::<serde_json::Map<_, _>>(),
            "leaders": leaders,
            "voters": members.as_ref().map(|it| &it.voters),
            "learners": members.as_ref().map(|it| &it.learners),
            "faults": active.collect::<Vec<_>>(),
            "seconds_left": self.left().as_secs_f64(),
        })
    }
}

/// What the program learns about one of its faults.
fn outcome(id: usize, record: &FaultRecord) -> Value {
    json!({
        "id": id,
        "kind": record.kind,
        "nodes": record.targets,
        "outcome": record.outcome(),
        "description": record.description(),
    })
}

/// A program is asked on a thread of its own, so that the clients go on.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}
