//! The table of mounts.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// The source of the mounts of the injector's file system.
const LAYER: &str = "ordeal-disk";

/// A line of `mountinfo`. Unlike that of `procfs`, it has real paths, and its options in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mount {
    pub(crate) id: u64,
    pub(crate) parent: u64,
    /// `MAJOR:MINOR`.
    pub(crate) device: String,
    /// The folder of the file system that is mounted.
    pub(crate) root: String,
    pub(crate) place: PathBuf,
    /// Those of the mount, and those of the file system.
    pub(crate) options: Vec<String>,
    /// Such as `shared:7`.
    pub(crate) propagation: Vec<String>,
    pub(crate) kind: String,
    pub(crate) source: String,
}

impl Mount {
    pub(crate) fn parse(line: &str) -> Option<Self> {
        let real = |text: &str| {
            text.replace("\\040", " ")
                .replace("\\011", "\t")
                .replace("\\012", "\n")
                .replace("\\134", "\\")
        };
        let fields: Vec<&str> = line.split(' ').collect();
        let [
            id,
            parent,
            device,
            root,
            place,
            own,
            ref propagation @ ..,
            "-",
            kind,
            source,
            common,
        ] = fields[..]
        else {
            return None;
        };
        Some(Self {
            id: id.parse().ok()?,
            parent: parent.parse().ok()?,
            device: device.into(),
            root: real(root),
            place: real(place).into(),
            options: own
                .split(',')
                .chain(common.split(',').filter(|it| *it != "rw"))
                .map(real)
                .collect(),
            propagation: propagation.iter().map(|it| (*it).into()).collect(),
            kind: kind.into(),
            source: real(source),
        })
    }

    pub(crate) fn is_layer(&self) -> bool {
        self.source == LAYER
    }

    /// The options with which `mount` makes the same mount again.
    pub(crate) fn all_options(&self) -> String {
        let propagation = match &self.propagation[..] {
            [] => ",private",
            [only] if only.starts_with("shared:") => ",shared",
            _ => "",
        };
        self.options.join(",") + propagation
    }
}

/// The mounts of one namespace, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Mounts(pub(crate) Vec<Mount>);

impl Mounts {
    pub(crate) fn read() -> Result<Self> {
        Self::of("self")
    }

    pub(crate) fn of(process: &str) -> Result<Self> {
        let table = std::fs::read(format!("/proc/{process}/mountinfo"))
            .context("cannot read the table of mounts")?;
        let parse = |line: &str| {
            // The options of some file systems have spaces.
            let end = line
                .find(" - ")
                .and_then(|at| Some(at + line[at..].match_indices(' ').nth(4)?.0));
            Mount::parse(&line[..end.unwrap_or(line.len())])
                .with_context(|| format!("cannot understand the mount {line:?}"))
        };
        String::from_utf8_lossy(&table)
            .lines()
            .map(parse)
            .collect::<Result<_>>()
            .map(Self)
    }

    /// Unlike a comparison of devices, this also sees bind mounts of the same file system.
    pub(crate) fn is_mounted(&self, place: &Path) -> bool {
        self.0.iter().any(|it| it.place == place)
    }

    pub(crate) fn below(&self, folder: &Path) -> impl Iterator<Item = &Path> {
        self.0
            .iter()
            .map(|it| it.place.as_path())
            .filter(move |it| *it != folder && it.starts_with(folder))
    }

    /// The mount that has a path without symbolic links.
    pub(crate) fn holding(&self, path: &Path) -> Option<&Mount> {
        self.0
            .iter()
            .filter(|it| path.starts_with(&it.place))
            .max_by_key(|it| it.place.as_os_str().len())
    }

    pub(crate) fn has_layer(&self) -> bool {
        self.0.iter().any(Mount::is_layer)
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom;

    use super::*;

    #[test]
    fn any_place_is_read_as_the_kernel_writes_it() {
        let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
        let mut random = StdRng::seed_from_u64(seed);
        let pieces = [
            (" ", "\\040"),
            ("\\", "\\134"),
            ("\n", "\\012"),
            ("\t", "\\011"),
            ("040", "040"),
            ("-", "-"),
            ("é", "é"),
        ];
        for _ in 0..300 {
            let (real, written): (String, String) =
                (0..6).map(|_| *pieces.choose(&mut random).unwrap()).unzip();
            let mount = Mount::parse(&format!(
                "9 1 7:0 / /{written} rw,nodev shared:2 - ext4 /dev/loop0 rw,discard"
            ))
            .unwrap();
            assert_eq!(mount.place, Path::new("/").join(real), "ORDEAL_SEED={seed}");
            assert_eq!(mount.all_options(), "rw,nodev,discard,shared");
        }
    }
}
