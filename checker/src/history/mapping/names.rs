//! The meanings that a field can have, and the usual names of fields, outcomes and operations.

use std::sync::LazyLock;

use hashbrown::{HashMap, HashSet};
use smallvec::SmallVec;

use super::cell::Cell;
use crate::history::ambiguity::Outcomes;
use crate::history::{Type, clock};

/// What a field says about an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Process,
    /// Invocation or completion, perhaps with the outcome.
    Type,
    /// Pairs a completion with its invocation.
    Id,
    F,
    Key,
    /// The argument of a write, or the answer of a read.
    Value,
    Input,
    Output,
    Old,
    New,
    Start,
    End,
    Duration,
    Time,
    Status,
    Error,
    /// Any other field that tells outcomes. It is empty, or has values that the mapping explains.
    Outcome,
    /// False may be a failure, a timeout, or an answer.
    Ok,
    /// False if the condition of a write did not hold.
    Applied,
    /// False if there was no value.
    Found,
    /// True if the outcome is unknown.
    Unknown,
    Node,
    Index,
    Revision,
    /// Names the value that was written or read, as an `ETag` does. A `cas` then expects such a name.
    Version,
    Ignore,
}

/// Each role with its own name, and the other names that are recognised.
#[rustfmt::skip]
pub(super) const ROLES: [(Role, &str, &str); 26] = [
    (Role::Process, "process", "processid proc pid client clientid cid thread threadid tid worker workerid session sessionid goroutine actor"),
    (Role::Type, "type", "kind event eventtype phase"),
    (Role::Id, "id", "opid operationid callid requestid reqid"),
    (Role::F, "f", "op operation optype opname method function func fn action command cmd"),
    (Role::Key, "key", "k"),
    (Role::Value, "value", "val v ops txn"),
    (Role::Input, "input", "in inputvalue arg args argument arg1"),
    (Role::Output, "output", "out outputvalue result res response reply answer ret retval returnvalue"),
    (Role::Old, "old", "oldvalue expected expectedvalue expect from"),
    (Role::New, "new", "newvalue to arg2"),
    (Role::Start, "start", "started begin began call called invoke invoked invocation t0"),
    (Role::End, "end", "ended finish finished stop return returned complete completed completion t1"),
    (Role::Duration, "duration", "latency elapsed"),
    (Role::Time, "time", ""),
    (Role::Status, "status", "outcome"),
    (Role::Error, "error", "err exception"),
    (Role::Outcome, "outcome", ""),
    (Role::Ok, "ok", "success succeeded"),
    (Role::Applied, "applied", "swapped acquired"),
    (Role::Found, "found", "exists existed"),
    (Role::Unknown, "unknown", "timeout timedout indeterminate"),
    (Role::Node, "node", "nodeid replica server"),
    (Role::Index, "index", ""),
    (Role::Revision, "revision", ""),
    (Role::Version, "version", ""),
    (Role::Ignore, "ignore", ""),
];

/// The letters of a word in lower case, without separators.
fn letters(word: &str) -> impl Iterator<Item = u8> {
    let letters = word.bytes().filter(|it| !b"-_ :()".contains(it));
    letters.map(|it| it.to_ascii_lowercase())
}

/// The first letters of a word, which are enough to tell whether it is a usual one.
fn spelling(word: &str) -> SmallVec<[u8; 32]> {
    letters(word).take(32).collect()
}

/// True if a word is in a list, whatever its letter case and separators.
pub(crate) fn is_one_of(word: &str, list: &str) -> bool {
    list.split_ascii_whitespace()
        .any(|it| letters(word).eq(it.bytes()))
}

impl Role {
    pub(super) fn name(self) -> &'static str {
        ROLES[self as usize].1
    }

    /// The reverse of [`Role::name`].
    pub(super) fn named(name: &str) -> Option<Role> {
        ROLES.iter().find(|it| it.1 == name).map(|it| it.0)
    }

    pub(super) fn is_time(self) -> bool {
        matches!(self, Role::Start | Role::End | Role::Duration | Role::Time)
    }

    /// A record may have several fields with such a role.
    #[inline]
    pub(super) fn tells_outcome(self) -> bool {
        use Role::{Applied, Error, Found, Ok, Outcome, Status, Type, Unknown};
        matches!(
            self,
            Type | Status | Error | Outcome | Ok | Applied | Found | Unknown
        )
    }

    /// The role that a name such as `ClientId`, `start_time_ms` or `Input.Key` usually has.
    pub(super) fn usual(name: &str) -> Option<Role> {
        if let Some((outer, inner)) = name.split_once('.') {
            return Role::plain(outer)?.inner(Role::plain(inner)?);
        }
        let of_time = || {
            let is_filler = |word: &&str| {
                is_one_of(word, "time timestamp ts t at unix")
                    || clock::unit_of_name(word).is_some()
            };
            let rest: String = clock::words(name).filter(|it| !is_filler(it)).collect();
            Role::plain(rest.to_lowercase().trim_end_matches("time")).filter(|it| it.is_time())
        };
        Role::plain(name).or_else(of_time)
    }

    /// The roles that need a mapping have no usual names, not even their own.
    fn plain(name: &str) -> Option<Role> {
        static BY_NAME: LazyLock<HashMap<&[u8], Role>> = LazyLock::new(|| {
            let names = ROLES.iter().flat_map(|&(role, own, others)| {
                let names = others.split_ascii_whitespace().chain([own]);
                names.map(move |name| (name.as_bytes(), role))
            });
            let stated = [Role::Outcome, Role::Version, Role::Time, Role::Ignore];
            names.filter(|it| !stated.contains(&it.1)).collect()
        });
        BY_NAME.get(&*spelling(name)).copied()
    }

    /// The role of a field within an object that has this role.
    fn inner(self, inner: Role) -> Option<Role> {
        use Role::{
            Applied, Error, F, Found, Input, Key, New, Ok, Old, Output, Status, Type, Unknown,
            Value,
        };
        match (self, inner) {
            (Input | Output | Value, Value | Input | Output) => Some(self),
            (Input | Value, Type) => Some(F),
            (F, Key | Value | Old | New)
            | (Input | Value, F | Key | Old | New)
            | (Output | Value, Status | Error | Ok | Applied | Found | Unknown) => Some(inner),
            _ => None,
        }
    }
}

/// What a word in the field `type`, `status` or `error` says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Word {
    Is(Type),
    /// A completion whose outcome is in other fields.
    Return,
    /// Something went wrong, and other fields may say what.
    Error,
    /// There was no value.
    Absent,
    /// A `cas` found another value.
    Mismatch,
    /// A message that mentions a timeout or a connection. A timeout of a lock, or of connecting, is a certain failure.
    Interrupted,
}

impl Word {
    pub(super) fn parse(word: &str) -> Option<Word> {
        if let Some(type_) = Type::from_name(word.as_bytes()) {
            return Some(Word::Is(type_));
        }
        Some(match str::from_utf8(&spelling(word)).ok()? {
            "invoke" | "call" | "start" | "begin" | "invocation" | "inv" | "request"
            | "callevent" => Word::Is(Type::Invoke),
            "return" | "end" | "ret" | "response" | "complete" | "completion" | "finish"
            | "returnevent" => Word::Return,
            "ok" | "success" | "succeeded" | "done" | "completed" | "committed" | "<nil>" => {
                Word::Is(Type::Ok)
            }
            "fail" | "failed" | "failure" | "aborted" | "rejected" => Word::Is(Type::Fail),
            "info" | "unknown" | "timeout" | "timedout" | "pending" | "indeterminate" => {
                Word::Is(Type::Info)
            }
            "deadlineexceeded" | "contextdeadlineexceeded" => Word::Is(Type::Info),
            "error" | "err" => Word::Error,
            "notfound" | "keynotfound" | "errnokey" | "errnotfound" | "empty" => Word::Absent,
            "mismatch" => Word::Mismatch,
            _ => return None,
        })
    }

    /// What a status or an error says: a usual word, a status of HTTP, or a message about an interruption.
    pub(super) fn of(cell: &Cell) -> Option<Word> {
        match cell {
            // 202 only promises to try.
            Cell::Integer(200 | 201 | 204) => Some(Word::Is(Type::Ok)),
            Cell::Integer(404) => Some(Word::Absent),
            Cell::Integer(408 | 502..=504) => Some(Word::Is(Type::Info)),
            Cell::Integer(500) => Some(Word::Error),
            Cell::Text(text) => match text.parse() {
                Ok(code) => Word::of(&Cell::Integer(code)),
                Err(_) => {
                    Word::parse(text).or_else(|| is_interrupted(text).then_some(Word::Interrupted))
                }
            },
            _ => None,
        }
    }

    pub(super) fn outcome(self) -> Option<Outcomes> {
        match self {
            Word::Is(Type::Invoke) | Word::Return => None,
            Word::Is(Type::Ok) => Some(Outcomes::OK),
            Word::Is(Type::Fail) => Some(Outcomes::FAIL),
            Word::Is(Type::Info) | Word::Error => Some(Outcomes::UNKNOWN),
            Word::Interrupted => Some(Outcomes::FAIL | Outcomes::UNKNOWN),
            Word::Absent => Some(Outcomes::ABSENT),
            Word::Mismatch => Some(Outcomes::MISMATCH),
        }
    }
}

/// True if a message is about a timeout or a lost connection. With a negation, as in "no such key (timeout 5s)",
/// it may be about anything.
fn is_interrupted(message: &str) -> bool {
    let has = |phrase: &&str| {
        let mut parts = message.as_bytes().windows(phrase.len());
        parts.any(|it| it.eq_ignore_ascii_case(phrase.as_bytes()))
    };
    let phrases = ["timeout", "timed out", "deadline", "connection re"];
    phrases.iter().any(has) && !clock::has_word(message, "no not")
}

/// True for a usual error of a transport or of a consensus library, after which a request may still take effect. What wraps it
/// ends with `:` or `=`, as in `read tcp 10.0.0.1:80: i/o timeout`.
pub(super) fn is_usual_error(message: &str) -> bool {
    static ERRORS: LazyLock<HashSet<Vec<u8>>> = LazyLock::new(|| {
        let lines = include_str!("errors.txt").lines();
        let errors = lines.filter(|it| !it.starts_with('#'));
        errors.map(|it| letters(it).collect()).collect()
    });
    let cause = message.rsplit([':', '=']).next().unwrap_or(message);
    ERRORS.contains(&*letters(cause).collect::<SmallVec<[u8; 64]>>())
}

/// True if the first completion in a text has a type such as `return`, which Jepsen does not know.
pub(in crate::history) fn has_other_completions(start: &[u8]) -> bool {
    let mut types = memchr::memmem::find_iter(start, b"type").filter_map(|at| {
        let words = start[at..].split(|it| !it.is_ascii_alphabetic());
        start[..at].last().filter(|it| b"\":".contains(it))?;
        str::from_utf8(words.filter(|it| !it.is_empty()).nth(1)?).ok()
    });
    let first = types.find(|it| !matches!(*it, "invoke" | "info"));
    first.is_some_and(|it| {
        it != "ok" && matches!(Word::parse(it), Some(Word::Return | Word::Is(Type::Ok)))
    })
}

/// True if an operation replaces the value of a key. If it is refused because the key has none, it shows what a read would.
pub(super) fn is_write(f: &str) -> bool {
    is_one_of(f, "write w put set")
}

/// Tells whether the only value of an operation is its argument or its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Read,
    Cas,
    Lock,
    Delete,
    /// It needs both an argument and an answer.
    Exchange,
    Other,
}

impl Kind {
    pub(super) fn is_conditional(self) -> bool {
        matches!(self, Kind::Cas | Kind::Lock)
    }

    pub(crate) fn of(f: &str) -> Kind {
        match str::from_utf8(&spelling(f)).unwrap_or_default() {
            "read" | "r" | "get" | "load" | "dequeue" | "deq" | "pop" | "extract" | "drain"
            | "poll" | "generate" | "peek" => Kind::Read,
            "cas" | "compareandswap" | "compareandset" => Kind::Cas,
            "acquire" | "lock" | "trylock" | "tryacquire" | "release" | "unlock" => Kind::Lock,
            "delete" | "del" => Kind::Delete,
            "swap" | "getandappend" | "addandget" | "contains" | "send" => Kind::Exchange,
            _ => Kind::Other,
        }
    }
}
