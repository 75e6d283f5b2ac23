//! The contents of one log, as far as its sends and polls have shown them.

use std::collections::BTreeMap;

use hashbrown::HashMap;
use serde_json::{Value, json};

use crate::history::entry::Entry;
use crate::history::{Json, Outcome};
use crate::one_pass::Tally;
use crate::sort::Sort;

/// The contents of one log. All sends are added before the polls.
#[derive(Default)]
pub(crate) struct Log<'a> {
    slots: BTreeMap<i64, Slot<'a>>,
    sent: HashMap<Json<'a>, Sent<'a>>,
    highest_polled: Option<i64>,
    /// The first operation that may have removed each offset.
    pub(super) removable: HashMap<i64, Entry<'a>>,
}

/// What is known about an offset.
#[derive(Default)]
struct Slot<'a> {
    /// Its value, with the operation that showed it first.
    value: Option<(Json<'a>, &'a Entry<'a>)>,
    /// The poll that delivered it first.
    poll: Option<&'a Entry<'a>>,
}

/// What is known about a value.
struct Sent<'a> {
    send: &'a Entry<'a>,
    /// Its offset, with the operation that showed it first.
    place: Option<(i64, &'a Entry<'a>)>,
    /// True if a poll has delivered it at that offset, which has no other value.
    is_delivered: bool,
}

/// A value whose offset is known.
pub(super) struct Record<'a> {
    pub(super) offset: i64,
    pub(super) send: Entry<'a>,
    /// The send, or the poll that returned its offset.
    pub(super) shown: Entry<'a>,
}

impl<'a> Log<'a> {
    pub(crate) fn send(
        &mut self,
        tally: &mut Tally,
        offset: Option<i64>,
        value: Json<'a>,
        send: &'a Entry<'a>,
    ) {
        let record = self.sent.entry(value).and_modify(|earlier| {
            // A send that failed may be retried.
            if !earlier.send.may_have_happened() {
                earlier.send = send;
            } else if send.may_have_happened() {
                tally.unusable(|| format!("value {value} was sent twice: expected unique values"));
            }
        });
        record.or_insert(Sent {
            send,
            place: None,
            is_delivered: false,
        });

        if let Some(offset) = offset {
            self.place(tally, offset, value, send);
        }
    }

    /// Adds a polled record. It only counts as delivered if the poll succeeded.
    pub(crate) fn poll(
        &mut self,
        tally: &mut Tally,
        offset: i64,
        value: Json<'a>,
        poll: &'a Entry<'a>,
    ) {
        let details = || json!({"value": value, "offset": offset});
        let sent = self
            .sent
            .get_mut(&value)
            .filter(|sent| sent.send.invoked < poll.ended);
        if let Some(sent) = &sent {
            if sent.send.outcome == Outcome::Fail {
                tally.found("aborted-read", &[*sent.send, *poll], details);
            }
            // Every consumer polls every record, so most of them are known.
            if sent.is_delivered && sent.offset() == Some(offset) {
                return;
            }
        }

        let slot = self.slots.entry(offset).or_default();
        if poll.is_ok() {
            slot.poll.get_or_insert(poll);
            self.highest_polled = self.highest_polled.max(Some(offset));
        }
        match sent {
            Some(sent) => sent.place(tally, slot, offset, value, poll),
            None => tally.found("garbage-read", &[*poll], details),
        }
    }

    /// Records the offset of a value that was sent.
    pub(crate) fn place(
        &mut self,
        tally: &mut Tally,
        offset: i64,
        value: Json<'a>,
        by: &'a Entry<'a>,
    ) {
        let sent = self.sent.get_mut(&value).expect("all sends come first");
        sent.place(
            tally,
            self.slots.entry(offset).or_default(),
            offset,
            value,
            by,
        );
    }

    pub(crate) fn sender(&self, value: Json<'a>) -> Option<Entry<'a>> {
        self.sent.get(&value).map(|sent| *sent.send)
    }

    /// The sender of each record, in the order of the offsets.
    pub(crate) fn senders(&self) -> impl Iterator<Item = Entry<'a>> {
        self.slots
            .values()
            .filter_map(|slot| self.sender(slot.value?.0))
    }

    /// The offset of a value, with the operation that showed it first.
    pub(crate) fn offset_of(&self, value: Json<'a>) -> Option<(i64, Entry<'a>)> {
        let (offset, shown) = self.sent.get(&value)?.place?;
        Some((offset, *shown))
    }

    /// The send and the poll of the highest record that was delivered, if it was sent after a row.
    pub(crate) fn delivered_after(&self, row: u32) -> Option<[Entry<'a>; 2]> {
        let highest = &self.slots[&self.highest_polled?];
        let send = self.sender(highest.value?.0)?;
        (send.invoked > row).then_some([send, *highest.poll?])
    }

    /// The records whose offsets are known, in the order of their sends.
    pub(super) fn records(&self) -> Vec<Record<'a>> {
        let mut sent: Vec<&Sent> = self
            .sent
            .values()
            .filter(|it| it.send.may_have_happened())
            .collect();
        sent.order_by_number(|it| it.send.invoked);
        let record = |sent: &Sent<'a>| {
            let (offset, shown) = sent.place?;
            Some(Record {
                offset,
                send: *sent.send,
                shown: *shown,
            })
        };
        sent.into_iter().filter_map(record).collect()
    }

    /// An operation that shows a record above `low` and below `high`, which nobody began to remove
    /// before a row.
    pub(crate) fn record_between(&self, low: i64, high: i64, row: u32) -> Option<Entry<'a>> {
        // Most offsets are consecutive, and need no lookup.
        let first = low.checked_add(1).filter(|&first| first < high)?;
        let is_kept = |offset| self.removable.get(offset).is_none_or(|it| it.invoked > row);
        let mut kept = self
            .slots
            .range(first..high)
            .filter(|(offset, _)| is_kept(*offset));
        kept.find_map(|(_, slot)| Some(*slot.value?.1))
    }

    /// Reports records that were never polled, although a later one was.
    pub(crate) fn check_lost(&self, tally: &mut Tally) {
        let polled = self.slots.values().filter(|slot| slot.poll.is_some());
        tally.count("sends", self.sent.len() as u64);
        tally.count("polled", polled.count() as u64);

        // The records since the last one that was delivered.
        let mut undelivered: Vec<(i64, Json, &Entry)> = Vec::new();
        for (&offset, slot) in &self.slots {
            let Some(poll) = slot.poll else {
                let kept = slot.value.filter(|_| !self.removable.contains_key(&offset));
                undelivered.extend(kept.map(|(value, send)| (offset, value, send)));
                continue;
            };
            for (offset, value, send) in undelivered.drain(..) {
                let details =
                    || json!({"value": value, "offset": offset, "highest": self.highest_polled});
                tally.found("lost", &[*send, *poll], details);
            }
        }

        if let Some((offset, value, _)) = undelivered.first() {
            tally.count("unread", undelivered.len() as u64);
            let of_key = match &tally.key {
                Value::Null => String::new(),
                key => format!(" of key {key}"),
            };
            tally.undecided(format!(
                "acknowledged records are unseen: no poll reached {value} at offset {offset}{of_key}; \
                 end the history by polling each log to its end"
            ));
        }
    }
}

impl<'a> Sent<'a> {
    fn offset(&self) -> Option<i64> {
        self.place.map(|(offset, _)| offset)
    }

    /// Records that an operation has shown this value in the slot of an offset. Each can only have one of the other.
    fn place(
        &mut self,
        tally: &mut Tally,
        slot: &mut Slot<'a>,
        offset: i64,
        value: Json<'a>,
        by: &'a Entry<'a>,
    ) {
        let (other, first) = *slot.value.get_or_insert((value, by));
        if other != value {
            let details = || json!({"offset": offset, "value": value, "other": other});
            tally.found("inconsistent-offset", &[*first, *by], details);
        }

        let (before, first) = *self.place.get_or_insert((offset, by));
        if before != offset {
            let details = || json!({"value": value, "offset": before, "other": offset});
            tally.found("duplicate", &[*first, *by], details);
        }
        self.is_delivered |= slot.poll.is_some() && other == value && before == offset;
    }
}
