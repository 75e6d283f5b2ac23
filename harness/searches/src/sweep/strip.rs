//! The calls and the answers around a crash, in their order.

use ordeal_agent::Source;
use ordeal_agent::crash::{Cut, Effect};
use ordeal_checker::history::Type;
use serde::Serialize;

use super::points::{Model, Point};
use crate::timeline::Timeline;

/// The number of calls that are shown before the crash, and after it.
const SHOWN: (usize, usize) = (10, 3);

#[derive(Debug, Serialize)]
pub(super) struct Cell {
    pub(super) node: String,
    pub(super) text: String,
    pub(super) mark: Mark,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Mark {
    /// A change that would outlast a power cut on ext4.
    Synced,
    Unsynced,
    /// A change that the crash has undone.
    Lost,
    Sync,
    /// An operation that the client has sent.
    Sent,
    Acknowledged,
    /// The call at which the fault strikes.
    Fault,
    /// A call that would have followed.
    Next,
}

pub(super) fn around(timeline: &Timeline, point: &Point) -> Vec<Cell> {
    let node = timeline.steps[point.step].node;
    let (recording, changes) = (
        &timeline.recordings[node],
        timeline.steps[point.step].change,
    );
    let on_ext4 = recording.survival(Some(Cut {
        is_strict: false,
        keeps_names: false,
    }));
    let in_state = recording.survival(point.cut());
    let is_own = |step: &usize| timeline.steps[*step].node == node;
    let mut steps: Vec<usize> = (0..point.step).rev().filter(is_own).take(SHOWN.0).collect();
    steps.reverse();
    steps.extend(
        (point.step..timeline.steps.len())
            .filter(is_own)
            .take(1 + SHOWN.1),
    );
    let (mut cells, mut shown) = (
        Vec::new(),
        timeline.lines_before(steps[0]).saturating_sub(1),
    );
    for step in steps.into_iter().filter(|_| point.model != Model::Damage) {
        let before = timeline.lines_before(step.min(point.step));
        for op in timeline.lines.get(shown..before).into_iter().flatten() {
            let mark = match op.type_ {
                Type::Invoke => Mark::Sent,
                Type::Ok => Mark::Acknowledged,
                _ => continue,
            };
            let (key, value) = (op.key.as_str().unwrap_or_default(), op.value.to_string());
            let value = if op.value.is_null() { "" } else { &value };
            let text = format!("{} {key} {value:.60}", timeline.operation(op));
            let node = op.node.clone().unwrap_or_default();
            cells.push(Cell {
                node,
                text: text.trim_end().to_owned(),
                mark,
            });
        }
        shown = before;
        let (change, effect) = (timeline.steps[step].change, &timeline.change(step).effect);
        let mark = match effect {
            _ if step == point.step => Mark::Fault,
            _ if step > point.step => Mark::Next,
            Effect::Sync { .. } => Mark::Sync,
            _ if !in_state.keeps(change, changes) => Mark::Lost,
            _ if on_ext4.keeps(change, changes) => Mark::Synced,
            _ => Mark::Unsynced,
        };
        let details = match effect {
            Effect::Write { bytes, .. } => {
                format!(", {} bytes at {}", bytes.end - bytes.start, bytes.start)
            }
            Effect::Allocate { allocation, .. } => format!(", fallocate of {:?}", allocation.bytes),
            Effect::Resize { length, .. } => format!(", to a size of {length}"),
            _ => String::new(),
        };
        let (call, paths) = (
            Source::Call(timeline.steps[step].call),
            timeline.paths(step).join(" to "),
        );
        let text = format!("{call} {paths}{details}");
        cells.push(Cell {
            node: timeline.nodes[node].clone(),
            text,
            mark,
        });
    }
    cells
}
