//! Evidence that an object is not linearizable.

use serde_json::Value;

use super::local_proof::LocalProof;

/// The known cause of a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Evidence {
    /// Operations near the cause.
    Near(Vec<u32>),
    /// A proof that has yet to be shrunk.
    Local(LocalProof),
    /// A proof.
    Contradiction(Contradiction),
}

impl Evidence {
    pub(crate) fn operations(&self) -> &[u32] {
        match self {
            Evidence::Contradiction(contradiction) => &contradiction.operations,
            Evidence::Near(operations) => operations,
            Evidence::Local(proof) => std::slice::from_ref(&proof.stuck),
        }
    }

    /// See [`Contradiction::elements`].
    pub(crate) fn elements(&self) -> &[Value] {
        match self {
            Evidence::Contradiction(contradiction) => &contradiction.elements,
            Evidence::Near(_) | Evidence::Local(_) => &[],
        }
    }
}

/// A few operations that contradict each other, whatever the others did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Contradiction {
    pub(crate) operations: Vec<u32>,
    /// The elements that the contradiction is about. The answers of the operations are
    /// reduced to these. Empty if the answers count as a whole.
    pub(crate) elements: Vec<Value>,
    /// The reason, in words.
    pub(crate) reason: Option<String>,
    /// An acknowledged operation whose effect was lost. The reason then continues its description:
    /// "is missing from every later read".
    pub(crate) lost: Option<u32>,
    /// Its name in the [`glossary`](crate::glossary), if the fast path knows it.
    pub(crate) name: Option<&'static str>,
    /// The operation that makes those before it irrelevant. See [`shrink`](super::shrink).
    pub(crate) cut: Option<u32>,
}

impl Contradiction {
    pub(crate) fn new(operations: Vec<u32>, reason: impl Into<String>) -> Self {
        Contradiction {
            operations,
            reason: Some(reason.into()),
            ..Contradiction::default()
        }
    }

    /// The loss of an acknowledged operation. See [`Contradiction::lost`].
    pub(crate) fn loss(operations: Vec<u32>, lost: u32, fate: impl Into<String>) -> Self {
        Contradiction {
            lost: Some(lost),
            ..Self::new(operations, fate)
        }
    }

    pub(crate) fn named(self, name: &'static str) -> Self {
        let name = Some(name);
        Contradiction { name, ..self }
    }

    /// Restricts the contradiction to these elements.
    pub(crate) fn about(self, elements: Vec<Value>) -> Self {
        Contradiction { elements, ..self }
    }
}

impl From<Vec<u32>> for Contradiction {
    fn from(operations: Vec<u32>) -> Self {
        Contradiction {
            operations,
            ..Contradiction::default()
        }
    }
}
