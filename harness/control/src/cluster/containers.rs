//! Running containers of Podman or Docker, and pods of Kubernetes, as hosts.
//!
//! They are found and entered with the user's own `podman`, `docker` or `kubectl`. The harness never
//! creates or removes them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::process::Command;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Access, Cluster, ClusterError, Host, Kind, inventory};

/// A container in the output of `inspect`, which is the same for Podman and Docker.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Container {
    id: String,
    #[serde(default)]
    path: String,
    args: Option<Vec<String>>,
    state: Value,
    config: Value,
    network_settings: NetworkSettings,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct NetworkSettings {
    networks: Option<BTreeMap<String, Value>>,
}

/// True for a command that only keeps a container running, or makes it a machine without an application.
fn is_idle(words: &[&str]) -> bool {
    let Some((program, arguments)) = words.split_first() else {
        return true;
    };
    match (program.rsplit('/').next().unwrap_or(program), arguments) {
        (
            "sleep" | "pause" | "init" | "systemd" | "sshd" | "wait" | "trap" | "true" | ":"
            | "done",
            _,
        )
        | ("sh" | "bash" | "ash" | "dash" | "cat", [])
        | ("tail", [.., "/dev/null"]) => true,
        ("sh" | "bash" | "ash" | "dash", ["-c" | "-ec", script]) => script
            .split([';', '&', '|', '\n'])
            .all(|it| is_idle(&it.split_whitespace().collect::<Vec<_>>())),
        (
            "exec" | "while" | "do" | "--" | "busybox" | "tini" | "dumb-init" | "docker-init"
            | "podman-init",
            [_, ..],
        ) => is_idle(arguments),
        (wrapper, [_, ..]) => wrapper.contains("entrypoint") && is_idle(arguments),
        _ => false,
    }
}

impl Container {
    /// Refuses a container that runs an application, unless the user has agreed.
    fn check_consent(&self, name: &str) -> Result<(), ClusterError> {
        let words = [&self.path].into_iter().chain(self.args.iter().flatten());
        let mut words: Vec<&str> = words.map(String::as_str).collect();
        // Podman repeats a program that has no arguments.
        words.dedup();
        if is_idle(&words) || std::env::var_os("ORDEAL_YES").is_some_and(|it| !it.is_empty()) {
            return Ok(());
        }
        Err(ClusterError::Occupied {
            container: name.to_owned(),
            program: self.path.clone(),
        })
    }

    pub(super) fn label(&self, name: &str) -> &str {
        self.config["Labels"][name].as_str().unwrap_or_default()
    }

    /// The container as a host with this name and number.
    pub(super) fn host(&self, engine: &str, name: &str, id: u64) -> Result<Host, ClusterError> {
        let unusable = |why| ClusterError::failed(format!("cannot use container {name}"), why);
        if self.state["Running"] != true {
            return Err(unusable("it is not running; start it first"));
        }
        self.check_consent(name)?;
        let networks = self.network_settings.networks.iter().flatten();
        let addresses: Vec<IpAddr> = networks
            .filter_map(|(_, network)| network["IPAddress"].as_str()?.parse().ok())
            .collect();
        let address = match addresses[..] {
            [address] => address,
            // In the host's network, a partition would change the firewall of the machine itself.
            [] => {
                return Err(unusable(
                    "it has no IPv4 address of its own; start it as root, on a bridge network",
                ));
            }
            _ => {
                return Err(unusable(
                    "it is on several networks, and a partition would cut only one; disconnect the others",
                ));
            }
        };
        let exec = [engine, "exec", "--interactive", "--user=0", &self.id];
        Ok(Host::new(
            name,
            id,
            address,
            Access::Exec(exec.map(str::to_owned).to_vec()),
        ))
    }
}

/// Opens `podman:n1,n2,n3` or `docker:n1,n2,n3`.
pub(super) fn open_named(engine: &str, list: &str) -> Result<Cluster, ClusterError> {
    let names: Vec<&str> = list.split(',').map(str::trim).collect();
    let mut hosts = Vec::new();
    for ((container, name), id) in inspect(engine, &names)?.iter().zip(names).zip(1..) {
        hosts.push(container.host(engine, name, id)?);
    }
    cluster(list, &format!("{engine}:{list}"), hosts)
}

/// Describes containers, in the order of their names.
pub(super) fn inspect(engine: &str, names: &[&str]) -> Result<Vec<Container>, ClusterError> {
    json_output(engine, &[&["container", "inspect", "--"], names].concat())
}

/// Opens `kubernetes:NAMESPACE/LABELS`: the pods that have these labels, in the current context.
pub(super) fn open_pods(place: &str) -> Result<Cluster, ClusterError> {
    let selector = format!("kubernetes:{place}");
    let parts = place.split_once('/');
    let parts = parts.filter(|(namespace, labels)| !namespace.is_empty() && !labels.is_empty());
    let Some((namespace, labels)) = parts else {
        return Err(ClusterError::UnknownSelector(selector));
    };
    let context = current_context()?;
    let in_namespace = format!("--namespace={namespace}");
    let with_labels = format!("--selector={labels}");
    let scope = context.iter().chain([&in_namespace]);
    let scope: Vec<&str> = scope.map(String::as_str).collect();
    let get = [
        &["get", "pods"],
        &scope[..],
        &[&with_labels, "--output=json"],
    ]
    .concat();
    let listing: Value = json_output("kubectl", &get)?;
    let mut hosts = Vec::new();
    for (pod, id) in listing["items"].as_array().into_iter().flatten().zip(1..) {
        let name = pod["metadata"]["name"].as_str().unwrap_or_default();
        let address = pod_address(pod)
            .map_err(|why| ClusterError::failed(format!("cannot use pod {name}"), why))?;
        let exec = ["kubectl", "exec"].into_iter().chain(scope.iter().copied());
        let exec = exec
            .chain(["--stdin", "--quiet", name, "--"])
            .map(str::to_owned);
        hosts.push(Host::new(name, id, address, Access::Exec(exec.collect())));
    }
    if hosts.is_empty() {
        let why =
            format!("no pod has these labels; run `kubectl get pods {in_namespace} --show-labels`");
        return Err(ClusterError::failed(selector, why));
    }
    cluster(namespace, &selector, hosts)
}

/// The option that names the current context, because the user may switch to another one during a run.
/// In a pod there may be none, and `kubectl` uses the pod's service account.
fn current_context() -> Result<Option<String>, ClusterError> {
    match output("kubectl", &["config", "current-context"]) {
        Ok(context) => Ok(Some(format!("--context={}", context.trim()))),
        Err(_) if std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() => Ok(None),
        Err(error) => Err(error),
    }
}

fn pod_address(pod: &Value) -> Result<IpAddr, &'static str> {
    if pod["spec"]["hostNetwork"] == true {
        return Err("a partition would cut off its whole machine; remove `hostNetwork`");
    }
    let status = &pod["status"];
    let address = status["podIP"].as_str().and_then(|text| text.parse().ok());
    let address = address.filter(|_| status["phase"] == "Running");
    address.ok_or("it is not running; wait for it, or see why with `kubectl describe pod`")
}

pub(super) fn cluster(
    name: &str,
    selector: &str,
    hosts: Vec<Host>,
) -> Result<Cluster, ClusterError> {
    inventory::check_unique(&hosts).map_err(|why| ClusterError::failed(selector, why))?;
    Ok(Cluster::new(Kind::Containers, name, selector, hosts))
}

/// The standard output of a command that must succeed.
pub(super) fn output(program: &str, arguments: &[&str]) -> Result<String, ClusterError> {
    let output = Command::new(program).args(arguments).output();
    let output = output.map_err(ClusterError::io(format!("cannot run {program}")))?;
    if !output.status.success() {
        let what = format!("`{program} {}` failed", arguments.join(" "));
        return Err(ClusterError::failed(
            what,
            String::from_utf8_lossy(&output.stderr).trim(),
        ));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

pub(super) fn json_output<T: DeserializeOwned>(
    program: &str,
    arguments: &[&str],
) -> Result<T, ClusterError> {
    serde_json::from_str(&output(program, arguments)?).map_err(|error| {
        ClusterError::failed(format!("unexpected output of {program}"), error.to_string())
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_container_is_idle_only_if_all_of_its_command_is() {
        for (command, expected) in [
            ("/bin/sleep infinity", true),
            ("bash", true),
            ("docker-entrypoint.sh tail -f /dev/null", true),
            ("sh -c 'while :; do sleep 9 & wait; done'", true),
            ("docker-entrypoint.sh postgres", false),
            ("/entrypoint.sh", false),
            ("sh -c 'server & sleep infinity'", false),
            ("sh start.sh", false),
        ] {
            let words = shlex::split(command).unwrap();
            assert_eq!(
                is_idle(&words.iter().map(String::as_str).collect::<Vec<_>>()),
                expected,
                "{command}"
            );
        }
    }

    #[test]
    fn hosts_that_cannot_be_partitioned_safely_are_refused() {
        let error = |networks: Value| {
            let container = json!({"Id": "c", "Path": "sleep", "State": {"Running": true}, "Config": {},
                                   "NetworkSettings": {"Networks": networks}});
            let container: Container = serde_json::from_value(container).unwrap();
            container.host("docker", "n1", 1).unwrap_err().to_string()
        };
        assert!(error(json!({"host": {"IPAddress": ""}})).contains("no IPv4 address"));
        let two = json!({"a": {"IPAddress": "10.0.0.1"}, "b": {"IPAddress": "10.1.0.1"}});
        assert!(error(two).contains("several networks"));
        let pod = json!({"spec": {"hostNetwork": true},
                         "status": {"phase": "Running", "podIP": "10.0.0.1"}});
        assert!(pod_address(&pod).unwrap_err().contains("hostNetwork"));
    }
}
