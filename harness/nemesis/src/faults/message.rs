//! Message: holds, delays, drops, repeats or reorders messages between nodes, or cuts their connections.
//!
//! A connection passes through the relay of the node that has opened it. That can be either end, so
//! both senders and receivers get the rule.

use std::time::Duration;

use ordeal_agent::{MessageAction, MessageRule, Rule};
use ordeal_system::System;
use ordeal_system::injector::Layer;
use ordeal_yaml::units::{Jittered, Share, Span};
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::client::check_delay;
use crate::{Action, FaultKind, NemesisError, Plan, Properties, Strain, Target, View, draw};

pub(super) const PROPERTIES: Properties = Properties {
    needs_run: true,
    affected_unit: "messages",
    ..Properties::new(Strain::Ordinary)
};

/// Disturbs messages between nodes. The system file must have `messages`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "a map such as {do: hold, from: leader}"
)]
pub struct Message {
    #[serde(rename = "do")]
    pub(super) action: MessageAction,
    /// The senders.
    #[serde(default)]
    pub(super) from: Target,
    /// The receivers.
    #[serde(default = "Target::all")]
    pub(super) to: Target,
    /// One of `messages.kinds` in the system file. Defaults to all messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) kind: Option<String>,
    /// The share of the matching messages that is affected. Defaults to all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) share: Option<Jittered<Share>>,
    /// For `delay`: how late the messages arrive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) by: Option<Jittered<Span>>,
}

impl Message {
    fn delay(&self) -> Duration {
        self.by.map(|by| by.0).unwrap_or_default()
    }

    fn describe(&self, from: &[String], to: &[String]) -> String {
        let share = self
            .share
            .map(|share| format!("{share} of "))
            .unwrap_or_default();
        let kind = self.kind.as_deref().unwrap_or("all");
        let effect = match self.action {
            MessageAction::Hold => "are held",
            MessageAction::Delay => &format!("arrive {} late", Span(self.delay())),
            MessageAction::Cut => "cut their connection",
            MessageAction::Drop => "are dropped",
            MessageAction::Repeat => "are repeated",
            MessageAction::Reorder => "are reordered",
        };
        format!(
            "{share}{kind} messages from {} to {} {effect}",
            from.join(" "),
            to.join(" ")
        )
    }

    /// Chooses the receivers. Excludes the sender if there is only one.
    fn receivers(
        &mut self,
        from: &[String],
        view: &View,
        rng: &mut dyn Rng,
    ) -> Result<Vec<String>, NemesisError> {
        let mut view = view.clone();
        if self.to == Target::One && from.len() == 1 {
            view.down.insert(from[0].clone());
        }
        // `all` stays as it is, because the sender can differ in a replay.
        let mut to = match self.to {
            Target::All => view.nodes.clone(),
            _ => self.to.resolve(&view, rng)?,
        };
        to.retain(|receiver| from.iter().any(|sender| sender != receiver));
        if to.is_empty() {
            return Err(NemesisError::NoTarget(self.to.to_string()));
        }
        Ok(to)
    }
}

impl FaultKind for Message {
    fn targets(&self) -> Vec<&Target> {
        vec![&self.from, &self.to]
    }

    fn nodes_min(&self) -> usize {
        self.from.nodes_min().max(self.to.nodes_min()).max(2)
    }

    fn layer(&self) -> Option<Layer> {
        Some(Layer::Relay)
    }

    fn check_options(&self) -> Result<(), String> {
        match self.action {
            MessageAction::Delay => check_delay(self.by).map(drop),
            _ if self.by.is_some() => Err("`by` is an option of `do: delay`".into()),
            _ => Ok(()),
        }
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        let needs_frames = matches!(
            self.action,
            MessageAction::Drop | MessageAction::Repeat | MessageAction::Reorder
        );
        if system.messages()?.frame.is_none() && needs_frames {
            return Err(
                "without `messages.frame` in the system file, only `hold`, `delay` and `cut` are possible"
                    .into(),
            );
        }
        self.kind
            .iter()
            .try_for_each(|kind| system.message_kind(kind).map(drop))
    }

    fn draw_sizes(&mut self, rng: &mut dyn Rng) {
        draw(&mut self.share, rng);
        draw(&mut self.by, rng);
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let from = self.from.resolve(view, rng)?;
        let to = self.receivers(&from, view, rng)?;
        let kind = self.kind.as_ref().map(|kind| {
            let pattern = view
                .system
                .as_ref()
                .and_then(|it| it.message_kind(kind).ok());
            let unknown = || NemesisError::BadOptions(format!("unknown kind of message `{kind}`"));
            pattern.cloned().ok_or_else(unknown)
        });
        let action = Action::inject(&Rule::Message(MessageRule {
            from: view.addresses_of(&from)?,
            to: view.addresses_of(&to)?,
            kind: kind.transpose()?,
            share: self.share.map_or(1.0, |share| share.0),
            action: self.action,
            delay: self.delay(),
        }));
        let ends = view
            .nodes
            .iter()
            .filter(|node| from.contains(node) || to.contains(node));
        let targets: Vec<String> = ends.cloned().collect();
        Ok(Plan {
            description: self.describe(&from, &to),
            ..Plan::on_each(targets, "", |_| Ok(action.clone()))?
        })
    }
}
