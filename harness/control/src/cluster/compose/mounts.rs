//! The volumes, folders, secrets and configuration files of a service.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::options::{Keys, items, text};

/// Where the content of a mount comes from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Content {
    /// A volume with a name, which several containers can share.
    Volume(String),
    /// A volume of one container.
    Anonymous,
    /// A file or a folder of the user.
    Path(PathBuf),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mount {
    pub(super) content: Content,
    pub(super) target: String,
    pub(super) is_read_only: bool,
    /// True if an empty volume does not get the image's files.
    pub(super) stays_empty: bool,
    /// `z` or `Z`, if the engine gives the source a label for `SELinux`.
    pub(super) label: Option<String>,
}

/// Resolves links and `..`, as far as a path exists.
fn real(path: &Path) -> PathBuf {
    path.canonicalize()
        .unwrap_or_else(|_| match path.parent().zip(path.file_name()) {
            Some((parent, name)) => real(parent).join(name),
            None => path.to_owned(),
        })
}

/// Even through a read-only mount, a socket such as the engine's can change anything.
fn way_out(path: &Path) -> String {
    format!(
        "{} is a socket or a device, through which the test could reach beyond its containers; use a Compose file \
         that does not mount it",
        path.display()
    )
}

/// Fails if there is a socket, a pipe or a device anywhere in a folder.
pub(super) fn check_folder(folder: &Path) -> Result<(), String> {
    folder
        .read_dir()
        .into_iter()
        .flatten()
        .flatten()
        .try_for_each(|entry| match entry.file_type() {
            Ok(kind) if kind.is_dir() => check_folder(&entry.path()),
            Ok(kind) if !kind.is_file() && !kind.is_symlink() => Err(way_out(&entry.path())),
            _ => Ok(()),
        })
}

impl Mount {
    pub(super) fn new(content: Content, target: &str) -> Self {
        Self {
            content,
            target: target.to_owned(),
            is_read_only: false,
            stays_empty: false,
            label: None,
        }
    }

    pub(super) fn path(&self) -> Option<&Path> {
        match &self.content {
            Content::Path(path) => Some(path),
            _ => None,
        }
    }

    /// A new label is a change, too: it can lock the user's own containers out.
    pub(super) fn changes_source(&self) -> bool {
        !self.is_read_only || self.label.is_some()
    }

    fn of_keys(mut keys: Keys) -> Result<Self, String> {
        let content = match (keys.text("type").as_deref(), keys.text("source")) {
            (Some("volume"), None) => Content::Anonymous,
            (Some("volume"), Some(name)) => Content::Volume(name),
            (Some("bind"), Some(path)) => Content::Path(real(path.as_ref())),
            _ => return Err("expected the type `volume`, `bind` with a source, or `tmpfs`".into()),
        };
        let mut volume = keys.map("volume")?;
        let mount = Self {
            is_read_only: keys.text("read_only").as_deref() == Some("true"),
            label: keys.map("bind")?.text("selinux"),
            stays_empty: volume.text("nocopy").as_deref() == Some("true"),
            ..Self::new(content, &keys.text("target").unwrap_or_default())
        };
        volume.finish(&["labels"])?;
        keys.finish(&["consistency"]).map(|()| mount)
    }

    fn check(self) -> Result<Self, String> {
        if !self.target.starts_with('/') {
            return Err(format!(
                "the target `{}` is not an absolute path",
                self.target
            ));
        }
        if let Some(path) = self.path() {
            match path.metadata() {
                Ok(found) if !found.is_file() && !found.is_dir() => return Err(way_out(path)),
                // In a copy of the folder around it, it could lead anywhere.
                Err(_)
                    if path
                        .ancestors()
                        .any(|it| it.is_symlink() || it.ends_with("..")) =>
                {
                    return Err(format!(
                        "{} leads through a link or a folder that does not exist",
                        path.display()
                    ));
                }
                _ => {}
            }
        }
        Ok(self)
    }
}

/// Takes the mounts of a service from its keys. Those in memory move to the key `tmpfs`. `top` is the whole file.
pub(super) fn take(keys: &mut Keys, top: &Value) -> Result<Vec<Mount>, String> {
    let (mut mounts, mut in_memory) = (Vec::new(), items(keys.take("tmpfs")));
    for item in items(keys.take("volumes")) {
        let mount = match item {
            item if item["type"] == "tmpfs" => {
                let size = item["tmpfs"]
                    .get("size")
                    .map(|it| format!(":size={}", text(it)));
                in_memory.push((text(&item["target"]) + &size.unwrap_or_default()).into());
                continue;
            }
            item => Keys::of(item).and_then(Mount::of_keys),
        };
        mounts.push(
            mount
                .and_then(Mount::check)
                .map_err(|why| format!("volumes: {why}"))?,
        );
    }
    keys.0.insert("tmpfs".into(), in_memory.into());
    for (key, folder) in [("secrets", "/run/secrets"), ("configs", "")] {
        for item in items(keys.take(key)) {
            let name = text(item.get("source").unwrap_or(&item));
            let file = top[key][&name].get("file").map(text);
            let file = file.ok_or(format!("{key}: `{name}` must be defined with `file:`"))?;
            let target = match item.get("target").map_or(name, text) {
                absolute if absolute.starts_with('/') => absolute,
                name => format!("{folder}/{name}"),
            };
            let mount = Mount {
                is_read_only: true,
                ..Mount::new(Content::Path(real(file.as_ref())), &target)
            };
            mounts.push(mount.check().map_err(|why| format!("{key}: {why}"))?);
        }
    }
    Ok(mounts)
}
