//! Checks that the system's ports are free, and open to the harness and to the other nodes.
//!
//! The agent listens on each port meanwhile, so the cluster must be locked.
//!
//! | port | must be open to | if it is closed |
//! | --- | --- | --- |
//! | of `client.http.address`, and of the probes `ready` and `leader` | the harness | the run stops |
//! | a parameter `port` or `…_port` in the command of a client program | the harness | the run stops |
//! | `messages.ports` | the nodes | the run stops |
//! | a parameter `…_port` with `peer`, `cluster`, `raft`, `election`, `quorum` or `gossip` in its name | the nodes | the run stops |
//! | without these two: any other port in the daemon's command or files | the nodes | a warning |

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::Result;
use futures::future::{join_all, try_join_all};
use ordeal_agent::requests::facts::{Connect, FindFirewall, Firewall, Listen, Listeners, Reach};
use ordeal_control::cluster::Access;
use ordeal_control::daemon::{Daemon, State};
use ordeal_control::{Control, Session};

use super::needs::Needs;
use super::{Finding, Grade};

/// As in the agent. Each connection is tried twice.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Each node is tested from this many others, because all pairs of a large cluster take too long.
const SOURCES_MAX: usize = 8;

const HARNESS: &str = "this machine";

/// A host, and the ports that must be open on it.
struct Target<'a> {
    session: &'a Session,
    from_harness: BTreeSet<SocketAddr>,
    /// With the grade if the port is closed.
    from_nodes: BTreeMap<SocketAddr, Grade>,
    /// The ports that the system will listen on.
    own: BTreeSet<u16>,
}

/// A connection that failed.
struct Failure<'a> {
    from: &'a str,
    to: SocketAddr,
    /// True if the answer was that of a port without a listener.
    is_refused: bool,
}

pub(super) async fn examine(control: &Control, needs: &Needs) -> Result<Vec<Finding>> {
    let mut targets = Vec::new();
    for session in control.sessions() {
        if !needs.nodes_on(session.name()).is_empty() {
            targets.push(Target::new(session, needs)?);
        }
    }
    let listening = try_join_all(targets.iter().map(Target::listen)).await?;
    let from_harness = join_all(targets.iter().map(connect_from_harness));
    let from_nodes = try_join_all((0..targets.len()).map(|at| connect_from_node(&targets, at)));
    let (from_harness, from_nodes) = tokio::join!(from_harness, from_nodes);
    let hosts = || targets.iter().zip(&listening);
    try_join_all(targets.iter().map(|it| {
        it.session.ask(Listen {
            addresses: Vec::new(),
        })
    }))
    .await?;

    let from_nodes = from_nodes?.into_iter().flatten();
    let failures = from_harness.into_iter().flatten().chain(from_nodes);
    let failures: Vec<Failure> = failures.collect();
    let judging = hosts().map(async |(target, listening)| {
        let mut findings = target.taken(listening, needs).await?;
        findings.extend(target.closed(listening, &failures, &targets, needs).await?);
        anyhow::Ok(findings)
    });
    Ok(try_join_all(judging).await?.concat())
}

impl<'a> Target<'a> {
    fn new(session: &'a Session, needs: &Needs) -> Result<Self> {
        let mut target = Self {
            session,
            from_harness: BTreeSet::new(),
            from_nodes: BTreeMap::new(),
            own: BTreeSet::new(),
        };
        let host = session.host();
        for (system, node) in needs.nodes_on(&host.name) {
            let mut ports = system.ports(node)?;
            if needs.client_hosts.is_empty() {
                ports.probes.append(&mut ports.clients);
            }
            let direct = ports.probes.iter();
            let direct = direct.map(|port| SocketAddr::new(host.address, *port));
            target.from_harness.extend(direct);
            for (ports, grade) in [
                (ports.possible_peers, Grade::Limited),
                (ports.peers, Grade::Bad),
            ] {
                for port in ports {
                    let address = SocketAddr::new(host.peer(), port);
                    let known = target.from_nodes.entry(address).or_insert(grade);
                    *known = grade.max(*known);
                }
            }
            target.own.extend(ports.own);
        }
        Ok(target)
    }

    async fn listen(&self) -> Result<Listeners> {
        let all = self.from_harness.iter().chain(self.from_nodes.keys());
        let all: BTreeSet<&SocketAddr> = all.collect();
        Ok(self
            .session
            .ask(Listen {
                addresses: all.into_iter().copied().collect(),
            })
            .await?)
    }

    /// Finds ports that another program uses. A run replaces the system's own daemon.
    async fn taken(&self, listening: &Listeners, needs: &Needs) -> Result<Vec<Finding>> {
        let host = self.session.name();
        let own = self.own.iter().copied();
        let taken: Vec<u16> = own.filter(|port| listening.taken.contains(port)).collect();
        if taken.is_empty() {
            return Ok(Vec::new());
        }
        for (system, _) in needs.nodes_on(host) {
            let daemon = Daemon::named(&system.definition.name);
            if daemon.status(self.session).await? != State::Stopped {
                return Ok(Vec::new());
            }
        }
        let findings = taken.into_iter().map(|port| {
            let found = format!("another program listens on port {port}");
            let fix = format!(
                "stop the program that `ss -ltnp sport = {port}` names, or set another port with \
                 a parameter of the system"
            );
            Finding::bad(host, "ports", found, fix)
        });
        Ok(findings.collect())
    }

    async fn closed(
        &self,
        listening: &Listeners,
        failures: &[Failure<'_>],
        all: &[Target<'_>],
        needs: &Needs,
    ) -> Result<Vec<Finding>> {
        let host = self.session.name();
        let mut closed: BTreeMap<u16, BTreeSet<&str>> = BTreeMap::new();
        let mut grade = Grade::Good;
        for failure in failures {
            let its_grade = if failure.from == HARNESS {
                self.from_harness.get(&failure.to).map(|_| Grade::Bad)
            } else {
                self.from_nodes.get(&failure.to).copied()
            };
            let is_closed = !failure.is_refused || listening.open.contains(&failure.to);
            if let Some(its_grade) = its_grade.filter(|_| is_closed) {
                grade = grade.max(its_grade);
                let sources = closed.entry(failure.to.port()).or_default();
                sources.insert(failure.from);
            }
        }
        if closed.is_empty() {
            let found = "the system's ports are open";
            return Ok(vec![Finding::good(host, "firewall", found)]);
        }
        let parts = closed.iter().map(|(port, sources)| {
            format!("port {port} cannot be reached from {}", join(sources, ", "))
        });
        let others = all.iter().map(|other| other.session.host());
        let sources = others.filter(|other| other.name != host);
        let sources = sources.map(ordeal_control::cluster::Host::peer);
        let sources = sources.chain(self.session.control_address()).collect();
        let firewall = self.session.ask(FindFirewall).await?;
        let fix = remedy(
            firewall.as_ref(),
            &closed.keys().copied().collect::<Vec<_>>(),
            &sources,
        );
        let systems = needs.nodes_on(host).into_iter();
        let systems: BTreeSet<&str> = systems.map(|(it, _)| it.definition.name.as_str()).collect();
        let found = format!("{}; needed by {}", join(parts, "; "), join(systems, ", "));
        let finding = Finding::bad(host, "firewall", found, fix);
        Ok(vec![finding.graded(grade)])
    }
}

/// Finds nothing if even the port of SSH is out of reach: the host is behind a jump host, then.
async fn connect_from_harness<'a>(target: &Target<'a>) -> Vec<Failure<'a>> {
    let host = target.session.host();
    let is_direct = async {
        let Access::Ssh(ssh) = &host.access else {
            return true;
        };
        let login = SocketAddr::new(host.address, ssh.port.unwrap_or(22));
        ssh.jump.is_none() && connect(login).await.is_none_or(|it| it.is_refused)
    };
    let failures = join_all(target.from_harness.iter().map(|address| connect(*address)));
    let (is_direct, failures) = tokio::join!(is_direct, failures);
    let failures = failures.into_iter().flatten();
    failures.filter(|_| is_direct).collect()
}

async fn connect<'a>(to: SocketAddr) -> Option<Failure<'a>> {
    let mut is_refused = false;
    for _ in 0..2 {
        match tokio::time::timeout(CONNECT_TIMEOUT, tokio::net::TcpStream::connect(to)).await {
            Ok(Ok(_)) => return None,
            Ok(Err(error)) => is_refused = error.kind() == ErrorKind::ConnectionRefused,
            Err(_) => is_refused = false,
        }
    }
    Some(Failure {
        from: HARNESS,
        to,
        is_refused,
    })
}

/// Connects from one node to those that follow it.
async fn connect_from_node<'a>(targets: &[Target<'a>], at: usize) -> Result<Vec<Failure<'a>>> {
    let session = targets[at].session;
    let others = targets[at + 1..].iter().chain(&targets[..at]);
    let others = others.take(SOURCES_MAX);
    let addresses: Vec<SocketAddr> = others
        .flat_map(|other| other.from_nodes.keys())
        .copied()
        .collect();
    let reached = session
        .ask(Connect {
            addresses: addresses.clone(),
        })
        .await?;
    let failures = addresses
        .into_iter()
        .zip(reached)
        .filter(|it| it.1 != Reach::Open);
    let failures = failures.map(|(to, reach)| Failure {
        from: session.name(),
        to,
        is_refused: reach == Reach::Refused,
    });
    Ok(failures.collect())
}

/// The commands that open ports to these sources only.
fn remedy(firewall: Option<&Firewall>, ports: &[u16], sources: &BTreeSet<IpAddr>) -> String {
    let list = join(ports, ",");
    let (v4, v6): (Vec<&IpAddr>, Vec<&IpAddr>) = sources.iter().partition(|it| it.is_ipv4());
    let families = [(v4, "ip", "ipv4"), (v6, "ip6", "ipv6")].into_iter();
    let commands = families.filter(|(sources, ..)| !sources.is_empty());
    let commands = commands.map(|(sources, ip, family)| {
        let each = format!("for a in {}; do", join(&sources, " "));
        let sources = join(&sources, ",");
        Some(match firewall? {
            Firewall::Ufw => format!("{each} ufw allow proto tcp from $a to any port {list}; done"),
            Firewall::Firewalld => format!(
                "{each} for p in {}; do firewall-cmd --add-rich-rule=\"rule family={family} source \
                 address=$a port port=$p protocol=tcp accept\"; done; done",
                join(ports, " ")
            ),
            Firewall::Nftables(chain) => format!(
                "nft insert rule {chain} {ip} saddr '{{{sources}}}' tcp dport '{{{list}}}' accept"
            ),
            Firewall::Iptables => format!(
                "{ip}tables -I INPUT -s {sources} -p tcp -m multiport --dports {list} -j ACCEPT"
            ),
            Firewall::Ordeal => return None,
        })
    });
    match commands.collect::<Option<Vec<String>>>() {
        Some(commands) if !commands.is_empty() => commands.join("; "),
        _ if firewall == Some(&Firewall::Ordeal) => {
            "an earlier fault is still active; run `ordeal heal`".into()
        }
        _ => format!(
            "the host has no rule against it; allow TCP to {list} in the security group, router or \
             network policy, or correct the host's address in the inventory"
        ),
    }
}

fn join<T: ToString>(items: impl IntoIterator<Item = T>, separator: &str) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    items.join(separator)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remedy_opens_ports_to_the_cluster_only() {
        let sources = ["10.0.0.2", "fd00::3"].map(|it| it.parse().unwrap()).into();
        let remedy = |firewall| remedy(firewall, &[70, 71], &sources);
        assert!(remedy(Some(&Firewall::Ufw)).starts_with(
            "for a in 10.0.0.2; do ufw allow proto tcp from $a to any port 70,71; done; for a in fd"
        ));
        assert!(
            remedy(Some(&Firewall::Firewalld))
                .contains("family=ipv6 source address=$a port port=$p")
        );
        assert!(remedy(None).contains("security group"));
    }
}
