//! Builds and pulls the images of the services, and adds what these declare.

use std::path::Path;

use serde_json::Value;

use super::engine::Engine;
use super::file::{Container, Image, Service, Stack};
use super::mounts::{Content, Mount};
use super::options::{items, text};
use crate::cluster::ClusterError;

/// A name without what the engines add by default.
fn short(image: &str) -> &str {
    let start = ["localhost/", "docker.io/", "library/"];
    start
        .iter()
        .fold(image.trim_end_matches(":latest"), |rest, it| {
            rest.trim_start_matches(it)
        })
}

impl Stack {
    /// The service that builds the image of this one, which may be itself.
    fn builder<'s>(&'s self, service: &'s Service) -> Option<&'s Service> {
        let Image::Named(wanted, _) = &service.image else {
            return Some(service);
        };
        let top = &self.recipe.document;
        let project = &self.recipe.name;
        self.services
            .iter()
            .filter(|it| matches!(it.image, Image::Built(_)))
            .find(|Service { name, .. }| {
                let keys = &top["services"][name];
                let own = keys.get("image").map_or(format!("{project}-{name}"), text);
                let tags = items(keys["build"]["tags"].clone());
                tags.iter()
                    .map(text)
                    .chain([own])
                    .any(|it| short(&it) == short(wanted))
            })
    }

    /// Describes all containers. A built image gets a name of the project, so that the user's image stays as it is.
    pub(super) fn containers(
        &self,
        project: &str,
        engine: &Engine,
        progress: &dyn Fn(&str),
    ) -> Result<Vec<Container<'_>>, ClusterError> {
        let image_of = |service| match self.builder(service).unwrap_or(service) {
            Service {
                image: Image::Named(name, _),
                ..
            } => name.clone(),
            builder => format!("localhost/{project}:{}", builder.name),
        };
        for service in &self.services {
            let image = image_of(service);
            let command = match &service.image {
                Image::Built(arguments) => [
                    &["build".to_owned(), format!("--tag={image}")],
                    &arguments[..],
                ]
                .concat(),
                Image::Named(name, true) if *name == image && engine.image(name).is_err() => {
                    vec!["pull".to_owned(), image]
                }
                Image::Named(..) => continue,
            };
            progress(&format!("{} {}", command[0], service.name));
            engine
                .run(command)
                .map_err(|error| failure(service, error.to_string()))?;
        }
        let mut containers = Vec::new();
        for service in &self.services {
            containers.extend(containers_of(service, &image_of(service), engine)?);
        }
        Ok(containers)
    }
}

fn failure(service: &Service, why: String) -> ClusterError {
    ClusterError::failed(format!("service `{}`", service.name), why)
}

fn containers_of<'s>(
    service: &'s Service,
    image: &str,
    engine: &Engine,
) -> Result<Vec<Container<'s>>, ClusterError> {
    let described = engine
        .image(image)
        .map_err(|error| failure(service, error.to_string()))?;
    let mut mounts = service.mounts.clone();
    let in_memory: Vec<&str> = service
        .options
        .own
        .iter()
        .filter_map(|it| it.strip_prefix("--tmpfs=")?.split(':').next())
        .collect();
    for target in described["Config"]["Volumes"]
        .as_object()
        .into_iter()
        .flat_map(|it| it.keys())
    {
        let mut taken = mounts
            .iter()
            .map(|it| it.target.as_str())
            .chain(in_memory.iter().copied());
        if !taken.any(|it| Path::new(it) == Path::new(target)) {
            mounts.push(Mount::new(Content::Anonymous, target));
        }
    }
    let health = if service.is_awaited {
        health_command(service, &described).ok_or_else(|| {
            failure(
                service,
                "another service waits until it is healthy, but it has no `healthcheck`".into(),
            )
        })?
    } else {
        Vec::new()
    };
    let container = |name| Container {
        name,
        service,
        image: image.to_owned(),
        mounts: mounts.clone(),
        health: health.clone(),
    };
    Ok(service.containers().into_iter().map(container).collect())
}

/// The health check of a service, or else of its image.
fn health_command(service: &Service, image: &Value) -> Option<Vec<String>> {
    let mut test = service.health.clone();
    if test.is_empty() {
        let checks = [
            &image["Config"]["Healthcheck"],
            &image["Healthcheck"],
            &image["HealthCheck"],
        ];
        test = checks
            .iter()
            .find_map(|it| it.get("Test"))
            .map(|it| items(it.clone()))?
            .iter()
            .map(text)
            .collect();
    }
    match test.split_first()? {
        (form, words) if form == "CMD" => Some(words.to_vec()),
        (form, words) if form == "CMD-SHELL" => {
            Some(vec!["/bin/sh".into(), "-c".into(), words.join(" ")])
        }
        _ => None,
    }
}
