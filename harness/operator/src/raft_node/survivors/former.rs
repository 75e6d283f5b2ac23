//! Reads the text that `ordeal-node inspect` prints in the releases that have no `--json`.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail};

use super::{Disk, LogEnd};

/// The line that names a damaged file.
pub(super) fn damage(text: &str) -> Option<&str> {
    text.lines().find(|line| line.contains("DAMAGED"))
}

/// None if the folder has no log.
pub(super) fn parse(text: &str) -> anyhow::Result<Option<Disk>> {
    let first = text.lines().next().unwrap_or_default();
    if first.starts_with("no identity") {
        return Ok(None);
    }
    let unexpected = |line: &str| format!("unexpected output of `inspect`: {line:?}");
    let identity = || {
        let (node, rest) = first.strip_prefix("node ")?.split_once(" of cluster \"")?;
        let (cluster, rest) = rest.rsplit_once("\", incarnation ")?;
        let lineage = rest.split_once(", lineage ").map(|(_, lineage)| lineage);
        Some(Disk {
            node: node.parse().ok()?,
            cluster: cluster.to_owned(),
            lineage: lineage.filter(|it| *it != "none").map(str::to_owned),
            groups: BTreeMap::new(),
            was_wiped: text.contains("disk lost"),
        })
    };
    let mut disk = identity().with_context(|| unexpected(first))?;
    let mut snapshots = BTreeMap::new();
    for line in text.lines() {
        let words: Vec<&str> = line.split([' ', ',']).collect();
        let number = |word: &str| word.parse::<u64>().with_context(|| unexpected(line));
        match words[..] {
            ["snapshot", ..] => {
                for part in words.windows(6) {
                    if let ["group", group, "index", index, "term", term] = *part {
                        snapshots.insert((number(group)?, number(index)?), number(term)?);
                    }
                }
            }
            [
                "group",
                group,
                "term",
                _,
                "vote",
                _,
                "snapshot",
                snapshot,
                "entries",
                range,
                "last",
                "term",
                term,
                ..,
            ] => {
                let (group, snapshot) = (number(group)?, number(snapshot)?);
                let last = LogEnd {
                    term: number(term)?,
                    index: number(range.rsplit('=').next().unwrap_or(range))?,
                };
                let of_snapshot = LogEnd {
                    term: snapshots.get(&(group, snapshot)).copied().unwrap_or(0),
                    index: snapshot,
                };
                let end = last.max(of_snapshot);
                disk.groups.extend((end.index > 0).then_some((group, end)));
            }
            ["group", _, "term", ..] => bail!(unexpected(line)),
            _ => {}
        }
    }
    Ok(Some(disk).filter(|disk| !disk.groups.is_empty()))
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    /// The output of `inspect` for logs that end at these terms and indexes.
    fn text(lineage: &str, ends: &[(u64, u64)]) -> String {
        let mut lines = vec![format!(
            "node 2 of cluster \"ordeal\", incarnation 00000000000000aa, lineage {lineage}"
        )];
        lines.extend(ends.iter().enumerate().map(|(group, (term, index))| {
            format!(
                "group {group} term 9 vote none snapshot 0 entries 1..={index} last term {term}"
            )
        }));
        lines.join("\n")
    }

    #[test]
    fn a_log_without_entries_ends_with_its_snapshot() {
        let text = text("0", &[])
            + "\nsnapshot /a b/0-70.snap group 0 index 70 term 4, checksums valid, voters {1}\n\
               group 0 term 9 vote 1 snapshot 70 entries 0..=0 last term 0, disk lost: no vote";
        let disk = parse(&text).unwrap().unwrap();
        assert_eq!(disk.end(0), LogEnd { term: 4, index: 70 });
        assert!(disk.was_wiped);
        assert_eq!(parse("no identity: it is new").unwrap(), None);
        assert!(parse("usage: etcd").is_err());
    }

    #[test]
    fn random_logs_are_read_back_and_cut_lines_never_add_entries() {
        let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
        let mut random = StdRng::seed_from_u64(seed);
        for _ in 0..500 {
            let mut number = || random.random_range(1..1000);
            let ends: Vec<(u64, u64)> = (0..=number() % 4).map(|_| (number(), number())).collect();
            let text = text("0", &ends);
            let disk = parse(&text).unwrap().unwrap();
            let read = disk.groups.values().map(|end| (end.term, end.index));
            assert_eq!(read.collect::<Vec<_>>(), ends, "ORDEAL_SEED={seed}");
            if let Ok(Some(cut)) = parse(&text[..random.random_range(0..text.len())]) {
                assert_eq!(cut.lead_over(&disk), None, "ORDEAL_SEED={seed}");
            }
        }
    }
}
