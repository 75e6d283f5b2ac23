//! Keeps the copy of the services from reaching what is outside it, and notes where it has tried.
//!
//! The rules are in the network of each container, so the firewall of this machine stays as it is. They pass answers,
//! so clients can call the services. The tables of the match `hashlimit` serve as the lists of addresses and ports.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::process::Command;
use std::str::FromStr;

use ipnet::IpNet;

use super::subnets::Neighbours;
use crate::cluster::ClusterError;
use crate::{names, programs};

/// The most destinations that are noted for one container and one treatment.
const NOTED_MAX: usize = 1024;

/// Something outside that the services may reach: a name, an address or a subnet, with or without a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination {
    host: String,
    port: Option<u16>,
}

fn subnet(text: &str) -> Option<IpNet> {
    text.parse()
        .ok()
        .or(text.parse::<IpAddr>().ok().map(IpNet::from))
}

impl FromStr for Destination {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || {
            format!(
                "invalid address `{text}`; expected a name, an address or a subnet, with or without `:PORT`"
            )
        };
        let (host, port) = match text.rsplit_once(':').filter(|_| subnet(text).is_none()) {
            Some((host, port)) => (host, Some(port.parse().map_err(|_| invalid())?)),
            None => (text, None),
        };
        let host = host
            .trim_start_matches('[')
            .trim_end_matches(']')
            .to_owned();
        let is_name = host.contains(char::is_alphabetic)
            && host
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
        (is_name || subnet(&host).is_some())
            .then_some(Self { host, port })
            .ok_or_else(invalid)
    }
}

impl Destination {
    fn resolve(&self) -> Result<Vec<(IpNet, Option<u16>)>, ClusterError> {
        if let Some(subnet) = subnet(&self.host) {
            return Ok(vec![(subnet, self.port)]);
        }
        let found = (&*self.host, 0).to_socket_addrs();
        let found = found.map_err(ClusterError::io(format!(
            "outside: cannot find the address of {}",
            self.host
        )))?;
        Ok(found.map(|it| (it.ip().into(), self.port)).collect())
    }
}

/// The process that holds the network of a container.
#[derive(Debug)]
pub(super) struct Holder {
    pub(super) container: String,
    pub(super) pid: u64,
    /// Those that the service names with `dns`.
    pub(super) name_servers: Vec<IpAddr>,
}

impl Holder {
    fn read(&self, file: &str) -> String {
        fs::read_to_string(format!("/proc/{}/{file}", self.pid)).unwrap_or_default()
    }

    /// `ip`, and `ip6` if it has such an address.
    fn families(&self) -> impl Iterator<Item = &'static str> {
        let has_ipv6 = self
            .read("net/if_inet6")
            .lines()
            .any(|it| !it.ends_with(" lo"));
        ["ip"].into_iter().chain(has_ipv6.then_some("ip6"))
    }

    /// Docker asks those of this machine from the container's network.
    fn all_name_servers(&self) -> BTreeSet<IpAddr> {
        let files = ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"]
            .iter()
            .flat_map(fs::read_to_string);
        let text = files
            .chain([self.read("root/etc/resolv.conf")])
            .collect::<Vec<_>>()
            .join("\n");
        let listed = text
            .lines()
            .filter_map(|it| it.strip_prefix("nameserver")?.trim().parse().ok());
        listed.chain(self.name_servers.clone()).collect()
    }

    fn run(&self, script: &str, arguments: &[&str]) -> Result<(), ClusterError> {
        let mut command = Command::new("nsenter");
        command.args([
            "--net",
            "--target",
            &self.pid.to_string(),
            "sh",
            "-c",
            script,
            "ordeal",
        ]);
        let output = command.args(arguments).env("PATH", programs::PATH).output();
        ClusterError::check(&format!("the firewall around {}", self.container), output)
    }
}

/// Why a connection that leaves the copy is blocked. Each has a chain of its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Treatment {
    Machine,
    Stack,
    Unlisted,
}

impl Treatment {
    const ALL: [Self; 3] = [Self::Machine, Self::Stack, Self::Unlisted];

    fn remark(self, who: &str, to: SocketAddr) -> String {
        let to = if to.port() == 0 {
            to.ip().to_string()
        } else {
            to.to_string()
        };
        let advice = "the test needs that service in its Compose file";
        match self {
            Self::Machine => format!("blocked {who} from reaching {to} on this machine; {advice}"),
            Self::Stack => format!("blocked {who} from reaching {to} in another stack; {advice}"),
            Self::Unlisted => format!(
                "blocked {who} from reaching {to}; to allow that, list it under `outside` in the system file"
            ),
        }
    }
}

/// The rules for one run.
#[derive(Debug)]
pub(super) struct Fence {
    /// Tells its tables from those of earlier runs.
    id: u32,
    neighbours: Neighbours,
    allowed: Vec<(IpNet, Option<u16>)>,
}

impl Fence {
    /// Replaces the rules of an earlier run, without a gap.
    pub(super) fn raise(
        holders: &[Holder],
        neighbours: Neighbours,
        allowed: &[Destination],
    ) -> Result<Self, ClusterError> {
        let resolved: Result<Vec<_>, _> = allowed.iter().map(Destination::resolve).collect();
        let fence = Self {
            id: rand::random(),
            neighbours,
            allowed: resolved?.concat(),
        };
        let script = r#"printf '%s\n' "$2" | "$1tables-restore" -w 10 --noflush &&
            { "$1tables" -w 10 -C OUTPUT -j Fence 2>/dev/null || "$1tables" -w 10 -I OUTPUT -j Fence; }"#;
        for holder in holders {
            for family in holder.families() {
                holder.run(
                    script,
                    &[
                        family,
                        &fence.rules(family == "ip6", &holder.all_name_servers()),
                    ],
                )?;
            }
        }
        Ok(fence)
    }

    fn table(&self, treatment: Treatment) -> String {
        format!("{:x}-{}", self.id, treatment as u8)
    }

    /// The input for `iptables-restore`.
    fn rules(&self, is_ipv6: bool, name_servers: &BTreeSet<IpAddr>) -> String {
        let mut lines = vec!["*filter".to_owned(), ":Fence - [0:0]".to_owned()];
        for chain in Treatment::ALL {
            lines.push(format!(":{chain:?} - [0:0]"));
            lines.push(format!(
                "-A {chain:?} -m hashlimit --hashlimit-name {} --hashlimit-mode dstip,dstport --hashlimit-upto 1/s \
                 --hashlimit-htable-size 128 --hashlimit-htable-max {NOTED_MAX} --hashlimit-htable-expire {}",
                self.table(chain),
                i32::MAX
            ));
            lines.extend(
                ["-p tcp -j REJECT --reject-with tcp-reset", "-j REJECT"]
                    .map(|it| format!("-A {chain:?} {it}")),
            );
        }
        let passing = ["-o lo", "-p tcp ! --syn", "-m conntrack ! --ctstate NEW"];
        lines.extend(passing.map(|it| format!("-A Fence {it} -j RETURN")));
        let Neighbours {
            machine,
            own,
            containers,
        } = &self.neighbours;
        // Clusters find their members by multicast, which no router passes on.
        let multicast = ["224.0.0.0/4", "255.255.255.255", "ff00::/8"]
            .into_iter()
            .filter_map(subnet);
        let mut rules: Vec<(IpNet, Option<u16>, &str)> = Vec::new();
        rules.extend(
            name_servers
                .iter()
                .map(|it| ((*it).into(), Some(53), "RETURN")),
        );
        rules.extend(machine.iter().map(|it| (it.addr().into(), None, "Machine")));
        rules.extend(
            own.iter()
                .copied()
                .chain(multicast)
                .map(|it| (it, None, "RETURN")),
        );
        rules.extend(subnet("fe80::/10").map(|it| (it, None, "Machine")));
        rules.extend(containers.iter().map(|it| (*it, None, "Stack")));
        rules.extend(self.allowed.iter().map(|(it, port)| (*it, *port, "RETURN")));
        for (to, port, target) in rules
            .into_iter()
            .filter(|it| it.0.addr().is_ipv6() == is_ipv6)
        {
            match port {
                Some(port) => lines.extend(
                    ["tcp", "udp"]
                        .map(|it| format!("-A Fence -d {to} -p {it} --dport {port} -j {target}")),
                ),
                None => lines.push(format!("-A Fence -d {to} -j {target}")),
            }
        }
        let rest = Treatment::Unlisted;
        format!("{}\n-A Fence -j {rest:?}\nCOMMIT", lines.join("\n"))
    }

    /// A remark on each destination that was blocked.
    pub(super) fn remarks(&self, holders: &[Holder]) -> Vec<String> {
        let mut callers: BTreeMap<_, BTreeSet<&String>> = BTreeMap::new();
        let mut remarks = Vec::new();
        for holder in holders {
            for family in holder.families() {
                if holder
                    .run(r#""$1tables" -w 10 -C OUTPUT -j Fence"#, &[family])
                    .is_err()
                {
                    remarks.push(format!(
                        "the firewall around {} was removed, so it may have reached any address",
                        holder.container
                    ));
                }
                for treatment in Treatment::ALL {
                    let table = holder.read(&format!(
                        "net/{family}t_hashlimit/{}",
                        self.table(treatment)
                    ));
                    for to in table.lines().filter_map(destination_of) {
                        callers
                            .entry((treatment, to))
                            .or_default()
                            .insert(&holder.container);
                    }
                }
            }
        }
        remarks.extend(
            callers
                .into_iter()
                .map(|((it, to), who)| it.remark(&names::join(who, ", "), to)),
        );
        remarks
    }
}

/// Reads `EXPIRY SOURCE:PORT->DESTINATION:PORT …`.
fn destination_of(line: &str) -> Option<SocketAddr> {
    let (address, port) = line
        .split_once("->")?
        .1
        .split(' ')
        .next()?
        .rsplit_once(':')?;
    Some(SocketAddr::new(address.parse().ok()?, port.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn a_destination_is_a_name_an_address_or_a_subnet() {
        let mut rng = rand::rngs::StdRng::seed_from_u64(crate::test_seed());
        for _ in 0..1000 {
            let addresses = [
                IpAddr::from(rng.random::<[u8; 4]>()),
                rng.random::<[u8; 16]>().into(),
            ];
            for to in addresses.map(|it| SocketAddr::new(it, rng.random())) {
                let read = |text: String| text.parse::<Destination>().unwrap().resolve().unwrap();
                assert_eq!(read(to.to_string()), [(to.ip().into(), Some(to.port()))]);
                assert_eq!(
                    read(format!("{}/24", to.ip())),
                    [(IpNet::new(to.ip(), 24).unwrap(), None)]
                );
            }
        }
        assert!("db.example:5432".parse::<Destination>().is_ok());
        for text in [
            "",
            "https://db.example",
            "db:70000",
            "*.example",
            "192.0.2.300",
            "192.0.2.0/33",
            "a b",
        ] {
            assert!(text.parse::<Destination>().is_err(), "{text}");
        }
    }
}
