//! The commands of the manual work as they are written.
//!
//! Each page runs in an empty folder, one line of its `sh` blocks after the other. A line must succeed,
//! unless its comment says `exit code N`. If the comment says `prints "TEXT"`, it must print that.
//! Two HTML comments apply to the block that follows them:
//!
//! - `<!-- file: NAME -->` saves the block as a file.
//! - `<!-- not run: WHY -->` skips it. Its commands are only parsed.

mod support;

use std::fs;
use std::path::Path;
use std::process::Command;

use support::Lab;

const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../playbooks/manual");

/// Pages that are quick enough for `cargo verify`.
const QUICK: [&str; 3] = ["LEVELS.md", "OPERATING.md", "TUTORIAL.md"];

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
    let entries = fs::read_dir(MANUAL).expect("the manual is there").flatten();
    let pages = entries.filter(|entry| entry.path().extension().is_some_and(|it| it == "md"));
    let mut names: Vec<String> = pages
        .flat_map(|page| page.file_name().into_string())
        .collect();
    names.sort();
    names
}

fn read(page: &str) -> String {
    fs::read_to_string(Path::new(MANUAL).join(page)).expect("the page is there")
}

fn blocks(page: &str) -> Vec<Block> {
    let text = read(page);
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
    let folder = tempfile::tempdir().expect("a folder");
    for block in blocks(page) {
        if let Some(name) = block.note.strip_prefix("file: ") {
            fs::write(folder.path().join(name), &block.text).expect("the folder is ours");
        } else if let Some(why) = block.note.strip_prefix("not run: ") {
            support::skip(&format!("a block of {page}"), why);
        } else {
            for line in block.commands() {
                run(line, folder.path(), lab).map_err(|why| format!("{page}: {line}\n{why}"))?;
            }
        }
    }
    Ok(())
}

fn run(line: &str, folder: &Path, lab: &Lab) -> Result<(), String> {
    let programs = support::built("");
    let path = std::env::var("PATH").unwrap_or_default();
    let output = Command::new("bash")
        .args(["-c", line])
        .env("PATH", format!("{}:{path}", programs.display()))
        // `doctor` would expect the lab to be running.
        .envs((!line.starts_with("ordeal doctor")).then(|| ("ORDEAL_ON", lab.selector())))
        .env("XDG_STATE_HOME", folder.join(".state"))
        .current_dir(folder)
        .output()
        .expect("bash runs");
    let printed = support::text_of(&output);
    println!("$ {line}\n{printed}");
    let comment = line.split_once(" # ").unwrap_or_default().1;
    let code = between(comment, "exit code ", ",").unwrap_or("0");
    let text = between(comment, "prints \"", "\"").unwrap_or_default();
    if output.status.code() == code.parse().ok() && printed.contains(text) {
        return Ok(());
    }
    Err(format!("{}\n{printed}", output.status))
}

fn follow_all(test: &str, is_wanted: impl Fn(&str) -> bool) {
    if !support::has_root() {
        return;
    }
    let mut failures = Vec::new();
    for page in pages().iter().filter(|page| is_wanted(page)) {
        // The page's commands start it.
        let lab = Lab {
            name: format!("t{}-{test}", std::process::id()),
        };
        failures.extend(follow(page, &lab).err());
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn the_quick_pages_can_be_followed() {
    follow_all("manual", |page| QUICK.contains(&page));
}

/// `ORDEAL_PAGES=RAFT.md,CI.md` selects pages.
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
            // Only a shell can split the others into words.
            if command.starts_with("ordeal ") && !command.contains(['\'', '"', '$']) {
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
    let contents = read("SUMMARY.md");
    let mut missing = pages();
    missing.retain(|page| page != "SUMMARY.md" && !contents.contains(&format!("({page})")));
    assert!(missing.is_empty(), "add to SUMMARY.md: {missing:?}");
}
