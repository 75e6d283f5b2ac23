//! Ansible's inventories: INI files, and the output of `ansible-inventory --list`.
//!
//! Only the SSH settings are read: the hosts in their order, and the variables that say how to log
//! in.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::Entry;

type Variables = BTreeMap<String, String>;

/// True if the text is an INI inventory rather than YAML.
pub(super) fn is_ini(text: &str) -> bool {
    let lines = text.lines().map(str::trim);
    let mut lines = lines.filter(|line| !line.is_empty() && !line.starts_with(['#', ';']));
    lines.any(|line| line.starts_with('[') || line.contains(" ansible_"))
}

/// Reads the output of `ansible-inventory --list`: all hosts of all groups, in that order.
pub(super) fn from_listing(text: &str) -> Result<Vec<Entry>, String> {
    let listing: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let groups = listing.as_object().ok_or("expected a JSON object")?;
    let variables = &listing["_meta"]["hostvars"];
    let mut names: Vec<&str> = Vec::new();
    let listed = groups
        .values()
        .filter_map(|group| group["hosts"].as_array())
        .flatten();
    let known = variables.as_object().into_iter();
    let known = known.flat_map(|hosts| hosts.keys().map(String::as_str));
    for name in listed.filter_map(Value::as_str).chain(known) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    let text = |value: &Value| match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let hosts = names.into_iter().map(|name| {
        let own = variables[name].as_object().into_iter().flatten();
        let own = own.map(|(key, value)| (key.clone(), text(value))).collect();
        entry(name, &own)
    });
    hosts.collect()
}

/// A group of an INI inventory.
#[derive(Debug, Default)]
struct Group {
    hosts: BTreeSet<String>,
    children: BTreeSet<String>,
    variables: Variables,
}

/// Reads an INI inventory. Hosts are in the order of the file.
pub(super) fn from_ini(text: &str) -> Result<Vec<Entry>, String> {
    let mut names: Vec<String> = Vec::new();
    let mut own: BTreeMap<String, Variables> = BTreeMap::new();
    let mut groups: BTreeMap<String, Group> = BTreeMap::new();
    let (mut section, mut kind) = ("ungrouped".to_owned(), String::new());
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        let invalid = |what: &str| format!("line {number}: {what}: {line}");
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some(header) = line.strip_prefix('[') {
            let header = header
                .split_once(']')
                .ok_or_else(|| invalid("missing ]"))?
                .0;
            let (name, what) = header.split_once(':').unwrap_or((header, ""));
            (section, kind) = (name.trim().to_owned(), what.trim().to_owned());
            groups.entry(section.clone()).or_default();
            continue;
        }
        let group = groups.entry(section.clone()).or_default();
        match kind.as_str() {
            "" => {
                let words = shlex::split(line).ok_or_else(|| invalid("unbalanced quotes"))?;
                let mut words = words.into_iter();
                let pattern = words.next().unwrap_or_default();
                let mut variables = Variables::new();
                for word in words.take_while(|word| !word.starts_with('#')) {
                    let pair = word.split_once('=');
                    let (key, value) = pair.ok_or_else(|| invalid("expected key=value"))?;
                    variables.insert(key.to_owned(), value.to_owned());
                }
                for name in expand(&pattern).map_err(|what| invalid(&what))? {
                    let (name, port) = match name.split_once(':') {
                        Some((host, port)) if !port.contains(':') => (host.to_owned(), Some(port)),
                        _ => (name.clone(), None),
                    };
                    let known = own.entry(name.clone()).or_default();
                    known.extend(port.map(|port| ("ansible_port".into(), port.to_owned())));
                    known.extend(variables.clone());
                    group.hosts.insert(name.clone());
                    if !names.contains(&name) {
                        names.push(name);
                    }
                }
            }
            "children" => {
                group.children.insert(line.to_owned());
            }
            "vars" => {
                let pair = line.split_once('=');
                let (key, value) = pair.ok_or_else(|| invalid("expected key=value"))?;
                let value = value.trim().trim_matches(['"', '\'']);
                group
                    .variables
                    .insert(key.trim().to_owned(), value.to_owned());
            }
            _ => {
                return Err(invalid(
                    "expected [group], [group:vars] or [group:children]",
                ));
            }
        }
    }
    let hosts = names.iter().map(|name| {
        let mut variables = Variables::new();
        for group in groups_of(name, &groups) {
            variables.extend(groups[group].variables.clone());
        }
        variables.extend(own[name].clone());
        entry(name, &variables)
    });
    hosts.collect()
}

/// The groups of a host. A group comes after the groups that contain it, and so takes precedence.
fn groups_of<'a>(host: &str, groups: &'a BTreeMap<String, Group>) -> Vec<&'a str> {
    let mut found: Vec<&str> = Vec::new();
    let own = groups
        .iter()
        .filter(|(_, group)| group.hosts.contains(host));
    let mut next: Vec<&str> = own.map(|(name, _)| name.as_str()).collect();
    // Bounded, because the groups of an invalid file may contain each other.
    for _ in 0..groups.len() {
        found.retain(|group| !next.contains(group));
        found.splice(0..0, next.iter().copied());
        let parents = groups.iter();
        let parents =
            parents.filter(|(_, group)| next.iter().any(|it| group.children.contains(*it)));
        next = parents.map(|(name, _)| name.as_str()).collect();
    }
    let all = groups.get_key_value("all").map(|(name, _)| name.as_str());
    found.retain(|group| *group != "all");
    all.into_iter().chain(found).collect()
}

/// The hosts of a pattern such as `db[01:03].example`.
fn expand(pattern: &str) -> Result<Vec<String>, String> {
    let Some((before, rest)) = pattern.split_once('[') else {
        return Ok(vec![pattern.to_owned()]);
    };
    let (range, after) = rest.split_once(']').ok_or("missing ]")?;
    let mut parts = range.split(':');
    let (first, last) = (
        parts.next().unwrap_or_default(),
        parts.next().unwrap_or_default(),
    );
    let step = parts.next().map_or(Ok(1), str::parse::<usize>);
    let step = step.ok().filter(|step| *step > 0).ok_or("invalid range")?;
    let items: Vec<String> = match (first.parse::<u32>(), last.parse::<u32>()) {
        (Ok(from), Ok(to)) => {
            let width = first.len();
            (from..=to)
                .map(|number| format!("{number:0width$}"))
                .collect()
        }
        _ => match (first.as_bytes(), last.as_bytes()) {
            ([from], [to]) => (*from..=*to)
                .map(|letter| char::from(letter).to_string())
                .collect(),
            _ => return Err("invalid range".into()),
        },
    };
    let rest = expand(after)?;
    let items = items.iter().step_by(step);
    Ok(items
        .flat_map(|item| rest.iter().map(move |rest| format!("{before}{item}{rest}")))
        .collect())
}

/// A host with the variables that apply to it.
fn entry(name: &str, variables: &Variables) -> Result<Entry, String> {
    let find = |words: &[&str]| words.iter().find_map(|word| variables.get(*word)).cloned();
    let port = find(&["ansible_port", "ansible_ssh_port"]);
    let port = port.map(|port| {
        port.parse()
            .map_err(|_| format!("{name}: invalid port {port:?}"))
    });
    let mut entry = Entry {
        name: name.to_owned(),
        address: find(&["ansible_host", "ansible_ssh_host"]),
        user: find(&["ansible_user", "ansible_ssh_user"]),
        port: port.transpose()?,
        identity: find(&["ansible_ssh_private_key_file", "ansible_private_key_file"])
            .map(Into::into),
        ..Entry::default()
    };
    for variable in ["ansible_ssh_common_args", "ansible_ssh_extra_args"] {
        let arguments = variables.get(variable).map_or("", String::as_str);
        read_arguments(&mut entry, arguments)
            .map_err(|what| format!("{name}: {variable}: {what}"))?;
    }
    Ok(entry)
}

/// Applies arguments of `ssh` to a host.
fn read_arguments(entry: &mut Entry, arguments: &str) -> Result<(), String> {
    let words = shlex::split(arguments).ok_or("unbalanced quotes")?;
    let mut words = words.into_iter();
    while let Some(word) = words.next() {
        let flag = word.strip_prefix('-').and_then(|rest| rest.chars().next());
        let flag = flag.ok_or_else(|| format!("expected an option of ssh, not {word:?}"))?;
        if "46CTqtvx".contains(flag) {
            continue;
        }
        let value = match &word[1 + flag.len_utf8()..] {
            "" => words
                .next()
                .ok_or_else(|| format!("{word} needs a value"))?,
            value => value.to_owned(),
        };
        let (key, value) = match flag {
            'o' => {
                let pair = value.split_once(['=', ' ']);
                let (key, value) = pair.ok_or_else(|| format!("{value:?} has no value"))?;
                (key.trim().to_owned(), value.trim().to_owned())
            }
            'J' => ("ProxyJump".into(), value),
            'i' => ("IdentityFile".into(), value),
            'l' => ("User".into(), value),
            'p' => ("Port".into(), value),
            _ => return Err(format!("-{flag} is not supported; use -o")),
        };
        match key.to_lowercase().as_str() {
            "proxyjump" => entry.jump = Some(value),
            "identityfile" => entry.identity = Some(value.into()),
            "user" => entry.user = Some(value),
            "port" => {
                entry.port = Some(value.parse().map_err(|_| format!("invalid port {value}"))?);
            }
            "userknownhostsfile" if value != "/dev/null" => entry.known_hosts = Some(value.into()),
            // Host keys are always checked, and connections are always shared.
            "userknownhostsfile"
            | "stricthostkeychecking"
            | "controlmaster"
            | "controlpath"
            | "controlpersist" => {}
            _ => entry.options.push((key, value)),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const INI: &str = "\
# the database
control.example

[db]
db[1:2].example:2200 ansible_user=root
db9 ansible_host=10.0.0.9 ansible_ssh_common_args='-J other'   # moved

[production:children]
db

[production:vars]
ansible_user = admin
ansible_ssh_common_args='-o ProxyCommand=\"ssh -W %h:%p -q bastion\" -o StrictHostKeyChecking=no'

[all:vars]
ansible_user=nobody
ansible_ssh_private_key_file=~/.ssh/all
";

    #[test]
    fn an_ini_inventory_has_ranges_groups_and_variables() {
        assert!(is_ini(INI) && !is_ini("hosts:\n  - n1\n"));
        let entries = from_ini(INI).unwrap();
        let names: Vec<&str> = entries.iter().map(|entry| entry.name.as_str()).collect();
        assert_eq!(
            names,
            ["control.example", "db1.example", "db2.example", "db9"]
        );
        let users: Vec<_> = entries.iter().map(|entry| entry.user.as_deref()).collect();
        assert_eq!(
            users,
            [Some("nobody"), Some("root"), Some("root"), Some("admin")]
        );
        assert_eq!(entries[1].port, Some(2200));
        assert_eq!(entries[3].address.as_deref(), Some("10.0.0.9"));
        assert_eq!(entries[3].jump.as_deref(), Some("other"));
        let proxy = (
            "ProxyCommand".to_owned(),
            "ssh -W %h:%p -q bastion".to_owned(),
        );
        assert_eq!(entries[1].options, [proxy]);
    }

    #[test]
    fn a_listing_has_the_hosts_of_all_groups() {
        let text = r#"{"_meta": {"hostvars": {
                "db1": {"ansible_host": "10.0.0.1", "ansible_user": "root", "ansible_port": "2200"},
                "db2": {"ansible_port": 22, "ansible_ssh_common_args": "-o ProxyJump=bastion"}}},
            "all": {"children": ["db"]}, "db": {"hosts": ["db1", "db2"]}}"#;
        let entries = from_listing(text).unwrap();
        assert_eq!(
            (entries[0].name.as_str(), entries[0].port),
            ("db1", Some(2200))
        );
        assert_eq!(entries[1].jump.as_deref(), Some("bastion"));
    }

    #[test]
    fn errors_include_the_line_number() {
        let error = |text: &str| from_ini(text).unwrap_err();
        assert!(error("[db]\nn1 user\n").starts_with("line 2: expected key=value"));
        assert!(error("[db:hosts]\nn1\n").contains("expected [group]"));
        assert!(error("n1 ansible_ssh_common_args='-W x'").contains("-W is not supported"));
    }
}
