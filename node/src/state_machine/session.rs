//! Client sessions, which make retries take effect only once (section 6.3 of the Raft thesis).
//!
//! Sessions are part of the replicated state and of its snapshots. A session expires when it was
//! not used for [`TTL_MS`] of replicated time. Requests of an expired session are refused, since it
//! is no longer known whether they are retries.

use std::collections::VecDeque;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::command::{Answer, Outcome, Refusal, RequestId};
use super::retain;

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
        session.answers.push_back((id.sequence, answer));
        if session.answers.len() > ANSWERS_MAX {
            let answers = &mut session.answers;
            let oldest = (0..answers.len()).min_by_key(|at| answers[*at].0);
            if let Some((sequence, _)) = oldest.and_then(|at| answers.remove(at)) {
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
        self.open.insert(id, session);
        Outcome::Session { id }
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
    fn is_alive(&self, now_ms: u64) -> bool {
        now_ms < self.used_ms.saturating_add(TTL_MS)
    }
}
