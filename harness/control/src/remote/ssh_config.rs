//! Generates an `ssh` configuration file for each host.
//!
//! A file supports options that the `openssh` crate does not. The user's own configuration is
//! ignored unless the inventory includes it.

use std::path::{Path, PathBuf};

use super::ControlError;
use crate::cluster::{Host, Ssh};

/// Writes the configuration for a host into a folder.
pub(super) fn write(host: &Host, ssh: &Ssh, folder: &Path) -> Result<PathBuf, ControlError> {
    let path = folder.join(format!("{}.conf", host.id));
    std::fs::write(&path, text(host, ssh)?).map_err(|source| ControlError::Local {
        what: format!("cannot write {}", path.display()),
        source,
    })?;
    Ok(path)
}

fn text(host: &Host, ssh: &Ssh) -> Result<String, ControlError> {
    checked(host, "host name", &ssh.host)?;
    // `ssh` uses the first value of an option.
    let mut lines = vec!["Host *\n  StrictHostKeyChecking yes\n  BatchMode yes".to_owned()];
    for (name, value) in &ssh.options {
        if !name.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Err(bad_value(host, "option", name));
        }
        // Not in quotes, because those of a ProxyCommand would be part of the command.
        if value.is_empty() || value.contains(char::is_control) {
            return Err(bad_value(host, "option", value));
        }
        lines.push(format!("  {name} {value}"));
    }
    lines.push(
        "  ConnectTimeout 10\n  ServerAliveInterval 5\n  ServerAliveCountMax 3\n  \
         LogLevel ERROR\n  ForwardAgent no"
            .to_owned(),
    );
    let mut options = Vec::new();
    options.extend(ssh.user.clone().map(|user| ("User", user)));
    if let Some(path) = &ssh.identity {
        options.push(("IdentityFile", path.display().to_string()));
        options.push(("IdentitiesOnly", "yes".into()));
    }
    if let Some(path) = &ssh.known_hosts {
        options.push(("UserKnownHostsFile", path.display().to_string()));
        options.push(("GlobalKnownHostsFile", "/dev/null".into()));
    }
    for (name, value) in options {
        lines.push(format!("  {name} \"{}\"", checked(host, name, &value)?));
    }
    if let Some(jump) = &ssh.jump {
        // `ssh` passes this value to a shell, and would keep quotes as part of it.
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "@:,._-[]/".contains(c);
        if !checked(host, "ProxyJump", jump)?.chars().all(is_allowed) {
            return Err(bad_value(host, "ProxyJump", jump));
        }
        // The connection to the jump host reads this file, too, and must skip this section.
        let name = ssh.host.rsplit('@').next().unwrap_or_default();
        lines.push(format!("Host \"{name}\"\n  ProxyJump {jump}"));
    }
    if let Some(port) = ssh.port {
        lines.push(format!("  Port {port}"));
    }
    if let Some(path) = &ssh.config {
        let path = path.display().to_string();
        let path = checked(host, "configuration", &path)?;
        lines.push(format!("Host *\nInclude \"{path}\""));
    }
    Ok(lines.join("\n") + "\n")
}

/// Rejects a value that could add other options to the file.
fn checked<'a>(host: &Host, what: &'static str, value: &'a str) -> Result<&'a str, ControlError> {
    let is_forbidden = |letter: char| letter.is_control() || letter == '"';
    if value.is_empty() || value.starts_with('-') || value.contains(is_forbidden) {
        return Err(bad_value(host, what, value));
    }
    Ok(value)
}

fn bad_value(host: &Host, what: &'static str, value: &str) -> ControlError {
    ControlError::BadValue {
        host: host.name.clone(),
        what,
        value: value.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Access;

    fn text_for(user: &str) -> Result<String, ControlError> {
        let ssh = Ssh {
            user: Some(user.into()),
            port: Some(2222),
            jump: Some("admin@bastion".into()),
            ..Ssh::to("10.0.0.1")
        };
        let host = Host {
            name: "n1".into(),
            id: 1,
            address: [10, 0, 0, 1].into(),
            access: Access::Ssh(ssh.clone()),
        };
        text(&host, &ssh)
    }

    #[test]
    fn host_keys_are_always_checked() {
        assert!(
            text_for("root")
                .unwrap()
                .contains("StrictHostKeyChecking yes")
        );
    }

    #[test]
    fn a_value_cannot_inject_options() {
        for user in [
            "root\"\n  ProxyCommand \"touch /tmp/x",
            "a\nb",
            "-oProxyCommand=x",
            "",
        ] {
            let result = text_for(user);
            assert!(
                matches!(result, Err(ControlError::BadValue { .. })),
                "{user:?}"
            );
        }
    }

    #[test]
    fn a_jump_host_is_not_reached_through_itself() {
        let section = "Host \"10.0.0.1\"\n  ProxyJump admin@bastion\n  Port 2222\n";
        assert!(text_for("root").unwrap().ends_with(section));
    }
}
