//! Reads and changes a table of iptables.

use std::net::IpAddr;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::tools;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum IpVersion {
    V4 = 4,
    V6 = 6,
}

impl IpVersion {
    pub const BOTH: [Self; 2] = [Self::V4, Self::V6];

    pub fn of(address: IpAddr) -> Self {
        if address.is_ipv4() {
            Self::V4
        } else {
            Self::V6
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Table {
    program: &'static str,
    name: &'static str,
}

impl Table {
    pub(crate) fn new(version: IpVersion, name: &'static str) -> Self {
        Self {
            program: if version == IpVersion::V4 {
                "iptables"
            } else {
                "ip6tables"
            },
            name,
        }
    }

    /// All rules with their counters, as commands.
    pub(crate) fn list(self) -> Result<String> {
        tools::run_urgently(&[self.program, "-w", "10", "-t", self.name, "-v", "-S"], "")
    }

    /// Runs commands in one transaction.
    pub(crate) fn apply(self, commands: &[String]) -> Result<()> {
        self.restore(&commands.join("\n")).map(drop)
    }

    fn restore(self, commands: &str) -> Result<String> {
        let program = format!("{}-restore", self.program);
        let input = format!("*{}\n{commands}\nCOMMIT\n", self.name);
        tools::run_urgently(&[&program, "-w", "10", "--noflush"], &input)
    }

    /// Removes two chains, and returns the [list](Self::list) from before that. It takes one call if only `hook` jumps to them.
    pub(crate) fn take_chains(self, hook: &str, [first, second]: [&str; 2]) -> Result<String> {
        let usual = format!(
            "-S -v\n-D {hook} -j {first}\n-F {first}\n-X {first}\n-F {second}\n-X {second}"
        );
        self.restore(&usual).or_else(|_| {
            let listed = self.list()?;
            self.remove_chains(&listed, &[first, second])?;
            Ok(listed)
        })
    }

    /// Removes those of the chains that are [`listed`](Self::list), and the jumps to the first one.
    pub(crate) fn remove_chains(self, listed: &str, chains: &[&str]) -> Result<()> {
        let commands = removal(listed, chains);
        if commands.is_empty() {
            Ok(())
        } else {
            self.apply(&commands)
        }
    }
}

/// The rules that jump to a chain, without `-A`, the target and the counters.
pub(crate) fn jumps<'a>(listed: &'a str, chain: &str) -> Vec<&'a str> {
    let jumps = listed.lines().filter_map(|line| {
        let (rule, target) = line.strip_prefix("-A ")?.rsplit_once(" -j ")?;
        // The counters stand before or after the target.
        rule.split(" -c ")
            .next()
            .filter(|_| target.split(' ').next() == Some(chain))
    });
    jumps.collect()
}

fn removal(listed: &str, chains: &[&str]) -> Vec<String> {
    let jumps = jumps(listed, chains[0])
        .into_iter()
        .map(|rule| format!("-D {rule} -j {}", chains[0]));
    let present = chains.iter().filter(|chain| {
        listed
            .lines()
            .any(|it| it.strip_prefix("-N ") == Some(chain))
    });
    jumps
        .chain(present.flat_map(|chain| [format!("-F {chain}"), format!("-X {chain}")]))
        .collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_named_chains_and_their_jumps_are_removed() {
        let listed = "-N T-1\n-N T-10\n-A INPUT -c 3 90 -j T-1\n-A INPUT -j T-10 -c 0 0\n-A FORWARD -m conntrack --ctstate DNAT -j T-1 -c 0 0\n";
        let expected = [
            "-D INPUT -j T-1",
            "-D FORWARD -m conntrack --ctstate DNAT -j T-1",
            "-F T-1",
            "-X T-1",
        ];
        assert_eq!(super::removal(listed, &["T-1", "T-1-X"]), expected);
    }
}
