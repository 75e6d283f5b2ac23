//! Compiles the templates and expressions of a system file, and checks their variables.

mod brackets;
pub(crate) mod request;
pub(crate) mod variables;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD as BASE64;
use crc::Crc;
use minijinja::value::{Serde, Value};
use minijinja::{Environment, Error, ErrorKind, Expression, Template, UndefinedBehavior};
use ordeal_control::jinja;
use ordeal_yaml::source::nearest;
use self_cell::self_cell;

use self::brackets::{Brackets, bracketed, unbracketed};
use crate::definition::Argument;

/// The hashes by which sharded systems usually place their keys.
static CRC16: Crc<u16> = Crc::<u16>::new(&crc::CRC_16_XMODEM);
static CRC32: Crc<u32> = Crc::<u32>::new(&crc::CRC_32_ISO_HDLC);
static CRC32C: Crc<u32> = Crc::<u32>::new(&crc::CRC_32_ISCSI);

/// Compiles templates and expressions. The system's parameters are available in all of them.
#[derive(Debug, Clone)]
pub(crate) struct Engine {
    environment: Arc<Environment<'static>>,
    brackets: Brackets,
}

impl Engine {
    /// An engine for a running system. Fields that a response lacks are undefined, which is not an
    /// error.
    pub(crate) fn new(parameters: &BTreeMap<String, serde_json::Value>) -> Engine {
        Engine::with(parameters, UndefinedBehavior::Chainable)
    }

    /// An engine that refuses undefined fields, to find mistakes such as `node.adress`.
    pub(crate) fn strict(parameters: &BTreeMap<String, serde_json::Value>) -> Engine {
        Engine::with(parameters, UndefinedBehavior::SemiStrict)
    }

    /// Makes the engine put these addresses in brackets where they need them.
    pub(crate) fn among<'a>(self, addresses: impl Iterator<Item = &'a String>) -> Engine {
        let brackets = Brackets::new(addresses);
        Engine { brackets, ..self }
    }

    fn with(
        parameters: &BTreeMap<String, serde_json::Value>,
        undefined: UndefinedBehavior,
    ) -> Engine {
        let mut environment = jinja::environment();
        if matches!(undefined, UndefinedBehavior::SemiStrict) {
            // Errors then name the undefined field, in release builds too.
            environment.set_debug(true);
        }
        environment.set_undefined_behavior(undefined);
        environment.add_filter("base64", |text: &str| BASE64.encode(text));
        environment.add_filter("unbase64", unbase64);
        environment.add_filter("bracketed", bracketed);
        environment.add_filter("unbracketed", unbracketed);
        environment.add_filter("enumerate", |list: Vec<Value>| -> Vec<Value> {
            list.into_iter()
                .enumerate()
                .map(|(at, item)| Value::from(vec![at.into(), item]))
                .collect()
        });
        environment.add_filter("fromjson", from_json);
        environment.add_filter("crc16", |text: &str| CRC16.checksum(text.as_bytes()));
        environment.add_filter("crc32", |text: &str| CRC32.checksum(text.as_bytes()));
        environment.add_filter("crc32c", |text: &str| CRC32C.checksum(text.as_bytes()));
        for (name, value) in parameters {
            environment.add_global(name.clone(), Value::from(Serde(value)));
        }
        Engine {
            environment: Arc::new(environment),
            brackets: Brackets::default(),
        }
    }

    /// Compiles a template. It may only use the variables in `names` and the parameters.
    pub(crate) fn text(&self, source: &str, names: &[&str]) -> Result<Text, String> {
        if !source.contains("{{") && !source.contains("{%") && !source.contains("{#") {
            return Ok(Text::Plain(source.to_owned()));
        }
        jinja::check_template(source).map_err(|e| describe(&e))?;
        let borrowed = (Arc::clone(&self.environment), source.to_owned());
        let owned = OwnedTemplate::try_new(borrowed, |(environment, source)| {
            environment.template_from_str(source)
        });
        let owned = owned.map_err(|e| describe(&e))?;
        let template = owned.borrow_dependent();
        self.check_names(&template.undeclared_variables(false), names)?;
        check_filters(template.render(()).map(drop))?;
        Ok(Text::Template(owned, self.brackets.clone()))
    }

    /// Compiles an expression. It may only use the variables in `names` and the parameters.
    pub(crate) fn expression(&self, source: &str, names: &[&str]) -> Result<Expr, String> {
        jinja::check_expression(source).map_err(|e| describe(&e))?;
        let owned = Expr::try_new(Arc::clone(&self.environment), |it| {
            it.compile_expression_owned(source.to_owned())
        });
        let owned = owned.map_err(|e| describe(&e))?;
        let expression = owned.borrow_dependent();
        self.check_names(&expression.undeclared_variables(false), names)?;
        check_filters(expression.eval(()).map(drop))?;
        Ok(owned)
    }

    /// Fails if an expression calls a method. Unlike in Python, no value has any.
    pub(crate) fn check_methods(&self, source: &str) -> Result<(), String> {
        let compiled = self.environment.compile_expression(source);
        match compiled.and_then(|it| it.eval(minijinja::context! { text => "", status => 200 })) {
            Err(error) if error.kind() == ErrorKind::UnknownMethod => Err(format!(
                "{}; values have no methods, so use a filter, as in `text | split(\".\")`",
                describe(&error)
            )),
            _ => Ok(()),
        }
    }

    /// Compiles an expression if there is one.
    pub(crate) fn optional(
        &self,
        text: Option<&str>,
        names: &[&str],
    ) -> Result<Option<Expr>, String> {
        text.map(|text| self.expression(text, names)).transpose()
    }

    /// Evaluates an expression that may only use the parameters.
    pub(crate) fn constant(&self, source: &str) -> Result<Value, String> {
        self.expression(source, &[])?.eval(&Value::from(()))
    }

    /// Renders a template that is needed only once and was checked before.
    pub(crate) fn render(&self, source: &str, context: &Value) -> Result<String, String> {
        jinja::check_template(source).map_err(|e| describe(&e))?;
        let rendered = self.environment.render_str(source, context.clone());
        let rendered = rendered.map_err(|error| describe(&error))?;
        Ok(self.brackets.apply(rendered))
    }

    /// Renders a command. It is empty if the conditions omit all of its arguments.
    pub(crate) fn command(
        &self,
        arguments: &[Argument],
        context: &Value,
    ) -> Result<Vec<String>, String> {
        let mut argv = Vec::new();
        for argument in arguments {
            match argument {
                Argument::One(text) => argv.push(self.render(text, context)?),
                Argument::Group(group) if self.holds(group.when.as_deref(), context)? => {
                    for item in self.items(group.each.as_deref(), context)? {
                        let context = minijinja::context! { item, ..context.clone() };
                        for text in &group.args {
                            argv.push(self.render(text, &context)?);
                        }
                    }
                }
                Argument::Group(_) => {}
            }
        }
        Ok(argv)
    }

    /// Evaluates a `for`. A single undefined item if there is none.
    fn items(&self, each: Option<&str>, context: &Value) -> Result<Vec<Value>, String> {
        let Some(each) = each else {
            return Ok(vec![Value::UNDEFINED]);
        };
        let list = self.evaluate(each, context)?;
        let items = list.try_iter().map(Iterator::collect);
        items.map_err(|error| format!("`{each}` is not a list: {error}"))
    }

    /// Evaluates a `when`. True if there is none.
    pub(crate) fn holds(&self, when: Option<&str>, context: &Value) -> Result<bool, String> {
        when.map_or(Ok(true), |when| Ok(self.evaluate(when, context)?.is_true()))
    }

    /// Evaluates an expression that is needed only once and was checked before.
    fn evaluate(&self, source: &str, context: &Value) -> Result<Value, String> {
        jinja::check_expression(source).map_err(|e| describe(&e))?;
        let compiled = self.environment.compile_expression(source);
        let value = compiled.and_then(|expression| expression.eval(context.clone()));
        value.map_err(|error| describe(&error))
    }

    fn check_names(&self, used: &HashSet<String>, names: &[&str]) -> Result<(), String> {
        let globals = self.environment.globals().map(|(name, _)| name);
        let known: Vec<&str> = names.iter().copied().chain(globals).collect();
        let Some(name) = used.iter().find(|name| !known.contains(&name.as_str())) else {
            return Ok(());
        };
        let hint = match nearest(name, known.into_iter()) {
            Some(near) => format!("did you mean `{near}`?"),
            None if names.is_empty() => "expected a parameter, or a text in quotes".into(),
            None => format!("expected one of {}", names.join(", ")),
        };
        Err(format!("unknown variable `{name}`; {hint}"))
    }
}

/// Unknown filters, tests and functions only fail when they are evaluated. So everything is
/// evaluated once without variables, and all other errors are ignored.
fn check_filters(result: Result<(), Error>) -> Result<(), String> {
    use ErrorKind::{UnknownFilter, UnknownFunction, UnknownTest};
    match result {
        Err(error) if matches!(error.kind(), UnknownFilter | UnknownFunction | UnknownTest) => {
            Err(describe(&error))
        }
        _ => Ok(()),
    }
}

/// A template, or text without placeholders.
#[derive(Debug)]
pub(crate) enum Text {
    Plain(String),
    Template(OwnedTemplate, Brackets),
}

impl Text {
    pub(crate) fn render(&self, context: &Value) -> Result<std::borrow::Cow<'_, str>, String> {
        match self {
            Text::Plain(text) => Ok(text.into()),
            Text::Template(template, brackets) => template
                .borrow_dependent()
                .render(context.clone())
                .map(|text| brackets.apply(text).into())
                .map_err(|e| describe(&e)),
        }
    }
}

type CompiledTemplate<'a> = Template<'a, 'a>;
type CompiledExpression<'a> = Expression<'a, 'static>;

self_cell!(
    /// A template together with the environment and the source that it borrows.
    pub(crate) struct OwnedTemplate {
        owner: (Arc<Environment<'static>>, String),
        #[covariant]
        dependent: CompiledTemplate,
    }
    impl {Debug}
);

self_cell!(
    pub(crate) struct Expr {
        owner: Arc<Environment<'static>>,
        #[covariant]
        dependent: CompiledExpression,
    }
    impl {Debug}
);

impl Expr {
    pub(crate) fn eval(&self, context: &Value) -> Result<Value, String> {
        self.borrow_dependent()
            .eval(context.clone())
            .map_err(|e| describe(&e))
    }
}

/// Converts a value to JSON. An undefined value becomes null.
pub(crate) fn to_json(value: &Value) -> serde_json::Value {
    serde_json::to_value(value).unwrap_or(serde_json::Value::Null)
}

/// Formats an error on one line, with its cause.
fn describe(error: &Error) -> String {
    let detail = error.detail().map(|d| format!(": {d}")).unwrap_or_default();
    let line = error.line().filter(|line| *line > 1);
    let line = line
        .map(|line| format!(" (line {line})"))
        .unwrap_or_default();
    format!("{}{detail}{line}", error.kind())
}

fn from_json(text: &str) -> Result<Value, Error> {
    let parsed = serde_json::from_str(text);
    parsed.map_err(|error| Error::new(ErrorKind::InvalidOperation, error.to_string()))
}

fn unbase64(text: &str) -> Result<String, Error> {
    let error = |what| Error::new(ErrorKind::InvalidOperation, what);
    let bytes = BASE64.decode(text).map_err(|_| error("not base64"))?;
    String::from_utf8(bytes).map_err(|_| error("the decoded base64 is not UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn engine() -> Engine {
        Engine::new(&BTreeMap::from([("port".to_owned(), 7000.into())]))
    }

    #[test]
    fn base64_can_be_encoded_and_decoded() {
        let text = engine().text("{{ key | base64 }} {{ key | base64 | unbase64 }}", &["key"]);
        let text = text.unwrap();
        let rendered = text.render(&minijinja::context!(key => "k1 ±"));
        assert_eq!(rendered.unwrap(), "azEgwrE= k1 ±");
    }

    /// A hunt compiles a system for each of its runs.
    #[test]
    fn an_environment_is_freed_with_its_last_template() {
        let engine = engine();
        let environment = Arc::downgrade(&engine.environment);
        let compiled = (
            engine.text("{{ port }}", &[]),
            engine.expression("port", &[]),
        );
        drop(engine);
        assert_eq!(environment.strong_count(), 2);
        drop(compiled);
        assert_eq!(environment.strong_count(), 0);
    }

    #[test]
    fn unknown_names_are_rejected_at_compile_time() {
        let why = engine().text("{{ prot }}/{{ key }}", &["key"]).unwrap_err();
        assert_eq!(why, "unknown variable `prot`; did you mean `port`?");
        for unknown in ["{{ key | tojsn }}", "{{ key is evn }}"] {
            let why = engine().text(unknown, &["key"]).unwrap_err();
            assert!(why.contains(" is unknown"), "{why}");
        }
    }

    #[test]
    fn a_template_that_never_ends_runs_out_of_fuel() {
        let text =
            "{% for a in range(99999) %}{% for b in range(99999) %}x{% endfor %}{% endfor %}";
        let text = engine().text(text, &[]).unwrap();
        let why = text.render(&Value::from(())).unwrap_err();
        assert!(why.contains("out of fuel"), "{why}");
    }
}
