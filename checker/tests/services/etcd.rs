//! Puts and ranges of single keys, as etcd's robustness tests record them. A wrong range is stale.

use std::collections::BTreeMap;

use rand::RngExt;

use super::simulation::{Context, Request, list};

#[derive(Default)]
pub(super) struct Store {
    puts: u64,
    /// By key: the revision and the value of each put.
    versions: BTreeMap<usize, Vec<(u64, u64)>>,
}

impl Store {
    fn revision(&self) -> u64 {
        self.puts + 1
    }
}

pub(super) fn store(_: &mut Store, context: &mut Context) -> Request<Store> {
    let key = context.rng.random_range(0..context.plan.keys);
    if context.rng.random() {
        put(key, context.fresh())
    } else {
        range(key)
    }
}

fn put(key: usize, value: u64) -> Request<Store> {
    let put = format!(r#"{{"Key":"k{key}","Value":{{"Value":"{value}"}}}}"#);
    let steps = format!(r#"[{{"Type":"put-operation","Put":{put}}}]"#);
    let request = format!(r#"{{"Type":"txn","Txn":{{"OperationsOnSuccess":{steps}}}}}"#);
    Request::new("etcd-txn", request, move |store: &mut Store, _| {
        store.puts += 1;
        let revision = store.revision();
        store
            .versions
            .entry(key)
            .or_default()
            .push((revision, value));
        Ok(format!(
            r#"{{"Txn":{{"Results":[{{}}]}},"Revision":{revision}}}"#
        ))
    })
}

fn range(key: usize) -> Request<Store> {
    let request = format!(r#"{{"Type":"range","Range":{{"Start":"k{key}"}}}}"#);
    Request::new("etcd-range", request, move |store: &mut Store, context| {
        let found = context.latest(store.versions.entry(key).or_default());
        let count = usize::from(found.is_some());
        let records = list(found.map(|(revision, value)| {
            format!(r#"{{"Key":"k{key}","Value":{{"Value":"{value}"}},"ModRevision":{revision}}}"#)
        }));
        let revision = store.revision();
        Ok(format!(
            r#"{{"Range":{{"KVs":{records},"Count":{count}}},"Revision":{revision}}}"#
        ))
    })
}
