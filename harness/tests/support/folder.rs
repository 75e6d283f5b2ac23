//! A temporary folder for the playbooks and other files of one test.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::ordeal;

pub(crate) struct Folder(tempfile::TempDir);

impl Folder {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().expect("a folder"))
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn join(&self, name: &str) -> PathBuf {
        self.path().join(name)
    }

    /// Writes a file, creating its parent folders, and returns its path.
    pub(crate) fn write(&self, name: &str, contents: impl AsRef<[u8]>) -> PathBuf {
        let file = self.join(name);
        fs::create_dir_all(file.parent().expect("a parent")).expect(name);
        fs::write(&file, contents).expect(name);
        file
    }

    pub(crate) fn write_executable(&self, name: &str, script: &str) -> PathBuf {
        let file = self.write(name, script);
        fs::set_permissions(&file, PermissionsExt::from_mode(0o755)).expect(name);
        file
    }

    /// A command for `ordeal` in this folder. Its store is the subfolder `store`.
    pub(crate) fn ordeal(&self, line: &str) -> Command {
        let mut command = ordeal(line);
        command.current_dir(self.path());
        command
    }
}

pub(crate) fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

pub(crate) fn read_json(file: &Path) -> serde_json::Value {
    serde_json::from_str(&read(file)).expect("JSON")
}
