//! How the parts of a verdict are stored. Each gets its sentences when it is written, and the facts that an earlier
//! release has left out when it is read.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::failure::Failure;
use super::{Coverage, FaultRecord, Incident, Property, former};

/// Implements `Deserialize` for a type with `#[serde(remote = "Self")]`, with a function that completes it.
macro_rules! read_with {
    ($type:ty, $complete:path) => {
        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                let mut value = <$type>::deserialize(from)?;
                $complete(&mut value);
                Ok(value)
            }
        }
    };
}

/// Implements `Serialize` for such a type.
macro_rules! write_unchanged {
    ($($type:ty),*) => {$(
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                <$type>::serialize(self, to)
            }
        }
    )*};
}

read_with!(Coverage, former::complete_goal);
read_with!(Failure, complete_failure);
read_with!(FaultRecord, former::complete_fault);
read_with!(Incident, former::complete_incident);
read_with!(Property, former::complete_property);
write_unchanged!(Coverage, Failure, Incident, Property);

fn complete_failure(failure: &mut Failure) {
    failure.is_own_error |= failure.error().is_some_and(former::is_own_error);
}

impl Serialize for FaultRecord {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut described = self.clone();
        described.stored_description = self.description();
        FaultRecord::serialize(&described, to)
    }
}
