//! Client sessions, which make retries take effect only once (section 6.3 of the Raft thesis).
//!
//! Sessions are part of the replicated state and of its snapshots. A session expires when it was
//! not used for [`TTL_MS`] of replicated time. Requests of an expired session are refused, since it
//! is no longer known whether they are retries.

use std::cmp::Reverse;
use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::command::{Answer, Outcome, Refusal, RequestId};
use super::retain;
use super::value::Value;

/// A session expires after this time without a request.
pub(super) const TTL_MS: u64 = 15 * 60 * 1000;
/// How often expired sessions and leases are removed.
const CLEANUP_INTERVAL_MS: u64 = TTL_MS / 8;
/// Answers kept per session, which limits its concurrent requests.
const ANSWERS_MAX: usize = 32;
/// Longer answers are not kept, since small requests could fill the snapshots with them.
const ANSWER_LEN_MAX: usize = 64 << 10;
const SESSIONS_MAX: usize = 100_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Sessions {
    pub(super) open: OrdMap<u64, Session>,
    pub(super) cleaned_ms: u64,
    /// The sum of [`Outcome::held_bytes`] over all answers.
    pub(super) held_bytes: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Session {
    used_ms: u64,
    /// The highest sequence number whose answer was dropped.
    forgotten: u64,
    /// Sequence numbers and answers in the order of application.
    answers: VecDeque<(u64, Answer)>,
}

impl Sessions {
    /// Returns the answer if the request was already applied.
    pub(super) fn find(&mut self, id: RequestId, now_ms: u64) -> Result<Option<Answer>, Refusal> {
        let session = self.renew(id.session, now_ms)?;
        let earlier = session
            .answers
            .iter()
            .find(|(sequence, _)| *sequence == id.sequence);
        match earlier {
            Some((_, answer)) => Ok(Some(answer.clone())),
            None if id.sequence <= session.forgotten => Err(Refusal::SequenceForgotten),
            None => Ok(None),
        }
    }

    /// Keeps an answer for retries.
    pub(super) fn remember(&mut self, id: RequestId, answer: &Answer) {
        let Some(session) = self.open.get_mut(&id.session) else {
            return;
        };
        let mut answer = answer.clone();
        if answer.outcome.values_len() > ANSWER_LEN_MAX {
            answer.outcome = Outcome::Refused(Refusal::SequenceForgotten);
        }
        self.held_bytes += answer.outcome.held_bytes();
        session.answers.push_back((id.sequence, answer));
        if session.answers.len() > ANSWERS_MAX {
            let answers = &mut session.answers;
            let oldest = (0..answers.len()).min_by_key(|at| answers[*at].0);
            if let Some((sequence, dropped)) = oldest.and_then(|at| answers.remove(at)) {
                self.held_bytes -= dropped.outcome.held_bytes();
                session.forgotten = session.forgotten.max(sequence);
            }
        }
    }

    pub(super) fn open(&mut self, id: u64, now_ms: u64) -> Outcome {
        if self.open.len() >= SESSIONS_MAX {
            return Outcome::Refused(Refusal::TooManySessions);
        }
        let session = Session {
            used_ms: now_ms,
            ..Session::default()
        };
        self.insert(id, session);
        Outcome::Session { id }
    }

    pub(super) fn insert(&mut self, id: u64, session: Session) {
        self.held_bytes += session.held_bytes();
        let replaced = self.open.insert(id, session);
        self.held_bytes -= replaced.as_ref().map_or(0, Session::held_bytes);
    }

    pub(super) fn close_all(&mut self) {
        self.open.clear();
        self.held_bytes = 0;
    }

    /// Forgets answers until the rest holds at most `bytes_max`. Their requests are still never
    /// executed again. The longest go first, so that one client's reads spare the answers of others.
    pub(super) fn trim(&mut self, bytes_max: u64) {
        #[derive(PartialEq, Eq, PartialOrd, Ord)]
        struct Candidate {
            /// Among answers of a similar length, the oldest is the least likely to be needed.
            magnitude: Reverse<u32>,
            index: u64,
            session: u64,
            position: usize,
        }

        let mut candidates = Vec::new();
        for (id, session) in &self.open {
            for (position, (_, answer)) in session.answers.iter().enumerate() {
                if let Some(magnitude) = answer.outcome.held_bytes().checked_ilog2() {
                    candidates.push(Candidate {
                        magnitude: Reverse(magnitude),
                        index: answer.index,
                        session: *id,
                        position,
                    });
                }
            }
        }
        candidates.sort_unstable();

        for candidate in candidates {
            if self.held_bytes <= bytes_max {
                break;
            }
            let session = self
                .open
                .get_mut(&candidate.session)
                .expect("it was listed");
            let (_, answer) = &mut session.answers[candidate.position];
            self.held_bytes -= answer.outcome.held_bytes();
            answer.outcome = Outcome::Refused(Refusal::SequenceForgotten);
        }
    }

    pub(super) fn touch(&mut self, id: u64, now_ms: u64) -> Outcome {
        match self.renew(id, now_ms) {
            Ok(_) => Outcome::Session { id },
            Err(refusal) => Outcome::Refused(refusal),
        }
    }

    /// Removes expired sessions from time to time. Returns true if a cleanup was due.
    pub(super) fn remove_expired(&mut self, now_ms: u64) -> bool {
        if now_ms < self.cleaned_ms.saturating_add(CLEANUP_INTERVAL_MS) {
            return false;
        }
        self.cleaned_ms = now_ms;
        retain(&mut self.open, |_, session| session.is_alive(now_ms));
        self.held_bytes = self.open.values().map(Session::held_bytes).sum();
        true
    }

    /// Extends a session, unless it has expired.
    fn renew(&mut self, id: u64, now_ms: u64) -> Result<&mut Session, Refusal> {
        let session = self.open.get_mut(&id).filter(|it| it.is_alive(now_ms));
        let session = session.ok_or(Refusal::SessionExpired)?;
        session.used_ms = now_ms;
        Ok(session)
    }
}

impl Session {
    /// Makes equal values share their memory, as they did before they were written to a snapshot.
    pub(super) fn share_values(&mut self, known: &mut BTreeSet<Bytes>) {
        /// Sharing a shorter value would cost more than it saves.
        const LEN_MIN: usize = 128;
        for (_, answer) in &mut self.answers {
            for value in answer.outcome.values_mut() {
                let (Value::Json(bytes) | Value::Raw(bytes)) = value;
                if let Some(equal) = known.get(bytes) {
                    *bytes = equal.clone();
                } else if bytes.len() >= LEN_MIN {
                    known.insert(bytes.clone());
                }
            }
        }
    }

    fn held_bytes(&self) -> u64 {
        let answers = self.answers.iter();
        answers.map(|(_, answer)| answer.outcome.held_bytes()).sum()
    }

    fn is_alive(&self, now_ms: u64) -> bool {
        now_ms < self.used_ms.saturating_add(TTL_MS)
    }
}
