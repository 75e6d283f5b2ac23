//! What a hunt changes in the plans of all its stages.

use std::collections::BTreeSet;

use anyhow::Result;
use ordeal_playbook::{Availability, While};
use ordeal_runner::Plan;
use ordeal_store::verdict::Gap;
use ordeal_system::workload::{Kind, Load};

/// Demands the availability that the system file promises, unless the plan has a demand of its own.
pub(super) fn demand_availability(plan: &mut Plan) -> Result<()> {
    let promises = &plan.system.definition.promises;
    let Some(within) = promises.available_within else {
        return Ok(());
    };
    if plan.loaded.playbook.expect.available.is_some() || !plan.has_writers() {
        return Ok(());
    }

    let fails_over = promises.fails_over != Some(false);
    plan.loaded.playbook.expect.available = Some(Availability {
        within,
        despite: Vec::new(),
        during: Some(if fails_over {
            While::Majority
        } else {
            While::All
        }),
        hold_faults: fails_over,
    });
    plan.loaded = plan.loaded.clone().written_again()?;
    Ok(())
}

/// Leaves out the workloads that fail without faults, because they would make every run invalid. Returns a gap for each.
///
/// If no other workload of the plan writes, one of `spare` takes their place. If there is none, the plan stays as it is, since it can
/// still find crashes.
pub(super) fn leave_out_workloads(
    plan: &mut Plan,
    failing: &BTreeSet<String>,
    spare: &[Load],
) -> Result<Vec<Gap>> {
    let is_sound = |load: &Load| !failing.contains(load.kind.name());
    let all = plan.loaded.playbook.workloads.iter().cloned();
    let (mut kept, left_out): (Vec<Load>, Vec<Load>) = all.partition(is_sound);
    let Some(first) = left_out.first() else {
        return Ok(Vec::new());
    };

    let writes = |load: &Load| load.kind.writes(load);
    if !kept.iter().any(writes) {
        // A compaction among the plan's faults may end a watch.
        let fits = |load: &&Load| is_sound(load) && writes(load) && load.kind != Kind::WATCH;
        let Some(other) = spare.iter().find(fits) else {
            return Ok(Vec::new());
        };
        kept.push(Load {
            rate: first.rate.or(other.rate),
            ..other.clone()
        });
    }

    plan.loaded.playbook.workloads = kept;
    // Goals can name the operations of a workload.
    plan.loaded.playbook.expect = plan.loaded.playbook.expect.without_coverage();
    plan.loaded = plan.loaded.clone().written_again()?;
    let gaps = left_out.iter().map(|load| {
        let workload = format!("the workload {}", load.kind.name());
        Gap::left_out(&workload, None, "it fails without faults".into())
    });
    Ok(gaps.collect())
}
