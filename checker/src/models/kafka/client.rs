//! Each client must send and poll in the order of the offsets, and poll without skipping a record.

use hashbrown::HashMap;
use serde_json::json;

use super::Logs;
use super::transaction::{Access, LogNumber, Part, Transaction};
use crate::history::Json;
use crate::history::entry::Entry;
use crate::one_pass::Tally;

/// The last offset that a client has sent to each log, and polled from it.
#[derive(Default)]
pub(super) struct Client<'a> {
    sent: HashMap<LogNumber, (i64, &'a Entry<'a>)>,
    polled: HashMap<LogNumber, (i64, &'a Entry<'a>)>,
    is_subscribed: bool,
    /// The row of the last `assign`, which may seek to the beginning.
    assigned: u32,
}

impl<'a> Client<'a> {
    pub(super) fn advance(
        &mut self,
        tally: &mut Tally,
        logs: &mut Logs<'a>,
        txn: &'a Transaction<'a>,
    ) {
        let entry = txn.entry;
        if self.is_subscribed {
            self.polled.clear();
        }
        match entry.f {
            "subscribe" => self.is_subscribed |= entry.may_have_happened(),
            "assign" if entry.is_ok() => {
                let keys: Vec<_> = tally.view(entry.argument).items().map(Json::name).collect();
                self.polled
                    .retain(|&log, _| keys.iter().any(|key| key == logs.names.name(log)));
                (self.is_subscribed, self.assigned) = (false, entry.invoked);
            }
            "send" | "poll" | "txn" if entry.is_ok() => self.advance_surely(tally, logs, txn),
            "send" => self.advance_unsure(tally, logs, txn),
            "poll" | "txn" => {
                self.advance_unsure(tally, logs, txn);
                self.polled.clear();
            }
            "debug-topic-partitions" => {}
            _ => self.polled.clear(),
        }
    }

    /// Checks an operation that succeeded.
    fn advance_surely(&mut self, tally: &mut Tally, logs: &mut Logs<'a>, txn: &'a Transaction<'a>) {
        let has_sends = txn.sends().next().is_some();
        for &part in &txn.parts {
            match part {
                // Within a run, no record is skipped or repeated.
                Part::Run(run) if !has_sends => {
                    let first = run.accesses().next().expect("a run has a record");
                    self.access(tally, logs, first, &txn.entry, false);
                    self.polled.insert(run.log, (run.last_offset, &txn.entry));
                }
                _ => {
                    for access in part.accesses() {
                        self.access(tally, logs, access, &txn.entry, has_sends);
                    }
                }
            }
        }
    }

    /// Checks an operation that did not succeed. It may have polled from anywhere, and its records
    /// may arrive after those of later operations.
    fn advance_unsure(&self, tally: &mut Tally, logs: &mut Logs<'a>, txn: &'a Transaction<'a>) {
        let mut client = Client::default();
        for mut access in txn.accesses() {
            let log = logs.of(&access);
            if access.is_send {
                let is_own = log
                    .sender(access.value)
                    .is_some_and(|it| it.invoked == txn.entry.invoked);
                let found = log
                    .offset_of(access.value)
                    .filter(|_| is_own && txn.entry.may_have_happened());
                access.offset = found.map(|(offset, _)| offset);
                if let Some(earlier) = self.sent.get(&access.log) {
                    client.sent.entry(access.log).or_insert(*earlier);
                }
            }
            client.access(tally, logs, access, &txn.entry, true);
        }
    }

    /// `may_send` is false if the operation only polls, which saves a lookup for each record.
    fn access(
        &mut self,
        tally: &mut Tally,
        logs: &mut Logs<'a>,
        access: Access<'a>,
        entry: &'a Entry<'a>,
        may_send: bool,
    ) {
        let log = logs.enter(tally, access.log);
        let is_own = |send: Entry| send.invoked == entry.invoked;
        if may_send && !access.is_send && log.sender(access.value).is_some_and(is_own) {
            let details = || json!({"value": access.value});
            tally.found("precommitted-read", &[*entry], details);
        }

        // The rest compares this offset with the client's previous one in the same log.
        let last = if access.is_send {
            &mut self.sent
        } else {
            &mut self.polled
        };
        let Some(after) = access.offset else { return };
        let Some((before, earlier)) = last.insert(access.log, (after, entry)) else {
            return;
        };

        // A rebalance or a seek lets a consumer start over.
        let history = tally.history;
        let was_rebalanced = || history.has_ignored_field("rebalance-log", entry.ended);
        let has_sought = || {
            earlier.invoked < self.assigned
                && history.has_ignored_field("seek-to-beginning?", self.assigned)
        };
        let skipped = log.record_between(before, after, entry.ended);
        let name = match (access.is_send, after <= before) {
            (true, true) => "nonmonotonic-send",
            (false, true) if !was_rebalanced() && !has_sought() => "nonmonotonic-poll",
            (false, false) if skipped.is_some() && !was_rebalanced() => "poll-skip",
            _ => return,
        };

        // An anomaly within one operation is called internal.
        let scope = if earlier.invoked == entry.invoked {
            "int-"
        } else {
            ""
        };
        let details = || json!({"process": entry.process, "before": before, "after": after});
        let mut proof = vec![*earlier, *entry];
        proof.extend(skipped);
        if access.is_send && !entry.is_ok() {
            proof.extend(log.offset_of(access.value).map(|(_, poll)| poll));
        }
        tally.found(&format!("{scope}{name}"), &proof, details);
    }
}
