//! Pins the plans of searches. Stored hunts and sweeps only resume while a seed gives the same plans.
//!
//! To see what has changed, set `ORDEAL_PLANS` to a folder before and after the change. The tests then also write more
//! plans to it, for all shipped systems.

use std::path::PathBuf;

use ordeal_control::digest::sha256;
use ordeal_runner::Plan;

/// The rest of each system file, after `base.yml`.
const SYSTEMS: [&str; 2] = [include_str!("full.yml"), include_str!("limited.yml")];

/// The identity of a plan, its seed and its playbook, without the path of the system file.
pub(crate) fn describe(plan: &Plan) -> String {
    // A replay parses the stored text, so that must lose nothing.
    let stored = &plan.loaded.source;
    let parsed = ordeal_playbook::parse(stored.clone()).unwrap();
    assert_eq!(ordeal_yaml::source::write(&parsed.playbook), stored.text);
    let mut plan = plan.clone();
    plan.loaded.playbook.system.name.clear();
    let playbook = serde_json::to_string(&plan.loaded.playbook).unwrap();
    format!("{} {} {playbook}", plan.digest(), plan.seed)
}

/// The digest of the lines that `draw` returns for a system and a seed.
pub(crate) fn digest(name: &str, draw: impl Fn(&str, u64) -> Vec<String>) -> String {
    let folder = tempfile::tempdir().unwrap();
    let files = SYSTEMS.iter().enumerate().map(|(number, rest)| {
        let file = folder.path().join(format!("{number}.yaml"));
        std::fs::write(&file, [include_str!("base.yml"), rest].concat()).unwrap();
        file.display().to_string()
    });
    let lines = files.flat_map(|file| draw(&file, 1));
    let text = lines.collect::<Vec<_>>().join("\n");
    if let Some(output) = std::env::var_os("ORDEAL_PLANS").map(PathBuf::from) {
        std::fs::write(output.join(name), &text).unwrap();
        let systems = ordeal_system::shipped::systems(|it| it != "example-objects");
        for (seed, (system, _)) in (2..).zip(systems) {
            let file = output.join(format!("{name}-{system}"));
            std::fs::write(file, draw(&system, seed).join("\n")).unwrap();
        }
    }
    sha256(text.as_bytes())[..16].to_owned()
}
