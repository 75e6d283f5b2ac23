//! The resident process. A request is a JSON list of words, and each has a connection of its own.

use std::fs::Permissions;
use std::io::{BufReader, Read, Write};
use std::net::Shutdown;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::Arc;
use std::thread::spawn;
use std::time::Duration;

use crate::{Call, Rule, Setup, Source};
use anyhow::{Context, Result, bail, ensure};

use crate::clock::Clock;
use crate::crash::Cut;
use crate::disk::{Disks, Lost};
use crate::relay::Relay;
use crate::triggers::Triggers;

const REQUEST_BYTES_MAX: u64 = 1 << 20;

/// The most changes of names that the answer to a power cut spells out.
const UNDONE_NAMED: usize = 4;

struct Server {
    disks: Option<Disks>,
    clock: Arc<Clock>,
    relay: Option<Arc<Relay>>,
    triggers: Arc<Triggers>,
}

pub(crate) fn ask(mut server: &UnixStream, request: &[&str]) -> Result<String> {
    server.write_all(&serde_json::to_vec(request)?)?;
    server.shutdown(Shutdown::Write)?;
    let answer: Result<String, String> =
        serde_json::from_reader(BufReader::new(server)).context("the injector has exited")?;
    answer.map_err(anyhow::Error::msg)
}

pub(crate) fn serve(socket: &str, setup: &str) -> Result<()> {
    // Abort on any panic: the harness detects a dead injector, but not a dead thread.
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("{panic}");
        std::process::abort();
    }));
    let listener = UnixListener::bind(socket).with_context(|| format!("cannot create {socket}"))?;
    std::fs::set_permissions(socket, Permissions::from_mode(0o600))?;
    let server = Arc::new(Server::start(&serde_json::from_str(setup)?)?);
    loop {
        let (client, _) = listener.accept()?;
        let server = Arc::clone(&server);
        // An error means that the client has gone.
        spawn(move || server.answer(&client));
    }
}

/// A line with the total, and a reply of the agent for each of the largest losses and one for the names.
fn describe_losses(Lost { mut writes, names }: Lost) -> String {
    let total: u64 = writes.iter().map(|(bytes, _)| bytes).sum();
    let mut lines = vec![format!("{total} unsynced bytes are lost")];
    writes.sort_by_key(|(bytes, _)| std::cmp::Reverse(*bytes));
    let writes = writes.iter().take(10);
    lines.extend(writes.map(|(bytes, file)| format!("lost {bytes} {}", file.display())));
    let (named, others) = names.split_at(names.len().min(UNDONE_NAMED));
    if !named.is_empty() {
        let more = (!others.is_empty()).then(|| format!(", and {} more", others.len()));
        let (named, more) = (named.join(", "), more.unwrap_or_default());
        lines.push(format!("note undone: {named}{more}"));
    }
    let lines = lines.iter().map(|it| it.replace(char::is_control, "?"));
    lines.collect::<Vec<_>>().join("\n")
}

impl Server {
    fn start(setup: &Setup) -> Result<Server> {
        let triggers = Arc::new(Triggers::new(setup));
        let disks = (!setup.folders.is_empty()).then(|| Disks::mount(setup, &triggers));
        let relay = setup
            .relay_port
            .map(|port| Relay::start(port, setup.frame, &triggers));
        Ok(Server {
            disks: disks.transpose()?,
            clock: Arc::new(Clock::new()),
            relay: relay.transpose()?,
            triggers,
        })
    }

    fn answer(&self, mut client: &UnixStream) -> Result<()> {
        let request = BufReader::new(client.take(REQUEST_BYTES_MAX));
        let request: Vec<String> = serde_json::from_reader(request)?;
        let request: Vec<&str> = request.iter().map(String::as_str).collect();
        let answer = self.execute(&request).map_err(|error| format!("{error:#}"));
        Ok(client.write_all(&serde_json::to_vec(&answer)?)?)
    }

    fn execute(&self, request: &[&str]) -> Result<String> {
        match *request {
            ["add", id, rule] => self.add(id, serde_json::from_str(rule)?)?,
            ["remove", id] => return self.remove(id),
            ["wait", id, ms] => return self.triggers.wait(id, Duration::from_millis(ms.parse()?)),
            ["cut-power", unsynced, seed, ref options @ ..] => {
                let unsynced = serde_json::from_value(unsynced.into())?;
                let cut = Cut {
                    is_strict: options.contains(&"posix"),
                    keeps_names: options.contains(&"keep-names"),
                };
                let lost = self.disks()?.cut_power(cut, unsynced, seed.parse()?)?;
                return Ok(describe_losses(lost));
            }
            ["sync"] => self.disks.iter().for_each(Disks::sync),
            ["trace", pid] => self.clock.trace(pid.parse()?)?,
            ["check"] => {
                let relay = self.relay.as_ref().and_then(|relay| relay.failure.get());
                if let Some(failure) = self.clock.failure.get().or(relay) {
                    bail!("{failure}");
                }
                self.disks.iter().try_for_each(Disks::check)?;
            }
            _ => bail!("unknown request"),
        }
        Ok(String::new())
    }

    fn add(&self, id: &str, rule: Rule) -> Result<()> {
        match rule {
            Rule::Disk(rule) => {
                let hits_reads = rule.flip > 0.0 || rule.fail == Some(Call::Read);
                self.disks()?.gate.rules.add(id, rule.into());
                if hits_reads {
                    self.disks()?.drop_caches()?;
                }
            }
            Rule::Clock(rule) => self.clock.add(id, rule)?,
            Rule::Message(rule) => {
                let relay = self
                    .relay
                    .as_ref()
                    .context("unsupported: this run has no relay")?;
                relay.rules.add(id, rule);
            }
            Rule::Trigger(trigger) => {
                let is_visible = match trigger.first.source {
                    Source::Log => true,
                    Source::Call(_) | Source::MidWrite => self.disks.is_some(),
                    Source::Message => self.relay.is_some(),
                };
                ensure!(
                    is_visible,
                    "unsupported: this run cannot observe such events"
                );
                self.triggers.add(id, trigger)?;
            }
        }
        Ok(())
    }

    fn remove(&self, id: &str) -> Result<String> {
        if let Some(disks) = &self.disks
            && let Some((active, affected)) = disks.gate.rules.remove(id)
        {
            if active.rule.flip > 0.0 {
                disks.drop_caches()?;
            }
            let starts = active.last_start().map(|it| format!("\nstarts {it}"));
            return Ok(format!("affected {affected}{}", starts.unwrap_or_default()));
        }
        if let Some((_, affected)) = self.relay.as_ref().and_then(|relay| relay.rules.remove(id)) {
            return Ok(format!("affected {affected}"));
        }
        let answer = match self.triggers.remove(id) {
            Some(true) => "fired",
            Some(false) => "unfired",
            None if self.clock.remove(id) => "",
            None => "absent",
        };
        Ok(answer.into())
    }

    fn disks(&self) -> Result<&Disks> {
        self.disks
            .as_ref()
            .context("unsupported: the data is not on the injector's file system")
    }
}
