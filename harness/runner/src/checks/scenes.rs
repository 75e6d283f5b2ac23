//! Whether a scene has come about.

use ordeal_playbook::Cue;
use ordeal_playbook::scenes::{Staged, Way, standard_signs};
use ordeal_store::RunFolder;
use ordeal_store::logs::RunLogs;
use ordeal_store::record::RunRecord;
use ordeal_store::verdict::{Coverage, FaultRecord, GoalKind};
use regex_lite::Regex;

use crate::Plan;

/// The time at which the steps of a way began, or the reason why they did not.
pub fn beginning(way: &Way, turns: &[FaultRecord]) -> Result<i64, String> {
    let held_ns = |turn: &FaultRecord| turn.settled.as_ref().map_or(0, |it| it.lasts_ns);
    for (at, entry) in way.entries.iter().enumerate() {
        let turn = turns.get(at).ok_or("its run has failed")?;
        if !turn.may_have_acted() || (at == way.anchor && !turn.is_effective()) {
            return Err(format!(
                "its `{}` had no effect ({})",
                turn.kind,
                turn.description()
            ));
        } else if let Some((until, limit)) = entry.when.until.as_ref().zip(entry.when.lasts)
            && u128::from(held_ns(turn)) >= limit.mean.0.as_nanos()
        {
            return Err(format!(
                "its `{}` did not lead to {until} within {}",
                turn.kind, limit.mean
            ));
        }
    }
    let anchor = &turns[way.anchor];
    Ok((anchor.start_ns
        + if way.cue == Cue::BeforeHeal {
            held_ns(anchor)
        } else {
            0
        })
    .cast_signed())
}

/// The node that had a part when the steps of a way began.
pub fn node_of<'a>(part: &'a str, way: &Way, turns: &'a [FaultRecord]) -> &'a str {
    let mut earlier = turns.iter().take(way.anchor + 1).rev();
    let nodes = earlier.find_map(|it| it.parts.get(part));
    nodes.map_or(part, |nodes| &nodes[0])
}

/// A goal for each scene of the playbook. An experiment has none, because it changes the faults.
pub fn goals(
    plan: &Plan,
    folder: &RunFolder,
    record: &RunRecord,
    faults: &[FaultRecord],
) -> Vec<Coverage> {
    let logs = RunLogs::new(folder.path(), record);
    let scenes = plan.scenes.iter().filter(|_| plan.purpose.is_none());
    let goals = scenes.map(|staged| {
        let name = format!("the scene {}", staged.name);
        match occurred(plan, staged, logs, faults) {
            Ok(()) => Coverage::at_least(GoalKind::Scene, name, 1, 1),
            Err(why) => Coverage::at_least(GoalKind::Scene, format!("{name} ({why})"), 1, 0),
        }
    });
    goals.collect()
}

fn occurred(
    plan: &Plan,
    staged: &Staged,
    logs: RunLogs<'_>,
    faults: &[FaultRecord],
) -> Result<(), String> {
    let entries = (staged.first..).take(staged.way.entries.len());
    let turns: Vec<FaultRecord> = entries
        .map_while(|entry| faults.iter().find(|it| it.entry == Some(entry)).cloned())
        .collect();
    let began_ns = beginning(&staged.way, &turns)?;
    let Some(situation) = &staged.scene.shows else {
        return Ok(());
    };
    let mut signs = standard_signs();
    signs.extend(plan.system.definition.promises.situations.clone());
    let sign = signs.get(situation).and_then(|it| Regex::new(it).ok());
    let part = &staged.scene.parts[0];
    let node = node_of(part, &staged.way, &turns);
    let lines = logs.since(node, began_ns.unsigned_abs());
    if sign.is_some_and(|sign| lines.iter().any(|it| sign.is_match(it))) {
        return Ok(());
    }
    Err(format!(
        "{node} did not log `{situation}`; set the system's parameters so that it happens sooner, \
         or give its log line in `promises.situations`"
    ))
}

#[cfg(test)]
mod tests {
    use ordeal_store::verdict::TurnOutcome;

    use super::*;

    #[test]
    fn the_steps_are_those_of_the_node_that_was_chosen_last() {
        let plan = Plan::read("standard".as_ref(), &[].into(), Some(1)).unwrap();
        let all = ordeal_playbook::scenes::all(&plan.system).unwrap();
        let way = &all["deposed-unaware"].1[0];
        let mut leaders = ["n1", "n2"].into_iter();
        let turns = way.entries.iter().map(|entry| {
            let mut turn = FaultRecord::example("pause: one", &[], 0..1, TurnOutcome::Effective);
            if entry.when.recast {
                let leader = leaders.next().unwrap().into();
                turn.parts.insert("the-leader".into(), vec![leader]);
            }
            turn
        });
        let turns: Vec<FaultRecord> = turns.collect();
        assert_eq!(node_of("the-leader", way, &turns), "n2");
    }
}
