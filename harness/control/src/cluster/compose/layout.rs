//! The names and the folders of a project, and the scripts that create and start its containers.
//!
//! ```text
//! /var/lib/ordeal/compose/PROJECT/    a mount whose submounts all namespaces share
//!   project                           the script `project.sh`, after the project's settings
//!   cluster.json
//!   shared/                           the volumes of several nodes, or of none
//!   nodes/NODE/                       is /var/lib/ordeal on the node's host
//!     container                       the script `container.sh`, after the node's settings
//!     volumes/                        the injector can cover these
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use super::FOLDER;
use super::file::{Part, Service, Stack};
use super::mounts::{Content, Mount};
use crate::digest::sha256;

/// The label of everything that belongs to a project. Its value is the project's name.
pub(super) const LABEL: &str = "io.ordeal.project";

/// The name and the folder of a project.
#[derive(Clone, Debug)]
pub(super) struct Layout {
    pub(super) name: String,
    pub(super) folder: PathBuf,
}

/// A container to create.
#[derive(Debug)]
pub(super) struct Container<'s> {
    pub(super) name: String,
    pub(super) service: &'s Service,
    pub(super) image: String,
    /// Those of the service, and the volumes that its image declares.
    pub(super) mounts: Vec<Mount>,
    /// The command that succeeds once it is healthy, if another service waits for that.
    pub(super) health: Vec<String>,
}

/// A line of a shell script.
pub(super) fn line<S: AsRef<str>>(words: impl IntoIterator<Item = S>) -> String {
    let quoted = words
        .into_iter()
        .map(|word| format!("'{}'", word.as_ref().replace('\'', r"'\''")));
    quoted.collect::<Vec<_>>().join(" ")
}

/// A shell function that ends the script at its first failure.
fn function(name: &str, lines: &[String]) -> String {
    let mut text = format!("{name}() {{\n");
    for line in lines {
        let _ = writeln!(text, "    {line} || exit");
    }
    text + "    :\n}\n"
}

/// The value of `--mount`, which is a line of CSV.
fn mount_option(kind: &str, source: &str, mount: &Mount) -> String {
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
fn folder_name(mount: &Mount, taken: &BTreeSet<String>) -> String {
    let words = match &mount.content {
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

impl Layout {
    /// The project for a Compose file, by its real path.
    pub(super) fn of(file: &Path) -> Self {
        Self::named(&format!(
            "ordeal-{:.8}",
            sha256(file.as_os_str().as_encoded_bytes())
        ))
    }

    pub(super) fn named(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            folder: Path::new(FOLDER).join(name),
        }
    }

    /// The engine's name for a container, a network or a volume.
    pub(super) fn own(&self, name: &str) -> String {
        format!("{}-{name}", self.name)
    }

    /// The container that holds the network of another one.
    pub(super) fn holder(&self, container: &str) -> String {
        format!("{}_network-{container}", self.name)
    }

    pub(super) fn label(&self) -> String {
        format!("--label={LABEL}={}", self.name)
    }

    pub(super) fn script(&self) -> PathBuf {
        self.folder.join("project")
    }

    pub(super) fn node(&self, name: &str) -> PathBuf {
        self.folder.join("nodes").join(name)
    }

    /// The text of [`script`](Self::script). `engine` is the command of the engine.
    pub(super) fn project_script(
        &self,
        engine: &[String],
        is_podman: bool,
        containers: &[Container],
    ) -> String {
        let mut creating = self.creation(containers, is_podman);
        creating.extend(
            self.starts(
                containers
                    .iter()
                    .take_while(|it| it.service.part != Part::Node),
            ),
        );
        format!(
            "project={}\nfolder={}\nengine() {{ {} \"$@\"; }}\n{}{}",
            line([&self.name]),
            line([self.folder.to_string_lossy()]),
            line(engine),
            function("create", &creating),
            include_str!("project.sh"),
        )
    }

    /// The text of the script for the container of a node.
    pub(super) fn container_script(&self, containers: &[Container], at: usize) -> String {
        let Container { name, service, .. } = &containers[at];
        let own = containers
            .iter()
            .filter(|it| it.service.name == service.name);
        let later = containers[at..]
            .iter()
            .skip_while(|it| it.service.name == service.name);
        let mut following: Vec<String> = own.filter_map(|it| self.health_check(it)).collect();
        following.extend(self.starts(later.take_while(|it| it.service.part != Part::Node)));
        format!(
            "#!/bin/sh\nname={}\nrestart={}\nproject={}\n{}{}",
            line([self.own(name)]),
            service.restart,
            line([self.script().to_string_lossy()]),
            function("follow", &following),
            include_str!("container.sh"),
        )
    }

    fn health_check(&self, container: &Container) -> Option<String> {
        let Container { name, health, .. } = container;
        (!health.is_empty()).then(|| {
            format!(
                "project healthy {} {}",
                line([self.own(name)]),
                line(health)
            )
        })
    }

    /// The commands that start jobs and bystanders, and wait for them.
    fn starts<'c>(&self, containers: impl Iterator<Item = &'c Container<'c>>) -> Vec<String> {
        let mut lines = Vec::new();
        for container in containers {
            let verb = if container.service.part == Part::Job {
                "complete"
            } else {
                "engine start"
            };
            lines.push(format!(
                "project {verb} {}",
                line([self.own(&container.name)])
            ));
            lines.extend(self.health_check(container));
        }
        lines
    }

    /// The commands that create the volumes and the containers.
    fn creation(&self, containers: &[Container], is_podman: bool) -> Vec<String> {
        let (mut lines, mut names) = (Vec::new(), BTreeSet::new());
        let mut made: BTreeMap<&Content, String> = BTreeMap::new();
        for container in containers {
            let Container { name, service, .. } = container;
            let mut words = vec![format!("--name={}", self.own(name)), self.label()];
            words.extend([
                "--no-healthcheck".into(),
                format!("--network=container:{}", self.holder(name)),
            ]);
            // Docker takes the host name from the holder, and refuses the option.
            let host_name = service
                .options
                .network
                .iter()
                .filter(|it| is_podman && it.starts_with("--hostname="));
            words.extend(host_name.chain(&service.options.own).cloned());
            for mount in &container.mounts {
                let users = || {
                    containers
                        .iter()
                        .filter(|it| it.mounts.iter().any(|other| other.content == mount.content))
                };
                let is_written = |it: &Container| {
                    it.mounts
                        .iter()
                        .any(|other| other.content == mount.content && !other.is_read_only)
                };
                if let Content::Path(path) = &mount.content
                    && !users().any(is_written)
                {
                    words.push(mount_option("bind", &path.to_string_lossy(), mount));
                    continue;
                }
                let known = made
                    .get(&mount.content)
                    .filter(|_| mount.content != Content::Anonymous)
                    .cloned();
                let source = known.unwrap_or_else(|| {
                    let is_user =
                        |it: &&Container| mount.content != Content::Anonymous || it.name == *name;
                    let nodes: Vec<&Container> = users()
                        .filter(is_user)
                        .filter(|it| it.service.part == Part::Node)
                        .collect();
                    let parent = match nodes[..] {
                        [only] => self.node(&only.name).join("volumes"),
                        _ => self.folder.join("shared"),
                    };
                    let own = folder_name(mount, &names);
                    names.insert(own.clone());
                    let place = parent.join(&own).to_string_lossy().into_owned();
                    if let Content::Path(path) = &mount.content {
                        lines.push(format!("copy {}", line([&*path.to_string_lossy(), &place])));
                        return place;
                    }
                    lines.push(format!("volume {}", line([&self.own(&own), &place])));
                    if mount.stays_empty {
                        place
                    } else {
                        self.own(&own)
                    }
                });
                words.push(mount_option(
                    if source.starts_with('/') {
                        "bind"
                    } else {
                        "volume"
                    },
                    &source,
                    mount,
                ));
                made.insert(&mount.content, source);
            }
            words.push(container.image.clone());
            words.extend(service.options.command.iter().cloned());
            lines.push(format!("engine create {} >/dev/null", line(words)));
        }
        lines
    }
}

impl Stack {
    /// The name of each node, with its service.
    pub(super) fn nodes(&self) -> Vec<(String, &Service)> {
        let services = self.services.iter().filter(|it| it.part == Part::Node);
        let nodes = services.flat_map(|service| {
            service
                .containers()
                .into_iter()
                .map(move |name| (name, service))
        });
        nodes.collect()
    }
}
