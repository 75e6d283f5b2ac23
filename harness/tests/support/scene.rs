//! A nemesis and idle daemons on the nodes of a lab.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt;
use ordeal_control::Control;
use ordeal_control::cluster::Cluster;
use ordeal_control::daemon::{Daemon, State};
use ordeal_control::journal::{self, Journal};
use ordeal_nemesis::{Fault, Healed, Installed, Nemesis, NemesisError};
use ordeal_system::{Node, System, compile};
use ordeal_yaml::source::Source;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::{Folder, Lab};

/// Runs a test with a scene in a lab, unless the test was skipped and there is no lab.
pub(crate) fn with_scene(lab: Option<Lab>, test: impl AsyncFnOnce(&Lab, &mut Scene)) {
    let Some(lab) = lab else { return };
    lab.with_control(async |cluster, control| {
        let mut scene = Scene::new(cluster, control).await;
        test(&lab, &mut scene).await;
        scene.nemesis.close().await;
    });
}

const IDLE_SYSTEM: &str = "
name: idle
data: [/var/lib/idle]
daemon: {argv: [sleep, infinity], log: /var/log/idle.log}
ready: {command: [echo], answer: status == 0}
client: {exec: {argv: [cat]}}
operations: {}
";

fn source(text: &str) -> Source {
    Source {
        file: "test.yaml".into(),
        text: text.into(),
    }
}

/// Compiles a system file for the hosts of a cluster.
pub(crate) fn system(text: &str, cluster: &Cluster) -> Arc<System> {
    let nodes = cluster.hosts.iter().map(|host| Node::on(host, false));
    let system = compile(&source(text), &BTreeMap::new(), nodes.collect());
    Arc::new(system.unwrap_or_else(|error| panic!("{error}")))
}

/// A daemon that only sleeps.
pub(crate) fn idle() -> Daemon {
    Daemon {
        name: "idle".into(),
        argv: ["sleep", "infinity"].map(str::to_owned).to_vec(),
        env: BTreeMap::new(),
        cwd: "/var/lib/idle".into(),
        log: "/var/log/idle.log".into(),
        pidfile: Daemon::pidfile_of("idle"),
        roles: Vec::new(),
    }
}

/// A nemesis for a lab with an idle daemon on each node. `n2` counts as the leader.
pub(crate) struct Scene {
    pub(crate) control: Arc<Control>,
    pub(crate) nemesis: Nemesis,
    pub(crate) folder: Folder,
    pub(crate) rng: ChaCha8Rng,
}

impl Scene {
    async fn new(cluster: &Cluster, control: Control) -> Self {
        let control = Arc::new(control);
        let mut daemons = BTreeMap::new();
        for session in control.sessions() {
            let daemon = idle();
            daemon.start(session).await.expect("it starts");
            daemons.insert(session.name().to_owned(), daemon);
        }
        let folder = Folder::new();
        let journal = Journal::create(folder.path(), cluster).expect("a journal");
        let leader = Arc::new(|| async { vec!["n2".to_owned()] }.boxed());
        let nemesis = Nemesis::new(Arc::clone(&control), journal, daemons, leader);
        Self {
            nemesis: nemesis.with_system(&system(IDLE_SYSTEM, cluster)),
            control,
            folder,
            rng: ChaCha8Rng::seed_from_u64(5),
        }
    }

    /// Installs a fault that is written as in a playbook.
    pub(crate) async fn install(&mut self, fault: &str) -> Installed {
        self.attempt(fault).await.expect("it is installed")
    }

    pub(crate) async fn attempt(&mut self, fault: &str) -> Result<Installed, NemesisError> {
        let fault: Fault = source(fault).parse().expect("a fault");
        self.nemesis.install(&fault, &mut self.rng).await
    }

    pub(crate) async fn heal(&self, fault: &Installed) -> Healed {
        self.nemesis.heal(fault.id).await.expect("it is healed")
    }

    /// The error of a fault that must fail to install.
    pub(crate) async fn error(&mut self, fault: &str) -> String {
        self.attempt(fault).await.expect_err(fault).to_string()
    }

    pub(crate) async fn state(&self, node: &str) -> State {
        let state = idle().status(self.control.host(node)).await;
        state.expect("a status")
    }

    pub(crate) fn outstanding(&self) -> usize {
        let path = self.folder.join(journal::FILE);
        journal::read(&path).expect("it is read").faults.len()
    }
}
