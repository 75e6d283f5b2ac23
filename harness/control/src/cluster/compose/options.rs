//! The keys of a service that become options of `docker create` or `podman create`.

use serde_json::{Map, Value};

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
    ("read_only", "read-only"),
    ("security_opt", "security-opt"),
    ("shm_size", "shm-size"),
    ("stop_signal", "stop-signal"),
    ("tmpfs", "tmpfs"),
    ("tty", "tty"),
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
const LEFT_OUT: [&str; 9] = [
    "annotations",
    "attach",
    "develop",
    "expose",
    "labels",
    "logging",
    "ports",
    "stdin_open",
    "stop_grace_period",
];

/// Capabilities with which a container changes the machine itself.
const BEYOND: [&str; 5] = ["ALL", "SYS_ADMIN", "SYS_MODULE", "SYS_RAWIO", "SYS_TIME"];

/// The keys of a map that have not been used yet.
#[derive(Debug)]
pub(super) struct Keys(pub(super) Map<String, Value>);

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

/// `NAME=VALUE` for each entry that has a value.
pub(super) fn assignments(value: Value) -> Vec<String> {
    let set = entries(value).into_iter().filter(|it| !it.1.is_null());
    set.map(|(name, it)| format!("{name}={}", text(&it)))
        .collect()
}

/// Visits all strings but the keys.
pub(super) fn change_texts(value: &mut Value, change: &mut impl FnMut(&mut String)) {
    match value {
        Value::String(text) => change(text),
        Value::Array(items) => items.iter_mut().for_each(|it| change_texts(it, change)),
        Value::Object(map) => map.values_mut().for_each(|it| change_texts(it, change)),
        _ => {}
    }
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

fn check_privileges(keys: &mut Keys) -> Result<(), String> {
    let privileged = keys
        .text("privileged")
        .filter(|it| ordeal_yaml::scalar::boolean(it) != Some(false));
    let added = items(keys.0.get("cap_add").cloned().unwrap_or_default());
    let added = added
        .iter()
        .map(text)
        .find(|it| BEYOND.contains(&it.to_uppercase().trim_start_matches("CAP_")));
    match privileged.map(|_| "privileged".to_owned()).or(added) {
        Some(what) => Err(format!(
            "with `{what}`, the test could reach beyond its containers; use a Compose file without it"
        )),
        None => Ok(()),
    }
}

impl Options {
    /// Uses up the keys of a service.
    pub(super) fn of(mut keys: Keys) -> Result<Self, String> {
        check_privileges(&mut keys)?;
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
        let environment = assignments(keys.take("environment"));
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
