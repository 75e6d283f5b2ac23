//! The commands of the manual work as they are written.
//!
//! Each page runs in an empty folder, one line of its `sh` blocks after the other. A line must succeed,
//! unless its comment says `exit code N`. If the comment says `prints "TEXT"`, it must print that.
//! If it says `asks for the name`, the name of the lab is typed.
//! Two HTML comments apply to the block that follows them:
//!
//! - `<!-- file: NAME -->` saves the block as a file.
//! - `<!-- not run: WHY -->` skips it. Its commands are only parsed.

use std::fs;
use std::process::Command;

use crate::support::{Lab, Run, built, has_root, install, read, repository, skip};

const MANUAL: &str = "docs";

/// Pages that are quick enough for `cargo verify`.
const QUICK: [&str; 4] = ["checker.md", "levels.md", "members.md", "tutorial.md"];

struct Block {
    /// The text of the HTML comment before the block.
    note: String,
    language: String,
    text: String,
}

impl Block {
    fn commands(&self) -> impl Iterator<Item = &str> {
        self.text.lines().filter(|_| self.language == "sh")
    }
}

fn pages() -> Vec<String> {
    let entries = fs::read_dir(repository(MANUAL))
        .expect("the manual is there")
        .flatten();
    let pages = entries.filter(|entry| entry.path().extension().is_some_and(|it| it == "md"));
    let mut names: Vec<String> = pages
        .flat_map(|page| page.file_name().into_string())
        .collect();
    names.sort();
    names
}

fn blocks(page: &str) -> Vec<Block> {
    let text = read(&repository(MANUAL).join(page));
    let parts: Vec<&str> = text.split("\n```").collect();
    let block = |[before, inside]: &[&str; 2]| {
        let (language, text) = inside.split_once('\n').expect("no block is empty");
        let last_line = before.lines().last().unwrap_or_default();
        Block {
            note: between(last_line, "<!-- ", " -->")
                .unwrap_or_default()
                .into(),
            language: language.into(),
            text: text.replace("\\\n", "") + "\n",
        }
    };
    parts.as_chunks().0.iter().map(block).collect()
}

/// The text after `start`, up to `end` or else to its end.
fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    text.split_once(start)?.1.split(end).next()
}

fn follow(page: &str, lab: &Lab) -> Result<(), String> {
    for block in blocks(page) {
        if let Some(name) = block.note.strip_prefix("file: ") {
            lab.folder.write(name, &block.text);
        } else if let Some(why) = block.note.strip_prefix("not run: ") {
            skip(&format!("a block of {page}: {why}"));
        } else {
            for line in block.commands() {
                run(line, lab).map_err(|why| format!("{page}: {line}\n{why}"))?;
            }
        }
    }
    Ok(())
}

fn run(line: &str, lab: &Lab) -> Result<(), String> {
    let programs = built("");
    let path = std::env::var("PATH").unwrap_or_default();
    let output = Command::new("bash")
        .args(["-c", line])
        .env("PATH", format!("{}:{path}", programs.display()))
        // `doctor` would expect the lab to be running.
        .envs((!line.starts_with("ordeal doctor")).then(|| ("ORDEAL_ON", lab.selector())))
        .env("XDG_STATE_HOME", lab.folder.join(".state"))
        .current_dir(lab.folder.path())
        .input(if line.ends_with("# asks for the name") {
            &*lab.name
        } else {
            ""
        })
        .attempt();
    let printed = output.text();
    println!("$ {line}\n{printed}");
    let comment = line.split_once(" # ").unwrap_or_default().1;
    let code = between(comment, "exit code ", ",").unwrap_or("0");
    let text = between(comment, "prints \"", "\"").unwrap_or_default();
    if output.code == code.parse().ok() && printed.contains(text) {
        return Ok(());
    }
    Err(format!("exit code {:?}\n{printed}", output.code))
}

fn follow_all(test: &str, is_wanted: impl Fn(&str) -> bool) {
    if !has_root() {
        return;
    }
    if is_wanted("checker.md") {
        install("golang-go", "go");
        install("python3-pytest", "pytest");
    }
    let mut failures = Vec::new();
    for page in pages().iter().filter(|page| is_wanted(page)) {
        // The page's commands start it.
        let lab = Lab::new(test);
        failures.extend(follow(page, &lab).err());
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn the_quick_pages_can_be_followed() {
    assert!(QUICK.iter().all(|page| !blocks(page).is_empty()));
    follow_all("manual", |page| QUICK.contains(&page));
}

/// `ORDEAL_PAGES=raft.md,ci.md` selects pages.
#[test]
#[ignore = "slow; run `cargo verify manual`"]
fn all_pages_can_be_followed() {
    let wanted = std::env::var("ORDEAL_PAGES").ok();
    follow_all("all-pages", |page| {
        wanted.as_ref().is_none_or(|it| it.contains(page))
    });
}

#[test]
fn all_commands_and_options_exist() {
    let mut unknown = Vec::new();
    for page in pages() {
        for line in blocks(&page).iter().flat_map(Block::commands) {
            let command = line.split(['#', '|', '>', '&']).next().unwrap_or_default();
            // Only a shell can split some lines into words, and others need a file or a variable of the reader.
            let needs_more = command.contains(['\'', '"', '$'])
                || command.contains(":file=")
                || command.contains(":env=");
            if command.starts_with("ordeal ") && !needs_more {
                let parsed =
                    ordeal::cli::command().try_get_matches_from(command.split_whitespace());
                let error = parsed.err().filter(clap::Error::use_stderr);
                unknown.extend(error.map(|error| format!("{page}: {line}\n{error}")));
            }
        }
    }
    assert!(unknown.is_empty(), "{}", unknown.join("\n"));
}

#[test]
fn every_page_is_in_the_table_of_contents() {
    let contents = read(&repository(MANUAL).join("SUMMARY.md"));
    let mut missing = pages();
    missing.retain(|page| page != "SUMMARY.md" && !contents.contains(&format!("({page})")));
    assert!(missing.is_empty(), "add to SUMMARY.md: {missing:?}");
}
