//! How a Compose file overrides another, and a service the one that it extends.

use serde_json::Value;

/// A document or a part of one, without its tags.
#[derive(Debug)]
pub(super) struct Layer {
    pub(super) value: Value,
    /// The paths of the keys that had `!reset` or `!override`. They inherit nothing.
    fresh: Vec<Vec<String>>,
}

impl Layer {
    /// A tagged value is a map whose only key is the tag.
    pub(super) fn of(mut value: Value) -> Self {
        fn untag(value: &mut Value, path: &[String], fresh: &mut Vec<Vec<String>>) {
            let Value::Object(map) = value else { return };
            map.retain(|key, value| {
                let path = [path, std::slice::from_ref(key)].concat();
                if value.get("!reset").is_some() {
                    fresh.push(path);
                    return false;
                }
                if let Some(inner) = value.get_mut("!override") {
                    *value = inner.take();
                    fresh.push(path.clone());
                }
                untag(value, &path, fresh);
                true
            });
        }
        let mut fresh = Vec::new();
        untag(&mut value, &[], &mut fresh);
        Self { value, fresh }
    }

    pub(super) fn part(&self, path: &[&str]) -> Option<Self> {
        let value = path
            .iter()
            .try_fold(&self.value, |it, key| it.get(key))?
            .clone();
        let inside = self
            .fresh
            .iter()
            .filter(|it| it.iter().take(path.len()).eq(path));
        Some(Self {
            value,
            fresh: inside.map(|it| it[path.len()..].to_vec()).collect(),
        })
    }

    /// Merges this into `base`.
    pub(super) fn cover(self, base: &mut Value) {
        for (key, parents) in self.fresh.iter().filter_map(|it| it.split_last()) {
            if let Some(Value::Object(map)) = parents
                .iter()
                .try_fold(&mut *base, |it, key| it.get_mut(key))
            {
                map.remove(key);
            }
        }
        merge("", base, self.value);
    }
}

fn merge(key: &str, base: &mut Value, new: Value) {
    match (base, new) {
        (Value::Object(base), Value::Object(new)) => {
            for (key, value) in new {
                merge(&key, base.entry(&key).or_insert(Value::Null), value);
            }
        }
        (base, new) if !base.is_object() && ["command", "entrypoint", "test"].contains(&key) => {
            *base = new;
        }
        (Value::Array(base), Value::Array(new)) => {
            extend(key, base, new);
        }
        (Value::Object(_) | Value::Array(_), Value::Null) => {}
        (base, new) => *base = new,
    }
}

fn extend(list: &str, base: &mut Vec<Value>, new: Vec<Value>) {
    for item in new {
        match base
            .iter_mut()
            .find(|it| identity(list, it) == identity(list, &item))
        {
            Some(old) => *old = item,
            None => base.push(item),
        }
    }
}

/// The items of a list, each identity at its first position.
pub(super) fn distinct(list: &str, items: Vec<Value>) -> Vec<Value> {
    let mut distinct = Vec::new();
    extend(list, &mut distinct, items);
    distinct
}

/// An item of a list replaces the inherited one with the same identity.
fn identity<'v>(list: &str, item: &'v Value) -> &'v Value {
    if list == "env_file" {
        return &item["path"];
    }
    let is_mount = ["volumes", "secrets", "configs"].contains(&list);
    item.get("target")
        .or(item.get("source"))
        .filter(|_| is_mount)
        .unwrap_or(item)
}
