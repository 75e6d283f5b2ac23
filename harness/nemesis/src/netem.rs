//! Shared by the faults that delay, reorder, duplicate, corrupt or throttle packets with netem, the kernel's
//! network emulator. They affect packets from a node to the other nodes, but not to the control
//! host.
//!
//! On a kernel without netem, the injector does the same. A node can have only one of
//! these faults at a time.

use ordeal_control::yaml::units::{Share, Span};
use rand::Rng;

use super::{Action, Excuse, NemesisError, Plan, Properties, Target, View};

/// The agent's command, which fails on a host with neither netem nor the packet engine.
pub(super) const COMMAND: &str = "shape";

pub(super) const PROPERTIES: Properties = Properties {
    host_requirement: Some(COMMAND),
    ..Properties::new(Excuse::Nothing)
};

/// Plans a fault with these arguments of `tc qdisc add … netem`.
pub(super) fn plan(
    on: &mut Target,
    netem: &str,
    effect: &str,
    view: &View,
    rng: &mut dyn Rng,
) -> Result<Plan, NemesisError> {
    Plan::on_each(on.resolve(view, rng)?, effect, |name| {
        let netem = netem.split(' ').map(str::to_owned);
        let arguments = netem.chain(["--".into()]).chain(view.others(name));
        Ok(Action::Agent(COMMAND, arguments.collect()))
    })
}

/// Formats a time for `tc`.
pub(super) fn span(span: Span) -> String {
    format!("{}us", span.0.as_micros())
}

/// Formats a share for `tc`.
pub(super) fn percent(share: Share) -> String {
    format!("{}%", share.0 * 100.0)
}
