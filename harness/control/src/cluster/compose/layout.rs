//! The names and the folders of a project, and the scripts that create and start its containers.
//!
//! ```text
//! /var/lib/ordeal/compose/PROJECT/    a mount whose submounts all namespaces share
//!   project                           the script `project.sh`, after the project's settings
//!   cluster.json
//!   shared/                           the volumes of several nodes, or of none
//!   nodes/NODE/                       is /var/lib/ordeal on the node's host
//!     container                       the script `container.sh`, after the node's settings
//!     life/                         how its container has fared in this run
//!     volumes/                        the injector can cover these
//! ```

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use super::FOLDER;
use super::file::{Container, Part, Service, Stack};
use super::volumes::Volumes;
use crate::digest::sha256;

/// The label of everything that belongs to a project. Its value is the project's name.
pub(super) const LABEL: &str = "io.ordeal.project";

/// The name and the folder of a project.
#[derive(Clone, Debug)]
pub(super) struct Layout {
    pub(super) name: String,
    pub(super) folder: PathBuf,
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
        let first = containers
            .iter()
            .take_while(|it| it.service.part != Part::Node);
        format!(
            "project={}\nfolder={}\nengine() {{ {} \"$@\"; }}\n{}{}{}",
            line([&self.name]),
            line([self.folder.to_string_lossy()]),
            line(engine),
            function("create", &self.creation(containers, is_podman)),
            function("precede", &self.starts(first)),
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
            "#!/bin/sh\nname={}\nrestart={}\nmay_be_job={}\nproject={}\n{}{}",
            line([self.own(name)]),
            service.restart,
            service.may_be_job,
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
                "begin"
            };
            lines.push(format!(
                "project {verb} {}",
                line([&self.own(&container.name), &container.service.restart])
            ));
            lines.extend(self.health_check(container));
        }
        lines
    }

    /// The commands that create the volumes and the containers.
    fn creation(&self, containers: &[Container], is_podman: bool) -> Vec<String> {
        let (mut lines, mut volumes) = (
            Vec::new(),
            Volumes::new(containers, &self.name, &self.folder),
        );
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
            if service.part == Part::Bystander {
                words.push(format!("--restart={}", service.restart));
            }
            words.extend(volumes.options(container));
            lines.extend(
                volumes
                    .commands
                    .drain(..)
                    .map(|(verb, words)| format!("{verb} {}", line(words))),
            );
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
