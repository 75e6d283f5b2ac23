//! The faults that searches use most, with the defaults of a playbook for all other options.

use ordeal_agent::MessageAction;
use ordeal_system::{Change, Join};
use ordeal_yaml::units::Span;

use super::chore::Chore;
use super::delay::Delay;
use super::disk::Disk;
use super::kill::Kill;
use super::membership::Membership;
use super::message::Message;
use super::partition::{Partition, Shape};
use super::power_cut::PowerCut;
use super::stop::Stop;
use crate::{Fault, Target};

impl Fault {
    pub fn silence(on: Target) -> Fault {
        Fault::Silence(super::silence::Silence(on))
    }

    pub fn kill(on: Target) -> Fault {
        Fault::Kill(Kill(on))
    }

    pub fn stop(on: Target) -> Fault {
        Fault::Stop(Stop(on))
    }

    pub fn power_cut(on: Target) -> Fault {
        Fault::PowerCut(PowerCut {
            on,
            ..PowerCut::default()
        })
    }

    pub fn partition(shape: Shape) -> Fault {
        Fault::Partition(Partition::of(shape))
    }

    pub fn delay(on: Target, by: Span) -> Fault {
        let jitter = Span::default();
        Fault::Delay(Delay {
            on,
            by: by.into(),
            jitter,
        })
    }

    pub fn hold_messages(from: Target) -> Fault {
        Fault::Message(Message {
            action: MessageAction::Hold,
            from,
            to: Target::All,
            kind: None,
            share: None,
            by: None,
        })
    }

    /// All messages to some nodes arrive late.
    pub fn delay_messages(to: Target, by: Span) -> Fault {
        Fault::Message(Message {
            action: MessageAction::Delay,
            from: Target::All,
            to,
            kind: None,
            share: None,
            by: Some(by.into()),
        })
    }

    pub fn stall_fsync(on: Target, by: Span) -> Fault {
        Fault::Disk(Disk {
            on,
            stall_fsync: Some(by.into()),
            ..Disk::default()
        })
    }

    pub fn chore(name: String) -> Fault {
        let on = Target::default();
        Fault::Chore(Chore { name, on })
    }

    /// Without a target, the change chooses its own node.
    pub fn membership(change: Change, on: Option<Target>, join: Join) -> Fault {
        Fault::Membership(Membership {
            change,
            on,
            with: None,
            join,
            unsafely: false,
        })
    }
}
