//! Writes histories, at once or part by part.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use super::reader::Format;
use crate::history::formats::{blocks, edn, jsonl};
use crate::history::mapping::{is_explained, is_named_like_a_key};
use crate::history::{History, NODE_FIELDS, Subject};

/// Writes a history to a file, one part after another.
pub struct Writer {
    output: Box<dyn Write>,
    format: Format,
    extension: String,
    has_header: bool,
}

impl Writer {
    /// Creates a file, or writes to standard output for `-`. Compresses it if its name ends in `.gz`
    /// or `.zst`.
    ///
    /// # Errors
    /// If the file cannot be created.
    pub fn create(path: &Path, format: Format) -> io::Result<Self> {
        let output: Box<dyn Write> = if path == Path::new("-") {
            Box::new(io::stdout().lock())
        } else {
            Box::new(File::create(path)?)
        };
        Ok(Writer {
            output,
            format,
            extension: path.extension().unwrap_or_default().display().to_string(),
            has_header: false,
        })
    }

    /// Appends ops. The file is complete after each call.
    ///
    /// # Errors
    /// If writing fails, or the format is read-only.
    pub fn append(&mut self, part: &History) -> io::Result<()> {
        let is_first = !std::mem::replace(&mut self.has_header, true);
        let write = |output: &mut dyn Write| write_part(part, output, self.format, is_first);
        let output = &mut self.output;
        match self.extension.as_str() {
            "gz" => {
                let mut gzip =
                    flate2::write::GzEncoder::new(output, flate2::Compression::default());
                write(&mut gzip)?;
                gzip.finish()?.flush()
            }
            "zst" => {
                let mut zstd = zstd::Encoder::new(output, 0)?;
                write(&mut zstd)?;
                zstd.finish()?.flush()
            }
            _ => write(output),
        }
    }
}

/// Writes a history.
///
/// # Errors
/// If writing fails, or the format is read-only.
///
/// # Examples
/// ```
/// use ordeal_checker::history::{Format, History, Op, Type, write};
///
/// let history = History::from_iter([Op::new(0, Type::Invoke, "write", 1)]);
/// let mut edn = Vec::new();
/// write(&history, &mut edn, Format::Edn)?;
/// assert!(String::from_utf8_lossy(&edn).contains(":f :write"));
/// # Ok::<(), std::io::Error>(())
/// ```
pub fn write(history: &History, mut output: impl Write, format: Format) -> io::Result<()> {
    write_part(history, &mut output, format, true)
}

fn write_part(
    part: &History,
    output: &mut dyn Write,
    format: Format,
    is_first: bool,
) -> io::Result<()> {
    let renumbered = crate::history::order::for_a_copy(part);
    let (part, mut output) = (renumbered.as_ref().unwrap_or(part), BufWriter::new(output));
    match format {
        Format::Jsonl => jsonl::write(part, &mut output, is_first)?,
        Format::Edn => edn::write(part, &mut output)?,
        Format::Blocks => {
            if is_first {
                output.write_all(blocks::MAGIC)?;
            }
            blocks::write(part, &mut output)?;
        }
        _ => {
            return Err(io::Error::other(
                "histories are written as JSONL, EDN or blocks",
            ));
        }
    }
    if let Some(mark) = part.marks(&part.losses(format)) {
        write_part(&mark, &mut output, format, false)?;
    }
    output.flush()
}

impl History {
    /// The ambiguities that a copy has because it lacks values of unknown fields. Blocks have room for none, and texts only
    /// for short ones.
    pub(crate) fn losses(&self, format: Format) -> Vec<Subject> {
        let is_free_form = self.origin().is_free_form;
        if format != Format::Blocks {
            let field = self.field_with_large_values().filter(|_| is_free_form);
            return Vec::from_iter(field.map(|it| Subject::Lost(it.to_owned())));
        }
        let loss = |field: &str| {
            let column = self.ignored_column(field);
            let is_key = || is_named_like_a_key(field) && self.splits_a_key(&column);
            if is_free_form || is_key() {
                let what = format!("the original's field {field:?}, which this copy lacks,");
                return Some(Subject::Unread(what, Vec::new()));
            }
            let varies = column.iter().any(|it| *it != column[0]);
            (varies && !NODE_FIELDS.contains(&field)).then(|| Subject::Lost(field.to_owned()))
        };
        let fields = self.fields_with_values().filter(|it| !is_explained(it));
        fields.filter_map(loss).collect()
    }
}
