//! Gives each mount of the containers a new volume, a copy of the user's path, or that path read-only.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::file::{Container, Part};
use super::mounts::{Content, Mount};

/// The option that mounts a path or a volume. The value of `--mount` is a line of CSV.
fn mount_option(source: &str, mount: &Mount) -> String {
    // Docker's `--mount` cannot relabel.
    if let Some(label) = &mount.label {
        let access = if mount.is_read_only { "ro" } else { "rw" };
        return format!("--volume={source}:{}:{access},{label}", mount.target);
    }
    let kind = if source.starts_with('/') {
        "bind"
    } else {
        "volume"
    };
    let quoted = |key: &str, value: &str| {
        if value.contains([',', '"']) {
            format!("\"{key}={}\"", value.replace('"', "\"\""))
        } else {
            format!("{key}={value}")
        }
    };
    let (source, target) = (quoted("source", source), quoted("target", &mount.target));
    let read_only = if mount.is_read_only { ",readonly" } else { "" };
    format!("--mount=type={kind},{source},{target}{read_only}")
}

/// The name of a folder that tells what a volume is, and that no other volume has.
fn folder_name(content: &Content, mount: &Mount, taken: &BTreeSet<String>) -> String {
    let words = match content {
        Content::Volume(name) => name,
        Content::Anonymous | Content::Path(_) => &mount.target,
    };
    let words = words.split(|it: char| !it.is_ascii_alphanumeric() && !"_-".contains(it));
    let stem = words
        .filter(|it| !it.is_empty())
        .collect::<Vec<_>>()
        .join("-");
    let numbered = (2..).map(|number| format!("{stem}-{number}"));
    let mut names = [stem.clone()].into_iter().chain(numbered);
    names
        .find(|it| !it.is_empty() && !taken.contains(it))
        .expect("there is no last number")
}

/// The user's paths that a container may change.
fn changed_paths<'c>(all: &'c [Container]) -> impl Iterator<Item = &'c Path> {
    all.iter()
        .flat_map(|it| &it.mounts)
        .filter(|it| it.changes_source())
        .filter_map(Mount::path)
}

/// What is created for a mount: for a path, the outermost changed folder around it. None if the original will do.
fn whole(all: &[Container], mount: &Mount) -> Option<Content> {
    let Some(path) = mount.path() else {
        return Some(mount.content.clone());
    };
    // A copy does not enter other file systems.
    let device = |path: &Path| {
        path.ancestors()
            .find_map(|it| Some(it.metadata().ok()?.dev()))
    };
    let around = changed_paths(all).filter(|it| path.starts_with(it) && device(it) == device(path));
    around.min().map(|it| Content::Path(it.to_owned()))
}

/// The nodes that mount a volume or a copy.
fn users<'c>(all: &'c [Container], content: &Content) -> Vec<&'c str> {
    let nodes = all.iter().filter(|it| it.service.part == Part::Node);
    let users = nodes.filter(|it| {
        it.mounts
            .iter()
            .any(|it| whole(all, it).as_ref() == Some(content))
    });
    users.map(|it| it.name.as_str()).collect()
}

/// Names the folders that other nodes share only because they mount a folder around them.
pub(super) fn remarks(all: &[Container]) -> BTreeSet<String> {
    let written = all
        .iter()
        .flat_map(|it| &it.mounts)
        .filter(|it| !it.is_read_only);
    let remarks = written.filter_map(|mount| {
        let (path, users) = (mount.path()?.display(), users(all, &whole(all, mount).filter(|it| *it != mount.content)?));
        (users.len() > 1).then(|| format!("disk faults and power cuts do not cover {path}, because {} share a folder around it", users.join(", ")))
    });
    remarks.collect()
}

#[derive(Debug)]
pub(super) struct Volumes<'c> {
    all: &'c [Container<'c>],
    project: &'c str,
    folder: &'c Path,
    names: BTreeSet<String>,
    /// The path or the volume that stands for each content.
    made: BTreeMap<Content, String>,
    /// The functions of `project.sh` that the options so far need, with their arguments.
    pub(super) commands: Vec<(&'static str, Vec<String>)>,
}

impl<'c> Volumes<'c> {
    pub(super) fn new(all: &'c [Container<'c>], project: &'c str, folder: &'c Path) -> Self {
        Self {
            all,
            project,
            folder,
            names: BTreeSet::new(),
            made: BTreeMap::new(),
            commands: Vec::new(),
        }
    }

    /// The options for the mounts of a container.
    pub(super) fn options(&mut self, container: &Container) -> Vec<String> {
        let mut mounts = container.mounts.clone();
        // A folder that is not copied must still show what other containers write below it.
        for outer in container
            .mounts
            .iter()
            .filter(|it| whole(self.all, it).is_none())
        {
            for inner in changed_paths(self.all)
                .filter(|it| it.exists())
                .collect::<BTreeSet<_>>()
            {
                let Some(rest) = outer.path().and_then(|it| inner.strip_prefix(it).ok()) else {
                    continue;
                };
                let target = Path::new(&outer.target).join(rest);
                if !mounts.iter().any(|it| {
                    it.target.len() > outer.target.len() && target.starts_with(&it.target)
                }) {
                    mounts.push(Mount {
                        content: Content::Path(inner.into()),
                        target: target.display().to_string(),
                        ..outer.clone()
                    });
                }
            }
        }
        mounts
            .iter()
            .map(|it| mount_option(&self.source(container, it), it))
            .collect()
    }

    fn source(&mut self, container: &Container, mount: &Mount) -> String {
        let path = mount.path().unwrap_or(Path::new(""));
        let Some(content) = whole(self.all, mount) else {
            return path.display().to_string();
        };
        if content == Content::Anonymous || !self.made.contains_key(&content) {
            let source = self.create(container, &content, mount);
            self.made.insert(content.clone(), source);
        }
        match &content {
            Content::Path(outer) if outer != path => {
                let rest = path.strip_prefix(outer).expect("it is inside");
                let source = format!("{}/{}", self.made[&content], rest.display());
                self.commands.push(("provide", vec![source.clone()]));
                source
            }
            _ => self.made[&content].clone(),
        }
    }

    fn create(&mut self, container: &Container, content: &Content, mount: &Mount) -> String {
        let mut nodes = users(self.all, content);
        nodes.retain(|it| *content != Content::Anonymous || *it == container.name);
        let name = folder_name(content, mount, &self.names);
        self.names.insert(name.clone());
        let place = match nodes[..] {
            [only] => format!("{}/nodes/{only}/volumes/{name}", self.folder.display()),
            _ => format!("{}/shared/{name}", self.folder.display()),
        };
        if let Content::Path(path) = content {
            self.commands
                .push(("copy", vec![path.display().to_string(), place.clone()]));
            return place;
        }
        let volume = format!("{}-{name}", self.project);
        self.commands
            .push(("volume", vec![volume.clone(), place.clone()]));
        if mount.stays_empty { place } else { volume }
    }
}
