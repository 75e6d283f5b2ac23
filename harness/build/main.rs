//! Lists the files that `main.rs` embeds in the program, finds the commit that is built, and sets how programs are linked.

mod static_link;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// Folders that builds and runs leave among the playbooks.
const GENERATED: [&str; 5] = ["__pycache__", "build", "node_modules", "store", "target"];

fn main() {
    let commit = commit().unwrap_or_else(|| "unknown".into());
    println!("cargo::rustc-env=ORDEAL_COMMIT={commit:.8}");
    let [package, output] = ["CARGO_MANIFEST_DIR", "OUT_DIR"]
        .map(|it| PathBuf::from(env::var_os(it).expect("set by cargo")));
    write_table(
        &package.join("playbooks"),
        &[""],
        &output.join("shipped.rs"),
    );
    // A published crate has no other crates in it.
    let agent = if package.join("agent").exists() {
        &["Cargo.lock", "Cargo.toml", "harness/agent"][..]
    } else {
        &[]
    };
    write_table(&package.join(".."), agent, &output.join("agent_sources.rs"));
    static_link::arrange(&output);
}

/// Writes an expression with the name and the text of each file in these parts of a folder.
fn write_table(top: &Path, parts: &[&str], target: &Path) {
    let mut files = Vec::new();
    for path in parts.iter().map(|it| top.join(it)) {
        println!("cargo::rerun-if-changed={}", path.display());
        if path.is_dir() {
            find(&path, &mut files);
        } else {
            files.push(path);
        }
    }
    files.sort();
    let mut table = String::from("&[\n");
    for file in &files {
        let name = file.strip_prefix(top).expect("it is below the top");
        let [name, path] = [name, file].map(|path| path.to_str().expect("names are UTF-8"));
        writeln!(table, "({name:?}, include_str!({path:?})),").expect("a string can grow");
    }
    table.push(']');
    fs::write(target, table).expect("the build folder is writable");
}

/// Finds the text files, so that a client can be in any language. Compiled programs are left out.
fn find(folder: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("it is part of the source") {
        let entry = entry.expect("a folder can be listed");
        let (path, name) = (entry.path(), entry.file_name());
        let name = name.to_string_lossy();
        if name.starts_with('.') || GENERATED.contains(&&*name) {
            continue;
        }
        if path.is_dir() {
            find(&path, files);
        } else if fs::read_to_string(&path).is_ok() {
            files.push(path);
        }
    }
}

/// From the variable `ORDEAL_COMMIT`, from a published crate, or from git.
fn commit() -> Option<String> {
    println!("cargo::rerun-if-env-changed=ORDEAL_COMMIT");
    if let Ok(given) = env::var("ORDEAL_COMMIT") {
        return Some(given);
    } else if let Ok(published) = fs::read_to_string(".cargo_vcs_info.json") {
        let mut words = published.split('"').skip_while(|it| *it != "sha1");
        return words.nth(2).map(str::to_owned);
    }
    let git = |arguments: &str| {
        let output = Command::new("git").args(arguments.split(' ')).output();
        let output = output.ok().filter(|it| it.status.success())?;
        Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    // The source may lie inside the repository of something else.
    git("ls-files --error-unmatch build/main.rs")?;
    for file in git("rev-parse --git-path HEAD --git-path logs/HEAD")?.lines() {
        if Path::new(file).exists() {
            println!("cargo::rerun-if-changed={file}");
        }
    }
    git("rev-parse HEAD")
}
