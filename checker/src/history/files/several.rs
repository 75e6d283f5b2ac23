//! Joins several files, such as one for each client, into one history.
//!
//! Their texts are read as one, because only all records together show what a field means.

use super::reader::{Format, ReadOptions, table_header, text_of};
use crate::history::columns::locate;
use crate::history::mapping::{Mode, Obstacles, draft, field_with_variants};
use crate::history::{History, Mapping, ReadError};

/// The format of a file, and the header if it is a table.
type Form = (Format, Vec<u8>);

impl Mapping {
    /// Reads one history from several files, each given by its name and its contents. All are JSON, or all EDN, or
    /// all CSV with the same header, and their times are from one clock. A file that names no clients is one client.
    ///
    /// # Errors
    /// Those of [`read`](crate::history::read). If there are several files, a syntax error is a
    /// [`ReadError::Binary`] that names its file.
    pub fn read_files(
        &self,
        files: &[(String, Vec<u8>)],
        mut options: ReadOptions,
    ) -> Result<History, ReadError> {
        if let [(_, only)] = files {
            return self.read(only.as_slice(), options);
        }
        let mut mapping = self.clone();
        if mapping.mode == Mode::Detect {
            mapping.mode = Mode::Map;
        }
        let mut joined = Vec::new();
        let mut lines = 0;
        let mut first: Option<(&str, Form)> = None;
        for (name, bytes) in files {
            let mut text = text_of(bytes, options).map_err(|error| in_file(name, error))?;
            if text.trim_ascii().is_empty() {
                continue;
            }
            let refuse = |why: &str| {
                ReadError::Binary(format!("cannot join {name} with the other files: {why}"))
            };
            let form = self
                .form(&mut text, options)
                .ok_or_else(|| refuse("it is not JSON, EDN or CSV with a header"))?;
            let (other, expected) = first.get_or_insert_with(|| (name, form.clone()));
            if *expected != form {
                return Err(refuse(&format!(
                    "its format or its header differs from that of {other}; write all files in the same way"
                )));
            }
            text.push(b'\n');
            mapping.files.push((name.clone(), lines));
            lines += memchr::memchr_iter(b'\n', &text).count() as u64;
            joined.append(&mut text);
        }
        options.format = first.map(|it| it.1.0).filter(|it| *it != Format::Text);
        mapping
            .read(joined.as_slice(), options)
            .map_err(|mut error| {
                if let ReadError::Syntax { line, .. } = &mut error
                    && let Some((name, within)) = locate(&mapping.files, *line)
                {
                    *line = within;
                    return in_file(name, error);
                }
                error
            })
    }

    /// None for a file that cannot be joined. Empties the lines above the header of a table.
    fn form(&self, text: &mut Vec<u8>, options: ReadOptions) -> Option<Form> {
        if let Some(header) = table_header(text, options, self) {
            let mut lines = text.split_inclusive(|it| *it == b'\n');
            let above: usize = lines
                .by_ref()
                .take(header.lines_above)
                .map(<[u8]>::len)
                .sum();
            let names = lines.next()?.trim_ascii().to_vec();
            text.splice(..above, vec![b'\n'; header.lines_above]);
            return Some((Format::Text, names));
        }
        match options.format.unwrap_or_else(|| Format::detect(text)) {
            Format::Json | Format::Jsonl => Some((Format::Json, Vec::new())),
            Format::Edn => Some((Format::Edn, Vec::new())),
            _ => None,
        }
    }

    /// See [`draft_mapping`](crate::draft_mapping).
    pub(crate) fn draft(
        &self,
        files: &[(String, Vec<u8>)],
        options: ReadOptions,
        obstacles: &dyn Fn(&History) -> Obstacles,
        unclear: fn(Vec<String>) -> Vec<String>,
    ) -> Result<String, ReadError> {
        let mut surveying = self.clone();
        surveying.mode = Mode::Survey;
        let mut survey = surveying.read_files(files, options)?;
        // The other fields get their names from this one, so it is taken for granted. The draft still asks.
        if let Some(field) = field_with_variants(&survey)
            && surveying.set_field("f", field).is_ok()
        {
            survey = surveying.read_files(files, options)?;
        }
        let read = match self.read_files(files, options) {
            Err(ReadError::Syntax { .. } | ReadError::Binary(_)) => None,
            read => Some(read?),
        };
        let refused = Obstacles {
            lines: Vec::new(),
            is_unexplained: true,
        };
        let obstacles = read.as_ref().map_or(refused, obstacles);
        Ok(draft(self, &survey, read.as_ref(), &obstacles, unclear))
    }
}

fn in_file(name: &str, error: ReadError) -> ReadError {
    match error {
        ReadError::OutOfTime | ReadError::OutOfMemory => error,
        _ => ReadError::Binary(format!("{name}: {error}")),
    }
}
