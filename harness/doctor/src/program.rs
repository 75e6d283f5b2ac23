//! The requirements of a compiled program, read from its ELF headers.

use std::path::Path;

use object::read::elf::{FileHeader, ProgramHeader};
use object::{Endianness, elf};

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Program {
    /// As `uname -m` prints it. `None` for a processor that is not known here.
    pub(super) processor: Option<&'static str>,
    /// The dynamic loader. `None` if the program is linked statically.
    pub(super) loader: Option<String>,
    /// The oldest version of glibc that it runs with, such as `[2, 34]`.
    pub(super) glibc: Option<Vec<u32>>,
}

impl Program {
    /// Returns `None` for other files than ELF files, such as scripts.
    pub(super) fn read(file: &Path) -> Option<Self> {
        Self::parse(&std::fs::read(file).ok()?)
    }

    fn parse(data: &[u8]) -> Option<Self> {
        Self::parse_as::<elf::FileHeader64<Endianness>>(data)
            .or_else(|| Self::parse_as::<elf::FileHeader32<Endianness>>(data))
    }

    fn parse_as<Header: FileHeader>(data: &[u8]) -> Option<Self> {
        let header = Header::parse(data).ok()?;
        let endian = header.endian().ok()?;
        let segments = header.program_headers(endian, data).unwrap_or_default();
        let mut loaders = segments.iter().map(|it| it.interpreter(endian, data));
        let loader = loaders.find_map(|loader| loader.ok()?);
        Some(Self {
            processor: match header.e_machine(endian) {
                elf::EM_386 => Some("i686"),
                elf::EM_PPC64 => Some("ppc64"),
                elf::EM_ARM => Some("arm"),
                elf::EM_X86_64 => Some("x86_64"),
                elf::EM_AARCH64 => Some("aarch64"),
                elf::EM_RISCV => Some("riscv64"),
                elf::EM_S390 => Some("s390"),
                _ => None,
            },
            loader: loader.map(|path| String::from_utf8_lossy(path).into_owned()),
            glibc: glibc(header, data),
        })
    }

    /// True if a host with this output of `uname -m` runs the program without an emulator.
    pub(super) fn fits(&self, machine: &str) -> bool {
        match self.processor {
            None => true,
            Some("i686") => machine == "x86_64" || machine.ends_with("86"),
            Some("arm") => machine == "aarch64" || machine.starts_with("arm"),
            Some(processor) => machine.starts_with(processor),
        }
    }
}

/// The highest version of glibc among the symbol versions that a program requires.
fn glibc(header: &impl FileHeader, data: &[u8]) -> Option<Vec<u32>> {
    let endian = header.endian().ok()?;
    let sections = header.sections(endian, data).ok()?;
    let (mut libraries, link) = sections.gnu_verneed(endian, data).ok()??;
    let strings = sections.strings(endian, data, link).ok()?;
    let mut highest = None;
    while let Some((_, mut versions)) = libraries.next().ok()? {
        while let Some(needed) = versions.next().ok()? {
            let name = str::from_utf8(needed.name(endian, strings).ok()?).ok()?;
            if !needed.vna_flags.get(endian).contains(elf::VER_FLG_WEAK) {
                highest = highest.max(name.strip_prefix("GLIBC_").and_then(version));
            }
        }
    }
    highest
}

/// Parses a version such as `2.36`.
pub(super) fn version(text: &str) -> Option<Vec<u32>> {
    text.split('.').map(|part| part.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_shell_needs_this_machine_and_its_loader() {
        let shell = Program::read(Path::new("/bin/sh")).expect("an ELF file");
        assert!(shell.fits(std::env::consts::ARCH) && !shell.fits("s390x"));
        assert!(Path::new(&shell.loader.expect("a loader")).exists());
        assert!(shell.glibc > version("2.1"));
        assert_eq!(Program::parse(b"#!/bin/sh\n"), None);
    }

    proptest! {
        /// The headers at the start of a file have the offsets of everything else.
        #[test]
        fn a_damaged_program_keeps_its_processor(
            changes in prop::collection::vec((20_usize..4096, any::<u8>()), 0..200),
            length in 64_usize..400_000,
        ) {
            let mut data = std::fs::read("/bin/sh").unwrap();
            let processor = Program::parse(&data).unwrap().processor;
            for (at, byte) in changes {
                data[at] = byte;
            }
            data.truncate(length);
            prop_assert_eq!(Program::parse(&data).unwrap().processor, processor);
        }
    }
}
