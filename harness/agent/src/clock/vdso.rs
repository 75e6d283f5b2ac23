//! Replaces the clock functions in the vDSO of another process.
//!
//! The new code goes into the unused end of the last page, and the symbol table is pointed at it before
//! the program has looked anything up. The kernel copies a page that is written to, so no other process
//! is affected.

use std::fs::{File, read_to_string};
use std::os::unix::fs::FileExt;

use anyhow::{Context, Result, ensure};
use ordeal_sys::clock_code::{
    self, CODE_BYTES, DATA_BYTES, ENTRIES, ORIGINAL_OFFSET, SETTINGS_OFFSET, Settings,
};
use ordeal_sys::trace::Thread;

/// The offset and size of a field in a structure of 64-bit ELF.
type Field = (usize, usize);

const SEGMENTS: Field = (0x20, 8);
const SECTIONS: Field = (0x28, 8);
const SECTION_COUNT: Field = (0x3c, 2);
const SEGMENT_FILE_SIZE: Field = (0x20, 8);
const SEGMENT_MEMORY_SIZE: Field = (0x28, 8);
const SECTION_TYPE: Field = (0x04, 4);
const SECTION_START: Field = (0x18, 8);
const SECTION_SIZE: Field = (0x20, 8);
const SECTION_LINK: Field = (0x28, 4);
const SYMBOL_NAME: Field = (0, 4);
const SYMBOL_VALUE: Field = (8, 8);
const SECTION_BYTES: usize = 64;
const SYMBOL_BYTES: usize = 24;
const TYPE_DYNAMIC_SYMBOLS: usize = 11;

pub(super) struct Vdso {
    memory: File,
    start: u64,
    end: u64,
}

pub(super) fn open_memory(thread: Thread) -> std::io::Result<File> {
    File::options()
        .read(true)
        .write(true)
        .open(format!("/proc/{}/mem", thread.0))
}

impl Vdso {
    pub(super) fn of(process: Thread) -> Result<Vdso> {
        let maps = read_to_string(format!("/proc/{}/maps", process.0))?;
        let line = maps.lines().find(|line| line.ends_with(" [vdso]"));
        let range = line.and_then(|line| line.split(' ').next()?.split_once('-'));
        let (start, end) = range.context("the process has no vDSO")?;
        Ok(Vdso {
            memory: open_memory(process)?,
            start: u64::from_str_radix(start, 16)?,
            end: u64::from_str_radix(end, 16)?,
        })
    }

    /// Installs the new functions. The process must not have executed an instruction yet.
    pub(super) fn patch(&self) -> Result<()> {
        let mut image = Image(vec![0; (self.end - self.start) as usize]);
        self.memory.read_exact_at(&mut image.0, self.start)?;
        image.patch()?;
        self.memory
            .write_all_at(&image.0, self.start)
            .context("cannot write to the vDSO")
    }

    pub(super) fn write_version(&self, version: u8) -> std::io::Result<()> {
        self.memory
            .write_all_at(&[version], self.end - DATA_BYTES as u64)
    }

    pub(super) fn write_settings(&self, settings: &Settings, version: u8) -> std::io::Result<()> {
        let address = self.end - (DATA_BYTES - SETTINGS_OFFSET) as u64;
        self.memory.write_all_at(&settings.to_bytes(), address)?;
        self.write_version(version)
    }
}

/// The kernel's vDSO: an ELF file with one loadable segment, which is the first and has the address 0.
struct Image(Vec<u8>);

impl Image {
    fn patch(&mut self) -> Result<()> {
        let code = clock_code::code().context("virtual clocks need an x86-64 processor")?;
        ensure!(self.0.starts_with(b"\x7fELF\x02"), "not a 64-bit program");
        let length = self.0.len();
        let data_at = length - DATA_BYTES;
        let code_at = data_at - CODE_BYTES;
        let segment = self.get(0, SEGMENTS);
        ensure!(
            self.get(segment, SEGMENT_MEMORY_SIZE) <= code_at,
            "this kernel's vDSO has no free space"
        );
        let original = *self
            .symbols("clock_gettime")
            .first()
            .context("the vDSO has no clock_gettime")?;
        let original = self.get(original, SYMBOL_VALUE);
        for (name, offset) in ENTRIES {
            for symbol in self.symbols(name) {
                self.set(symbol, SYMBOL_VALUE, code_at + offset);
            }
        }
        // Some runtimes check that symbols lie within the segment.
        self.set(segment, SEGMENT_FILE_SIZE, length);
        self.set(segment, SEGMENT_MEMORY_SIZE, length);
        self.0[code_at..data_at].copy_from_slice(code);
        self.set(
            data_at,
            (ORIGINAL_OFFSET, 8),
            original.wrapping_sub(data_at),
        );
        Ok(())
    }

    /// The positions of a function's entries in the symbol table, with and without the prefix `__vdso_`.
    fn symbols(&self, function: &str) -> Vec<usize> {
        let section = |index: usize| self.get(0, SECTIONS) + index * SECTION_BYTES;
        let mut sections = (0..self.get(0, SECTION_COUNT)).map(section);
        let Some(table) = sections.find(|at| self.get(*at, SECTION_TYPE) == TYPE_DYNAMIC_SYMBOLS)
        else {
            return Vec::new();
        };
        let names = self.get(section(self.get(table, SECTION_LINK)), SECTION_START);
        let wanted = format!("{function}\0");
        let is_wanted = |symbol: &usize| {
            let name = &self.0[names + self.get(*symbol, SYMBOL_NAME)..];
            name.strip_prefix(b"__vdso_")
                .unwrap_or(name)
                .starts_with(wanted.as_bytes())
        };
        let start = self.get(table, SECTION_START);
        let symbols = (start..start + self.get(table, SECTION_SIZE)).step_by(SYMBOL_BYTES);
        symbols.filter(is_wanted).collect()
    }

    fn get(&self, at: usize, (offset, size): Field) -> usize {
        let mut bytes = [0; 8];
        bytes[..size].copy_from_slice(&self.0[at + offset..][..size]);
        usize::from_le_bytes(bytes)
    }

    fn set(&mut self, at: usize, (offset, size): Field, value: usize) {
        self.0[at + offset..][..size].copy_from_slice(&value.to_le_bytes()[..size]);
    }
}
