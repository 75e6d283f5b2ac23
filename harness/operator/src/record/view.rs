//! The record as `ordeal cluster record` shows it. It leaves out secret parameters, the key of the certificate authority, and the admin token.

use std::path::PathBuf;

use anyhow::ensure;
use ordeal_control::secrets;
use serde::Serialize;

use crate::Operator;
use crate::record::Parameters;

#[derive(Debug, Serialize)]
pub struct RecordView {
    pub system: String,
    /// The system file on the machine that has deployed or configured the cluster.
    pub file: PathBuf,
    /// Its text, merged with the files that it extends.
    pub text: String,
    pub lineage: Option<String>,
    pub protection: &'static str,
    pub nodes: Vec<NodeView>,
}

#[derive(Debug, Serialize)]
pub struct NodeView {
    pub node: String,
    pub id: u64,
    pub is_member: bool,
    /// Those that were set with `--set`.
    pub parameters: Parameters,
    /// True if it was set up with another system file than the cluster's.
    pub has_other_file: bool,
}

impl Operator<'_> {
    pub fn record_view(&self) -> anyhow::Result<RecordView> {
        let (site, record) = (self.site, self.site.record.borrow());
        ensure!(
            site.is_operated() && !record.system.is_assumed,
            "the hosts have no record of their system file; `ordeal cluster configure --system FILE` gives a running cluster one"
        );
        let nodes = site.recorded().into_iter().map(|node| {
            let entry = site.identity(&node).entry;
            let mut parameters = record.system.parameters.clone();
            parameters.extend(entry.parameters);
            secrets::mask_parameters(&mut parameters);
            NodeView {
                node,
                id: entry.id,
                is_member: entry.is_member,
                parameters,
                has_other_file: entry.system.is_some(),
            }
        });
        Ok(RecordView {
            system: record.system.name.clone(),
            file: record.system.file.clone(),
            text: secrets::mask_yaml(&record.system.text),
            lineage: record.lineage.clone(),
            protection: record.protection.name(),
            nodes: nodes.collect(),
        })
    }
}
