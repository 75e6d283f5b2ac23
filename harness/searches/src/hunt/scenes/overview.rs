//! What the summary and the page of a hunt say about its scenes.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::Scenes;
use super::staging::{Rehearsal, Staging};
use super::strikes::KINDS;
use crate::hunt::stage::Row;

impl Scenes {
    /// The stagings of each scene.
    fn by_name(&self) -> impl Iterator<Item = &[Staging]> {
        self.all.chunk_by(|one, next| one.name == next.name)
    }

    pub(in super::super) fn rows(&self) -> impl Iterator<Item = Row> {
        self.by_name().map(|all| {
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
                match sum(|it| usize::from(it.rehearsal != Rehearsal::Done && !it.ways.is_empty()))
                {
                    0 => None,
                    _ if first.rehearsal != Rehearsal::Done => Some("not rehearsed yet".into()),
                    more => Some(format!(
                        "{more} of {} settings not rehearsed yet",
                        all.len()
                    )),
                }
            };
            Row {
                name: format!("scene {}", first.name),
                unit: "strikes",
                made: sum(|it| it.made.iter().sum()),
                possible: sum(|it| it.possible.iter().sum()),
                missed: sum(|it| it.missed),
                seconds_left: Some(sum(|it| it.seconds_left() as usize) as u64),
                note,
            }
        })
    }

    /// For each scene that has come about, the strikes of each kind that were made, and all.
    pub(in super::super) fn grid(&self) -> Vec<Value> {
        let rows = self.by_name().zip(self.rows()).map(|(all, row)| {
            let cell = |kind: usize| {
                all.iter().fold((0, 0), |sum, it| {
                    (sum.0 + it.made[kind], sum.1 + it.possible[kind])
                })
            };
            let cells: Option<Vec<_>> =
                (all[0].rehearsal == Rehearsal::Done).then(|| (0..KINDS.len()).map(cell).collect());
            json!({"scene": all[0].name, "cells": cells, "note": row.note})
        });
        rows.collect()
    }

    /// What would enable the scenes that are left out. That which enables the most comes first.
    pub(in super::super) fn suggestions(&self) -> Vec<String> {
        let omissions = self.omissions().into_iter();
        omissions
            .map(|(scenes, need)| format!("{scenes}: {need}"))
            .collect()
    }

    /// The same, as pairs of some scenes and their need.
    pub(in super::super) fn omissions(&self) -> Vec<(String, String)> {
        let mut by_need: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for first in self
            .by_name()
            .map(|it| &it[0])
            .filter(|it| it.ways.is_empty())
        {
            let need = first.scene.needs.as_ref().map(|it| format!("needs {it}"));
            if let Some(need) = need.or_else(|| first.obstacle.clone()) {
                by_need.entry(need).or_default().push(&first.name);
            }
        }
        let mut all = Vec::from_iter(by_need);
        all.sort_by_key(|it| Reverse(it.1.len()));
        all.into_iter()
            .map(|(need, names)| {
                let noun = if names.len() == 1 { "scene" } else { "scenes" };
                (format!("{noun} {}", names.join(", ")), need)
            })
            .collect()
    }
}
