//! Reads and changes a table of iptables.
//!
//! If `nft` has written a rule into a table, iptables can still change the table, but cannot list it. So removing a chain
//! never depends on a list of the table. The proof of a removal is that the kernel deletes the chain, which it refuses while
//! a rule jumps to it.

use std::net::IpAddr;

use anyhow::{Context, Result};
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

/// The state of some chains just before they were removed.
pub(crate) struct RemovedChains {
    /// True if the table's own chain jumped to the first one.
    pub(crate) was_hooked: bool,
    /// The rules of the last one with their counters, as commands.
    pub(crate) rules: String,
}

#[derive(Clone, Copy)]
pub(crate) struct Table {
    version: IpVersion,
    name: &'static str,
}

impl Table {
    pub(crate) fn new(version: IpVersion, name: &'static str) -> Self {
        Self { version, name }
    }

    fn program(self) -> &'static str {
        match self.version {
            IpVersion::V4 => "iptables",
            IpVersion::V6 => "ip6tables",
        }
    }

    /// All rules, as commands.
    pub(crate) fn list(self) -> Result<String> {
        tools::run_urgently(&[self.program(), "-w", "10", "-t", self.name, "-S"], "")
    }

    /// True if the host has the program and the table.
    pub(crate) fn is_usable(self) -> bool {
        self.list().is_ok() || self.rules_of("ORDEAL-NONE").is_ok()
    }

    /// Runs commands in one transaction.
    pub(crate) fn apply(self, commands: &[String]) -> Result<()> {
        self.restore(&commands.join("\n")).map(drop)
    }

    fn restore(self, commands: &str) -> Result<String> {
        let program = format!("{}-restore", self.program());
        let input = format!("*{}\n{commands}\nCOMMIT\n", self.name);
        tools::run_urgently(&[&program, "-w", "10", "--noflush"], &input)
    }

    /// The rules of one of our chains. A chain counts as absent, and so as empty, only if it can be created.
    fn rules_of(self, chain: &str) -> Result<String> {
        self.restore(&format!("-S {chain} -v")).or_else(|error| {
            self.restore(&format!("-N {chain}\n-X {chain}"))
                .map_err(|_| error)
        })
    }

    /// Removes our chains, and all jumps to the first one. They need not exist.
    ///
    /// `hooks` has the rules that may jump to it, without their targets. The first is a chain's name, such as `INPUT`.
    pub(crate) fn remove_chains(self, hooks: &[&str], chains: &[&str]) -> Result<RemovedChains> {
        let (first, last) = (chains[0], chains[chains.len() - 1]);
        let flushing = commands(chains, |chain| format!("-F {chain}"));
        let deleting = commands(chains, |chain| format!("-X {chain}"));
        // If the chains are as they were installed, one transaction is enough.
        for count in 1..=hooks.len() {
            let unhooking = commands(&hooks[..count], |hook| format!("-D {hook} -j {first}"));
            let all = format!("-S {last} -v\n{unhooking}\n{flushing}\n{deleting}");
            if let Ok(rules) = self.restore(&all) {
                return Ok(RemovedChains {
                    was_hooked: true,
                    rules,
                });
            }
        }
        self.remove_step_by_step(hooks, chains).with_context(|| {
            format!(
                "cannot remove the chain {first} from the table {} of {}, so it may be left",
                self.name,
                self.program()
            )
        })
    }

    fn remove_step_by_step(self, hooks: &[&str], chains: &[&str]) -> Result<RemovedChains> {
        let (first, last) = (chains[0], chains[chains.len() - 1]);
        let rules = self.rules_of(last)?;
        // A declaration creates a chain or empties it. So the fault ends here, even if a jump stays.
        self.restore(&commands(chains, |chain| format!(":{chain} - [0:0]")))?;
        // A jump that is absent and one that cannot be deleted fail alike. Deleting the chains tells them apart.
        let unhook = |hook: &&str| self.restore(&format!("-D {hook} -j {first}")).is_ok();
        let unhooked: Vec<bool> = hooks.iter().map(unhook).collect();
        let mut was_hooked = unhooked[0];
        let deleting = commands(chains, |chain| format!("-X {chain}"));
        if self.restore(&deleting).is_err() {
            was_hooked |= self.remove_jumps(first)?.iter().any(|it| it == hooks[0]);
            self.restore(&deleting)?;
        }
        Ok(RemovedChains { was_hooked, rules })
    }

    /// Finds the jumps to a chain, and removes them. Returns the chains that had one.
    fn remove_jumps(self, chain: &str) -> Result<Vec<String>> {
        match self.list() {
            Ok(listed) => {
                let jumps = jumps(&listed, chain);
                self.restore(&commands(&jumps, |rule| format!("-D {rule} -j {chain}")))?;
                let sources = jumps.iter().filter_map(|rule| rule.split(' ').next());
                Ok(sources.map(str::to_owned).collect())
            }
            // iptables cannot delete a rule that comes after one of `nft`.
            Err(_) if tools::is_installed("nft") => self.remove_jumps_with_nft(chain),
            Err(error) => Err(error.context("its rules are gone, but a jump to it needs `nft`")),
        }
    }

    fn remove_jumps_with_nft(self, chain: &str) -> Result<Vec<String>> {
        let family = match self.version {
            IpVersion::V4 => "ip",
            IpVersion::V6 => "ip6",
        };
        let listed = tools::run(&["nft", "--handle", "list", "table", family, self.name])?;
        let mut sources = Vec::new();
        for (source, handle) in jump_handles(&listed, chain) {
            tools::run(&[
                "nft", "delete", "rule", family, self.name, source, "handle", handle,
            ])?;
            sources.push(source.to_owned());
        }
        Ok(sources)
    }
}

fn commands(subjects: &[&str], command: impl Fn(&str) -> String) -> String {
    let lines: Vec<String> = subjects.iter().map(|it| command(it)).collect();
    lines.join("\n")
}

/// The rules that jump to a chain, without `-A` and the target.
fn jumps<'a>(listed: &'a str, chain: &str) -> Vec<&'a str> {
    let rules = listed
        .lines()
        .filter_map(|line| line.strip_prefix("-A ")?.rsplit_once(" -j "));
    let jumps = rules.filter(|(_, target)| *target == chain);
    jumps.map(|(rule, _)| rule).collect()
}

/// The chain and the handle of each rule that jumps to a chain, in the output of `nft --handle list`.
fn jump_handles<'a>(listed: &'a str, chain: &str) -> Vec<(&'a str, &'a str)> {
    let mut source = "";
    let mut found = Vec::new();
    for line in listed.lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["chain", name, ..] => source = name,
            [.., "jump", target, "#", "handle", handle] if target == chain => {
                found.push((source, handle));
            }
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests;
