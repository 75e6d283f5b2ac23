//! The log on the hosts of who changed what and when.
//!
//! A command appends one line of JSON before its first step, and one at its end.

use std::collections::BTreeMap;
use std::time::SystemTime;

use futures::future::join_all;
use ordeal_agent::requests::files::Extent;
use ordeal_agent::requests::operated::AppendHistory;
use ordeal_control::lock::Holder;
use ordeal_control::{Control, secrets};
use serde::{Deserialize, Serialize};

use crate::record::FOLDER;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Change {
    /// The start, by the clock of the operator's machine.
    pub time: String,
    pub user: String,
    pub machine: String,
    pub command: String,
    /// The steps that were completed.
    pub steps: Vec<String>,
    /// `done`, or the start of an error. None while the command runs, and if it was interrupted.
    pub outcome: Option<String>,
}

impl Change {
    pub fn begin() -> Self {
        let holder = Holder::this_command();
        Self {
            time: humantime::format_rfc3339_millis(SystemTime::now()).to_string(),
            user: std::env::var("SUDO_USER").unwrap_or(holder.user),
            machine: holder.host,
            command: holder.command,
            steps: Vec::new(),
            outcome: None,
        }
    }

    /// Only to hosts on which Ordeal has deployed something.
    pub async fn append(&self, control: &Control) {
        self.append_on_hosts(false, control).await;
    }

    /// A full disk must not keep an operator from acting, so a failure is only a warning.
    async fn append_on_hosts(&self, only_continues: bool, control: &Control) {
        let line = serde_json::to_string(self).expect("a change is plain data");
        let line = secrets::mask(&line);
        let calls = control.sessions().map(|it| {
            it.ask(AppendHistory {
                line: line.to_string(),
                only_continues,
            })
        });
        for error in join_all(calls).await.into_iter().filter_map(Result::err) {
            tracing::warn!("cannot write the cluster's history: {error}");
        }
    }
}

/// Records that this command takes hosts for its test runs.
pub async fn note_tests(control: &Control) {
    let change = Change {
        steps: vec!["take the hosts for test runs".into()],
        outcome: Some("done".into()),
        ..Change::begin()
    };
    // Other hosts have never been operated.
    change.append_on_hosts(true, control).await;
}

/// The latest changes that any host knows, oldest first.
pub async fn read(control: &Control, count: u32) -> anyhow::Result<Vec<Change>> {
    anyhow::ensure!(
        control.sessions().next().is_some(),
        "SSH reaches no host; run `ordeal doctor`"
    );
    let file = format!("{FOLDER}/history.jsonl");
    let calls = control
        .sessions()
        .map(|it| it.read_file(&file, Extent::LastLines(2 * count as usize)));
    let mut all = Vec::new();
    for output in join_all(calls).await {
        all.extend(
            output?
                .unwrap_or_default()
                .lines()
                .flat_map(serde_json::from_str::<Change>),
        );
    }
    all.sort_by_key(|change| change.outcome.is_some());
    let latest: BTreeMap<_, _> = all
        .into_iter()
        .map(|mut it| {
            // Earlier releases stored the secrets that were not declared.
            it.command = secrets::mask_arguments(it.command.split(' '));
            (
                (it.time.clone(), it.machine.clone(), it.command.clone()),
                it,
            )
        })
        .collect();
    let skipped = latest.len().saturating_sub(count as usize);
    Ok(latest.into_values().skip(skipped).collect())
}
