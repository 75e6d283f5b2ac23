//! The parent of a daemon that is the first process of a service's container. It applies the restart policy.
//!
//! The daemon's command is `PROGRAM run`, or `PROGRAM serve` if it is no job. That program passes commands on to the engine.
//! The container is not started again once `PIDFILE.halt` exists. The folder `life` has these files, until the next run:
//!
//! | file | meaning |
//! | --- | --- |
//! | `starting` | `PID UPTIME`: the container has started well if this process lives until then |
//! | `settled` | the first start is over |
//! | `restarted` | its policy has restarted it before that, as is usual while it waits for another service |
//! | `completed` | the uptime at which it ended as a job |

use std::path::PathBuf;
use std::process::Stdio;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

use super::container_syncs::SyncWatch;
use super::parent::{code_of, release_agent, report, supervise, without_env};
use super::pidfile::Pidfile;
use crate::requests::host::processes::Process;
use crate::requests::host::{bell, lasting, paths, tools, uptime};
use crate::requests::{Effect, Exchange, Request};

const RESTART_AFTER: Duration = Duration::from_millis(500);

/// A container has started well if it lives for this much longer than it did the last time.
const STEADY_AFTER: Duration = Duration::from_secs(3);

fn life(name: &str) -> PathBuf {
    lasting("life").join(name)
}

impl Pidfile {
    pub(super) fn is_container(&self) -> bool {
        self.is_of_system() && std::env::var_os("ORDEAL_CONTAINER").is_some()
    }

    /// Sends the signal with which the image wants to be stopped. Returns false if the daemon is no container.
    pub(super) fn signal_container(&self, first: Process) -> Result<bool> {
        let Some(signal) = paths::lines(&self.file("signal"))?.pop() else {
            return Ok(false);
        };
        // The shell knows names such as `RTMIN+3`. It fails if the process has ended.
        tools::attempt(&[
            "sh",
            "-c",
            r#"kill -"$0" "$1""#,
            &signal,
            &first.pid.to_string(),
        ])?;
        Ok(true)
    }
}

/// The time since the host's container has ended as a job, if it has.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AgeOfJob;

impl Request for AgeOfJob {
    type Reply = Option<Duration>;
    const NAME: &str = "age-of-job";
    const EFFECT: Effect = Effect::None;

    fn apply(self, _: &Exchange) -> Result<Option<Duration>> {
        let end = paths::read(&life("completed"))?.trim().parse().ok();
        Ok(end
            .and_then(|it| Duration::try_from_secs_f64(it).ok())
            .map(|end| uptime().saturating_sub(end)))
    }
}

struct Container<'a> {
    daemon: &'a Pidfile,
    program: String,
    log: PathBuf,
    /// As in a Compose file, such as `on-failure:3`.
    policy: String,
    may_be_job: bool,
}

pub(crate) fn run(pidfile: &str) -> Result<()> {
    let daemon = &Pidfile::new(pidfile);
    supervise(daemon, || {
        let (log, _, argv) = daemon.command()?;
        let [program, verb] = without_env(&argv).1 else {
            anyhow::bail!("{argv:?} is not the command of a container");
        };
        let settings = tools::run(&[program, "policy"])?;
        let (policy, may_be_job) = settings
            .trim()
            .split_once(' ')
            .context("the container has no restart policy")?;
        let container = Container {
            daemon,
            program: program.clone(),
            log,
            policy: policy.into(),
            may_be_job: verb == "run" && may_be_job == "true",
        };
        if std::fs::create_dir(lasting("life")).is_err() {
            paths::append(&life("settled"), "")?;
        }
        container.note_start("")?;
        let ran = if life("completed").exists() {
            Ok(())
        } else {
            container.run()
        };
        paths::remove(&life("starting"))?;
        if let Err(error) = ran {
            // A failure of the engine is no exit of the container.
            report(&format!("{error:#}"));
        } else {
            // It has ended before its process was seen.
            report("0");
        }
        Ok(())
    })
}

fn may_restart(policy: &str, code: u8, restarts: u32) -> bool {
    match policy.split_once(':').unwrap_or((policy, "")) {
        ("no", _) => false,
        ("on-failure", limit) => {
            code != 0 && limit.parse().ok().is_none_or(|limit| restarts < limit)
        }
        _ => true,
    }
}

impl Container<'_> {
    fn is_starting(&self) -> bool {
        self.policy != "no" && !life("settled").exists()
    }

    fn note_start(&self, text: &str) -> Result<()> {
        if self.is_starting() {
            paths::replace(&life("starting"), 0o644, text)
        } else {
            Ok(())
        }
    }

    fn inspect(&self, format: &str) -> Result<String> {
        tools::run(&[&self.program, "inspect", format])
    }

    fn run(&self) -> Result<()> {
        let mut patience = STEADY_AFTER;
        for restarts in 0.. {
            let (since, from) = (uptime(), self.daemon.record_start(&self.log)?);
            let Some(code) = self.run_once(patience)? else {
                break;
            };
            let (goes_on, to) = (
                may_restart(&self.policy, code, restarts),
                paths::size(&self.log),
            );
            let is_signal = (129..=192).contains(&code);
            if code == 0 && self.may_be_job {
                paths::replace(
                    &life("completed"),
                    0o644,
                    &format!("{}\n", uptime().as_secs_f64()),
                )?;
            } else if self.is_starting() && goes_on && !is_signal {
                patience = uptime().saturating_sub(since) + STEADY_AFTER;
                paths::replace(
                    &paths::suffixed(&self.log, ".from"),
                    0o644,
                    &format!("{to}\n"),
                )?;
                paths::append(&life("restarted"), "")?;
            } else {
                self.daemon.record_exit(code, from..to)?;
                bell::ring_all();
            }
            if !goes_on {
                break;
            }
            report("0");
            release_agent()?;
            sleep(RESTART_AFTER);
            if self.daemon.file("halt").exists() {
                break;
            }
        }
        Ok(())
    }

    /// Returns the exit code, if the container has ended by itself.
    fn run_once(&self, patience: Duration) -> Result<Option<u8>> {
        let (last_start, log) = (
            self.inspect("{{.State.StartedAt}}")?,
            paths::open_to_append(&self.log)?,
        );
        let mut attached = tools::command(&[&*self.program, "attach"])
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        let mut first = None;
        // No engine tells the process ID of a container that it attaches to.
        while first.is_none() && attached.try_wait()?.is_none() {
            sleep(Duration::from_millis(20));
            first = self.find_process(patience)?;
        }
        let syncs = first.map(SyncWatch::start).transpose()?.flatten();
        let status = attached.wait()?;
        syncs.map(SyncWatch::finish).transpose()?;

        let was_told = |code| first.is_some_and(|it| self.daemon.was_told(it, code));
        if was_told(code_of(status)) {
            return Ok(None);
        }
        ensure!(
            self.inspect("{{.State.StartedAt}}")? != last_start,
            "the container did not start"
        );
        let code = tools::run(&[&self.program, "wait"])?
            .trim()
            .parse()
            .unwrap_or(u8::MAX);
        Ok((!was_told(code)).then_some(code))
    }

    /// Writes the pidfile, if the container runs.
    fn find_process(&self, patience: Duration) -> Result<Option<Process>> {
        let state = self
            .inspect("{{if .State.Running}}{{.State.Pid}} {{.Config.StopSignal}}{{end}}")
            .unwrap_or_default();
        let mut words = state.split_whitespace();
        let Some(first) = words
            .next()
            .and_then(|it| Process::with_id(it.parse().ok()?))
        else {
            return Ok(None);
        };
        paths::replace(
            &self.daemon.file("signal"),
            0o644,
            words.next().unwrap_or("TERM").trim_start_matches("SIG"),
        )?;
        paths::replace(self.daemon.path(), 0o644, &format!("{first}\n"))?;
        self.note_start(&format!(
            "{} {}\n",
            first.pid,
            (uptime() + patience).as_secs()
        ))?;
        report(&first.pid.to_string());
        release_agent()?;
        Ok(Some(first))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn containers_restart_as_their_policy_says() {
        for (policy, expected) in [
            ("no", [false, false, false]),
            ("on-failure", [false, true, true]),
            ("on-failure:2", [false, true, false]),
            ("unless-stopped", [true, true, true]),
        ] {
            assert_eq!(
                [(0, 0), (1, 1), (1, 2)]
                    .map(|(code, restarts)| super::may_restart(policy, code, restarts)),
                expected,
                "{policy}"
            );
        }
    }
}
