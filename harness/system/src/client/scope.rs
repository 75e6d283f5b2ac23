//! The variables available in the templates and expressions of an operation.
//!
//! Variables are looked up on demand. The body of a response is only parsed if a rule uses it.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use minijinja::value::{Object, Value};

use crate::http::Response;

#[derive(Debug, Clone)]
pub(super) struct Scope(Vec<(&'static str, Value)>);

/// A scope with the variables of a response.
#[derive(Debug)]
struct ResponseScope {
    request: Arc<Scope>,
    response: Response,
    json: OnceLock<Value>,
    text: OnceLock<Value>,
}

impl Scope {
    pub(super) fn new() -> Scope {
        Scope(Vec::with_capacity(8))
    }

    pub(super) fn set(&mut self, name: &'static str, value: impl Into<Value>) {
        self.0.push((name, value.into()));
    }

    /// Adds the variables of a response: `status`, `headers`, `json` and `text`.
    pub(super) fn with_response(self: Arc<Self>, response: Response) -> Value {
        Value::from_object(ResponseScope {
            request: self,
            response,
            json: OnceLock::new(),
            text: OnceLock::new(),
        })
    }
}

impl Object for Scope {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let name = key.as_str()?;
        let (_, value) = self.0.iter().find(|(known, _)| *known == name)?;
        Some(value.clone())
    }
}

impl Object for ResponseScope {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let response = &self.response;
        match key.as_str()? {
            "status" => Some(response.status.into()),
            "json" => {
                let parse = || serde_json::from_slice(&response.body).unwrap_or(Value::UNDEFINED);
                Some(self.json.get_or_init(parse).clone())
            }
            "headers" => {
                let headers = response.headers.iter().map(|(name, value)| {
                    let value = String::from_utf8_lossy(value.as_bytes());
                    (name.as_str().to_owned(), Value::from(value))
                });
                Some(headers.collect::<BTreeMap<_, _>>().into())
            }
            "text" => {
                let read = || Value::from(String::from_utf8_lossy(&response.body));
                Some(self.text.get_or_init(read).clone())
            }
            _ => self.request.get_value(key),
        }
    }
}

#[cfg(test)]
mod tests {
    use http::header::LOCATION;
    use http::{HeaderMap, HeaderValue};

    use super::*;
    use crate::template::Engine;

    #[test]
    fn variables_of_the_operation_shadow_parameters() {
        let parameters = [("key".into(), 1.into()), ("reads".into(), 2.into())];
        let mut scope = Scope::new();
        scope.set("key", "k");
        let value = Arc::new(scope).with_response(Response {
            status: 200,
            headers: HeaderMap::from_iter([(LOCATION, HeaderValue::from_static("http://n2/"))]),
            _memory: None,
            body: br#"{"value":[7]}"#.to_vec(),
        });
        let text = "{{ key }} {{ reads }} {{ status }} {{ json.value[0] }} {{ headers.location }} {{ other }}";
        let rendered = Engine::new(&parameters.into())
            .render(text, &value)
            .unwrap();
        assert_eq!(rendered, "k 2 200 7 http://n2/ ");
    }
}
