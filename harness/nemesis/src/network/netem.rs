//! Shared by the faults that delay, reorder, duplicate, corrupt or throttle packets with netem, the kernel's
//! network emulator. They affect packets from a node to the other nodes, but not to the control
//! host.
//!
//! On a kernel without netem, and on a device with a queue of its own, the injector does the same. A node
//! can have only one of these faults at a time.

use ordeal_yaml::units::{Share, Span};
use rand::Rng;

use crate::{Action, NemesisError, Plan, Properties, Target, View};

pub(crate) const PROPERTIES: Properties = Properties {
    shapes_packets: true,
    ..Properties::NETWORK
};

/// Plans a fault with these arguments of `tc qdisc add … netem`.
pub(crate) fn plan(
    on: &mut Target,
    netem: &str,
    effect: &str,
    view: &View,
    rng: &mut dyn Rng,
) -> Result<Plan, NemesisError> {
    Plan::on_each(on.resolve(view, rng)?, effect, |name| {
        Ok(Action::Shape {
            to: view.addresses_of_others(name)?,
            netem: netem.to_owned(),
            prefers_engine: false,
        })
    })
}

/// Formats a time for `tc`.
pub(crate) fn span(span: Span) -> String {
    format!("{}us", span.0.as_micros())
}

/// Formats a share for `tc`.
pub(crate) fn percent(share: Share) -> String {
    format!("{}%", share.0 * 100.0)
}
