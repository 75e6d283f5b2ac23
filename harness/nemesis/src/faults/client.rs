//! Client: cuts or delays the connections between the clients and some nodes, or loses their answers.
//!
//! The clients' [gate](ordeal_system::gate) applies it, so no host is changed. Probes and the connections
//! between nodes are not affected.

use std::time::Duration;

use ordeal_system::gate::Effect;
use ordeal_yaml::shorthand;
use ordeal_yaml::units::{Jittered, Share, Span};
use rand::Rng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{FaultKind, NemesisError, Plan, Properties, Strain, Target, View, draw};

pub(super) const PROPERTIES: Properties = Properties {
    needs_run: true,
    affected_unit: "connections",
    ..Properties::new(Strain::Ordinary)
};

const DELAY_MAX: Span = Span(Duration::from_secs(3600));

/// Disturbs the connections between the clients and some nodes. Either an action such as `cut`, or a map
/// such as `{do: lose-answers, on: leader}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "`cut`, `lose-answers`, or a map such as {do: delay, by: 1s, on: leader}"
)]
#[schemars(transform = shorthand::schema("do"))]
pub struct Client {
    #[serde(rename = "do")]
    action: ClientAction,
    /// The nodes that the clients call.
    #[serde(default)]
    on: Target,
    /// For `delay`: how late requests arrive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    by: Option<Jittered<Span>>,
    /// For `lose-answers`: the share of the answers that is lost. Defaults to all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    share: Option<Jittered<Share>>,
    /// For `lose-answers`: the connection stays open, so that the client has to time out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    silent: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum ClientAction {
    /// Close the connections, and refuse new ones.
    Cut,
    /// Deliver requests late, even if their client has given up.
    Delay,
    /// Deliver requests, but close the connection instead of delivering the answer.
    LoseAnswers,
}

/// The time of a `do: delay`, of clients or of messages.
pub(super) fn check_delay(by: Option<Jittered<Span>>) -> Result<Duration, String> {
    match by {
        Some(by) if !by.at(-1.0).0.is_zero() && by.at(1.0) <= DELAY_MAX => Ok(by.0),
        _ => Err(format!(
            "`delay` needs a time above 0 and up to {DELAY_MAX}, such as `{{do: delay, by: 1s}}`"
        )),
    }
}

impl Client {
    fn effect(&self) -> Result<Effect, String> {
        if self.action != ClientAction::LoseAnswers && (self.share.is_some() || self.silent) {
            return Err("`share` and `silent` are options of `lose-answers`".into());
        }
        match (self.action, self.by) {
            (ClientAction::Delay, by) => check_delay(by).map(Effect::Delay),
            (_, Some(_)) => Err("`by` is an option of `do: delay`".into()),
            (ClientAction::Cut, None) => Ok(Effect::Cut),
            (ClientAction::LoseAnswers, None) => Ok(Effect::LoseAnswers {
                share: self.share.map_or(1.0, |share| share.0),
                is_silent: self.silent,
            }),
        }
    }

    fn describe(&self, effect: Effect, nodes: &str) -> String {
        match effect {
            Effect::Cut => format!("clients are cut off from {nodes}"),
            Effect::Delay(by) => format!("requests of clients reach {nodes} {} late", Span(by)),
            Effect::LoseAnswers { is_silent, .. } => {
                let share = self.share.map_or("all".into(), |it| format!("{it} of the"));
                let how = if is_silent { " silently" } else { "" };
                format!("{share} answers from {nodes} to clients are lost{how}")
            }
        }
    }
}

impl FaultKind for Client {
    fn shorthand() -> Option<&'static str> {
        Some("do")
    }

    fn works_when_frozen(&self) -> bool {
        true
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn check_options(&self) -> Result<(), String> {
        self.effect().map(drop)
    }

    fn draw_sizes(&mut self, rng: &mut dyn Rng) {
        draw(&mut self.by, rng);
        draw(&mut self.share, rng);
    }

    fn plan(&mut self, view: &View, rng: &mut dyn Rng) -> Result<Plan, NemesisError> {
        let effect = self.effect().map_err(NemesisError::BadOptions)?;
        let targets = self.on.resolve(&view.among_servers(), rng)?;
        Ok(Plan {
            description: self.describe(effect, &targets.join(" ")),
            clients: Some(effect),
            targets,
            ..Plan::default()
        })
    }
}
