//! The setup of a system in a lab: its steps run once or on each node, and survive a power cut.

use std::sync::Arc;

use crate::support::{Lab, scene, skip};
use ordeal_control::journal::Journal;
use ordeal_nemesis::{Fault, Nemesis, NemesisError};
use ordeal_system::{Deployment, Probes};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

const SYSTEM: &str = r#"
name: idle
parameters: {folder: idle, verbose: false}
data: ["/var/lib/{{ folder }}"]
prepare:
  - [sh, -c, "echo prepared >> /var/lib/idle/log"]
  - [{when: verbose, args: [sh, -c, "echo verbose >> /var/lib/idle/log"]}]
once:
  prepare: [[sh, -c, "echo prepared-once >> /var/lib/idle/log"]]
  settle: [[sh, -c, "echo led-by-{{ leader.name }} >> /var/lib/idle/log"]]
daemon: {argv: [sleep, "1000"], log: /var/log/idle.log}
ready: {command: ["true"], answer: status == 0}
leader: {command: ["true"], answer: "'n2'"}
settle:
  - [sh, -c, "echo settled >> /var/lib/idle/log"]
client: {exec: {argv: ["cat"]}}
operations: {}
"#;

#[test]
fn setup_runs_once_or_on_each_node_and_is_synced() {
    let Some(lab) = Lab::up_with("setup", 2, &["--disk", "64"]) else {
        return;
    };
    lab.with_control(async |cluster, control| {
        let system = scene::system(SYSTEM, cluster);
        let control = Arc::new(control);
        let deployment = Deployment::new(Arc::clone(&system), Arc::clone(&control)).unwrap();
        let probes = Probes::new(system, Arc::clone(&control)).unwrap();
        deployment.up(&probes).await.unwrap();

        let nemesis = Nemesis::new(
            Arc::clone(&control),
            Journal::create(lab.folder.path(), cluster).unwrap(),
            deployment.daemons().clone(),
            Arc::new(|| Box::pin(async { Vec::new() })),
        );
        let cut: Fault = serde_json::from_str(r#"{"power-cut":{"on":"all"}}"#).unwrap();
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        match nemesis.install(&cut, &mut rng).await {
            Ok(_) => {}
            Err(NemesisError::Unsupported { reason, .. }) => {
                skip(&format!("power cut: {reason}"));
            }
            Err(error) => panic!("{error}"),
        }
        nemesis.heal_all().await;
        nemesis.close().await;

        let mut logs = Vec::new();
        for session in control.sessions() {
            let log = session.run(["cat", "/var/lib/idle/log"]).await.unwrap();
            logs.push(log.stdout.lines().collect::<Vec<_>>().join(" "));
        }
        assert_eq!(logs[0], "prepared prepared-once settled led-by-n2");
        assert_eq!(logs[1], "prepared settled");
        deployment.down().await.unwrap();
    });
}
