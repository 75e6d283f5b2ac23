//! One kind of request to the agent of n1 always fails, or gets a reply that is nonsense.

use std::collections::BTreeSet;

use super::{SYSTEM, check_cases, judge, run};
use crate::agent_kills::insert_relay;
use crate::support::{Lab, Output, has_root};

/// The broken system only has a panic in the log of n1, so that nothing but the agent can reveal it.
fn run_with(plan: &str, is_sound: bool) -> (Lab, Output) {
    let lab = Lab::of_root("requests", 3).unwrap();
    let panic = r#"settle: [[sh, -c, "[ {{ node.id }} != 1 ] || echo \"thread 'main' panicked at src/a.rs:1:1:\" >>/var/log/ordeal-node.log"]]"#;
    let broken = SYSTEM.replacen(r#"settle: [["true"]]"#, panic, 1);
    lab.folder
        .write("system.yaml", if is_sound { SYSTEM } else { &broken });
    // A thread cannot leave the lab that it has entered.
    std::thread::scope(|scope| drop(scope.spawn(|| insert_relay(&lab))));
    lab.exec("n1", &["sh", "-c", &format!("echo {plan} 0 >/opt/plan")])
        .exits(0);
    let output = run(&lab, true);
    (lab, output)
}

#[test]
fn no_failed_request_turns_a_verdict() {
    if !has_root() {
        return;
    }
    let (lab, undamaged) = run_with("refuse nothing", false);
    undamaged.exits(1);
    let requests = lab.exec("n1", &["cat", "/opt/requests"]).stdout;
    drop(lab);
    let requests: BTreeSet<&str> = requests.lines().collect();
    let plans = requests
        .iter()
        .flat_map(|name| ["refuse", "garble"].map(|how| format!("{how} {name}")));
    check_cases(
        plans.map(|plan| (plan.clone(), plan)).collect(),
        1,
        |plan| {
            let check = |is_sound| {
                judge(
                    &run_with(&plan, is_sound).1,
                    is_sound,
                    &["saboteur", "bad reply"],
                )
            };
            check(true).and(check(false))
        },
    );
}
