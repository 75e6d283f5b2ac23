use std::fs;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::json;

use super::*;
use crate::secrets::mask;

/// Writes files, and reads the first `named` of them.
fn read(folder: &Path, files: &[(&str, &str)], named: usize) -> Result<Recipe, ClusterError> {
    let paths: Vec<PathBuf> = files.iter().map(|it| folder.join(it.0)).collect();
    for (path, (_, text)) in paths.iter().zip(files) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let given = [("MODE", "given"), ("UNUSED", "x")].map(|(name, it)| (name.into(), it.into()));
    Recipe::read(
        &paths[..named]
            .iter()
            .map(PathBuf::as_path)
            .collect::<Vec<_>>(),
        given.into(),
    )
}

#[test]
fn an_override_file_is_merged_if_it_is_named_and_reported_if_not() {
    let folder = tempfile::tempdir().unwrap();
    let base = "services:
  a: {image: a, command: [x, y], environment: [A=1, B=2], volumes: ['old:/data'], dns: one, ports: [80], cap_add: [A]}";
    let over = "services:
  a: {command: [z], environment: {B: $MODE}, volumes: ['new:/data'], dns: [two], ports: !reset [], cap_add: !override [B]}";
    let files = [("compose.yaml", base), ("compose.override.yml", over)];
    let [one, both] = [1, 2].map(|named| read(folder.path(), &files, named).unwrap());
    let expected = json!({
        "image": "a", "command": ["z"], "environment": {"A": "1", "B": "given"}, "dns": ["one", "two"],
        "volumes": [{"type": "volume", "source": "new", "target": "/data"}], "cap_add": ["B"],
    });
    assert_eq!(both.document["services"]["a"], expected);
    assert!(one.inputs.describe()[1].contains(&both.inputs.selector()));
    assert_eq!(both.inputs.describe()[1..], ["with MODE=given"]);
    assert!(
        both.differences(&one.text())
            .contains(&"services.a.environment.B".into())
    );
    assert!(both.differences(&both.text()).is_empty());
}

#[test]
fn included_and_extended_files_keep_their_own_folders() {
    let folder = tempfile::tempdir().unwrap();
    let top = "include: [db/compose.yaml]
services:
  web: {extends: {file: common/base.yaml, service: base}, environment: {B: own}}
  api: {extends: web}";
    let files = [
        ("compose.yaml", top),
        (
            "common/base.yaml",
            "services: {base: {build: ., env_file: base.env}}",
        ),
        ("common/base.env", "A=1\nB=2"),
        (
            "db/compose.yaml",
            "services: {db: {image: 'db:$TAG-$MODE'}}",
        ),
        ("db/.env", "TAG=7\nMODE=file"),
    ];
    let recipe = read(folder.path(), &files, 1).unwrap();
    let context = folder.path().canonicalize().unwrap().join("common");
    let web = json!({"build": {"context": context}, "environment": {"A": "1", "B": "own"}});
    assert_eq!(
        recipe.document["services"],
        json!({"web": web, "api": web, "db": {"image": "db:7-given"}})
    );
    assert_eq!(recipe.order, ["web", "api", "db"]);
    for text in ["include: [compose.yaml]", "services: {a: {extends: a}}"] {
        let error = read(folder.path(), &[("compose.yaml", text)], 1).unwrap_err();
        assert!(error.to_string().contains("cycle"), "{error}");
    }
}

#[test]
fn a_service_sees_the_project_its_environment_and_its_earlier_files() {
    let folder = tempfile::tempdir().unwrap();
    let text = "name: Shop
services:
  a:
    profiles: [b]
    env_file: [a.env, b.env, {path: raw.env, format: raw}]
    environment: {OWN: $COMPOSE_PROJECT_NAME, UNSET: null, MASK: 022}";
    let files = [
        ("compose.yaml", text),
        (".env", "COMPOSE_PROFILES: a, b"),
        ("a.env", "A=1\nA=2\nUNSET=x"),
        ("b.env", "B=$A-$OWN"),
        ("raw.env", "RAW='a${b"),
    ];
    let recipe = read(folder.path(), &files, 1).unwrap();
    let expected = json!({"A": "2", "B": "2-shop", "MASK": "18", "OWN": "shop", "RAW": "'a${b"});
    assert_eq!(recipe.document["services"]["a"]["environment"], expected);
    for (keys, why) in [
        ("env_file: [{path: a.env, format: toml}]", "unknown format"),
        ("env_file: [{path: a.env, fromat: raw}]", "fromat"),
        ("environment: [{A: 1}]", "not text"),
        ("environment: {A: 2024-01-02}", "quotes"),
    ] {
        let text = format!("services: {{a: {{{keys}}}}}");
        let error = read(folder.path(), &[("compose.yaml", &text)], 1).unwrap_err();
        assert!(error.to_string().contains(why), "{error}");
    }
}

#[test]
fn secrets_are_masked_and_ordinary_values_are_not() {
    let folder = tempfile::tempdir().unwrap();
    let text = "services:
  postgres:
    image: postgres
    env_file: .env
    command: [run, '-p$DB_PW', --requirepass, open-sesame]
    environment: {POSTGRES_PASSWORD: postgres, API_KEY: written-down}";
    let variables = "DB_PW=tiny\nBILLING=x_9fK2mQ7z\nURL=amqp://me:in%20the-url@mq/\nLEVEL=serializable\nAT=redis-1.example:6379";
    let recipe = read(
        folder.path(),
        &[("compose.yaml", text), (".env", variables)],
        1,
    )
    .unwrap();
    let stored = format!("{}{:?}", recipe.text(), recipe.inputs);
    for secret in [
        "tiny",
        "9fK2",
        "the-url",
        "sesame",
        "written",
        "PASSWORD: postgres",
    ] {
        assert!(!stored.contains(secret), "{secret} in {stored}");
    }
    for plain in ["image: postgres", "serializable", "redis-1.example:6379"] {
        assert!(mask(&stored).contains(plain), "{plain} in {stored}");
    }
    assert_eq!(mask("x_9fK2mQ7z, in the-url"), "********, ********");
}

#[test]
fn no_document_panics_and_each_stored_one_reads_as_itself() {
    fn random(rng: &mut impl RngExt, depth: u8) -> Value {
        let keys = [
            "a",
            "args",
            "build",
            "command",
            "depends_on",
            "environment",
            "extends",
            "networks",
            "volumes",
            "profiles",
        ];
        let words = [
            "a",
            "b",
            "$$X",
            "$MODE",
            "A=$$1",
            "./x:/y:ro,z",
            "v:/y",
            "",
            "no",
            "1.10",
        ];
        match rng.random_range(if depth == 3 {
            4..5
        } else if depth == 0 {
            0..3
        } else {
            0..5
        }) {
            0 => Value::Null,
            1 | 2 => json!(words.choose(rng)),
            3 => (0..2).map(|_| random(rng, depth - 1)).collect(),
            _ => (0..2)
                .map(|_| (*keys.choose(rng).unwrap(), random(rng, depth - 1)))
                .collect(),
        }
    }
    let (folder, mut read_back) = (tempfile::tempdir().unwrap(), 0);
    let rng = &mut rand::rngs::StdRng::seed_from_u64(crate::test_seed());
    for _ in 0..500 {
        let [one, two] = [(); 2]
            .map(|()| json!({"services": {"a": random(rng, 3), "b": random(rng, 3)}}).to_string());
        if let Ok(recipe) = read(folder.path(), &[("one.yaml", &one), ("two.yaml", &two)], 2) {
            let again = read(folder.path(), &[("run/compose.yaml", &recipe.text())], 1).unwrap();
            assert_eq!(again.document, recipe.document, "{one}\n{two}");
            read_back += 1;
        }
    }
    assert!(read_back > 50);
}
