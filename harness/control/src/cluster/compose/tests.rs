//! From the text of a Compose file to the commands that create its containers.

use std::fs;

use super::file::{Container, Part, Stack};
use super::layout::Layout;
use super::recipe::Recipe;

fn read(files: &[(&str, &str)]) -> (tempfile::TempDir, Result<Stack, String>) {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::write(folder.path().join(name), text).unwrap();
    }
    let variables = [("MODE".to_owned(), "given".to_owned())].into();
    let stack = Recipe::read(&[&folder.path().join("compose.yaml")], variables).and_then(Stack::of);
    (folder, stack.map_err(|error| error.to_string()))
}

/// The function `create` of a project's script, with short paths.
fn creation(files: &[(&str, &str)]) -> String {
    let (folder, stack) = read(files);
    let stack = stack.unwrap();
    let containers = stack.services.iter().flat_map(|service| {
        service.containers().into_iter().map(move |name| Container {
            name,
            service,
            image: "image".into(),
            mounts: service.mounts.clone(),
            health: Vec::new(),
        })
    });
    let script = Layout::named("p").project_script(&[], false, &containers.collect::<Vec<_>>());
    let script = script.split("# shellcheck").next().unwrap();
    let script = script.replace(
        &*folder.path().canonicalize().unwrap().to_string_lossy(),
        "USER",
    );
    script.replace("/var/lib/ordeal/compose/p", "OURS")
}

#[test]
fn the_copy_has_nothing_in_common_with_the_users_stack() {
    let text = "
services:
  db:
    image: db
    container_name: production
    ports: ['5432:5432']
    labels: {traefik.enable: true}
    volumes: ['data:/data', './state:/state', './db.conf:/etc/db.conf:ro', 'uploads:/uploads']
  web:
    image: web
    deploy: {replicas: 2}
    volumes: [/cache, {type: volume, source: uploads, target: /uploads, read_only: true}]
volumes:
  data: {external: true, name: precious}
";
    let script = creation(&[("compose.yaml", text)]);
    for line in [
        "volume 'p-data' 'OURS/nodes/db/volumes/data'",
        "copy 'USER/state' 'OURS/nodes/db/volumes/state'",
        "type=bind,source=OURS/nodes/db/volumes/state,target=/state'",
        "type=bind,source=USER/db.conf,target=/etc/db.conf,readonly'",
        "volume 'p-uploads' 'OURS/shared/uploads'",
        "type=volume,source=p-uploads,target=/uploads,readonly'",
        "volume 'p-cache' 'OURS/nodes/web-1/volumes/cache'",
        "volume 'p-cache-2' 'OURS/nodes/web-2/volumes/cache-2'",
    ] {
        assert!(script.contains(line), "{line} in {script}");
    }
    for word in ["production", "precious", "5432", "traefik"] {
        assert!(!script.contains(word), "{word} in {script}");
    }
}

#[test]
fn variables_and_commands_reach_the_engine_as_text() {
    let text = r#"
x-base: &base {image: app, env_file: app.env}
services:
  app:
    <<: *base
    entrypoint: run --as "it's me"
    command: [a b, $$HOME]
    environment: [MODE, UNSET, "LEVEL=${LEVEL:-1}; rm x"]
"#;
    let files = [
        ("compose.yaml", text),
        (".env", "MODE=file\nLEVEL=2"),
        ("app.env", "MODE=old\nMORE=1"),
    ];
    let expected = r"'--env=LEVEL=2; rm x' '--env=MODE=given' '--env=MORE=1' '--entrypoint=run' 'image' '--as' 'it'\''s me' 'a b' '$HOME'";
    let script = creation(&files);
    assert!(script.contains(expected), "{script}");
}

#[test]
fn services_start_after_those_that_they_depend_on() {
    let text = "
x-ordeal-nodes: [api, db]
services:
  api: {image: a, depends_on: {migrate: {condition: service_completed_successfully}}, ports: ['80:8080/tcp']}
  migrate: {image: a, depends_on: {db: {condition: service_healthy}}}
  db: {image: a}
  mail: {image: a}
  debug: {image: a, profiles: [debug], pid: host}
";
    let services = read(&[("compose.yaml", text)]).1.unwrap().services;
    let found: Vec<_> = services
        .iter()
        .map(|it| (&*it.name, it.part, it.is_awaited, it.port))
        .collect();
    let expected = [
        ("db", Part::Node, true, None),
        ("migrate", Part::Job, false, None),
        ("api", Part::Node, false, Some(8080)),
        ("mail", Part::Bystander, false, None),
    ];
    assert_eq!(found, expected);
}

#[test]
fn what_cannot_be_carried_over_is_refused() {
    for (service, error) in [
        (
            "{image: a, network_mode: host}",
            "`network_mode` is not supported",
        ),
        (
            "{image: a, deploy: {replica: 2}}",
            "deploy: `replica` is not supported",
        ),
        (
            "{image: a, volumes_from: [b]}",
            "`volumes_from` is not supported",
        ),
        (
            "{image: a, volumes: ['/dev/null:/x:ro']}",
            "a socket or a device",
        ),
        ("{extends: b}", "no service `b`"),
        ("{image: a, depends_on: [a]}", "cycle"),
        ("{image: a, depends_on: [b]}", "which is not a service"),
        (
            "{image: a, scale: 18446744073709551615}",
            "more than 100 containers",
        ),
        (
            "{image: '${TAG:?choose one}'}",
            "TAG is required: choose one",
        ),
        ("{image: --privileged}", "invalid image"),
        ("{image: a, privileged: true}", "with `privileged`"),
        (
            "{image: a, cap_add: [cap_sys_admin]}",
            "with `cap_sys_admin`",
        ),
        ("{image: a, restart: 'on-failure:x'}", "unknown policy"),
        (
            "{image: a, volumes: ['./none/../../x:/x']}",
            "does not exist",
        ),
        ("{}", "needs `image` or `build`"),
    ] {
        let text = format!("services:\n  a: {service}");
        let found = read(&[("compose.yaml", &text)]).1.unwrap_err();
        assert!(found.contains(error), "{service}: {found}");
    }
}

#[test]
fn nested_folders_share_one_copy_and_only_copies_are_relabelled() {
    let text = "
services:
  a: {image: a, volumes: ['./data/sub:/sub:ro', './data:/data', './conf:/conf:ro,Z']}
  b: {image: a, volumes: ['.:/all:ro']}
";
    let script = creation(&[("compose.yaml", text), ("conf", "")]);
    for line in [
        "copy 'USER/data' 'OURS/nodes/a/volumes/sub'",
        "source=OURS/nodes/a/volumes/sub/sub,target=/sub,readonly",
        "source=OURS/nodes/a/volumes/sub,target=/data'",
        "--volume=OURS/nodes/a/volumes/conf:/conf:ro,Z",
        "source=USER,target=/all,readonly",
        "source=OURS/nodes/a/volumes/conf,target=/all/conf,readonly",
    ] {
        assert!(script.contains(line), "{line} in {script}");
    }
}

#[test]
fn a_socket_deep_in_a_read_only_folder_is_refused() {
    let (folder, stack) = read(&[(
        "compose.yaml",
        "services: {a: {image: a, volumes: ['.:/x:ro']}}",
    )]);
    let stack = stack.unwrap();
    fs::create_dir(folder.path().join("run")).unwrap();
    stack.check_folders().unwrap();
    std::os::unix::net::UnixListener::bind(folder.path().join("run/own.sock")).unwrap();
    assert!(
        stack
            .check_folders()
            .unwrap_err()
            .to_string()
            .contains("own.sock is a socket")
    );
}
