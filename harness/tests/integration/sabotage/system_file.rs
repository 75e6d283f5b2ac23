//! Mistakes in a system file that only show against a running node.

use serde_json::{Value, json};

use super::keys::{Kind, merged, sites};
use super::{SYSTEM, check_cases, judge, run};
use crate::support::{Lab, Run, has_root, repository};

/// Accepts connections on this port, and never answers.
const SILENT_SERVER: &str = "setsid -f python3 -c \"import socket, time; s = socket.create_server(('', 7999), backlog=4000); \
    time.sleep(900)\" </dev/null >/dev/null 2>&1";

struct Damage {
    /// The path of the key, such as `leader.answer`.
    keys: String,
    file: Value,
    /// False if a correct file can look the same.
    is_evident: bool,
}

fn damages() -> Vec<(String, Damage)> {
    let mut whole = merged(&repository("system.yaml"), SYSTEM.into()).unwrap();
    let operations = whole["operations"].as_object_mut().unwrap();
    operations.retain(|name, _| ["read", "write"].contains(&&**name));
    let mut all = Vec::new();
    for (keys, site) in sites(&whole) {
        let (parent, last) = site.pointer.rsplit_once('/').unwrap();
        let is_in = |sections: &[&str]| sections.iter().any(|section| keys.starts_with(section));
        let mut add = |how: &str, pointer: &str, value: Value, is_evident| {
            let (keys, mut file) = (keys.clone(), whole.clone());
            *file.pointer_mut(pointer).unwrap() = value;
            if keys.starts_with("groups.") {
                file["parameters"]["groups"] = 2.into();
            }
            all.push((
                format!("{keys} {how}"),
                Damage {
                    keys,
                    file,
                    is_evident,
                },
            ));
        };
        // A healthy cluster gives no occasion for these.
        let is_used = !is_in(&["client.", "members."]) || is_in(&["members.view"]);
        match site.kind {
            // These get no response, so their mistakes show before a run.
            _ if ["groups.when", "groups.slot"].contains(&&*keys) => {}
            Kind::Expression if !is_in(&["daemon.", "client.retries", "client.session"]) => {
                add(
                    "fails",
                    &site.pointer,
                    json!("json // 0 if json is defined"),
                    is_used,
                );
                // Many servers leave out a field that is false or empty.
                let is_optional =
                    ["changing", "lag", "learners", "revision", "wiped"].contains(&last);
                add(
                    "lacks its field",
                    &site.pointer,
                    json!("json.saboteur"),
                    is_used && !is_optional,
                );
                // Any text is a true condition, and a name.
                if !is_in(&[
                    "client.",
                    "operations.",
                    "ready",
                    "version",
                    "health.commit",
                ]) && !["committed", "history"].contains(&last)
                {
                    add("is nonsense", &site.pointer, json!("'saboteur'"), true);
                }
            }
            Kind::Template if last == "path" && is_used => {
                add("fails", &site.pointer, json!("/saboteur"), true);
                if !is_in(&["operations."]) {
                    let request = json!({"address": "http://{{ node.address }}:7999", "path": "/"});
                    add("hangs", parent, request, true);
                }
            }
            Kind::Template if last == "from" => {
                add("fails", &site.pointer, json!("./saboteur"), true);
            }
            Kind::Program => {
                add("fails", parent, json!(["false"]), true);
                add("hangs", parent, json!(["sleep", "100"]), true);
            }
            _ => {}
        }
    }
    all
}

impl Damage {
    /// A message must have one of these.
    fn names(&self) -> Vec<String> {
        let names = match self.keys.split('.').next().unwrap() {
            "daemon" => &["exited", "to become ready"][..],
            "ready" => &["to become ready"],
            "install" => &["saboteur"],
            "operations" | "client" => &["read"],
            section => return vec![format!("`{section}")],
        };
        names.iter().map(ToString::to_string).collect()
    }

    fn lab(&self) -> Lab {
        let lab = Lab::of_root("sabotage", 3).unwrap();
        let text = format!("{:#}", self.file);
        for node in ["n1", "n2", "n3"].iter().filter(|_| text.contains(":7999")) {
            lab.exec(node, &["sh", "-c", SILENT_SERVER]).exits(0);
        }
        lab.folder.write("system.yaml", text);
        lab
    }
}

#[test]
fn try_names_each_mistake() {
    if !has_root() {
        return;
    }
    let mut cases = damages();
    cases.retain(|(_, damage)| damage.is_evident);
    check_cases(cases, 2, |damage| {
        let output = damage.lab().ordeal("try system.yaml --json").attempt();
        let mut complaints = output.text();
        if let Ok(Value::Array(rows)) = serde_json::from_str(&output.stdout) {
            complaints = rows
                .iter()
                .filter(|row| row["is_ok"] == false)
                .map(Value::to_string)
                .collect();
        }
        let is_named = damage.names().iter().any(|name| complaints.contains(name));
        (is_named && matches!(output.code, Some(2 | 3 | 64)))
            .then_some(())
            .ok_or(format!("exit code {:?}\n{complaints}", output.code))
    });
}

#[test]
fn no_mistake_makes_a_sound_system_invalid() {
    no_mistake_turns_the_verdict(true);
}

#[test]
fn no_mistake_makes_a_broken_system_valid() {
    no_mistake_turns_the_verdict(false);
}

fn no_mistake_turns_the_verdict(is_sound: bool) {
    if !has_root() {
        return;
    }
    let mut cases = damages();
    // Only the operator reads these.
    cases.retain(|(name, _)| !name.starts_with("health."));
    check_cases(cases, 1, |damage| {
        let (lab, names) = (damage.lab(), damage.names());
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        judge(&run(&lab, is_sound), is_sound, &names)
    });
}
