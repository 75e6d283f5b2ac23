//! The services of a resolved Compose file, in the order of their start.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::mounts::{self, Mount};
use super::options::{Keys, Options, assignments, entries, items, text};
use super::recipe::Recipe;
use crate::cluster::ClusterError;

/// The keys of `deploy` in the Compose specification. Most only concern a swarm.
const DEPLOY_KEYS: [&str; 9] = [
    "endpoint_mode",
    "labels",
    "mode",
    "placement",
    "replicas",
    "resources",
    "restart_policy",
    "rollback_config",
    "update_config",
];

/// Each container takes several processes and a few seconds to create.
const CONTAINERS_MAX: usize = 100;

/// The services of a Compose file.
#[derive(Clone, Debug)]
pub struct Stack {
    pub recipe: Recipe,
    /// Each comes after those that it depends on.
    pub services: Vec<Service>,
    /// The options that create each network.
    pub(super) networks: BTreeMap<String, Vec<String>>,
}

/// The part that a service has in a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Its containers are nodes.
    Node,
    /// It runs to its end before the services that depend on it start.
    Job,
    /// It is started, and left alone.
    Bystander,
}

#[derive(Clone, Debug)]
pub struct Service {
    pub name: String,
    pub part: Part,
    /// The first port in its container that it publishes or exposes.
    pub port: Option<u16>,
    pub(super) image: Image,
    pub(super) replicas: usize,
    /// `always`, `on-failure`, `on-failure:TIMES` or `no`.
    pub(super) restart: String,
    /// True if nothing in the file says that it keeps running.
    pub(super) may_be_job: bool,
    /// The services that it depends on, each with the condition.
    needs: Vec<(String, String)>,
    /// True if another service waits until this one is healthy.
    pub(super) is_awaited: bool,
    /// Its health check, in the form of the key `test`. Empty if that of the image holds.
    pub(super) health: Vec<String>,
    /// Its further names on all its networks.
    pub(super) aliases: Vec<String>,
    pub(super) networks: Vec<Attachment>,
    pub(super) mounts: Vec<Mount>,
    pub(super) options: Options,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Image {
    /// A name, and whether it may be pulled.
    Named(String, bool),
    /// The arguments of `build`.
    Built(Vec<String>),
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

/// A service's place on a network.
#[derive(Clone, Debug)]
pub(super) struct Attachment {
    pub(super) network: String,
    pub(super) aliases: Vec<String>,
    /// Options such as `--ip`.
    pub(super) options: Vec<String>,
}

impl Stack {
    /// Reads files of which each overrides those before it. Variables come from the environment, then from
    /// `defaults`, then from `.env`.
    pub fn read(
        files: &[&Path],
        mut defaults: BTreeMap<String, String>,
    ) -> Result<Self, ClusterError> {
        defaults.extend(std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        }));
        if let Ok(folder) = std::env::current_dir() {
            defaults
                .entry("PWD".into())
                .or_insert(folder.to_string_lossy().into());
        }
        Self::of(Recipe::read(files, defaults)?)
    }

    pub(super) fn of(recipe: Recipe) -> Result<Self, ClusterError> {
        let path = recipe.inputs.selector().into();
        Self::parse(recipe).map_err(|what| ClusterError::Inventory { path, what })
    }

    /// The first of its files, as an absolute path.
    pub(super) fn file(&self) -> &Path {
        &self.recipe.inputs.files[0]
    }

    /// Searches the folders that are mounted without being copied. That can take seconds.
    pub(super) fn check_folders(&self) -> Result<(), ClusterError> {
        let all = self.services.iter().flat_map(|it| &it.mounts);
        let folders: BTreeSet<&Path> = all
            .filter(|it| !it.changes_source())
            .filter_map(Mount::path)
            .collect();
        let path = self.file().to_owned();
        folders
            .into_iter()
            .try_for_each(mounts::check_folder)
            .map_err(|what| ClusterError::Inventory { path, what })
    }

    fn parse(recipe: Recipe) -> Result<Self, String> {
        let top = &recipe.document;
        let known = [
            "configs", "name", "networks", "secrets", "services", "version", "volumes",
        ];
        Keys::of(top.clone())?.finish(&known)?;
        let (mut services, mut links) = (Vec::new(), Vec::new());
        for name in &recipe.order {
            let keys = &top["services"][name];
            links.extend(items(keys["links"].clone()).iter().map(text));
            let read = Keys::of(keys.clone()).and_then(|keys| Service::of(name, keys, top));
            services.push(read.map_err(|why| format!("service `{name}`: {why}"))?);
        }
        services.retain(|service| service.replicas > 0);
        for (name, alias) in links.iter().filter_map(|link| link.split_once(':')) {
            let linked = services.iter_mut().filter(|it| it.name == name);
            linked.for_each(|it| it.aliases.push(alias.to_owned()));
        }
        assign_parts(&mut services, top.get("x-ordeal-nodes"))?;
        let used = services
            .iter()
            .flat_map(|it| &it.networks)
            .map(|it| &it.network);
        let networks = used.map(|name| (name.clone(), network_options(&top["networks"][name])));
        Ok(Self {
            networks: networks.collect(),
            services: in_order(services)?,
            recipe,
        })
    }
}

/// Every network is a new bridge, whatever its name and its driver.
fn network_options(network: &Value) -> Vec<String> {
    let mut options = Vec::new();
    for (key, option) in [("internal", "--internal"), ("enable_ipv6", "--ipv6")] {
        options.extend((text(&network[key]) == "true").then(|| option.to_owned()));
    }
    for range in items(network["ipam"]["config"].clone()) {
        for (key, option) in [
            ("subnet", "subnet"),
            ("ip_range", "ip-range"),
            ("gateway", "gateway"),
        ] {
            options.extend(range.get(key).map(|it| format!("--{option}={}", text(it))));
        }
    }
    options
}

fn assign_parts(services: &mut [Service], nodes: Option<&Value>) -> Result<(), String> {
    let needs: BTreeSet<(String, String)> =
        services.iter().flat_map(|it| it.needs.clone()).collect();
    let nodes: Option<Vec<String>> = nodes.map(|it| items(it.clone()).iter().map(text).collect());
    if let Some(name) = nodes
        .iter()
        .flatten()
        .find(|name| services.iter().all(|it| it.name != **name))
    {
        return Err(format!("x-ordeal-nodes: there is no service `{name}`"));
    }
    for service in services.iter_mut() {
        let is_needed =
            |condition: &str| needs.contains(&(service.name.clone(), condition.to_owned()));
        service.is_awaited = is_needed("service_healthy");
        service.may_be_job &= nodes.is_none() && !service.is_awaited;
        if is_needed("service_completed_successfully") {
            service.part = Part::Job;
        } else if nodes.as_ref().is_some_and(|it| !it.contains(&service.name)) {
            service.part = Part::Bystander;
        }
    }
    if services.iter().all(|it| it.part != Part::Node) {
        return Err("no service is a node".into());
    }
    if services
        .iter()
        .map(|it| it.replicas.min(CONTAINERS_MAX + 1))
        .sum::<usize>()
        > CONTAINERS_MAX
    {
        return Err(format!("more than {CONTAINERS_MAX} containers"));
    }
    let mut names = BTreeSet::new();
    match services
        .iter()
        .flat_map(Service::containers)
        .find(|it| !names.insert(it.clone()))
    {
        Some(name) => Err(format!(
            "two containers would have the name `{name}`; rename a service"
        )),
        None => Ok(()),
    }
}

/// Keeps the order of the file as far as the dependencies allow.
fn in_order(mut waiting: Vec<Service>) -> Result<Vec<Service>, String> {
    let mut ordered = Vec::new();
    while let Some(first) = waiting.first() {
        let is_waiting = |name: &String| waiting.iter().any(|it| it.name == *name);
        let next = waiting
            .iter()
            .position(|it| !it.needs.iter().any(|(name, _)| is_waiting(name)));
        let next = next.ok_or(format!(
            "service `{}`: its dependencies form a cycle",
            first.name
        ))?;
        ordered.push(waiting.remove(next));
    }
    Ok(ordered)
}

/// The name becomes a part of the names of files and of containers.
fn is_name(name: &str) -> bool {
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || "._-".contains(it);
    name.len() <= 100
        && name.starts_with(|it: char| it.is_ascii_alphanumeric())
        && name.chars().all(is_allowed)
}

impl Service {
    fn of(name: &str, mut keys: Keys, top: &Value) -> Result<Self, String> {
        if !is_name(name) {
            return Err("expected a name of up to 100 letters, digits, `.`, `_` and `-`".into());
        }
        let deploy = keys.take("deploy");
        let known = Keys::of(deploy.clone()).and_then(|it| it.finish(&DEPLOY_KEYS));
        known.map_err(|why| format!("deploy: {why}"))?;
        let replicas = deploy.get("replicas").map(text).or(keys.text("scale"));
        let replicas = replicas.map_or(Ok(1), |it| {
            it.parse()
                .map_err(|_| format!("invalid number of replicas `{it}`"))
        });
        for (limit, key) in [
            ("cpus", "cpus"),
            ("memory", "mem_limit"),
            ("pids", "pids_limit"),
        ] {
            keys.0.extend(
                deploy["resources"]["limits"]
                    .get(limit)
                    .map(|it| (key.to_owned(), it.clone())),
            );
        }
        let restart = restart_policy(keys.text("restart"), &deploy["restart_policy"])?;
        let mut needs = Vec::new();
        for (other, how) in entries(keys.take("depends_on")) {
            if top["services"].get(&other).is_none() {
                return Err(format!("it depends on `{other}`, which is not a service"));
            }
            needs.push((other, text(&how["condition"])));
        }
        for link in keys.texts("links") {
            needs.extend(
                link.split(':')
                    .next()
                    .map(|other| (other.to_owned(), String::new())),
            );
        }
        let health = keys.take("healthcheck");
        let health = match &health["test"] {
            _ if health["disable"] == true => vec!["NONE".to_owned()],
            Value::String(line) => vec!["CMD-SHELL".to_owned(), line.clone()],
            test => items(test.clone()).iter().map(text).collect(),
        };
        let ports = ["ports", "expose"]
            .into_iter()
            .flat_map(|key| items(keys.take(key)));
        let ports: Vec<String> = ports
            .map(|it| text(it.get("target").unwrap_or(&it)))
            .collect();
        Ok(Self {
            name: name.to_owned(),
            part: Part::Node,
            port: ports
                .iter()
                .find_map(|it| it.rsplit(':').next()?.split('/').next()?.parse().ok()),
            replicas: replicas?,
            may_be_job: restart != "always"
                && ports.is_empty()
                && health.iter().all(|it| it == "NONE"),
            restart,
            needs,
            is_awaited: false,
            health,
            aliases: Vec::from_iter(keys.text("container_name")),
            networks: attachments(keys.take("networks"))?,
            mounts: mounts::take(&mut keys, top)?,
            image: Image::take(&mut keys)?,
            options: Options::of(keys)?,
        })
    }

    /// The names of its containers: that of the service, with a number if there are several.
    pub fn containers(&self) -> Vec<String> {
        if self.replicas == 1 {
            return vec![self.name.clone()];
        }
        (1..=self.replicas)
            .map(|number| format!("{}-{number}", self.name))
            .collect()
    }
}

fn restart_policy(own: Option<String>, deploy: &Value) -> Result<String, String> {
    let policy =
        own.unwrap_or_else(
            || match (text(&deploy["condition"]), deploy.get("max_attempts")) {
                (condition, Some(times)) if condition == "on-failure" => {
                    format!("{condition}:{}", text(times))
                }
                (condition, _) => condition,
            },
        );
    match (
        policy.as_str(),
        policy.strip_prefix("on-failure:").map(str::parse::<u32>),
    ) {
        ("always" | "unless-stopped" | "any", _) => Ok("always".into()),
        ("" | "no" | "none" | "false" | "never", _) => Ok("no".into()),
        ("on-failure", _) | (_, Some(Ok(0))) => Ok("on-failure".into()),
        (_, Some(Ok(times))) => Ok(format!("on-failure:{times}")),
        _ => Err(format!(
            "restart: unknown policy `{policy}`; expected no, always, unless-stopped or on-failure[:TIMES]"
        )),
    }
}

fn attachments(networks: Value) -> Result<Vec<Attachment>, String> {
    let mut networks = entries(networks);
    if networks.is_empty() {
        networks.push(("default".into(), Value::Null));
    }
    let attachment = |(network, keys): (String, Value)| {
        if !is_name(&network) {
            return Err(format!("invalid name `{network}`"));
        }
        let mut keys = Keys::of(keys)?;
        let addresses = [("ipv4_address", "ip"), ("ipv6_address", "ip6")].into_iter();
        let options =
            addresses.filter_map(|(key, option)| Some(format!("--{option}={}", keys.text(key)?)));
        let attachment = Attachment {
            network,
            options: options.collect(),
            aliases: keys.texts("aliases"),
        };
        keys.finish(&["priority"]).map(|()| attachment)
    };
    let all: Result<_, String> = networks.into_iter().map(attachment).collect();
    all.map_err(|why| format!("networks: {why}"))
}

impl Image {
    fn take(keys: &mut Keys) -> Result<Self, String> {
        let (name, policy) = (keys.text("image"), keys.text("pull_policy"));
        let mut build = match (keys.take("build"), name) {
            (Value::Null, Some(name)) if name.starts_with('-') => {
                return Err(format!("invalid image `{name}`"));
            }
            (Value::Null, Some(name)) => {
                return Ok(Self::Named(name, policy.as_deref() != Some("never")));
            }
            (Value::Null, None) => return Err("needs `image` or `build`".into()),
            (build, _) => Keys::of(build)?,
        };
        let context = PathBuf::from(build.text("context").unwrap_or_default());
        let file = build
            .text("dockerfile")
            .map(|it| format!("--file={}", context.join(it).display()));
        let mut arguments = Vec::from_iter(file);
        for key in ["target", "network"] {
            arguments.extend(build.text(key).map(|it| format!("--{key}={it}")));
        }
        let values = assignments(build.take("args"));
        arguments.extend(values.iter().map(|it| format!("--build-arg={it}")));
        arguments.push(context.display().to_string());
        let finished = build.finish(&["cache_from", "cache_to", "labels", "tags"]);
        finished
            .map(|()| Self::Built(arguments))
            .map_err(|why| format!("build: {why}"))
    }
}
