//! Spreads the leaders of all groups over the voters.

use std::collections::BTreeMap;

use ordeal_store::exit::UsageError;
use serde::Serialize;

use crate::Operator;
use crate::job::Job;
use crate::plan::Wish;

#[derive(Debug, Serialize)]
pub struct Rebalanced {
    pub moves: Vec<Move>,
    /// The number of groups that each node leads afterwards.
    pub led: BTreeMap<String, usize>,
    dry_run: bool,
}

#[derive(Debug, Serialize)]
pub struct Move {
    group: usize,
    from: String,
    to: String,
}

impl Rebalanced {
    pub fn wish(&self) -> Wish {
        Wish::Leaders(
            self.moves
                .iter()
                .map(|it| (it.group, it.to.clone()))
                .collect(),
        )
    }
}

impl Job<'_> {
    /// Chooses moves of leadership from the nodes that lead most groups to those that lead fewest.
    pub async fn balance(&self) -> anyhow::Result<Rebalanced> {
        let site = self.operator.site;
        if !site.system.parameters.contains_key("group") {
            let system = &site.system.definition.name;
            let why = format!("the system `{system}` does not support `rebalance`");
            return Err(UsageError(why).into());
        }
        let mut groups = Vec::new();
        let mut led: BTreeMap<String, usize> = BTreeMap::new();
        loop {
            let seen = Operator::new(site, site.group(groups.len() as u64)?)?
                .observe()
                .await;
            let (Some(now), leader) = (seen.configuration, seen.leader) else {
                break;
            };
            for voter in &now.voters {
                *led.entry(voter.clone()).or_default() +=
                    usize::from(leader.as_ref() == Some(voter));
            }
            groups.push((now, leader));
        }
        anyhow::ensure!(
            !groups.is_empty(),
            "no node reports its members; run `ordeal cluster status`"
        );
        let mut moves = Vec::new();
        for (number, (now, leader)) in groups.iter().enumerate() {
            let successors = now
                .voters
                .intersection(&now.reachable)
                .filter(|it| !now.wiped.contains(*it));
            let successor = successors.min_by_key(|successor| led[*successor]);
            let (Some(leader), Some(successor)) = (leader, successor) else {
                continue;
            };
            if led
                .get(leader)
                .is_none_or(|count| led[successor] + 1 >= *count)
            {
                continue;
            }
            self.log(
                "leader",
                &format!("{leader} → {successor} in group {number}"),
            );
            moves.push(Move {
                group: number,
                from: leader.clone(),
                to: successor.clone(),
            });
            *led.entry(leader.clone()).or_default() -= 1;
            *led.entry(successor.clone()).or_default() += 1;
        }
        Ok(Rebalanced {
            moves,
            led,
            dry_run: self.dry_run,
        })
    }
}
