//! Ansible's inventories: INI and YAML files, folders of them, and the output of
//! `ansible-inventory --list`.
//!
//! Where `ansible-inventory` is installed, it reads the inventory, with its plugins and its vault.
//! The order of the hosts, which gives the nodes their ids, is that of the files in either case.
//!
//! As in Ansible, the variables for the host, the port and the user win over the options for `ssh`.
//! Templates can use other variables, `hostvars`, `groups` and the environment, but no facts.
//!
//! If no group is selected, one group must list all hosts, and no other may have a part of them that could
//! be a cluster: two hosts or more.

mod entry;
mod files;
mod groups;
mod ini;
mod templates;
mod tree;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;

use tracing::warn;

use self::groups::Groups;
use self::templates::Templates;
use super::Entry;

pub(super) use self::files::is_inventory;

/// The hosts and groups of an inventory.
#[derive(Debug)]
pub(super) struct Ansible {
    pub(super) groups: Groups,
    templates: Arc<Templates>,
    /// The variables that the user was warned about.
    misspelt: RefCell<BTreeSet<String>>,
}

impl Ansible {
    /// Reads an inventory. `program` is `ansible-inventory`, which need not exist.
    pub(super) fn read(path: &Path, program: &str) -> Result<Self, String> {
        let groups = if let Some(saved) = files::saved_listing(path) {
            tree::from_listing(&saved)?
        } else {
            match (ask(program, path), files::read(path)) {
                (Some(Ok(listed)), Ok(own)) => listed.ordered_like(&own),
                (Some(Ok(listed)), Err(_)) => listed,
                (Some(Err(why)), Err(own)) => return Err(format!("{own}\n{why}")),
                (None, Err(why)) => return Err(why),
                (failed, Ok(mut own)) => {
                    if let Some(Err(why)) = failed {
                        warn!("reading {} without Ansible: {why}", path.display());
                    }
                    files::add_variables(&mut own, files::folder_of(path))?;
                    own
                }
            }
        };
        groups.check_nesting()?;
        let templates = Templates::new(&groups, files::folder_of(path));
        Ok(Self {
            groups,
            templates,
            misspelt: RefCell::default(),
        })
    }

    /// How to reach a host. `None` for the machine that Ansible runs on.
    pub(super) fn entry(&self, host: &str) -> Result<Option<Entry>, String> {
        let entry = entry::read(host, &|name| {
            if let Some(other) = self.templates.lookalike(host, name)
                && self.misspelt.borrow_mut().insert(other.clone())
            {
                warn!("{host}: the variable {other} is ignored, as in Ansible; write {name}");
            }
            self.templates.text(host, name)
        });
        entry.map_err(|why| format!("{host}: {why}"))
    }
}

/// Lets `ansible-inventory` read an inventory. `None` if it is not installed.
fn ask(program: &str, path: &Path) -> Option<Result<Groups, String>> {
    let mut command = Command::new(program);
    command.arg("--list").arg("--inventory");
    command.arg(std::path::absolute(path).ok()?);
    // Otherwise it skips what it cannot parse, with a warning.
    command.env("ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED", "true");
    command.env("ANSIBLE_NOCOLOR", "true");
    command.env("LC_ALL", "C.UTF-8");
    Some(match command.stdin(Stdio::null()).output() {
        Err(error) if error.kind() == ErrorKind::NotFound => return None,
        Err(error) => Err(format!("cannot run {program}: {error}")),
        Ok(output) if output.status.success() => {
            tree::from_listing(&String::from_utf8_lossy(&output.stdout))
        }
        Ok(output) => {
            let stderr = String::from_utf8_lossy(&output.stderr);
            let words: Vec<&str> = stderr.split_whitespace().collect();
            Err(format!("{program} failed: {}", words.join(" ")))
        }
    })
}
