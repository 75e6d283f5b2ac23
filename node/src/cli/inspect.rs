//! `ordeal-node inspect`: prints the contents of a data directory.

use std::fmt::Write as _;
use std::path::Path;
use std::process::ExitCode;

use raft::{Configuration, Restored};
use serde_json::{Value, json};

use crate::encoding::GroupId;
use crate::storage::{self, Inspection, log_end};

/// Exits with an error if a node could not start from the directory.
pub(crate) fn run(dir: &Path, records: bool, json: bool) -> anyhow::Result<ExitCode> {
    let found = storage::inspect(dir, |position, group, record| {
        if records {
            println!(
                "segment {} offset {} batch {} group {group} {record:?}",
                position.segment, position.offset, position.batch
            );
        }
    })?;
    if json {
        println!("{:#}", to_json(&found));
    } else {
        print_text(&found);
    }
    Ok(if found.is_valid() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

fn to_json(found: &Inspection) -> Value {
    let identity = found.identity.as_ref().map(|identity| {
        json!({
            "node": identity.node,
            "cluster": identity.cluster,
            "incarnation": format!("{:016x}", identity.incarnation),
            "lineage": identity.lineage.map(|lineage| lineage.to_string()),
        })
    });
    let snapshots = found.snapshots.iter();
    let errors = snapshots.filter_map(|snapshot| snapshot.verified.as_ref().err());
    let errors = errors.chain(found.log.as_ref().err());
    let groups = found.log.iter().flat_map(|(groups, _)| groups);
    let groups = groups.map(|(group, restored)| {
        let configuration = restored.configuration().map(|(index, members)| {
            json!({
                "index": index,
                "voters": members.voters,
                "outgoing": members.outgoing,
                "learners": members.learners,
                "joining": members.joining,
            })
        });
        let end = log_end(restored);
        json!({
            "group": group,
            "term": restored.hard_state.term,
            "vote": restored.hard_state.vote,
            "snapshot_index": restored.snapshot.as_ref().map_or(0, |meta| meta.index),
            "last_index": end.index,
            "last_term": end.term,
            "wiped": restored.wiped,
            "configuration": configuration,
        })
    });
    json!({
        "identity": identity,
        "damage": errors.map(ToString::to_string).collect::<Vec<_>>(),
        "groups": groups.collect::<Vec<_>>(),
    })
}

fn print_text(found: &Inspection) {
    match &found.identity {
        Some(identity) => println!(
            "node {} of cluster {:?}, incarnation {:016x}, lineage {}",
            identity.node,
            identity.cluster,
            identity.incarnation,
            identity
                .lineage
                .map_or("none".into(), |lineage| lineage.to_string())
        ),
        None => println!("no identity: the directory is new, or not a node's"),
    }
    for segment in &found.segments {
        println!(
            "segment {} format {} bytes {}",
            segment.path.display(),
            segment.format_version,
            segment.len
        );
    }
    for snapshot in &found.snapshots {
        match &snapshot.verified {
            Ok((group, meta)) => println!(
                "snapshot {} group {group} index {} term {}, checksums valid, {}",
                snapshot.path.display(),
                meta.index,
                meta.term,
                describe(&meta.configuration)
            ),
            Err(error) => println!("snapshot {} DAMAGED: {error}", snapshot.path.display()),
        }
    }
    match &found.log {
        Err(error) => println!("log DAMAGED: {error}"),
        Ok((groups, report)) => {
            println!(
                "log records {} bytes {}, checksums valid, {}",
                report.records,
                report.bytes,
                if report.closed {
                    "closed cleanly"
                } else {
                    "not closed: the node crashed or is running"
                }
            );
            if let Some(torn) = &report.torn {
                println!(
                    "log has an incomplete write at {} offset {}; the next start removes it",
                    torn.path.display(),
                    torn.offset
                );
            }
            for (group, restored) in groups {
                print_group(*group, restored);
            }
        }
    }
}

fn print_group(group: GroupId, restored: &Restored) {
    let (first, last) = (restored.entries.first(), restored.entries.last());
    let vote = restored.hard_state.vote;
    println!(
        "group {group} term {} vote {} snapshot {} entries {}..={} last term {}{}",
        restored.hard_state.term,
        vote.map_or("none".into(), |vote| vote.to_string()),
        restored.snapshot.as_ref().map_or(0, |meta| meta.index),
        first.map_or(0, |entry| entry.index),
        last.map_or(0, |entry| entry.index),
        last.map_or(0, |entry| entry.term),
        if restored.wiped {
            ", disk lost: no vote until readmitted"
        } else {
            ""
        },
    );
    match restored.configuration() {
        Some((index, configuration)) => println!(
            "group {group} configuration at {index}: {}",
            describe(configuration)
        ),
        None => println!("group {group} has no configuration"),
    }
}

fn describe(configuration: &Configuration) -> String {
    let mut text = format!("voters {:?}", configuration.voters);
    for (name, ids) in [
        ("outgoing", &configuration.outgoing),
        ("learners", &configuration.learners),
        ("joining", &configuration.joining),
    ] {
        if !ids.is_empty() {
            let _ = write!(text, " {name} {ids:?}");
        }
    }
    text
}
