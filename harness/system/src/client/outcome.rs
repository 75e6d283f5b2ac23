//! Maps responses to outcomes, with the rules of the system file.

use minijinja::value::Value;
use serde_json::Value as Json;

use super::answer::{Answer, Answerer, NOT_LEADER, Outcome, Refusal, UNREADABLE_VALUE};
use crate::System;
use crate::definition::Rule;
use crate::template::{Engine, Expr, Text, to_json};

/// The variables available in outcome rules.
const NAMES: [&str; 9] = [
    "status", "headers", "json", "text", "key", "value", "f", "node", "process",
];

#[derive(Debug)]
pub(crate) struct Rules(Vec<CompiledRule>);

#[derive(Debug)]
struct CompiledRule {
    outcome: Outcome,
    /// `None` if the rule always matches.
    when: Option<Expr>,
    value: Option<Extractor>,
    error: Option<Expr>,
    revision: Option<Expr>,
    leader: Option<Expr>,
    node: Option<Expr>,
}

impl Rules {
    pub(crate) fn compile<'a>(
        engine: &Engine,
        rules: impl Iterator<Item = &'a Rule>,
    ) -> Result<Rules, String> {
        let rules = rules.map(|rule| compile(engine, rule));
        rules.collect::<Result<_, _>>().map(Rules)
    }

    /// True if every response matches a rule.
    pub(crate) fn are_exhaustive(&self) -> bool {
        self.0.iter().any(|rule| rule.when.is_none())
    }

    /// Determines the outcome of a response. It is `info` if no rule matches or a rule fails.
    pub(crate) fn apply(&self, system: &System, context: &Value) -> Answer {
        self.try_apply(system, context)
            .unwrap_or_else(|why| Answer::info(format!("outcome rule failed: {why}")))
    }

    fn try_apply(&self, system: &System, context: &Value) -> Result<Answer, String> {
        for rule in &self.0 {
            if let Some(when) = &rule.when
                && !when.eval(context)?.is_true()
            {
                continue;
            }
            let eval = |it: &Option<Expr>| it.as_ref().map(|it| it.eval(context)).transpose();
            let error = eval(&rule.error)?.filter(|error| !error.is_undefined());
            let error = error.map(|error| error.to_string());
            let refusal = eval(&rule.leader)?.map(|leader| Refusal::new(system, &leader));
            let value = rule.value.as_ref().map(|it| it.extract(context));
            let value = match value.transpose() {
                Ok(value) => value,
                Err(why) => return Ok(Answer::info(format!("{UNREADABLE_VALUE}: {why}"))),
            };
            return Ok(Answer {
                outcome: rule.outcome,
                value,
                error: error.or_else(|| refusal.map(|_| NOT_LEADER.to_owned())),
                refusal,
                answerer: eval(&rule.node)?
                    .map_or(Answerer::Called, |node| Answerer::named(system, &node)),
                revision: eval(&rule.revision)?
                    .and_then(|revision| revision.as_i64()?.try_into().ok()),
                unavailable: false,
                client_failure: None,
            });
        }
        Ok(Answer::info("no outcome rule matches"))
    }
}

/// Extracts a value from a response.
#[derive(Debug)]
enum Extractor {
    Expression(Expr),
    /// The template renders JSON.
    Template(Text),
}

impl Extractor {
    fn compile(engine: &Engine, source: &str) -> Result<Extractor, String> {
        Ok(match engine.text(source, &NAMES)? {
            Text::Plain(_) => Extractor::Expression(engine.expression(source, &NAMES)?),
            template @ Text::Template(..) => Extractor::Template(template),
        })
    }

    /// Fails if the value is missing, because then the outcome is unknown.
    fn extract(&self, context: &Value) -> Result<Json, String> {
        match self {
            Extractor::Expression(expression) => {
                let value = expression.eval(context)?;
                if value.is_undefined() {
                    return Err("the response has no value".into());
                }
                Ok(to_json(&value))
            }
            Extractor::Template(template) => {
                let text = template.render(context)?;
                serde_json::from_str(&text)
                    .map_err(|error| format!("the value is not valid JSON: {error}"))
            }
        }
    }
}

fn compile(engine: &Engine, rule: &Rule) -> Result<CompiledRule, String> {
    let given = [
        (&rule.ok, Outcome::Ok),
        (&rule.fail, Outcome::Fail),
        (&rule.info, Outcome::Info),
    ];
    let mut given = given
        .into_iter()
        .filter_map(|(when, outcome)| Some((when.as_ref()?, outcome)));
    let (Some((when, outcome)), None) = (given.next(), given.next()) else {
        return Err("a rule needs exactly one of `ok`, `fail` and `info`".into());
    };
    if rule.leader.is_some() && outcome != Outcome::Fail {
        return Err(
            "only a `fail` rule can have a `leader`, because a refused operation does not \
                    take effect"
                .into(),
        );
    }
    let expression = |source: &Option<String>| engine.optional(source.as_deref(), &NAMES);
    Ok(CompiledRule {
        outcome,
        when: match when.0.trim() {
            "true" => None,
            source => Some(engine.expression(source, &NAMES)?),
        },
        value: rule
            .value
            .as_ref()
            .map(|source| Extractor::compile(engine, source))
            .transpose()?,
        error: expression(&rule.error)?,
        revision: expression(&rule.revision)?,
        leader: expression(&rule.leader)?,
        node: expression(&rule.node)?,
    })
}
