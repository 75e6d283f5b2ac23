//! Reads the frames of the harness, and gives each request a thread.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, Read, Write};
use std::os::fd::AsFd;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail};
use nix::fcntl::{FcntlArg, fcntl};
use parking_lot::{Condvar, Mutex};

use super::wire::{FrameKind, HEADER_BYTES, Header, PIPE_BYTES, READY, bad_frame};
use super::{
    Effect, Exchange, Rejection, Request, commands, daemons, facts, faults, files, footprint,
    installation, layers, locks, logs, operated,
};

struct Handler {
    name: &'static str,
    effect: Effect,
    apply: fn(&str, &Exchange) -> Result<Vec<u8>>,
}

const fn handler<R: Request>() -> Handler {
    Handler {
        name: R::NAME,
        effect: R::EFFECT,
        apply: |fields, exchange| {
            let request: R = serde_json::from_str(fields).context("bad request")?;
            Ok(serde_json::to_vec(&request.apply(exchange)?)?)
        },
    }
}

const HANDLERS: &[Handler] = &[
    handler::<commands::RunCommand>(),
    handler::<daemons::AgeOfJob>(),
    handler::<daemons::AwaitEnd>(),
    handler::<daemons::AwaitExit>(),
    handler::<daemons::DaemonStatus>(),
    handler::<daemons::ForgetDaemon>(),
    handler::<daemons::ListDaemons>(),
    handler::<daemons::MeasureActivity>(),
    handler::<daemons::ReadExitOutput>(),
    handler::<daemons::RecallDaemon>(),
    handler::<daemons::RegisterDaemon>(),
    handler::<daemons::SignalDaemon>(),
    handler::<daemons::StartDaemon>(),
    handler::<daemons::WriteDaemonFile>(),
    handler::<facts::AskIncarnation>(),
    handler::<facts::Connect>(),
    handler::<facts::ExamineNode>(),
    handler::<facts::ExamineProcesses>(),
    handler::<facts::FindFirewall>(),
    handler::<facts::FindMissing>(),
    handler::<facts::InspectDisk>(),
    handler::<facts::Listen>(),
    handler::<facts::MeasureNode>(),
    handler::<facts::ReadClock>(),
    handler::<facts::SurveyAddresses>(),
    handler::<facts::SurveyClusters>(),
    handler::<facts::SurveyEquipment>(),
    handler::<facts::SurveySockets>(),
    handler::<facts::TryHost>(),
    handler::<faults::AskBoot>(),
    handler::<faults::AwaitTrigger>(),
    handler::<faults::AskRebootFailure>(),
    handler::<faults::BeginReboot>(),
    handler::<faults::CheckReboot>(),
    handler::<faults::DescribeDisks>(),
    handler::<faults::Heal>(),
    handler::<faults::HealAll>(),
    handler::<faults::Heartbeat>(),
    handler::<faults::Install>(),
    handler::<faults::NetworkTrial>(),
    handler::<faults::Require>(),
    handler::<faults::RestoreState>(),
    handler::<faults::SaveState>(),
    handler::<faults::ShapingDevices>(),
    handler::<faults::Unwatch>(),
    handler::<faults::Watch>(),
    handler::<files::ChangeFile>(),
    handler::<files::DigestFile>(),
    handler::<files::MeasureFiles>(),
    handler::<files::ReadFile>(),
    handler::<files::SyncDisks>(),
    handler::<files::WatchFolder>(),
    handler::<files::WriteFile>(),
    handler::<footprint::ChangePaths>(),
    handler::<footprint::CheckPaths>(),
    handler::<footprint::ListFootprint>(),
    handler::<footprint::RemoveFootprint>(),
    handler::<layers::CheckInjector>(),
    handler::<layers::StartInjector>(),
    handler::<layers::StopInjector>(),
    handler::<layers::SyncInjector>(),
    handler::<locks::HoldLock>(),
    handler::<logs::FindMemoryKills>(),
    handler::<logs::SearchLog>(),
    handler::<logs::InspectLog>(),
    handler::<operated::AppendHistory>(),
    handler::<operated::BringBack>(),
    handler::<operated::CreateAccount>(),
    handler::<operated::FindDisplaced>(),
    handler::<operated::FindUsers>(),
    handler::<operated::MarkOperated>(),
    handler::<operated::MarkTested>(),
    handler::<operated::SetRecord>(),
    handler::<operated::SetUnit>(),
];

/// The requests that have no reply yet, by their numbers.
#[derive(Default)]
struct Pending {
    requests: Mutex<BTreeMap<u64, (Exchange, Effect)>>,
    answered: Condvar,
}

/// Serves until stdin ends. `upload` is the temporary file from which the agent was started.
pub(crate) fn serve(upload: Option<&str>) -> Result<()> {
    if let Some(file) = upload {
        installation::begin_without_file(file)?;
    }
    super::host::leave_login_folder()?;
    let mut output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    output.write_all(READY.as_bytes())?;
    let pending = Arc::new(Pending::default());
    let read = read_frames(&Arc::new(Mutex::new(output)), &pending);
    let mut requests = pending.requests.lock();
    requests
        .values()
        .for_each(|(exchange, _)| exchange.cancel());
    // A change that has begun is finished.
    pending.answered.wait_while(&mut requests, |all| {
        all.values().any(|it| it.1 != Effect::None)
    });
    read
}

fn read_frames(output: &Arc<Mutex<File>>, pending: &Arc<Pending>) -> Result<()> {
    let (mut input, mut last) = (io::stdin().lock(), 0);
    // Fails if the input is a socket.
    let _ = fcntl(&input, FcntlArg::F_SETPIPE_SZ(PIPE_BYTES));
    while !input.fill_buf()?.is_empty() {
        let cut = |_| bad_frame("it was cut short");
        let mut header = [0; HEADER_BYTES];
        input.read_exact(&mut header).map_err(cut)?;
        let Header {
            kind,
            number,
            length,
        } = Header::parse(header)?;
        let mut payload = vec![0; length];
        input.read_exact(&mut payload).map_err(cut)?;
        let exchange = pending.requests.lock().get(&number).map(|it| it.0.clone());
        match (kind, exchange) {
            (FrameKind::Request, _) if number > last => {
                last = number;
                begin(number, &payload, Exchange::new(number, output), pending)?;
            }
            (FrameKind::Request, _) => bail!(bad_frame(&format!(
                "request {number} follows request {last}"
            ))),
            (FrameKind::Ping, _) => Exchange::new(number, output).send(FrameKind::Reply, &[])?,
            (FrameKind::Input, Some(exchange)) => exchange.deliver(payload)?,
            (FrameKind::Cancel, Some(exchange)) => exchange.cancel(),
            // It has crossed the reply.
            (FrameKind::Input | FrameKind::Cancel, None) => {}
            _ => bail!(bad_frame(&format!("only an agent sends {kind:?}"))),
        }
    }
    Ok(())
}

fn begin(number: u64, payload: &[u8], exchange: Exchange, pending: &Arc<Pending>) -> Result<()> {
    let text = str::from_utf8(payload).map_err(|_| bad_frame("a request is not UTF-8"))?;
    let (name, fields) = text.split_once(' ').unwrap_or((text, ""));
    let Some(handler) = HANDLERS.iter().find(|it| it.name == name) else {
        bail!(bad_frame(&format!("unknown request `{name:.40}`")));
    };
    pending
        .requests
        .lock()
        .insert(number, (exchange.clone(), handler.effect));
    let (own, fields) = (Arc::clone(pending), fields.to_owned());
    let started = std::thread::Builder::new().spawn(move || {
        let applied = catch_unwind(AssertUnwindSafe(|| (handler.apply)(&fields, &exchange)));
        answer(
            &exchange,
            applied.unwrap_or_else(|_| Err(anyhow!("the agent panicked"))),
        );
        own.requests.lock().remove(&number);
        own.answered.notify_all();
    });
    if let Err(error) = started {
        let (exchange, _) = pending
            .requests
            .lock()
            .remove(&number)
            .expect("it was just inserted");
        answer(&exchange, Err(error).context("cannot start a thread"));
    }
    Ok(())
}

fn answer(exchange: &Exchange, reply: Result<Vec<u8>>) {
    if let Err(error) = reply.and_then(|reply| Ok(exchange.send(FrameKind::Reply, &reply)?)) {
        let rejection = error
            .downcast_ref()
            .cloned()
            .unwrap_or_else(|| Rejection::Failed(format!("{error:#}")));
        // Fails if nobody waits for it.
        let _ = exchange.send(
            FrameKind::Rejection,
            &serde_json::to_vec(&rejection).expect("it is plain data"),
        );
    }
    exchange.cancel();
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_request_has_a_name_of_its_own() {
        let names: std::collections::BTreeSet<_> =
            super::HANDLERS.iter().map(|it| it.name).collect();
        assert_eq!(names.len(), super::HANDLERS.len());
    }
}
