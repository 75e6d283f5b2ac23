//! Renders the Jinja templates in variables, which `ansible-inventory` lists as they are written.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use minijinja::value::{Object, Serde, Value};
use minijinja::{Environment, Error, ErrorKind, UndefinedBehavior};
use serde_json::Value as Json;

use super::groups::{ALL, Groups, Variables};
use super::tree::VAULT;
use crate::jinja;

/// The maximum length of a chain of variables that refer to each other.
const DEPTH_MAX: usize = 8;
/// The limits for all templates that one value needs.
const RENDERINGS_MAX: usize = 10_000;
const RENDERED_BYTES_MAX: usize = 16 << 20;

/// The variables of all hosts.
#[derive(Debug)]
pub(super) struct Templates {
    environment: Environment<'static>,
    hosts: BTreeMap<String, Variables>,
}

/// The variables of one host, or `hostvars` if there is no host. Each is rendered when it is used.
#[derive(Clone, Debug)]
struct Scope {
    templates: Arc<Templates>,
    host: Option<String>,
    depth: usize,
    effort: Arc<Effort>,
}

/// What the evaluation of one value has taken so far.
#[derive(Debug, Default)]
struct Effort {
    renderings: AtomicUsize,
    bytes: AtomicUsize,
}

impl Effort {
    fn is_too_much(&self) -> bool {
        self.renderings.load(Relaxed) > RENDERINGS_MAX
            || self.bytes.load(Relaxed) > RENDERED_BYTES_MAX
    }
}

impl Templates {
    pub(super) fn new(groups: &Groups, folder: &Path) -> Arc<Self> {
        let mut environment = jinja::environment();
        environment.set_undefined_behavior(UndefinedBehavior::Strict);
        environment.add_function("lookup", lookup);
        let names = groups.by_name.keys().map(String::as_str).chain([ALL]);
        let members: BTreeMap<_, _> = names.map(|name| (name, groups.members(name))).collect();
        environment.add_global("groups", Value::from(Serde(&members)));
        let folder = std::path::absolute(folder.join(".")).unwrap_or_default();
        environment.add_global("inventory_dir", folder.display().to_string());
        let hosts = groups.variables();
        Arc::new(Self { environment, hosts })
    }

    /// A variable of a host whose name differs from this one only in letter case.
    pub(super) fn lookalike(&self, host: &str, name: &str) -> Option<&String> {
        self.hosts[host]
            .keys()
            .find(|it| *it != name && it.eq_ignore_ascii_case(name))
    }

    /// The value of a host's variable, if it is set.
    pub(super) fn text(self: &Arc<Self>, host: &str, name: &str) -> Result<Option<String>, String> {
        let Some(value) = self.hosts[host].get(name).filter(|it| !it.is_null()) else {
            return Ok(None);
        };
        let scope = Scope {
            templates: Arc::clone(self),
            host: Some(host.to_owned()),
            depth: 0,
            effort: Arc::default(),
        };
        let evaluated = scope.evaluate(value);
        if scope.effort.is_too_much() {
            return Err(format!(
                "cannot evaluate {name}: it needs more than {RENDERINGS_MAX} templates, or more than {} MiB of text",
                RENDERED_BYTES_MAX >> 20
            ));
        }
        let text = match evaluated {
            Ok(Json::String(text)) => text,
            Ok(other) => other.to_string(),
            Err(error) => {
                let why = error.kind();
                return Err(format!(
                    "cannot evaluate {name}: {why} in {:.200}",
                    value.to_string()
                ));
            }
        };
        if text.contains(VAULT) {
            return Err(format!(
                "{name} is encrypted by itself; put it into an encrypted file, or leave it plain"
            ));
        }
        Ok(Some(text))
    }
}

impl Scope {
    fn evaluate(&self, value: &Json) -> Result<Json, Error> {
        Ok(match value {
            Json::String(text) if text.contains("{{") || text.contains("{%") => {
                let inner = Value::from_object(Self {
                    depth: self.depth + 1,
                    ..self.clone()
                });
                jinja::check_template(text)?;
                self.effort.renderings.fetch_add(1, Relaxed);
                let rendered = self.templates.environment.render_str(text, inner)?;
                self.effort.bytes.fetch_add(rendered.len(), Relaxed);
                rendered.into()
            }
            Json::Array(items) => {
                let items = items.iter().map(|item| self.evaluate(item));
                items.collect::<Result<_, _>>()?
            }
            Json::Object(fields) => {
                let fields = fields.iter();
                let fields = fields.filter_map(|(key, it)| Some((key, self.evaluate(it).ok()?)));
                fields.collect()
            }
            other => other.clone(),
        })
    }

    fn of(&self, host: Option<&str>) -> Value {
        Value::from_object(Self {
            host: host.map(str::to_owned),
            ..self.clone()
        })
    }
}

impl Object for Scope {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let name = key
            .as_str()
            .filter(|_| self.depth <= DEPTH_MAX && !self.effort.is_too_much())?;
        let hosts = &self.templates.hosts;
        let Some(host) = &self.host else {
            return hosts.contains_key(name).then(|| self.of(Some(name)));
        };
        match (name, hosts[host].get(name)) {
            (_, Some(value)) => Some(Value::from(Serde(&self.evaluate(value).ok()?))),
            ("hostvars", _) => Some(self.of(None)),
            ("inventory_hostname" | "ansible_host", _) => Some(host.as_str().into()),
            ("inventory_hostname_short", _) => host.split('.').next().map(Value::from),
            _ => None,
        }
    }
}

fn lookup(plugin: &str, name: &str) -> Result<String, Error> {
    match plugin {
        "env" | "ansible.builtin.env" => Ok(std::env::var(name).unwrap_or_default()),
        _ => Err(ErrorKind::UnknownFunction.into()),
    }
}
