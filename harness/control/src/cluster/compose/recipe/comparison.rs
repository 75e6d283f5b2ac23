//! Compares our reading of random projects with that of `docker compose config`, which needs no engine.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::Recipe;

const ROUNDS: usize = 50;

type Texts = BTreeMap<String, String>;

struct Generator(StdRng);

impl Generator {
    /// One of the texts between bars.
    fn pick(&mut self, choices: &str) -> String {
        let choices: Vec<&str> = choices.split('|').collect();
        (*choices.choose(&mut self.0).unwrap()).to_owned()
    }

    fn some(&mut self, most: usize, mut draw: impl FnMut(&mut Self) -> String) -> Vec<String> {
        (0..self.0.random_range(0..=most))
            .map(|_| draw(self))
            .collect()
    }

    fn name(&mut self) -> String {
        self.pick("A|B|C|D|e_1")
    }

    fn text(&mut self, depth: u8) -> String {
        let parts = self.some(3, |this| match this.0.random_range(0..300) {
            0 => this.pick("${|${A:?}|${B?x}|'|\"|\\|${1}|\n|$"),
            1..40 => format!("${}", this.name()),
            40..80 => format!("${{{}}}", this.name()),
            80..120 if depth > 0 => format!(
                "${{{}{}{}}}",
                this.name(),
                this.pick("-|:-|+|:+"),
                this.text(depth - 1)
            ),
            120..130 => "${COMPOSE_PROJECT_NAME}".into(),
            130..140 if depth == 2 => this.pick(" #|\\n"),
            140..200 => {
                this.pick(" |\t|#|=|:|é|$$|$1|\\\\|\\$A|\\t|\\a|\\x|\\'|\\\"|{}|{x}|}|\u{a0}")
            }
            _ => this.0.random_range(0..100).to_string(),
        });
        parts.concat()
    }

    fn env_file(&mut self, is_raw: bool) -> String {
        let end = self.pick("\n|\n|\r\n");
        let lines = self.some(5, |this| {
            let quote = this.pick("||'|\"");
            let value = format!("{quote}{}{quote}{}", this.text(2), this.pick("|| | # why"));
            let line = match this.0.random_range(0..200) {
                0 => this.pick("set A=1|; why|[part]|A='1' B=2|A='1'B|a.b-c=1|A+=1"),
                1..20 => this.pick("|# A=1|  # why"),
                20..40 => this.name(),
                _ if is_raw => format!("{}{}={value}", this.pick("| "), this.name()),
                _ => [
                    this.pick("|| |export |export\t"),
                    this.name(),
                    this.pick("=|=| = |: |:"),
                    value,
                ]
                .concat(),
            };
            line + &end
        });
        self.pick("|||\u{feff}") + &lines.concat()
    }

    fn variables(&mut self) -> String {
        let mut names = self.some(3, Self::name);
        names.sort();
        names.dedup();
        let is_list = self.0.random();
        let entries = names.iter().map(|name| match (is_list, self.0.random_range(0..4)) {
            (true, 0) => name.clone(),
            (true, _) => json!(format!("{name}={}", self.text(2))).to_string(),
            (false, 0) => format!("{name}: null"),
            (false, 1) => format!("{name}: {}", self.pick("1.0|1.10|022|089|0x1F|1_000|1e3|12e45|0.00001|1234567.5|-7|0|yes|True|1.2.3")),
            (false, _) => format!("{name}: {}", json!(self.text(2))),
        });
        let entries = entries.collect::<Vec<_>>().join(", ");
        if is_list {
            format!("[{entries}]")
        } else {
            format!("{{{entries}}}")
        }
    }

    fn service(&mut self, more: &str) -> String {
        let files = "a.env|b.env|{path: a.env}|{path: raw.env, format: raw}|{path: none.env, required: 'false'}";
        format!(
            "{{{more}image: {}, environment: {}, build: {{context: ., args: {}}}, env_file: [{}]}}",
            json!(format!("x{}", self.text(2))),
            self.variables(),
            self.variables(),
            self.some(3, |this| this.pick(files)).join(", "),
        )
    }

    fn files(&mut self) -> Texts {
        let mut files = Texts::new();
        for folder in ["", "sub/"] {
            for name in [".env", "a.env", "b.env", "raw.env"] {
                files.insert(format!("{folder}{name}"), self.env_file(name == "raw.env"));
            }
            let setting =
                self.pick("||COMPOSE_PROFILES=p, q|COMPOSE_PROFILES=*|COMPOSE_PROJECT_NAME=file");
            *files.get_mut(&format!("{folder}.env")).unwrap() += &setting;
        }
        let names = "|||name: Shop.1|name: x${A}";
        let include = "||include: [sub/compose.yaml]|include: [{path: sub/compose.yaml, env_file: [a.env, b.env]}]";
        let more = self
            .pick("|profiles: [q], |extends: a, |extends: {file: sub/compose.yaml, service: c}, ");
        let main = format!(
            "{}\n{}\nservices:\n  a: {}\n  b: {}",
            self.pick(names),
            self.pick(include),
            self.service(""),
            self.service(&more)
        );
        let over = format!("{}\nservices:\n  a: {}", self.pick(names), self.service(""));
        let more = self.pick("||profiles: [q], ");
        let sub = format!("name: sub\nservices:\n  c: {}", self.service(&more));
        let all = [
            ("compose.yaml", main),
            ("over.yaml", over),
            ("sub/compose.yaml", sub),
        ];
        files.extend(all.map(|(name, text)| (name.into(), text)));
        files
    }

    fn environment(&mut self) -> Texts {
        let choices = "A=given|B=|C=$A|COMPOSE_PROJECT_NAME=given|COMPOSE_PROJECT_NAME=|COMPOSE_PROFILES= q|COMPOSE_DISABLE_ENV_FILE=1";
        let all = self.some(2, |this| this.pick(choices));
        let pairs = all.iter().filter_map(|it| it.split_once('='));
        pairs
            .map(|(name, value)| (name.into(), value.into()))
            .collect()
    }
}

/// The values that depend on variables, by their paths.
fn values(document: &Value) -> Texts {
    let mut all = Texts::new();
    for (service, keys) in document["services"].as_object().unwrap() {
        all.insert(service.clone(), keys["image"].as_str().unwrap().into());
        for place in ["/environment", "/build/args"] {
            for (name, value) in keys
                .pointer(place)
                .and_then(Value::as_object)
                .into_iter()
                .flatten()
            {
                all.extend(
                    value
                        .as_str()
                        .map(|it| (format!("{service}{place}/{name}"), it.into())),
                );
            }
        }
    }
    all
}

fn ask_compose(program: &str, files: &[&Path], environment: &Texts) -> Result<Texts, String> {
    let mut command = Command::new(program);
    for file in files {
        command.arg("--file").arg(file);
    }
    let output = command
        .args(["config", "--format=json"])
        .env_clear()
        .envs(environment)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout).replace("$$", "$");
    let document =
        serde_json::from_str(&text).map_err(|_| String::from_utf8_lossy(&output.stderr))?;
    Ok(values(&document))
}

#[test]
fn variables_have_the_same_values_as_in_compose() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../.ci/compose");
    let Some(installed) = Command::new(script)
        .output()
        .ok()
        .filter(|it| it.status.success())
    else {
        // The test runner would hide the output of `println!`.
        let _ = writeln!(
            std::io::stdout(),
            "SKIPPED the comparison with Compose: .ci/compose cannot install it"
        );
        return;
    };
    let program = String::from_utf8(installed.stdout).unwrap();
    let rounds = std::env::var("ORDEAL_ROUNDS").map_or(ROUNDS, |it| it.parse().unwrap());
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path().join("_My.App");
    fs::create_dir_all(folder.join("sub")).unwrap();
    let paths = ["compose.yaml", "over.yaml"].map(|it| folder.join(it));
    let mut generator = Generator(StdRng::seed_from_u64(crate::test_seed()));
    let mut equal = 0;
    let mut only_we_refuse = 0;
    for round in 0..rounds {
        let files = generator.files();
        for (name, text) in &files {
            fs::write(folder.join(name), text).unwrap();
        }
        let named = &[&*paths[0], &*paths[1]][..=round % 2];
        let environment = generator.environment();
        let theirs = ask_compose(program.trim(), named, &environment);
        match (Recipe::read(named, environment.clone()), theirs) {
            (Ok(ours), Ok(theirs)) => {
                assert_eq!(
                    values(&ours.document),
                    theirs,
                    "{named:?} {environment:?} {files:#?}"
                );
                equal += 1;
            }
            (Err(why), Ok(_)) => {
                println!("only we refuse: {why}");
                only_we_refuse += 1;
            }
            (Ok(_), Err(why)) => println!("only Compose refuses: {:?}", why.lines().next_back()),
            (Err(_), Err(_)) => {}
        }
    }
    println!("{equal} of {rounds} are equal");
    assert!(equal >= rounds / 4 && only_we_refuse <= 5 + rounds / 10);
}
