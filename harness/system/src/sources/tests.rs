//! Tests of the choice of origins. `harness/tests/integration/run/sources.rs` fetches them.

use ordeal_yaml::source::Source;
use rand::seq::IndexedRandom;
use serde_json::json;

use super::tools::Failure;
use super::*;
use crate::{System, compile, shipped};

fn system(origins: &str, version: &str) -> Result<System, String> {
    let text = format!(
        "name: s
parameters: {{version: ''}}
install: {{sources: {{db: {origins}}}}}
daemon: {{argv: ['{{{{ sources.db }}}}'], log: /var/log/s.log}}
ready: {{command: ['true'], answer: 'true'}}
client: {{exec: {{argv: [cat]}}}}
operations: {{read: {{}}}}"
    );
    let (file, with) = ("s.yaml".into(), [("version".into(), json!(version))]);
    let nodes = vec![crate::Node::new("n1", 1, "192.0.2.1", false)];
    compile(&Source { file, text }, &with.into(), nodes).map_err(|error| error.to_string())
}

#[test]
fn the_first_origin_that_holds_is_chosen_and_versions_lie_side_by_side() {
    let origins = "[{when: version, conda: 'db=={{ version }}'}, {packages: {db-server: db}}]";
    let [old, new, default] = ["1.10", "1.1", ""].map(|it| system(origins, it).unwrap());
    let folder = |system: &System| system.engine.constant("sources.db").unwrap();
    assert!(
        folder(&old)
            .to_string()
            .starts_with("/opt/ordeal-sources/db-1.10-")
    );
    assert_ne!(folder(&old), folder(&new));
    assert!(old.definition.install.packages.is_empty());
    assert!(folder(&default).is_none() && default.sources.is_empty());
    assert_eq!(default.definition.install.packages["db-server"], "db");
}

#[test]
fn mistakes_in_an_origin_are_explained() {
    for (origin, expected) in [
        (
            "{conda: 'db>=1'}",
            "expected an exact version, as in `etcd==3.4.16`",
        ),
        ("{conda: 'db==1.*'}", "expected an exact version"),
        ("{go: 'a/db@v1.7'}", "expected an exact version"),
        ("{maven: 'a:db:LATEST'}", "expected an exact version"),
        ("{pypi: 'db==1 --pre'}", "invalid package `--pre`"),
        ("{pypi: '{{ version }}'}", "expected a package"),
        (
            "{when: version, pypi: 'db=={{ verison }}'}",
            "did you mean `version`?",
        ),
        ("{pypi: db==1, conda: db==1}", "expected one of `debian`"),
        ("{when: version}", "expected one of `debian`"),
        ("{conda: db==1, main: a.go}", "`main` needs"),
        ("{go: a/db@v1.0.0, main: a.go, lock: a}", "`lock` needs"),
        ("{path: 'https://localhost/db'}", "a URL needs a checksum"),
        ("{path: 'ftp://localhost/db'}", "cannot download with `ftp`"),
        ("{path: ./db, sha256: abc}", "invalid checksum `abc`"),
    ] {
        let error = system(&format!("[{origin}]"), "").unwrap_err();
        assert!(error.contains(expected), "{origin}: {error}");
    }
}

#[test]
fn accepted_packages_are_spelt_as_written_and_have_no_special_signs() {
    use Registry::{Conda, Crate, Debian, Go, Maven, Pypi};
    let seed = std::env::var("ORDEAL_SEED").map_or(1, |it| it.parse().unwrap());
    println!("ORDEAL_SEED={seed}");
    let mut random = crate::generator::random(seed, "pins", 0);
    let names = ["db", "a/db", "a:db", "-db", "../db", "d<b", "d\"b", "", "é"];
    let signs = ["=", "==", ":", "@", "@v", ">=", " "];
    let versions = ["1.2.3", "1", "1/../2", "1.2.*", "1.2.3'", "$x", ""];
    for registry in [Debian, Conda, Pypi, Maven, Go, Crate] {
        let mut accepted = 0;
        for _ in 0..5_000 {
            let parts = [&names[..], &signs, &versions].map(|it| *it.choose(&mut random).unwrap());
            let text = parts.concat();
            if let Ok(pins) = registry.parse(&text) {
                accepted += 1;
                assert_eq!(registry.spell(&pins[0]), text);
                assert!(!text.contains(['<', '>', '"', '\'', '$', '*']), "{text}");
                assert!(!text.starts_with('-') && !text.contains(".."), "{text}");
            }
        }
        assert!(accepted > 0, "{registry:?}");
    }
}

const DEBIAN: &str = "NAME=\"Debian GNU/Linux\"\nVERSION_ID=\"12\"\nID=debian\n";

/// A shipped system's definition after the choice, and its sources.
fn choose_shipped(
    machine: Machine,
    name: &str,
    with: &[(&str, &str)],
) -> (Definition, Vec<Chosen>) {
    let (_, path) = shipped::systems(|it| it == name).remove(0);
    let (text, file) = (shipped::text(&path).unwrap(), path.into());
    let source = Source { file, text };
    let mut definition: Definition = source.parse().unwrap();
    let mut parameters = definition.parameters.clone();
    parameters.extend(with.iter().map(|it| (it.0.to_owned(), json!(it.1))));
    let chosen = choose_on(
        machine,
        &mut definition,
        &parameters,
        &Cursor::root(&source),
    );
    (definition, chosen.unwrap().0)
}

/// True if a system needs more of Debian than Python.
fn needs_debian((definition, chosen): &(Definition, Vec<Chosen>)) -> bool {
    let client = definition.client.exec.iter().flat_map(|it| &it.packages);
    let mut packages = definition.install.packages.iter().chain(client);
    let is_debians = |it: &Chosen| matches!(it.from, Location::Registry(Registry::Debian, _));
    packages.any(|(name, _)| name != "python3") || chosen.iter().any(is_debians)
}

#[test]
fn every_version_of_a_shipped_row_has_an_origin_without_debian() {
    let (other, mut count) = (Machine::new(false, "ID=fedora", ""), 0);
    for path in shipped::documents()
        .iter()
        .filter(|it| it.contains("/rows/"))
    {
        let (text, file) = (shipped::text(path).unwrap(), path.into());
        let rows: serde_json::Value = Source { file, text }.parse().unwrap();
        for row in rows["runs"].as_array().into_iter().flatten() {
            let Some(version) = row["set"]["system.version"].as_str() else {
                continue;
            };
            let folder = path.split('/').next().unwrap();
            let system = folder.replace("valkey", "valkey-cluster");
            let program = row["set"]["system.program"].as_str();
            let with = [("version", Some(version)), ("program", program)];
            let with = with.iter().filter_map(|(key, it)| Some((*key, (*it)?)));
            let chosen = choose_shipped(other, &system, &with.collect::<Vec<_>>());
            assert!(!needs_debian(&chosen), "{path}: {version}");
            count += 1;
        }
    }
    assert!(count > 30, "{count}");
    for name in [
        "consul",
        "journal-store",
        "kafka",
        "mongodb",
        "nats",
        "pysyncobj",
        "raft-rs",
        "redis",
        "sofajraft",
    ] {
        let chosen = choose_shipped(other, name, &[]);
        assert!(!needs_debian(&chosen) && !chosen.1.is_empty(), "{name}");
    }
    assert!(!needs_debian(&choose_shipped(
        other,
        "etcd",
        &[("release", "trixie")]
    )));
    assert!(needs_debian(&choose_shipped(
        other,
        "etcd",
        &[("version", "3.4.23")]
    )));
}

#[test]
fn debian_uses_its_packages_and_other_machines_their_java_if_it_is_new_enough() {
    let debian = Machine::new(true, DEBIAN, "");
    let (_, etcd) = choose_shipped(debian, "etcd", &[("version", "3.5.16")]);
    assert_eq!(etcd[0].id(), "etcd-3.5.16-e0d6fa79");
    let (redis, _) = choose_shipped(debian, "redis", &[]);
    let client = redis.client.exec.unwrap();
    assert!(client.python == ["redis==4.3.4"] && client.packages.is_empty());

    assert!(!Machine::new(false, DEBIAN, "").debian);
    for (java, is_fetched) in [
        ("", true),
        ("1.8.0_452", true),
        ("11.0.27", true),
        ("17.0.15", false),
        ("21", false),
    ] {
        let release = format!("JAVA_VERSION_DATE=\"2025\"\nJAVA_VERSION=\"{java}\"");
        let ubuntu = Machine::new(true, "ID=ubuntu\nID_LIKE=debian", &release);
        let (_, chosen) = choose_shipped(ubuntu, "kafka", &[]);
        assert_eq!(
            chosen.iter().any(|it| it.name == "java"),
            is_fetched,
            "{java}"
        );
    }
}

#[test]
fn every_tool_is_pinned_with_a_checksum() {
    let rows = tools::LOCK
        .lines()
        .filter(|it| !it.is_empty() && !it.starts_with('#'));
    let rows: Vec<Vec<&str>> = rows.map(|row| row.split(' ').collect()).collect();
    for row in &rows {
        match row[..] {
            [tool, "any", package] => {
                let build = format!("{}=", package.replace("==", "="));
                let is_locked = |it: &Vec<&str>| it[0] == tool && it[2].starts_with(&build);
                assert!(
                    rows.iter().any(is_locked),
                    "run .ci/lock-tools for {package}"
                );
            }
            [_, _, package, digest] => assert!(package.contains('=') && digest.len() == 64),
            _ => panic!("invalid row {row:?}"),
        }
    }
}

#[test]
fn a_toolchain_is_only_replaced_if_it_is_missing_or_too_old() {
    // The build fails with the message, unless it has the pinned toolchain, which is not downloaded here.
    let script = r#"begin "$1"
        provide() { tool=pinned; }
        build() { [ -z "$1" ] || [ "${tool:-}" ] || { echo "$1" && false; }; note "${tool:-own}"; }
        with_toolchain go "$2" 1.21 'requires go' build "$3""#;
    let folder = tempfile::tempdir().unwrap();
    for (version, message, expected) in [
        ("1.21", "", "own"),
        ("1.100.1", "", "own"),
        ("", "", "pinned"),
        ("1.9.2", "", "pinned"),
        ("1.24.4", "requires go", "pinned"),
        ("1.24.4", "no such version", "no such version"),
        ("9.0", "requires go", "requires go"),
    ] {
        let seen = std::cell::RefCell::new(Vec::new());
        let arguments = [folder.path().to_str().unwrap(), version, message];
        let result = tools::run(script, arguments, &|line| {
            seen.borrow_mut().push(line.to_owned());
        });
        let mut seen = seen.into_inner();
        if let Err(Failure::Output(lines)) = result.unwrap() {
            seen.extend(lines);
        }
        assert_eq!(seen, [expected], "{version}: {message}");
    }
}

#[test]
fn a_source_can_have_several_debian_packages() {
    let pins = Registry::Debian.parse("redis-server/trixie=8.0 redis-tools/trixie=8.0");
    assert_eq!(pins.map(|all| all.len()), Ok(2));
}

#[test]
fn a_maven_snapshot_is_fetched_for_each_run() {
    for (packages, expected) in [("a:b:1.0", false), ("a:b:1.0 a:c:1.1-SNAPSHOT", true)] {
        let pins = Registry::Maven.parse(packages).unwrap();
        assert_eq!(
            Location::Registry(Registry::Maven, pins).can_change(),
            expected,
            "{packages}"
        );
    }
}
