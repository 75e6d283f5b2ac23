//! The extended attributes of files.

use std::collections::BTreeMap;
use std::io::Result;
use std::path::Path;

use rustix::fs::{XattrFlags, getxattr, listxattr, removexattr, setxattr};

/// The limit of Linux for a value, and for the list of names.
const BYTES_MAX: usize = 64 << 10;

pub(crate) type Xattrs = BTreeMap<String, Vec<u8>>;

/// Access control lists and security labels are not supported, because the kernel would not enforce them.
pub(crate) fn is_supported(name: &str) -> bool {
    name.starts_with("user.") || name.starts_with("trusted.")
}

pub(crate) fn names(path: &Path) -> Result<Vec<String>> {
    let mut list = vec![0; BYTES_MAX];
    let length = match listxattr(path, &mut list[..]) {
        Err(rustix::io::Errno::NOTSUP) => 0,
        listed => listed?,
    };
    let names = list[..length]
        .split(|byte| *byte == 0)
        .flat_map(str::from_utf8);
    Ok(names
        .filter(|it| is_supported(it))
        .map(str::to_owned)
        .collect())
}

pub(crate) fn value(path: &Path, name: &str) -> Result<Vec<u8>> {
    let mut value = vec![0; BYTES_MAX];
    let length = getxattr(path, name, &mut value[..])?;
    Ok(value[..length].to_vec())
}

pub(crate) fn read(path: &Path) -> Result<Xattrs> {
    let with_value = |name: String| value(path, &name).map(|value| (name, value));
    names(path)?.into_iter().map(with_value).collect()
}

pub(crate) fn replace(path: &Path, all: &Xattrs) -> Result<()> {
    for name in names(path)? {
        removexattr(path, name)?;
    }
    for (name, value) in all {
        setxattr(path, name, value, XattrFlags::empty())?;
    }
    Ok(())
}
