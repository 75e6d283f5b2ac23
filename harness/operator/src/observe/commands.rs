//! Recognises a node without a record, as test runs and earlier releases deploy it, by its daemon's command.
//!
//! The system's command is rendered with a mark for each unknown value. Its words are then patterns for the
//! real ones.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ordeal_system::{Node, System};
use regex_lite::Regex;

use crate::record::Parameters;

const NAME: &str = "markedname";
const ID: u64 = 987_654_321;
const ADDRESSES: [&str; 2] = ["192.0.2.201", "192.0.2.202"];
const FIRST_PORT: u16 = 64_901;

#[derive(Debug, Default)]
pub(super) struct Patterns {
    /// Each with the word that must precede it, if it is no flag itself.
    words: Vec<(Option<String>, Regex)>,
    ports: Vec<String>,
    /// A file that holds nothing but the id.
    pub(super) id_file: Option<String>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Recognised {
    pub(super) id: Option<u64>,
    pub(super) name: Option<String>,
    pub(super) addresses: Option<[IpAddr; 2]>,
    pub(super) ports: Parameters,
}

impl Patterns {
    /// None if the system cannot be rendered for a single node.
    pub(super) fn of(system: &System) -> Option<Self> {
        let ports = system
            .parameters
            .iter()
            .filter(|(name, value)| name.ends_with("port") && value.is_u64());
        let ports: Vec<String> = ports.map(|(name, _)| name.clone()).take(100).collect();
        let mut parameters = system.parameters.clone();
        let address = r"\[[0-9a-f:.]+\]|[0-9a-f:.]+";
        let mut marks = vec![
            (NAME.to_owned(), "(?<name>[^,=]+)".to_owned()),
            (ID.to_string(), "(?<id>[0-9]+)".to_owned()),
            (ADDRESSES[0].to_owned(), format!("(?<address>{address})")),
            (ADDRESSES[1].to_owned(), format!("(?<peer>{address})")),
        ];
        for ((at, name), port) in ports.iter().enumerate().zip(FIRST_PORT..) {
            parameters.insert(name.clone(), port.into());
            marks.push((port.to_string(), format!("(?<port{at}>[0-9]+)")));
        }
        let node = Node {
            peer_address: ADDRESSES[1].into(),
            ..Node::new(NAME, ID, ADDRESSES[0], false)
        };
        let marked =
            Arc::new(ordeal_system::compile(&system.source, &parameters, vec![node]).ok()?);
        let daemon = marked.daemon_of(&marked.nodes[0]).ok()?;
        let pairs = daemon
            .parts()
            .into_iter()
            .flat_map(|(_, part)| part.argv.windows(2));
        let words = pairs.filter_map(|pair| {
            let mut pattern = regex_lite::escape(&pair[1]);
            for (mark, group) in &marks {
                pattern = pattern.replace(&regex_lite::escape(mark), group);
            }
            let before = (!pair[1].starts_with('-')).then(|| pair[0].clone());
            Some((before, Regex::new(&format!("^{pattern}$")).ok()?))
        });
        let mut files = marked.files_of(&marked.nodes[0]).ok()?.into_iter();
        Some(Self {
            words: words.collect(),
            ports,
            id_file: files
                .find(|(_, text)| text.trim() == ID.to_string())
                .map(|(file, _)| file),
        })
    }

    pub(super) fn recognise(&self, command: &[String]) -> Recognised {
        let mut values = BTreeMap::new();
        for (before, pattern) in &self.words {
            let pairs = command
                .windows(2)
                .filter(|pair| before.as_ref().is_none_or(|it| *it == pair[0]));
            let found: Vec<_> = pairs
                .filter_map(|pair| pattern.captures(&pair[1]))
                .collect();
            // A repeated flag lists other nodes, too.
            if let [only] = &found[..] {
                for name in pattern.capture_names().flatten() {
                    values
                        .entry(name)
                        .or_insert_with(|| only[name].trim_matches(['[', ']']).to_owned());
                }
            }
        }
        let address = |name| values.get(name)?.parse::<IpAddr>().ok();
        let ports = self.ports.iter().enumerate().filter_map(|(at, name)| {
            let port: u16 = values.get(&*format!("port{at}"))?.parse().ok()?;
            Some((name.clone(), port.into()))
        });
        Recognised {
            id: values.get("id").and_then(|id| id.parse().ok()),
            name: values.get("name").cloned(),
            addresses: address("address").zip(address("peer")).map(Into::into),
            ports: ports.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn random_nodes_are_recognised_by_their_commands() {
        let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
        let mut random = StdRng::seed_from_u64(seed);
        for round in 0..12 {
            let (name, port) = [("raft-node", "http_port"), ("etcd", "client_port")][round % 2];
            let ports = [port, "peer_port"]
                .map(|it| (it.to_owned(), random.random_range(1..60_000).into()));
            let ports = Parameters::from(ports);
            let addresses: [IpAddr; 2] = [
                random.random::<[u8; 4]>().into(),
                random.random::<[u8; 16]>().into(),
            ];
            let id = random.random_range(2..100);
            let node = Node {
                peer_address: addresses[1].to_string(),
                ..Node::new(
                    format!("db-{id}"),
                    id,
                    addresses[0].to_string(),
                    random.random(),
                )
            };
            let nodes = vec![Node::new("first", 1, "192.0.2.1", false), node.clone()];
            let source = ordeal_system::find(name, Path::new(".")).unwrap();
            let system = Arc::new(ordeal_system::compile(&source, &ports, nodes).unwrap());
            let found = Patterns::of(&system)
                .unwrap()
                .recognise(&system.daemon_of(&node).unwrap().argv);
            let expected = Recognised {
                id: (name != "etcd").then_some(id),
                name: (name == "etcd").then_some(node.name),
                addresses: Some(addresses),
                ports,
            };
            assert_eq!(found, expected, "ORDEAL_SEED={seed}");
        }
    }
}
