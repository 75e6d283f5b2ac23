//! The link from a custom model to its definition.
//!
//! A [`Model`](super::Model) is `Copy`, so it cannot own a definition. It borrows one that lives forever, or has
//! the number of a [`Loan`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::custom::{Definition, Inspection, Sequential};

/// The definition of a custom model.
#[derive(Clone, Copy)]
pub(crate) enum Custom<'a> {
    Sequential(&'a dyn Sequential),
    Inspection(&'a dyn Inspection),
}

impl<'a> Custom<'a> {
    pub(crate) fn definition(self) -> &'a dyn Definition {
        match self {
            Custom::Sequential(it) => it,
            Custom::Inspection(it) => it,
        }
    }
}

#[derive(Clone)]
pub(crate) enum Shared {
    Sequential(Arc<dyn Sequential + Send>),
    Inspection(Arc<dyn Inspection + Send>),
}

impl Shared {
    pub(crate) fn custom(&self) -> Custom<'_> {
        match self {
            Shared::Sequential(it) => Custom::Sequential(&**it),
            Shared::Inspection(it) => Custom::Inspection(&**it),
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Link {
    Static(Custom<'static>),
    Lent(u64),
}

impl Link {
    /// Uses the definition. Returns `None` if its loan has ended.
    pub(crate) fn with<T>(self, work: impl FnOnce(Custom<'_>) -> T) -> Option<T> {
        match self {
            Link::Static(custom) => Some(work(custom)),
            Link::Lent(number) => {
                let shared = loans().open.get(&number)?.clone();
                Some(work(shared.custom()))
            }
        }
    }
}

struct Loans {
    count: u64,
    open: BTreeMap<u64, Shared>,
    /// The name of a model is a `&'static str`, so each distinct name is kept.
    names: BTreeSet<&'static str>,
}

fn loans() -> MutexGuard<'static, Loans> {
    static LOANS: Mutex<Loans> = Mutex::new(Loans {
        count: 0,
        open: BTreeMap::new(),
        names: BTreeSet::new(),
    });
    LOANS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Makes a definition available to models until it is dropped.
#[derive(Debug)]
pub(crate) struct Loan {
    number: u64,
    pub(crate) name: &'static str,
}

impl Loan {
    pub(crate) fn new(shared: &Shared) -> Loan {
        let name = shared.custom().definition().name();
        let mut loans = loans();
        let known = loans.names.get(name).copied();
        let (number, name) = (loans.count, known.unwrap_or_else(|| name.to_owned().leak()));
        loans.count += 1;
        loans.names.insert(name);
        loans.open.insert(number, shared.clone());
        Loan { number, name }
    }

    pub(crate) fn link(&self) -> Link {
        Link::Lent(self.number)
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        // The definition's own `drop` runs after the lock is released.
        let _definition = loans().open.remove(&self.number);
    }
}
