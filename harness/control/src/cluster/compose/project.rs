//! Brings a copy of the user's services up, and takes it down.
//!
//! Each container shares the network of an idle *holder*, as in a pod. So its address and the rules of faults
//! outlast its restarts, and no packet escapes a partition while it starts.

use std::fs::{self, Permissions};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use nix::mount::{MntFlags, MsFlags, mount, umount2};

use super::engine::Engine;
use super::fence::{Destination, Fence, Holder};
use super::file::{Container, Part, Stack};
use super::layout::Layout;
use super::options::text;
use super::subnets::Neighbours;
use super::{FOLDER, PREFIX};
use crate::cluster::{Access, Cluster, ClusterError, Host, Kind};
use crate::programs;

/// An empty image. A holder runs this machine's `sleep` in it.
const HOLDER_IMAGE: &str = "localhost/ordeal-network";
const HOLDER_FOLDERS: [&str; 4] = ["/usr", "/bin", "/lib", "/lib64"];

/// A running copy of the services of a Compose file. Dropping it removes the copy.
#[derive(Debug)]
pub struct Project {
    site: Site,
    engine: Engine,
    holders: Vec<Holder>,
    /// The rules of the current run.
    fence: Option<Fence>,
    /// How the copy differs from the user's stack.
    changes: Vec<String>,
}

/// The folder of a project, locked. Dropping it removes all that belongs to the project.
#[derive(Debug)]
struct Site {
    layout: Layout,
    _lock: fs::File,
}

impl Stack {
    /// The cluster of a [`Project`] that is not running, with made-up addresses.
    pub fn preview(&self) -> Cluster {
        let addresses = (1..).map(|id| Ipv4Addr::new(192, 0, 2, id).into());
        self.cluster(addresses.take(self.nodes().len()).collect())
    }

    fn cluster(&self, addresses: Vec<IpAddr>) -> Cluster {
        let layout = Layout::of(self.file());
        let script = layout.script().display().to_string();
        let nodes = self.nodes().into_iter().zip(addresses).zip(1..);
        let hosts = nodes.map(|(((name, service), address), id)| {
            let enter = ["sh", &script, "enter", &name].map(str::to_owned);
            Host {
                service: Some(service.name.clone()),
                ..Host::new(name, id, address, Access::Exec(enter.into()))
            }
        });
        let selector = format!("{PREFIX}{}", self.recipe.inputs.selector());
        Cluster::new(Kind::Services, &layout.name, &selector, hosts.collect())
    }
}

impl Project {
    /// Checks that this machine can run a copy of the services, without starting anything.
    pub fn check(stack: &Stack) -> Result<(), ClusterError> {
        Self::engine_for(stack).map(drop)
    }

    fn engine_for(stack: &Stack) -> Result<Engine, ClusterError> {
        stack.check_folders()?;
        let engine = Engine::find(stack)?;
        let mut tools = ["nsenter", "unshare", "findmnt", "ip", "iptables"].into_iter();
        tools
            .find(|it| programs::find(it).is_none())
            .map_or(Ok(engine), |it| Err(ClusterError::MissingTool(it)))
    }

    /// Creates the networks and the hosts. The containers are created when the system is deployed, which must follow
    /// [`enclose`](Self::enclose).
    pub fn up(stack: &Stack, progress: &dyn Fn(&str)) -> Result<(Self, Cluster), ClusterError> {
        let engine = Self::engine_for(stack)?;
        let site = Site::take(Layout::of(stack.file()))?.ok_or_else(|| {
            let why =
                "another command is testing it; wait until that ends, or use a copy of the file";
            ClusterError::failed(format!("cannot run {}", stack.file().display()), why)
        })?;
        site.clear()?;
        let (stack, mut changes) = stack.with_free_subnets(&engine, &site.layout.name)?;
        let containers = stack.containers(&site.layout.name, &engine, progress)?;
        changes.extend(super::volumes::remarks(&containers));
        site.write_scripts(&engine, &containers)?;
        site.create_networks(&stack, &engine)?;
        let (mut addresses, mut holders) = (Vec::new(), Vec::new());
        for container in &containers {
            let (pid, address) = site.start_holder(container, &stack, &engine)?;
            if container.service.part == Part::Node {
                site.run(&["host", &container.name, &pid.to_string()])?;
                addresses.push(address);
            }
            let options = container.service.options.network.iter();
            let name_servers = options
                .filter_map(|it| it.strip_prefix("--dns=")?.parse().ok())
                .collect();
            holders.push(Holder {
                container: container.name.clone(),
                pid,
                name_servers,
            });
        }
        let cluster = stack.cluster(addresses);
        let text = serde_json::to_string(&cluster).expect("a cluster is plain data");
        write(&site.layout.folder.join("cluster.json"), &text)?;
        Ok((
            Self {
                site,
                engine,
                holders,
                fence: None,
                changes,
            },
            cluster,
        ))
    }

    /// Cuts the services off from this machine, from its other containers, and from all else that is not `allowed`.
    pub fn enclose(&mut self, allowed: &[Destination]) -> Result<(), ClusterError> {
        let neighbours = Neighbours::find(&self.engine, &self.site.layout.name)?;
        self.fence = Some(Fence::raise(&self.holders, neighbours, allowed)?);
        Ok(())
    }

    /// What the user must know about the copy, and about what it has done since it was enclosed.
    pub fn remarks(&self) -> Vec<String> {
        let mut remarks: Vec<String> = self
            .fence
            .iter()
            .flat_map(|it| it.remarks(&self.holders))
            .collect();
        for Holder { container, .. } in &self.holders {
            let life = self.site.layout.node(container).join("life");
            if life.join("restarted").exists() {
                remarks.push(format!("{container} was restarted by its policy while the services started, which does not count as a crash"));
            }
            if life.join("completed").exists() {
                remarks.push(format!("{container} ended with code 0, and was not started again; if it is a job, leave it out of `x-ordeal-nodes`"));
            }
        }
        remarks.extend_from_slice(&self.changes);
        remarks
    }

    /// Opens the project that another command has brought up for a Compose file.
    pub(in crate::cluster) fn open(file: &Path) -> Result<Cluster, ClusterError> {
        let real = file
            .canonicalize()
            .map_err(ClusterError::path("read", file))?;
        let stored = fs::read(Layout::of(&real).folder.join("cluster.json")).ok();
        let cluster = stored.and_then(|text| serde_json::from_slice(&text).ok());
        cluster.ok_or_else(|| {
            ClusterError::failed(file.display().to_string(), "no run is testing its services")
        })
    }

    /// Removes what a killed command has left of the project of a cluster, unless another command uses it now.
    pub fn remove_abandoned(cluster: &Cluster) -> Result<(), ClusterError> {
        Site::take(Layout::named(&cluster.name))?.map_or(Ok(()), |it| it.clear())
    }

    /// The same for the Compose files of a selector. Returns true if there was such a project.
    pub fn remove_abandoned_of(selector: &str) -> Result<bool, ClusterError> {
        let file = super::files_of(selector).and_then(|it| it[0].canonicalize().ok());
        let layout = file
            .map(|it| Layout::of(&it))
            .filter(|it| it.folder.exists());
        layout
            .map_or(Ok(None), Site::take)?
            .map_or(Ok(false), |it| it.clear().map(|()| true))
    }

    /// Removes the containers, the volumes and the networks.
    pub fn down(self) -> Result<(), ClusterError> {
        self.site.clear()
    }
}

impl Site {
    /// None if another command has the project.
    fn take(layout: Layout) -> Result<Option<Self>, ClusterError> {
        let folder = Path::new(FOLDER);
        fs::create_dir_all(folder).map_err(ClusterError::path("create", folder))?;
        // The scripts have the values of the services' variables.
        fs::set_permissions(folder, Permissions::from_mode(0o700))
            .map_err(ClusterError::path("protect", folder))?;
        let path = folder.join(format!(".{}.lock", layout.name));
        let lock = fs::File::create(&path).map_err(ClusterError::path("create", &path))?;
        Ok(lock.try_lock().is_ok().then(|| Self {
            layout,
            _lock: lock,
        }))
    }

    fn clear(&self) -> Result<(), ClusterError> {
        let folder = &self.layout.folder;
        if self.layout.script().exists() {
            self.run(&["down"])?;
        }
        // This takes the injectors' mounts along.
        while umount2(folder, MntFlags::MNT_DETACH).is_ok() {}
        match fs::remove_dir_all(folder) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(ClusterError::path("remove", folder)(error))
            }
            _ => Ok(()),
        }
    }

    /// Runs a command of `project.sh`.
    fn run(&self, arguments: &[&str]) -> Result<(), ClusterError> {
        let mut script = Command::new("sh");
        script
            .arg(self.layout.script())
            .args(arguments)
            .env("PATH", programs::PATH);
        ClusterError::check(
            &format!("`{}` of the project {}", arguments[0], self.layout.name),
            script.output(),
        )
    }

    fn write_scripts(&self, engine: &Engine, containers: &[Container]) -> Result<(), ClusterError> {
        let Layout { folder, .. } = &self.layout;
        fs::create_dir_all(folder).map_err(ClusterError::path("create", folder))?;
        let share = |source, flags| mount(source, folder, None::<&str>, flags, None::<&str>);
        // A peer group of its own, in which the hosts' mounts reach the engine. In the group of a shared `/`,
        // each of them would appear twice.
        share(Some(folder), MsFlags::MS_BIND)
            .and_then(|()| share(None, MsFlags::MS_PRIVATE))
            .and_then(|()| share(None, MsFlags::MS_SHARED))
            .map_err(ClusterError::path("mount", folder))?;
        let script = self
            .layout
            .project_script(&engine.command(), engine.is_podman, containers);
        write(&self.layout.script(), &script)?;
        for (at, container) in containers
            .iter()
            .enumerate()
            .filter(|it| it.1.service.part == Part::Node)
        {
            let script = self.layout.container_script(containers, at);
            write(
                &self.layout.node(&container.name).join("container"),
                &script,
            )?;
        }
        Ok(())
    }

    fn create_networks(&self, stack: &Stack, engine: &Engine) -> Result<(), ClusterError> {
        // The engine must not give a fixed subnet to another network first.
        let mut networks = Vec::from_iter(&stack.networks);
        networks.sort_by_key(|(_, options)| !options.iter().any(|it| it.starts_with("--subnet")));
        for (name, options) in networks {
            let name = self.layout.own(name);
            let start = [
                "network".to_owned(),
                "create".to_owned(),
                self.layout.label(),
            ];
            engine.run(start.iter().chain(options).chain([&name]))?;
            if engine.is_podman
                && stack.services.len() > 1
                && engine.inspect("network", &name)?["dns_enabled"] == false
            {
                let why = "Podman's network has no name server, so the services would not find each other; \
                    install aardvark-dns, or with CNI the plugin dnsname";
                return Err(ClusterError::failed("cannot run the services", why));
            }
        }
        if engine.image(HOLDER_IMAGE).is_err() {
            let import = "mkdir \"$1/empty\" && tar -C \"$1/empty\" -c . | sh \"$1/project\" engine import - \"$2\"";
            let mut command = Command::new("sh");
            command
                .args(["-c", import, "ordeal"])
                .arg(&self.layout.folder)
                .arg(HOLDER_IMAGE);
            ClusterError::check("the import of an empty image", command.output())?;
        }
        Ok(())
    }

    /// Returns the holder's process, and its address for clients.
    fn start_holder(
        &self,
        container: &Container,
        stack: &Stack,
        engine: &Engine,
    ) -> Result<(u64, IpAddr), ClusterError> {
        let (service, holder) = (container.service, self.layout.holder(&container.name));
        let mark = format!("ORDEAL_HOLDER={holder}");
        // This machine may have no route to an internal network.
        let mut networks: Vec<_> = service.networks.iter().collect();
        networks.sort_by_key(|it| {
            stack.networks[&it.network]
                .iter()
                .any(|option| option == "--internal")
        });
        for (at, attachment) in networks.iter().enumerate() {
            let mut names: Vec<&String> = [&service.name, &container.name]
                .into_iter()
                .chain(&service.aliases)
                .chain(&attachment.aliases)
                .collect();
            names.dedup();
            let network = self.layout.own(&attachment.network);
            let option = if at == 0 { "network-alias" } else { "alias" };
            let mut words: Vec<String> = names
                .iter()
                .map(|name| format!("--{option}={name}"))
                .collect();
            words.extend(attachment.options.iter().cloned());
            if at > 0 {
                words.extend([network, holder.clone()]);
                engine.run(
                    ["network", "connect"]
                        .into_iter()
                        .chain(words.iter().map(String::as_str)),
                )?;
                continue;
            }
            words.extend([
                format!("--name={holder}"),
                self.layout.label(),
                format!("--network={network}"),
                format!("--env={mark}"),
            ]);
            let folders = HOLDER_FOLDERS.iter().filter(|it| Path::new(it).exists());
            words.extend(folders.map(|it| format!("--volume={it}:{it}:ro")));
            for option in &service.options.network {
                words.push(with_gateway(option, &network, engine)?);
            }
            words.extend(
                [
                    "--cap-drop=ALL",
                    "--security-opt=label=disable",
                    HOLDER_IMAGE,
                    "/bin/sleep",
                    "infinity",
                ]
                .map(str::to_owned),
            );
            engine.run(
                ["create"]
                    .into_iter()
                    .chain(words.iter().map(String::as_str)),
            )?;
        }
        engine.run(["start", &holder])?;
        let described = engine.inspect("container", &holder)?;
        let network =
            &described["NetworkSettings"]["Networks"][self.layout.own(&networks[0].network)];
        // With another process, the faults would cut the network of this machine or of a stranger.
        let is_holder = |pid: &u64| {
            let variables = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
            variables
                .split(|byte| *byte == 0)
                .any(|it| it == mark.as_bytes())
        };
        let pid = described["State"]["Pid"].as_u64().filter(is_holder);
        pid.zip(text(&network["IPAddress"]).parse().ok()).ok_or_else(|| {
            let why = "its container has no process or no IPv4 address that this machine can see; run ordeal as root on the engine's machine";
            ClusterError::failed(format!("cannot reach {}", container.name), why)
        })
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if let Err(error) = self.clear() {
            tracing::warn!("{error}; the next run of this Compose file tries again");
        }
    }
}

/// Podman before 5.3 does not know the address `host-gateway` of `extra_hosts`.
fn with_gateway(option: &str, network: &str, engine: &Engine) -> Result<String, ClusterError> {
    let host = option.strip_suffix(":host-gateway");
    let Some(host) = host.filter(|_| engine.is_podman) else {
        return Ok(option.to_owned());
    };
    let described = engine.inspect("network", network)?;
    Ok(format!(
        "{host}:{}",
        text(&described["subnets"][0]["gateway"])
    ))
}

fn write(path: &Path, text: &str) -> Result<(), ClusterError> {
    fs::create_dir_all(path.parent().unwrap_or(path))
        .and_then(|()| fs::write(path, text))
        .and_then(|()| fs::set_permissions(path, Permissions::from_mode(0o700)))
        .map_err(ClusterError::path("write", path))
}
