//! Packs and unpacks tar archives on this machine.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use tar::{Archive, Builder};

/// Links stay links.
fn builder<W: Write>(output: W) -> Builder<W> {
    let mut builder = Builder::new(output);
    builder.follow_symlinks(false);
    builder
}

/// The contents of a folder with their modes, in a form that every `tar` reads.
pub(crate) fn pack(folder: &Path) -> io::Result<Vec<u8>> {
    let mut builder = builder(Vec::new());
    builder.sparse(false);
    builder.append_dir_all(".", folder)?;
    builder.into_inner()
}

/// Writes the contents of a folder to a `.tar.gz`.
pub fn write(folder: &Path, to: &Path) -> io::Result<()> {
    let mut builder = builder(GzEncoder::new(File::create(to)?, Compression::default()));
    builder.append_dir_all(".", folder)?;
    builder.into_inner()?.finish().map(drop)
}

/// Unpacks the files whose paths are wanted. None of them can leave the folder.
pub(crate) fn unpack(
    archive: impl Read,
    folder: &Path,
    is_wanted: impl Fn(&Path) -> bool,
) -> io::Result<()> {
    let (mut archive, mut folders) = (Archive::new(archive), Vec::new());
    for entry in archive.entries()? {
        let mut entry = entry?;
        if entry.header().entry_type().is_dir() {
            folders.push(entry);
        } else if is_wanted(&entry.path()?) {
            entry.unpack_in(folder)?;
        }
    }
    // A folder may be read-only, so it gets its mode after its files.
    let mut folders = folders.into_iter().rev();
    folders.try_for_each(|mut it| it.unpack_in(folder).map(drop))
}

/// Unpacks a whole `.tar.gz`, and verifies its checksum.
pub fn unpack_compressed(archive: impl Read, folder: &Path) -> io::Result<()> {
    let mut decoder = MultiGzDecoder::new(archive);
    unpack(&mut decoder, folder, |_| true)?;
    io::copy(&mut decoder, &mut io::sink()).map(drop)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn links_and_holes_survive_and_a_cut_archive_is_refused() {
        let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let mut log = File::create(from.path().join("log")).unwrap();
        log.write_all(b"entry").unwrap();
        log.set_len(1 << 20).unwrap();
        std::os::unix::fs::symlink("/etc/hostname", from.path().join("link")).unwrap();
        let file = to.path().join("a.tar.gz");
        write(from.path(), &file).unwrap();
        let packed = fs::read(file).unwrap();
        unpack_compressed(&packed[..], to.path()).unwrap();
        let [before, after] = [&from, &to].map(|it| fs::read(it.path().join("log")).unwrap());
        assert!(before == after && to.path().join("link").is_symlink());
        assert!(unpack_compressed(&packed[..packed.len() - 4], to.path()).is_err());
    }
}
