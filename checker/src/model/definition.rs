//! The definition that a custom model owns.

use std::ops::Deref;
use std::panic::RefUnwindSafe;

use super::custom::{Definition, Inspection, Sequential};

/// The definition of a custom model, borrowed.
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

/// Keeps a definition alive, through whichever kind of pointer the user has.
pub(crate) trait Owner: Send + Sync + RefUnwindSafe {
    fn custom(&self) -> Custom<'_>;
}

pub(crate) struct OfSequential<P>(pub(crate) P);

impl<P: Deref<Target: Sequential + Sized> + Send + Sync + RefUnwindSafe> Owner for OfSequential<P> {
    fn custom(&self) -> Custom<'_> {
        Custom::Sequential(&*self.0)
    }
}

pub(crate) struct OfInspection<P>(pub(crate) P);

impl<P: Deref<Target: Inspection + Sized> + Send + Sync + RefUnwindSafe> Owner for OfInspection<P> {
    fn custom(&self) -> Custom<'_> {
        Custom::Inspection(&*self.0)
    }
}
