//! The keys of a service that become options of `docker create` or `podman create`.

use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use super::variables::Variables;

/// Keys with a value or a list of values, and their options.
const VALUES: [(&str, &str); 23] = [
    ("cap_add", "cap-add"),
    ("cap_drop", "cap-drop"),
    ("cpu_period", "cpu-period"),
    ("cpu_quota", "cpu-quota"),
    ("cpu_shares", "cpu-shares"),
    ("cpus", "cpus"),
    ("cpuset", "cpuset-cpus"),
    ("group_add", "group-add"),
    ("init", "init"),
    ("mem_limit", "memory"),
    ("mem_reservation", "memory-reservation"),
    ("memswap_limit", "memory-swap"),
    ("oom_score_adj", "oom-score-adj"),
    ("pids_limit", "pids-limit"),
    ("platform", "platform"),
    ("privileged", "privileged"),
    ("read_only", "read-only"),
    ("security_opt", "security-opt"),
    ("shm_size", "shm-size"),
    ("stop_signal", "stop-signal"),
    ("tmpfs", "tmpfs"),
    ("user", "user"),
    ("working_dir", "workdir"),
];

/// The same for the container that holds the network.
const NETWORK_VALUES: [(&str, &str); 5] = [
    ("dns", "dns"),
    ("dns_opt", "dns-option"),
    ("dns_search", "dns-search"),
    ("hostname", "hostname"),
    ("mac_address", "mac-address"),
];

/// Keys that a copy of a service does without. With ports or labels, it would take traffic from the user's stack.
const LEFT_OUT: [&str; 10] = [
    "annotations",
    "attach",
    "develop",
    "expose",
    "labels",
    "logging",
    "ports",
    "stdin_open",
    "stop_grace_period",
    "tty",
];

/// The keys of a map that have not been used yet.
#[derive(Debug)]
pub(super) struct Keys(pub(super) Map<String, Value>);

/// What the paths and the variables of a Compose file refer to.
#[derive(Debug)]
pub(super) struct Surroundings {
    pub(super) folder: PathBuf,
    pub(super) variables: Variables,
}

/// How to create the container of a service, apart from its mounts and networks.
#[derive(Clone, Debug, Default)]
pub(super) struct Options {
    pub(super) own: Vec<String>,
    /// Those of the container that holds the network.
    pub(super) network: Vec<String>,
    /// The arguments after the image.
    pub(super) command: Vec<String>,
}

/// A single value as text. Empty for anything else.
pub(super) fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        _ => String::new(),
    }
}

/// The items of a list, or a single item.
pub(super) fn items(value: Value) -> Vec<Value> {
    match value {
        Value::Null => Vec::new(),
        Value::Array(items) => items,
        one => vec![one],
    }
}

/// The entries of a map, or of a list with items such as `NAME=VALUE` and `NAME`.
pub(super) fn entries(value: Value) -> Vec<(String, Value)> {
    if let Value::Object(map) = value {
        return map.into_iter().collect();
    }
    let entry = |item: String| match item.split_once('=') {
        Some((name, value)) => (name.to_owned(), value.into()),
        None => (item, Value::Null),
    };
    items(value).iter().map(text).map(entry).collect()
}

impl Keys {
    pub(super) fn of(value: Value) -> Result<Self, String> {
        match value {
            Value::Null => Ok(Self(Map::new())),
            Value::Object(map) => Ok(Self(map)),
            other => Err(format!("expected a map, found {other}")),
        }
    }

    pub(super) fn take(&mut self, key: &str) -> Value {
        self.0.remove(key).unwrap_or_default()
    }

    pub(super) fn text(&mut self, key: &str) -> Option<String> {
        Some(text(&self.take(key))).filter(|it| !it.is_empty())
    }

    pub(super) fn texts(&mut self, key: &str) -> Vec<String> {
        items(self.take(key)).iter().map(text).collect()
    }

    pub(super) fn map(&mut self, key: &str) -> Result<Self, String> {
        Self::of(self.take(key)).map_err(|why| format!("{key}: {why}"))
    }

    /// Fails if there is a key that is neither used, nor an extension, nor one of `left_out`.
    pub(super) fn finish(self, left_out: &[&str]) -> Result<(), String> {
        let mut keys = self.0.keys().map(String::as_str);
        match keys.find(|key| !key.starts_with("x-") && !left_out.contains(key)) {
            None => Ok(()),
            Some(key @ ("extends" | "include")) => Err(format!(
                "`{key}` is not supported; write one file with `docker compose config >whole.yaml`, and use that"
            )),
            Some(key) => Err(format!(
                "`{key}` is not supported in Ordeal's copy of the services; use a Compose file without it"
            )),
        }
    }

    /// A command, as a list or as a line. None if the key is missing.
    fn words(&mut self, key: &str) -> Result<Option<Vec<String>>, String> {
        match self.take(key) {
            Value::Null => Ok(None),
            Value::String(line) => shlex::split(&line)
                .map(Some)
                .ok_or(format!("{key}: unbalanced quotes")),
            list => Ok(Some(items(list).iter().map(text).collect())),
        }
    }
}

impl Surroundings {
    pub(super) fn path(&self, path: &str) -> PathBuf {
        match (path.strip_prefix('~'), self.variables.get("HOME")) {
            (Some(rest), Some(home)) => Path::new(home).join(rest.trim_start_matches('/')),
            _ => self.folder.join(path).components().collect(),
        }
    }

    /// `NAME=VALUE` for each entry. One without a value has that of the variable, or is left out.
    pub(super) fn assignments(&self, value: Value) -> Vec<String> {
        let assignment = |(name, value): (String, Value)| match value {
            Value::Null => Some(format!("{name}={}", self.variables.get(&name)?)),
            value => Some(format!("{name}={}", text(&value))),
        };
        entries(value).into_iter().filter_map(assignment).collect()
    }

    fn environment(&self, keys: &mut Keys) -> Result<Vec<String>, String> {
        let mut all = Vec::new();
        for file in items(keys.take("env_file")) {
            let path = self.path(&text(file.get("path").unwrap_or(&file)));
            let read = match std::fs::read_to_string(&path) {
                Err(_) if file["required"] == false && !path.exists() => continue,
                read => read.map_err(|error| error.to_string()),
            };
            let read = read.and_then(|text| self.variables.read(&text));
            let read = read.map_err(|why| format!("env_file: {}: {why}", path.display()))?;
            all.extend(read.iter().map(|(name, value)| format!("{name}={value}")));
        }
        all.extend(self.assignments(keys.take("environment")));
        // The last one of a name wins.
        let mut names = std::collections::BTreeSet::new();
        all.reverse();
        all.retain(|it| names.insert(it.split('=').next().map(str::to_owned)));
        all.reverse();
        Ok(all)
    }
}

impl Options {
    /// Uses up the keys of a service.
    pub(super) fn of(mut keys: Keys, around: &Surroundings) -> Result<Self, String> {
        let mut options = Self::default();
        for (table, list) in [
            (&VALUES[..], &mut options.own),
            (&NETWORK_VALUES, &mut options.network),
        ] {
            for (key, option) in table {
                list.extend(
                    keys.texts(key)
                        .iter()
                        .map(|value| format!("--{option}={value}")),
                );
            }
        }
        let environment = around.environment(&mut keys)?;
        options
            .own
            .extend(environment.iter().map(|it| format!("--env={it}")));
        for (name, limit) in entries(keys.take("ulimits")) {
            let [soft, hard] = ["soft", "hard"].map(|it| text(limit.get(it).unwrap_or(&limit)));
            options.own.push(format!("--ulimit={name}={soft}:{hard}"));
        }
        for (name, value) in entries(keys.take("sysctls")) {
            let list = if name.starts_with("net.") {
                &mut options.network
            } else {
                &mut options.own
            };
            list.push(format!("--sysctl={name}={}", text(&value)));
        }
        for (name, address) in entries(keys.take("extra_hosts")) {
            let host = format!("{name}:{}", text(&address));
            options.network.push(format!(
                "--add-host={}",
                host.strip_suffix(':').unwrap_or(&host)
            ));
        }
        if let Some(words) = keys.words("entrypoint")? {
            let mut words = words.into_iter();
            options
                .own
                .push(format!("--entrypoint={}", words.next().unwrap_or_default()));
            options.command.extend(words);
        }
        options
            .command
            .extend(keys.words("command")?.unwrap_or_default());
        keys.finish(&LEFT_OUT).map(|()| options)
    }
}
