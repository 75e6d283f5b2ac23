//! Finds the members that strangers can use.

use ordeal_control::cluster::Kind;

use super::{Health, HealthState};
use crate::Operator;
use crate::plan::Snapshot;
use crate::record::Protection;

impl Operator<'_> {
    pub(super) fn check_protection(&self, seen: &Snapshot) -> Health {
        let mut health = Health::default();
        let must_be_closed = match self.site.recipe.protection {
            Protection::Closed { .. } => true,
            Protection::Unstated => self.cluster.kind != Kind::Lab,
            Protection::Insecure => false,
        };
        if !must_be_closed || !self.site.is_operated() {
            return health;
        }

        let open = seen
            .nodes(|node, host| seen.may_be_member(node) && !host.is_foreign && self.is_open(node));
        let mut facts = Vec::new();
        if !open.is_empty() {
            facts.push(format!(
                "there is no TLS or no admin token on {}",
                open.join(", ")
            ));
        }
        if self.site.accepts_tests() {
            facts.push("the members accept the certificates of test runs".into());
        }
        if !facts.is_empty() {
            let problem = format!(
                "the cluster is open: {}; `ordeal cluster secure` closes it",
                facts.join(", and ")
            );
            health.report(HealthState::Degraded, problem);
        }
        health
    }
}
