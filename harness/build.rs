//! Lists the files of `playbooks/`, which `main.rs` embeds in the program, and finds the commit that is built.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// Folders that builds and runs leave among the playbooks.
const GENERATED: [&str; 5] = ["__pycache__", "build", "node_modules", "store", "target"];

fn main() {
    let commit = commit().unwrap_or_else(|| "unknown".into());
    println!("cargo::rustc-env=ORDEAL_COMMIT={commit:.8}");
    let top = Path::new(&env::var("CARGO_MANIFEST_DIR").expect("set by cargo")).join("playbooks");
    println!("cargo::rerun-if-changed={}", top.display());
    let mut files = Vec::new();
    find(&top, &mut files);
    files.sort();
    let mut table = String::from("&[\n");
    for file in &files {
        let name = file.strip_prefix(&top).expect("it is below the top");
        let [name, path] = [name, file].map(|path| path.to_str().expect("names are UTF-8"));
        writeln!(table, "({name:?}, include_str!({path:?})),").expect("a string can grow");
    }
    table.push(']');
    let target = Path::new(&env::var("OUT_DIR").expect("set by cargo")).join("shipped.rs");
    fs::write(target, table).expect("the build folder is writable");
}

/// Finds the text files, so that a client can be in any language. Compiled programs are left out.
fn find(folder: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("the playbooks are part of the source") {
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
    git("ls-files --error-unmatch build.rs")?;
    for file in git("rev-parse --git-path HEAD --git-path logs/HEAD")?.lines() {
        if Path::new(file).exists() {
            println!("cargo::rerun-if-changed={file}");
        }
    }
    git("rev-parse HEAD")
}
