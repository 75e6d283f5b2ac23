//! Programs in playbooks: mistakes, copies, and the operations that they generate. Needs no lab.

use std::collections::BTreeMap;

use ordeal_playbook::bundle::Bundle;
use ordeal_playbook::matrix;
use ordeal_runner::Plan;
use ordeal_system::generator::{Completion, Invocation, Slot};
use ordeal_system::workload::{GeneratorContext, Shared};

use super::{copy_program, write_program};
use crate::support::{Folder, Run, assert_contains};

fn write_playbook(folder: &Folder, workload: &str) {
    let text =
        format!("name: p\nsystem: {{use: example-objects}}\nworkloads:\n  - {workload}  # mine\n");
    folder.write("p.yaml", text);
}

fn plan(folder: &Folder, workload: &str) -> Plan {
    write_playbook(folder, workload);
    let plan = Plan::read(&folder.join("p.yaml"), &BTreeMap::new(), Some(1));
    plan.unwrap_or_else(|error| panic!("{error}"))
}

/// The first operations of a client, all of which succeed or fail.
async fn generate(plan: &Plan, seed: u64, succeed: bool) -> Result<Vec<Invocation>, String> {
    let (load, logs) = (&plan.loaded.playbook.workloads[0], Folder::new());
    let context = GeneratorContext {
        load,
        number: 0,
        slot: Slot { number: 1, of: 2 },
        seed,
        read_only: false,
        shared: &Shared::default(),
    };
    load.kind.start(context, logs.path()).await?;
    let (mut generator, mut all) = (load.kind.generator(context), Vec::new());
    while all.len() < 50 {
        generator.prepare().expect("it is a program").await?;
        let Some(invocation) = generator.next() else {
            break;
        };
        let completion = [Completion::Fail, Completion::Ok(&invocation.value)];
        generator.completed(&invocation, completion[usize::from(succeed)]);
        all.push(invocation);
    }
    Ok(all)
}

#[tokio::test]
async fn operations_depend_on_the_seed_and_on_the_answers() {
    let folder = Folder::new();
    copy_program(&folder, "semaphore.py");
    let plan = plan(&folder, "{use: semaphore.py}");
    let first = generate(&plan, 1, true).await;
    assert_eq!(generate(&plan, 1, true).await, first);
    assert_ne!(generate(&plan, 2, true).await, first);
    let releases =
        |all: Result<Vec<Invocation>, String>| all.unwrap().iter().any(|it| it.f == "release");
    assert!(releases(first) && !releases(generate(&plan, 1, false).await));
}

#[tokio::test]
async fn a_generator_may_end_and_may_not_invent_operations() {
    let folder = Folder::new();
    for (line, expected) in [
        ("yield Op('read')", Ok(1)),
        (
            "yield Op('raed')",
            Err("`raed` is not among the operations"),
        ),
        ("yield Op('read', 7)", Err("expected a string")),
        ("yield client.nothing", Err("AttributeError")),
    ] {
        let body = format!(
            "operations = [Operation('read', read_only=True)]\nmodel = 'register'\n\
             def generate(self, client): {line}"
        );
        write_program(&folder, "mine.py", &body);
        let generated = generate(&plan(&folder, "{use: mine.py}"), 1, true).await;
        match expected {
            Ok(count) => assert_eq!(generated.unwrap().len(), count),
            Err(why) => assert_contains(&generated.unwrap_err(), &[why]),
        }
    }
}

#[test]
fn lint_shows_the_line_of_a_mistake() {
    let folder = Folder::new();
    copy_program(&folder, "semaphore.py");
    folder.write("syntax.py", "def (");
    folder.write("text", "words");
    write_program(&folder, "check.py", "def check(self, ops): yield");
    let bare = "operations = [Operation('steal')]\ndef generate(self, client): yield";
    write_program(&folder, "bare.py", bare);
    write_program(&folder, "crashes.py", bare);
    for (workload, why) in [
        ("{clients: 2}", "expected `kind`, or `use`"),
        ("{kind: set, use: semaphore.py}", "not both"),
        ("{use: register}", "write `kind: register`"),
        ("{use: absent.py}", "no file"),
        ("{use: syntax.py}", "SyntaxError"),
        ("{use: text}", "chmod +x"),
        ("{use: check.py}", "generates no operations"),
        ("{use: crashes.py}", "Ordeal's own checks"),
        ("{use: bare.py}", "nothing checks this workload"),
        ("{use: bare.py, check: check.py}", "does not define steal"),
        (
            "{use: semaphore.py, check: set}",
            "does not know the operation `acquire`",
        ),
        (
            "{use: semaphore.py, also: [bare.py]}",
            "no model and no check",
        ),
        ("{use: semaphore.py, options: {permit: 1}}", "`permits`"),
        (
            "{use: semaphore.py, mix: {aquire: 1}}",
            "did you mean `acquire`",
        ),
        ("{use: semaphore.py, level: serializable}", "has no levels"),
        (
            "{kind: set, check: semaphore.py}",
            "does not know the operation `add`",
        ),
    ] {
        write_playbook(&folder, workload);
        let output = folder.ordeal("playbook lint p.yaml").exits(64);
        assert_contains(&output.text(), &["p.yaml:4", why]);
    }
}

#[test]
fn a_copy_has_the_programs_and_their_modules_and_a_change_is_another_plan() {
    let folder = Folder::new();
    copy_program(&folder, "semaphore.py");
    folder.write("lib/rules.py", "");
    write_program(
        &folder,
        "lib/semaphore.py",
        "import rules\ndef check(self, ops): yield",
    );
    let workload = "{use: ./semaphore.py, also: [lib/semaphore.py]}";
    let before = plan(&folder, workload);
    let bundle = Bundle::new(&before.loaded, &before.system).unwrap();
    let names: Vec<_> = bundle
        .programs
        .iter()
        .map(|(it, _)| it.to_str().unwrap())
        .collect();
    assert_eq!(
        names,
        [
            "workloads/semaphore.py",
            "workloads-2/rules.py",
            "workloads-2/semaphore.py"
        ]
    );
    let line = "{use: ./workloads/semaphore.py, also: [./workloads-2/semaphore.py]}  # mine";
    assert_contains(&bundle.playbook, &[line]);
    folder.write("lib/rules.py", "# changed");
    assert_ne!(plan(&folder, workload).digest(), before.digest());

    folder.ordeal("playbook copy extra-permit copy").exits(0);
    folder
        .ordeal("playbook lint copy/canary/extra-permit.yaml")
        .exits(0);
}

#[test]
fn a_campaign_names_programs_relative_to_itself() {
    let folder = Folder::new();
    copy_program(&folder, "reentrant-lock.py");
    let text = "name: m\nplaybooks: [semaphore]\n\
                axes: {workload: {lock: {workloads: [{use: reentrant-lock.py}]}}}\n";
    let campaign = matrix::read(&folder.write("m.yaml", text)).unwrap();
    let cells = campaign.cells(&BTreeMap::new(), 1).unwrap();
    assert_eq!(
        cells[0].loaded.playbook.workloads[0].kind.name(),
        "reentrant-lock"
    );
}
