//! Transactions: micro-operations are executed on drafts, which are stored if none fails.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::command::{Action, Kind, MicroOp, Outcome, Refusal};
use super::value::Value;
use super::{ANSWER_LEN_MAX, APPEND_LEN_MAX, LIST_LEN_MAX, State};

/// The new value of a key. Appended elements are kept apart, since adding them to a list that the
/// state still refers to would copy it.
struct Draft {
    /// `None` if the key is absent.
    base: Option<Value>,
    appended: Vec<Bytes>,
    /// The length of the value with those elements.
    len: usize,
}

impl Draft {
    fn new(base: Option<Value>) -> Draft {
        Draft {
            len: base.as_ref().map_or(0, |value| value.bytes().len()),
            base,
            appended: Vec::new(),
        }
    }

    /// Returns false if the value is not a list.
    fn append(&mut self, element: Bytes) -> bool {
        let empty_len = Value::EMPTY_LIST.bytes().len();
        if self.base.is_none() {
            *self = Draft::new(Some(Value::EMPTY_LIST));
        }
        let comma_len = usize::from(self.len > empty_len);
        self.len += comma_len + element.len();
        self.appended.push(element);
        self.base.as_ref().is_some_and(Value::is_list)
    }

    fn value(&mut self) -> Option<Value> {
        let appended = std::mem::take(&mut self.appended);
        self.base = self.base.take().map(|base| base.appended(&appended));
        self.base.clone()
    }
}

struct Transaction<'a> {
    state: &'a State,
    drafts: BTreeMap<Bytes, Draft>,
    /// Total length of the values that were read.
    answer_len: usize,
    /// Total length of the stored lists that were appended to.
    lists_len: usize,
}

impl Transaction<'_> {
    fn stored(&self, key: &[u8]) -> Option<Value> {
        self.state.get(key).map(|record| record.value.clone())
    }

    fn current(&mut self, key: &[u8]) -> Option<Value> {
        match self.drafts.get_mut(key) {
            Some(draft) => draft.value(),
            None => self.stored(key),
        }
    }

    /// Returns the value for the answer.
    fn execute(&mut self, MicroOp { key, action }: MicroOp) -> Result<Option<Value>, Refusal> {
        match action {
            Action::Read => return self.read(&key),
            Action::Add(amount) => return self.add(key, amount).map(Some),
            Action::Compare(wanted) => self.compare(key, wanted.as_ref())?,
            Action::Write(value) => drop(self.drafts.insert(key, Draft::new(value))),
            Action::Append(element) => self.append(key, element)?,
        }
        Ok(None)
    }

    fn read(&mut self, key: &[u8]) -> Result<Option<Value>, Refusal> {
        let value = self.current(key);
        self.answer_len += value.as_ref().map_or(0, |value| value.bytes().len());
        if self.answer_len > ANSWER_LEN_MAX {
            return Err(Refusal::TransactionTooLarge);
        }
        Ok(value)
    }

    fn compare(&mut self, key: Bytes, wanted: Option<&Value>) -> Result<(), Refusal> {
        match (self.current(&key), wanted) {
            (Some(value), Some(wanted)) if value.matches(wanted) => Ok(()),
            (None, None) => Ok(()),
            _ => Err(self.state.mismatch(key)),
        }
    }

    fn add(&mut self, key: Bytes, amount: i64) -> Result<Value, Refusal> {
        let number = self
            .current(&key)
            .map_or(Some(0), |value| value.as_integer());
        let Some(sum) = number.and_then(|number| number.checked_add(amount)) else {
            let wanted = Kind::Integer;
            return Err(Refusal::WrongKind { key, wanted });
        };
        let sum = Value::Json(sum.to_string().into());
        self.drafts.insert(key, Draft::new(Some(sum.clone())));
        Ok(sum)
    }

    fn append(&mut self, key: Bytes, element: Value) -> Result<(), Refusal> {
        let mut draft = self.drafts.remove(&key).unwrap_or_else(|| {
            let draft = Draft::new(self.stored(&key));
            self.lists_len += draft.len;
            draft
        });
        if self.lists_len > APPEND_LEN_MAX {
            return Err(Refusal::TransactionTooLarge);
        }
        if !draft.append(element.into_element()) {
            let wanted = Kind::List;
            return Err(Refusal::WrongKind { key, wanted });
        }
        if draft.len > LIST_LEN_MAX {
            return Err(Refusal::ListTooLong { key });
        }
        self.drafts.insert(key, draft);
        Ok(())
    }
}

impl State {
    pub(super) fn transact(&mut self, ops: Vec<MicroOp>) -> Outcome {
        let mut transaction = Transaction {
            state: self,
            drafts: BTreeMap::new(),
            answer_len: 0,
            lists_len: 0,
        };
        let mut results = Vec::with_capacity(ops.len());
        for op in ops {
            match transaction.execute(op) {
                Ok(result) => results.push(result),
                Err(refusal) => return Outcome::Refused(refusal),
            }
        }

        let drafts = transaction.drafts;
        if !drafts.is_empty() {
            self.revision += 1;
        }
        for (key, mut draft) in drafts {
            if !draft.appended.is_empty() {
                // Drops the state's reference to the list, so that it can grow in place.
                self.store(key.clone(), Some(Value::EMPTY_LIST));
            }
            self.store(key, draft.value());
        }
        Outcome::Committed(results)
    }
}
