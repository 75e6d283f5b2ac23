//! HTTP requests from the templates of a system file, for operations, sessions and probes.

use std::collections::BTreeMap;

use http::Method;
use http::header::{HeaderName, HeaderValue};
use minijinja::value::Value;

use super::{Engine, Text};
use crate::definition::Request;
use crate::http::{Address, Request as HttpRequest};

#[derive(Debug)]
pub(crate) struct CompiledRequest {
    method: Method,
    path: Text,
    headers: Vec<(HeaderName, Text)>,
    body: Option<Text>,
}

impl CompiledRequest {
    pub(crate) fn compile(
        engine: &Engine,
        request: &Request,
        names: &[&str],
    ) -> Result<CompiledRequest, String> {
        let method = Method::from_bytes(request.method.to_ascii_uppercase().as_bytes())
            .map_err(|_| format!("invalid HTTP method `{}`", request.method))?;
        let mut headers = Vec::new();
        for (name, value) in &request.headers {
            let header = HeaderName::from_bytes(name.as_bytes())
                .map_err(|_| format!("invalid header name `{name}`"))?;
            headers.push((header, engine.text(value, names)?));
        }
        Ok(CompiledRequest {
            method,
            path: engine.text(&request.path, names)?,
            headers,
            body: request
                .body
                .as_ref()
                .map(|body| engine.text(body, names))
                .transpose()?,
        })
    }

    pub(crate) fn render(&self, address: &Address, context: &Value) -> Result<HttpRequest, String> {
        let mut request = address.request(&self.path.render(context)?)?;
        *request.method_mut() = self.method.clone();
        for (name, value) in &self.headers {
            let value = HeaderValue::from_str(&value.render(context)?)
                .map_err(|_| format!("invalid value for header `{name}`"))?;
            request.headers_mut().insert(name, value);
        }
        if let Some(body) = &self.body {
            *request.body_mut() = body.render(context)?.into_owned().into();
        }
        Ok(request)
    }
}

/// Adds default headers to a request.
pub(crate) fn with_headers(request: &Request, headers: &BTreeMap<String, String>) -> Request {
    let mut request = request.clone();
    for (name, value) in headers {
        let own = request.headers.entry(name.clone());
        own.or_insert_with(|| value.clone());
    }
    request
}
