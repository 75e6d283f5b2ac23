//! The variables that say how to reach a host.

use super::ini::without_comment;
use crate::cluster::inventory::{Entry, Reboot};

/// Returns the value of a host's variable, if it is set.
type Lookup<'a> = &'a dyn Fn(&str) -> Result<Option<String>, String>;

/// A host with its variables. `None` for the machine that Ansible runs on.
pub(super) fn read(name: &str, lookup: Lookup) -> Result<Option<Entry>, String> {
    let find = |variables: &[&str]| -> Result<Option<String>, String> {
        for variable in variables {
            // In `[group:vars]`, Ansible takes a comment for part of the value.
            let value = lookup(variable)?.map(|it| without_comment(it.trim()).to_owned());
            if value.as_ref().is_some_and(|value| !value.is_empty()) {
                return Ok(value);
            }
        }
        Ok(None)
    };
    if find(&["ansible_connection"])?.is_some_and(|it| it.rsplit('.').next() == Some("local")) {
        return Ok(None);
    }
    let port = find(&["ansible_ssh_port", "ansible_port"])?;
    let port = port.map(|port| port.parse().map_err(|_| format!("invalid port {port:?}")));
    let tunnel = find(&["ordeal_tunnel"])?.map(|value| {
        truth(&value).ok_or_else(|| format!("ordeal_tunnel is {value:?}; expected true or false"))
    });
    let reboot = find(&["ordeal_reboot"])?.map(|value| match truth(&value) {
        Some(is_allowed) => Ok(Reboot::Allowed(is_allowed)),
        None => shlex::split(&value)
            .map(Reboot::Command)
            .ok_or("ordeal_reboot: unbalanced quotes"),
    });
    let mut entry = Entry {
        name: name.to_owned(),
        ssh: find(&["ansible_ssh_host", "ansible_host"])?.or_else(|| Some(name.to_owned())),
        address: find(&["ordeal_address"])?,
        peer_address: find(&["ordeal_peer_address"])?,
        tunnel: tunnel.transpose()?,
        reboot: reboot.transpose()?,
        ..Entry::default()
    };
    let apply = |entry: &mut Entry, variable: &str| {
        let arguments = find(&[variable])?.unwrap_or_default();
        read_arguments(entry, &arguments).map_err(|what| format!("{variable}: {what}"))
    };
    // In the order of Ansible's command line. `ssh` takes the first value of each option.
    apply(&mut entry, "ansible_ssh_args")?;
    entry.port = entry.port.or(port.transpose()?);
    entry.user = entry.user.or(find(&["ansible_ssh_user", "ansible_user"])?);
    let identity = find(&["ansible_ssh_private_key_file", "ansible_private_key_file"])?;
    entry.identity = entry.identity.or(identity.map(Into::into));
    apply(&mut entry, "ansible_ssh_common_args")?;
    apply(&mut entry, "ansible_ssh_extra_args")?;
    Ok(Some(entry))
}

fn truth(value: &str) -> Option<bool> {
    match value.to_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Some(true),
        "false" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// Applies arguments of `ssh` to a host, unless it has a value already.
fn read_arguments(entry: &mut Entry, arguments: &str) -> Result<(), String> {
    let words = shlex::split(arguments).ok_or("unbalanced quotes")?;
    let mut words = words.into_iter();
    while let Some(word) = words.next() {
        let flag = word.strip_prefix('-').and_then(|rest| rest.chars().next());
        let flag = flag.ok_or_else(|| format!("expected an option of ssh, not {word:?}"))?;
        if "46AaCTqtvx".contains(flag) {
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
                let pair = value.trim_start().split_once(['=', ' ']);
                let (key, value) = pair.ok_or_else(|| format!("{value:?} has no value"))?;
                let value = value.trim_start_matches(['=', ' ']).trim_end();
                (key.to_owned(), value.to_owned())
            }
            'J' => ("ProxyJump".into(), value),
            'i' => ("IdentityFile".into(), value),
            'l' => ("User".into(), value),
            'p' => ("Port".into(), value),
            'F' => {
                entry.config = Some(value.into());
                continue;
            }
            _ => return Err(format!("-{flag} is not supported; use -o")),
        };
        match key.to_lowercase().as_str() {
            "proxyjump" => _ = entry.jump.get_or_insert(value),
            "identityfile" => _ = entry.identity.get_or_insert(value.into()),
            "user" => _ = entry.user.get_or_insert(value),
            "port" => {
                let port = value.parse().map_err(|_| format!("invalid port {value}"))?;
                entry.port.get_or_insert(port);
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
