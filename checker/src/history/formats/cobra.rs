//! Cobra's logs: a folder with one file `T<number>.log` for each session.
//!
//! A record is a letter and big-endian numbers of 8 bytes:
//!
//! | record | numbers |
//! | --- | --- |
//! | `S`, the start of a transaction | its id |
//! | `W`, a write | its id, the key, the value |
//! | `R`, a read | the ids of the writing transaction and of the write, the key, the value |
//! | `C`, a commit | the id of the transaction |
//!
//! Some logs repeat the ids of writes and others the values, so a value in the history is both.

use std::fs::File;
use std::io::{self, BufRead, Read};
use std::path::Path;

use super::binary::Fields;
use super::sessions::Recorder;
use crate::history::{History, Process, ReadError, Subject, Type};

/// [`open`] puts this before each file, followed by the file's number and its length.
const SESSION: &[u8; 8] = b"\0cobra\0\n";
/// Like [`SESSION`], for a file that is not read. Its name takes the place of its contents.
const OTHER: &[u8; 8] = b"\0cobra\0?";
/// The transactions that a read names if the key has its initial value, or none.
const INITIAL: [u64; 2] = [0xbebe_ebee, 0xdead_beef];

pub(crate) fn is_start(start: &[u8]) -> bool {
    start.starts_with(SESSION)
}

/// Opens the logs in a folder as one stream, and returns its length. None if there are no logs.
pub(crate) fn open(folder: &Path) -> io::Result<Option<(Box<dyn Read>, u64)>> {
    let mut logs: Vec<(u64, _)> = Vec::new();
    let mut others = Vec::new();
    for entry in folder.read_dir()? {
        let path = entry?.path();
        let name = path.file_name().and_then(|it| it.to_str());
        let number = name.and_then(|it| it.strip_prefix('T')?.strip_suffix(".log")?.parse().ok());
        match number {
            Some(number) => logs.push((number, path)),
            None => others.extend(path.file_name().map(|it| it.display().to_string())),
        }
    }
    logs.sort();
    others.sort();
    let mut names = Vec::new();
    for name in others.iter().filter(|it| !it.starts_with('.')) {
        names.extend([*OTHER, [0; 8], (name.len() as u64).to_be_bytes()].concat());
        names.extend(name.bytes());
    }
    let (mut all, mut total): (Box<dyn Read>, u64) = (Box::new(io::Cursor::new(names)), 0);
    for (number, path) in logs.iter().rev() {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        let header = [*SESSION, number.to_be_bytes(), length.to_be_bytes()].concat();
        total += header.len() as u64 + length;
        all = Box::new(io::Cursor::new(header).chain(file.take(length)).chain(all));
    }
    Ok((total > 0).then_some((all, total)))
}

pub(crate) fn read(input: &mut dyn BufRead) -> Result<History, ReadError> {
    let (mut recorder, mut others) = (Recorder::default(), Vec::new());
    for session in 0..Process::NEMESIS / 2 {
        let mut header = Fields::new(&mut *input, "Cobra's logs".into());
        if header.is_at_end()? {
            return Ok(with_other_files(recorder.finish(), others));
        }
        let kind = header.bytes("a log")?;
        if kind != *SESSION && kind != *OTHER {
            return Err(header.error("a log", "other bytes"));
        }
        let [name, length] = numbers(&mut header)?;
        if kind == *OTHER {
            others.push(io::read_to_string(Read::take(&mut *input, length))?);
            continue;
        }
        let mut log = Fields::new(Read::take(&mut *input, length), format!("T{name}.log"));
        read_session(&mut log, session, &mut recorder)?;
    }
    Err(ReadError::Binary("there are too many logs".into()))
}

/// Names the files that were not read. One that may be a log, such as `T3.log.gz`, prevents a verdict.
fn with_other_files(mut history: History, names: Vec<String>) -> History {
    let may_be_log = |name: &String| name.starts_with(['T', 't']) && name.contains(".log");
    let (logs, others): (Vec<String>, Vec<String>) = names.into_iter().partition(may_be_log);
    for name in logs {
        history.leave_open(Subject::Unread(format!("the file {name}"), Vec::new()));
    }
    if !others.is_empty() {
        history.note(format!(
            "only the logs were read, not {}",
            others.join(", ")
        ));
    }
    history
}

/// A transaction without a commit has an unknown outcome.
fn read_session(
    log: &mut Fields<impl BufRead>,
    session: u32,
    recorder: &mut Recorder,
) -> Result<(), ReadError> {
    let mut running = None;
    while !log.is_at_end()? {
        let (is_write, key, version) = match (log.bytes("a record")?, running) {
            ([b'S'], _) => {
                let [id] = numbers(log)?;
                if running.replace(id).is_some() {
                    recorder.end(session, Type::Info);
                }
                continue;
            }
            ([b'C'], Some(id)) => {
                let [committed] = numbers(log)?;
                if committed != id {
                    return Err(log.error(&format!("the commit of transaction {id}"), committed));
                }
                recorder.end(session, Type::Ok);
                running = None;
                continue;
            }
            ([b'W'], Some(_)) => {
                let [id, key, value] = numbers(log)?;
                (true, key, Some((id, value)))
            }
            ([b'R'], Some(_)) => {
                let [writer, id, key, value] = numbers(log)?;
                let is_initial = INITIAL.contains(&writer) && INITIAL.contains(&id);
                (false, key, (!is_initial).then_some((id, value)))
            }
            (other, running) => {
                let expected = running.map_or("the record S", |_| "the record S, W, R or C");
                return Err(log.error(expected, format_args!("'{}'", other.escape_ascii())));
            }
        };
        let value = version.map_or("null".into(), |(id, value)| format!("\"{id:x}/{value:x}\""));
        recorder.step(is_write, key.to_string().as_bytes(), value.as_bytes());
    }
    if running.is_some() {
        recorder.end(session, Type::Info);
    }
    Ok(())
}

fn numbers<const N: usize>(fields: &mut Fields<impl BufRead>) -> Result<[u64; N], ReadError> {
    let mut numbers = [0; N];
    for number in &mut numbers {
        *number = u64::from_be_bytes(fields.bytes("a number of 8 bytes")?);
    }
    Ok(numbers)
}
