//! Runs the playbook's `commands` against the cluster, and writes their output to `commands.jsonl`.

mod ledger;
mod process;

use std::collections::VecDeque;
use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use ordeal_control::secrets;
use ordeal_playbook::{TestCommand, Timing};
use ordeal_store::record::{CommandEnd, CommandLine};
use ordeal_store::verdict::{COMMAND, CommandRecord, Property};
use ordeal_system::{Node, System, Turn, sdk};
use serde_json::json;

use super::RunContext;
use super::assertions::Inbox;
use super::ending::{Cause, Ending};
use super::monitors::lifecycle::{Monitor, Stop, stopped};
use super::progress::Progress;
use super::recorder::Recorder;
use ledger::{Ledger, Outcome, Run};
use process::End;

/// The output of a command beyond this size is not stored.
const OUTPUT_BYTES_MAX: usize = 64 << 20;

/// The number of lines that are quoted for a failure.
const LINES_QUOTED: usize = 20;

/// How often a command is tried after the final heal, if its exit code is tolerated.
const ATTEMPTS_MAX: usize = 5;
const ATTEMPT_PAUSE: Duration = Duration::from_secs(1);

/// The commands of a run, while the faults go on.
pub(super) struct Repeating(Vec<Monitor<Runner>>);

/// The commands of a run, once none is repeated any more.
pub(super) struct Stopped(Vec<Runner>);

/// The results of all commands.
#[derive(Debug, Default)]
pub(super) struct Judged {
    pub(super) properties: Vec<Property>,
    pub(super) records: Vec<CommandRecord>,
    pub(super) errors: Vec<String>,
}

/// Runs one command, one turn at a time.
struct Runner {
    command: TestCommand,
    folder: PathBuf,
    system: Arc<System>,
    seed: u64,
    recorder: Arc<Recorder>,
    assertions: Inbox,
    ending: Ending,
    stop_on_violation: bool,
    log: Log,
    ledger: Ledger,
    /// Why the command cannot be run.
    error: Option<String>,
}

/// One command's share of `commands.jsonl`.
struct Log {
    file: Arc<File>,
    output_bytes: usize,
    error: Option<std::io::Error>,
}

impl Repeating {
    pub(super) fn start(
        context: &RunContext<'_>,
        recorder: &Arc<Recorder>,
        assertions: &Inbox,
    ) -> Result<Repeating> {
        let (plan, mut monitors) = (context.plan, Vec::new());
        let commands = &plan.loaded.playbook.commands;
        if commands.is_empty() {
            return Ok(Repeating(monitors));
        }
        let path = context.folder.file(CommandLine::FILE);
        let file = File::options().create(true).append(true).open(&path);
        let file = Arc::new(file.with_context(|| format!("cannot create {}", path.display()))?);
        for command in commands {
            let runner = Runner {
                command: command.clone(),
                folder: command.folder(&plan.loaded.folder()),
                system: Arc::clone(&plan.system),
                seed: plan.seed,
                recorder: Arc::clone(recorder),
                assertions: assertions.clone(),
                ending: context.ending.clone(),
                stop_on_violation: plan.stop_on_violation,
                log: Log {
                    file: Arc::clone(&file),
                    output_bytes: 0,
                    error: None,
                },
                ledger: Ledger::new(&command.name),
                error: None,
            };
            monitors.push(Monitor::start(|stop| runner.repeat(stop)));
        }
        Ok(Repeating(monitors))
    }

    /// Starts no further runs.
    pub(super) fn stop(&self) {
        self.0.iter().for_each(Monitor::stop);
    }

    /// Waits for the runs that are under way.
    pub(super) async fn finish(self) -> Result<Stopped> {
        let finishing = self.0.into_iter().map(Monitor::finish);
        Ok(Stopped(futures::future::try_join_all(finishing).await?))
    }
}

impl Stopped {
    /// Runs the commands that have not passed since the final heal, one after the other.
    pub(super) async fn conclude(
        self,
        members: &[&Node],
        healed_ns: u64,
        progress: &Progress,
    ) -> Judged {
        let mut judged = Judged::default();
        for mut runner in self.0 {
            if !runner.ledger.is_decided(healed_ns) {
                progress.phase(&format!("{COMMAND} {}", runner.command.name));
            }
            for _ in 0..ATTEMPTS_MAX {
                if runner.ledger.is_decided(healed_ns)
                    || runner.turn(members).await != Some(Outcome::Tolerated)
                {
                    break;
                }
                runner.ending.sleep(ATTEMPT_PAUSE).await;
            }
            let mut property = runner.ledger.judge(healed_ns);
            if runner.log.output_bytes > OUTPUT_BYTES_MAX {
                let cause = format!(
                    "its output beyond {} MiB is not kept",
                    OUTPUT_BYTES_MAX >> 20
                );
                property.add_gap(cause, "let the command print less");
            }
            judged.properties.push(property);
            judged.records.push(runner.ledger.record);
            judged.errors.extend(runner.error);
        }
        judged
    }
}

impl Runner {
    async fn repeat(mut self, stop: Stop) -> Runner {
        let system = Arc::clone(&self.system);
        let serves = |node: &&Node| !node.joins && system.serves_clients(node);
        let founders: Vec<&Node> = system.nodes.iter().filter(serves).collect();
        while self.command.when == Timing::During && self.turn(&founders).await.is_some() {
            tokio::select! {
                biased;
                () = stopped(stop.clone()) => break,
                () = self.ending.sleep(self.command.pause.0) => {}
            }
        }
        self
    }

    /// Runs the command once. None if the whole run is ending.
    async fn turn(&mut self, members: &[&Node]) -> Option<Outcome> {
        if self.ending.is_requested() {
            return None;
        }
        let name = self.command.name.clone();
        let run = match self.execute(members).await {
            Ok(run) => run,
            Err(error) => {
                self.error = Some(format!("cannot run the command `{name}`: {error:#}"));
                self.ending.add(Cause::ClientFailed);
                return None;
            }
        };
        let outcome = run.outcome;
        let value = json!({"command": name, "turn": run.turn, "outcome": outcome.name()});
        self.recorder.nemesis("test-command-ended", &value);
        if outcome == Outcome::Failed && self.stop_on_violation {
            let reason = format!("{COMMAND} {name}: {}", run.describe());
            self.ending.add(Cause::Violation(reason));
        }
        self.ledger.add(run);
        Some(outcome)
    }

    async fn execute(&mut self, members: &[&Node]) -> Result<Run> {
        let (command, recorder, log) = (&self.command, &self.recorder, &mut self.log);
        let turn = self.ledger.record.total() + 1;
        let variables = Turn {
            number: turn,
            seed: self.seed,
            members,
        };
        let program = command.program().render(&self.system, variables);
        let mut program = program.map_err(|why| anyhow!(why))?;
        let output = self
            .assertions
            .open(format!("{COMMAND} {}", command.name))
            .await?;
        let file = output.file.clone().into_os_string();
        program.env.insert(sdk::VARIABLE.to_owned(), file);
        let line = |text: String, end| CommandLine {
            time: recorder.now_ns(),
            command: command.name.clone(),
            turn,
            text,
            end,
        };
        let (start_ns, mut last_lines) = (recorder.now_ns(), VecDeque::new());
        let keep = |text: &str| {
            if text.is_empty() || sdk::is_banner(text) {
                return;
            }
            let text = secrets::mask_foreign(text).into_owned();
            if last_lines.len() == LINES_QUOTED {
                last_lines.pop_front();
            }
            last_lines.push_back(text.clone());
            log.write(&line(text, None));
        };
        let (limit, ending) = (command.timeout.0, self.ending.wait());
        let spawn = |command: &mut Command| self.system.spawn_program(command);
        let end = process::run(&program, &self.folder, spawn, limit, ending, keep).await?;
        let run = Run {
            turn,
            argv: program.argv,
            start_ns,
            end_ns: recorder.now_ns(),
            end,
            outcome: Outcome::of(end, &command.tolerate),
            last_lines,
        };
        let outcome = run.outcome.name().to_owned();
        log.write(&line(
            run.describe(),
            Some(CommandEnd { start_ns, outcome }),
        ));
        output.close().await?;
        if let Some(error) = log.error.take() {
            bail!("cannot write {}: {error}", CommandLine::FILE);
        }
        // The codes of a shell for a program that is missing or not executable.
        if run.outcome == Outcome::Failed && matches!(end, End::Code(126 | 127)) {
            let why = run.last_lines.back().map_or("no output", String::as_str);
            bail!("{}: {why}; check its `run` and `folder`", run.describe());
        }
        Ok(run)
    }
}

impl Log {
    fn write(&mut self, line: &CommandLine) {
        let is_output = line.end.is_none();
        if is_output && self.output_bytes > OUTPUT_BYTES_MAX {
            return;
        }
        let mut bytes = serde_json::to_vec(line).expect("a line is plain JSON");
        bytes.push(b'\n');
        self.output_bytes += if is_output { bytes.len() } else { 0 };
        if let Err(error) = (&*self.file).write_all(&bytes) {
            self.error = Some(error);
        }
    }
}
