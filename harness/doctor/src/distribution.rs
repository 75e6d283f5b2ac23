//! The commands that install tools on each family of Linux distributions.

use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Distribution {
    Debian,
    RedHat,
    Suse,
    Alpine,
    Arch,
    #[default]
    Other,
}

impl Distribution {
    /// `ids` has the values of `ID` and `ID_LIKE` in `/etc/os-release`.
    pub(super) fn of(ids: &str) -> Self {
        let family = ids.split_whitespace().find_map(|id| match id {
            "debian" | "ubuntu" => Some(Self::Debian),
            "rhel" | "fedora" | "centos" | "amzn" => Some(Self::RedHat),
            "suse" | "opensuse" | "sles" => Some(Self::Suse),
            "alpine" => Some(Self::Alpine),
            "arch" => Some(Self::Arch),
            _ => None,
        });
        family.unwrap_or_default()
    }

    pub(super) fn of_this_machine() -> Self {
        let release = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
        let lines = release.lines().filter_map(|line| line.split_once('='));
        let ids = lines.filter(|(name, _)| matches!(*name, "ID" | "ID_LIKE"));
        let ids: Vec<&str> = ids.map(|(_, ids)| ids.trim_matches(['"', '\''])).collect();
        Self::of(&ids.join(" "))
    }

    /// The command that installs these tools.
    pub(super) fn install(self, tools: &[&str]) -> String {
        let command = match self {
            Self::Debian => "apt-get install -y --no-install-recommends",
            Self::RedHat => "dnf install -y",
            Self::Suse => "zypper install -y",
            Self::Alpine => "apk add",
            Self::Arch => "pacman -S --needed",
            Self::Other => "install the packages",
        };
        let packages: BTreeSet<&str> = tools.iter().map(|tool| self.package(tool)).collect();
        format!("{command} {}", Vec::from_iter(packages).join(" "))
    }

    /// The command that loads these kernel modules.
    pub(super) fn load_modules(self, modules: &[&str]) -> String {
        let install = match self {
            Self::RedHat => "dnf install -y kernel-modules-extra-$(uname -r); ",
            _ => "",
        };
        format!("{install}modprobe -a {}", modules.join(" "))
    }

    pub(super) fn package(self, tool: &str) -> &str {
        match (tool, self) {
            ("ip", Self::RedHat) => "iproute",
            ("tc", Self::RedHat) => "iproute-tc",
            ("ip" | "tc", _) => "iproute2",
            ("ps", Self::RedHat | Self::Arch) => "procps-ng",
            ("ps", _) => "procps",
            ("ssh" | "ssh-keygen" | "sshd", Self::Arch | Self::Suse | Self::Alpine) => "openssh",
            ("ssh" | "ssh-keygen", Self::RedHat) => "openssh-clients",
            ("ssh" | "ssh-keygen", _) => "openssh-client",
            ("sshd", _) => "openssh-server",
            ("mount", Self::Debian) => "mount",
            ("mount" | "flock" | "setsid" | "findmnt" | "setpriv" | "nsenter", _) => "util-linux",
            ("rm" | "timeout" | "sha256sum" | "realpath" | "date", _) => "coreutils",
            ("find" | "xargs", _) => "findutils",
            ("awk", _) => "gawk",
            _ => tool,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derivatives_get_the_packages_of_their_family() {
        let install = |ids| Distribution::of(ids).install(&["tc", "ip", "ps"]);
        assert_eq!(
            install("rocky rhel centos fedora"),
            "dnf install -y iproute iproute-tc procps-ng"
        );
        assert!(install("linuxmint ubuntu").ends_with("recommends iproute2 procps"));
        assert_eq!(install("nixos"), "install the packages iproute2 procps");
    }
}
