//! Keys and sessions: get, put, delete, compare-and-set, range.

use std::borrow::Cow;

use hyper::header::HeaderValue;
use hyper::{Method, StatusCode};
use parking_lot::RwLock;
use serde::Deserialize;

use super::error::Error;
use super::request::{Request, WriteOptions, key_in_path};
use super::{AnswerMemory, Api, Response, json, json_response, offload, ok_response};
use crate::bugs::Bug;
use crate::config::ReadMode;
use crate::group::{Forward, GroupId};
use crate::state_machine::{
    Answer, Command, Expect, Operation, Outcome, Page, Record, State, Value,
};

/// Number of items in a page.
const PAGE_DEFAULT: usize = 100;
const PAGE_MAX: usize = 10_000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CasBody {
    #[serde(default, deserialize_with = "json::optional_value")]
    expect: Option<Value>,
    revision: Option<u64>,
    #[serde(deserialize_with = "json::exact_value")]
    value: Value,
}

impl Api {
    pub(super) async fn put(&self, request: Request, path: &str) -> Result<Response, Error> {
        let key = key_in_path(path)?;
        let options = request.write_options()?;
        let is_json = request.is_json();
        let body = request.into_body();
        let not_json = |error| Error::bad_request(format!("the value is not JSON: {error}"));
        let value = if !is_json {
            Value::Raw(body)
        } else if self.router.bugs.has(Bug::NumbersRounded) {
            let rounded: serde_json::Value = serde_json::from_slice(&body).map_err(not_json)?;
            Value::Json(rounded.to_string().into())
        } else {
            let parsed = offload::if_large(body.len(), move || Value::parse_json(&body));
            parsed.await.map_err(not_json)?
        };
        let group = self.router.group_of(&key);
        let operation = Operation::Put { key, value };
        self.write_and_respond(group, options, operation).await
    }

    pub(super) async fn delete(&self, request: &Request, path: &str) -> Result<Response, Error> {
        let key = key_in_path(path)?;
        let group = self.router.group_of(&key);
        let operation = Operation::Delete { key };
        self.write_and_respond(group, request.write_options()?, operation)
            .await
    }

    pub(super) async fn cas(&self, request: Request, path: &str) -> Result<Response, Error> {
        let Some(path) = path.strip_suffix("/cas") else {
            return Err(Error::bad_request("use POST /kv/{key}/cas"));
        };
        let key = key_in_path(path)?;
        let options = request.write_options()?;
        let body: CasBody = request.parse().await?;
        let expect = match (body.expect.map(Value::unless_null), body.revision) {
            (Some(None), None) => Expect::Absent,
            (Some(Some(value)), None) => {
                Expect::Value(self.as_stored(&key, value, options.forward).await?)
            }
            (None, Some(revision)) => Expect::Revision(revision),
            _ => return Err(Error::bad_request("specify either expect or revision")),
        };
        let value = body.value.unless_null();
        let group = self.router.group_of(&key);
        let operation = Operation::Cas { key, expect, value };
        self.write_and_respond(group, options, operation).await
    }

    /// The stored value of a key if it equals `expected`, and otherwise `expected`.
    ///
    /// The state machine compares texts. A client that has read `1.50` may well send it back as
    /// `1.5`, so a condition with decimals gets the spelling that the key has now.
    pub(super) async fn as_stored(
        &self,
        key: &[u8],
        expected: Value,
        forward: Forward,
    ) -> Result<Value, Error> {
        let len = expected.bytes().len();
        let copy = expected.clone();
        if !offload::if_large(len, move || copy.has_other_spellings()).await {
            return Ok(expected);
        }
        let group = self.router.group_of(key);
        let state = self.router.read(group, ReadMode::Index, forward).await?;
        let stored = state.read().get(key).map(|record| record.value.clone());
        let choose = move || {
            stored
                .filter(|stored| stored.equals_json(&expected))
                .unwrap_or(expected)
        };
        Ok(offload::if_large(len, choose).await)
    }

    /// Proposes an operation and responds with its result.
    pub(super) async fn write_and_respond(
        &self,
        group: GroupId,
        options: WriteOptions,
        operation: Operation,
    ) -> Result<Response, Error> {
        let answer = self.write(group, options, operation).await?;
        if matches!(answer.outcome, Outcome::Committed(_)) {
            return Err(Error::sequence_reused());
        }
        Ok(json_response(json::answer(&answer)))
    }

    /// Proposes an operation and waits until it is applied.
    pub(super) async fn write(
        &self,
        group: GroupId,
        options: WriteOptions,
        operation: Operation,
    ) -> Result<Answer, Error> {
        let command = Command {
            request_id: options.request_id,
            operation,
        };
        let answer = self.router.write(group, &command, options.forward).await?;
        match answer.outcome {
            Outcome::Refused(refusal) => Err(Error::from_refusal(refusal, answer.index)),
            _ => Ok(answer),
        }
    }

    pub(super) async fn get(&self, request: &Request, path: &str) -> Result<Response, Error> {
        let key = key_in_path(path)?;
        let state = self.read(self.router.group_of(&key), request).await?;
        let (record, index) = {
            let state = state.read();
            (state.get(&key).cloned(), state.applied())
        };
        let Some(record) = record else {
            return Err(
                Error::new(StatusCode::NOT_FOUND, "not_found", "no such key").with("index", index),
            );
        };
        if request.wants_raw() {
            let memory = self.reserve(request, record.value.bytes().len()).await?;
            return Ok(raw_response(&record, index, memory));
        }
        let value = record.value.clone();
        let len = offload::if_large(value.bytes().len(), move || value.json_len()).await;
        let memory = self.reserve(request, len).await?;
        let render = move || {
            let key = std::str::from_utf8(&key).expect("keys are UTF-8");
            json::record(key, &record, index)
        };
        let text = offload::if_large(len, render).await;
        Ok(json_response(memory.hold(text)))
    }

    /// One page of keys. The groups are independent, so it is not a consistent snapshot.
    pub(super) async fn range(&self, request: &Request) -> Result<Response, Error> {
        let prefix = request.query("prefix")?.unwrap_or_default().into_owned();
        let after = request.query("after")?.map(Cow::into_owned);
        let limit = request
            .query_number("limit")?
            .unwrap_or(PAGE_DEFAULT)
            .clamp(1, PAGE_MAX);
        let read = |group| self.read(group, request);
        let locks = self.router.try_in_each(self.router.groups(), read).await?;
        // A clone of a state is cheap, and needs no lock.
        let states: Vec<State> = locks.iter().map(|state| state.read().clone()).collect();
        let index = states.iter().map(State::applied).max().unwrap_or_default();
        let after_key = after.as_deref().map(str::as_bytes);
        let short = Page::if_short(
            &states,
            prefix.as_bytes(),
            after_key,
            limit,
            offload::INLINE_LEN_MAX,
        );
        let page = if let Some(page) = short {
            page
        } else {
            let select = move || {
                let after_key = after.as_deref().map(str::as_bytes);
                Page::of(&states, prefix.as_bytes(), after_key, limit)
            };
            offload::always(select).await
        };

        let memory = self.reserve(request, page.len).await?;
        let text = offload::if_large(page.len, move || json::page(&page, index)).await;
        Ok(json_response(memory.hold(text)))
    }

    /// Returns the group's state once it is recent enough for the request.
    async fn read(&self, group: GroupId, request: &Request) -> Result<&RwLock<State>, Error> {
        let mode = request.read_mode()?;
        Ok(self.router.read(group, mode, request.forward()).await?)
    }

    /// Opens a session in all groups, under the ID that group 0 assigns.
    pub(super) async fn open_session(&self) -> Result<Response, Error> {
        let open = |id| Operation::OpenSession { id };
        let answer = self.write(0, WriteOptions::default(), open(None)).await?;
        if let Outcome::Session { id } = answer.outcome {
            self.write_to_other_groups(&open(Some(id))).await?;
        }
        Ok(json_response(json::answer(&answer)))
    }

    /// `POST /sessions/{id}/keepalive`
    pub(super) async fn keep_session(
        &self,
        request: Request,
        path: &str,
    ) -> Result<Response, Error> {
        let id = path
            .strip_suffix("/keepalive")
            .and_then(|id| id.parse().ok());
        let (Some(id), &Method::POST) = (id, request.method()) else {
            return Err(Error::bad_request("use POST /sessions/{id}/keepalive"));
        };
        let touch = Operation::TouchSession { id };
        let response = self
            .write_and_respond(0, WriteOptions::default(), touch.clone())
            .await?;
        self.write_to_other_groups(&touch).await?;
        Ok(response)
    }

    async fn write_to_other_groups(&self, operation: &Operation) -> Result<(), Error> {
        let write = |group| self.write(group, WriteOptions::default(), operation.clone());
        self.router
            .try_in_each(1..self.router.groups().end, write)
            .await?;
        Ok(())
    }
}

fn raw_response(record: &Record, index: u64, memory: AnswerMemory) -> Response {
    let value = memory.hold(record.value.bytes().clone());
    let mut response = ok_response("application/octet-stream", value);
    let headers = response.headers_mut();
    headers.insert("ordeal-index", HeaderValue::from(index));
    headers.insert("ordeal-revision", HeaderValue::from(record.revision));
    response
}
