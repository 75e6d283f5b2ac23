//! Transactions: lists of micro-operations, executed atomically within one group.

use std::fmt::Write as _;
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use raft::{Index, Term};
use serde::Deserialize;

use super::error::Error;
use super::request::{Request, check_key};
use super::{Api, Response, answer_memory_exhausted, json, json_response, offload};
use crate::state_machine::{Action, MicroOp, Operation, Outcome, Value};

const OPS_MAX: usize = 1_000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TxnBody {
    ops: Vec<Op>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Op {
    f: Function,
    key: String,
    #[serde(default, deserialize_with = "json::optional_value")]
    value: Option<Value>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Function {
    R,
    W,
    Append,
    Add,
    Compare,
}

impl Function {
    fn name(self) -> &'static str {
        match self {
            Function::R => "r",
            Function::W => "w",
            Function::Append => "append",
            Function::Add => "add",
            Function::Compare => "compare",
        }
    }
}

impl Api {
    pub(super) async fn txn(&self, request: Request) -> Result<Response, Error> {
        let options = request.write_options()?;
        let TxnBody { ops } = request.parse().await?;
        if ops.is_empty() || ops.len() > OPS_MAX {
            return Err(Error::bad_request(format!(
                "a transaction must have 1 to {OPS_MAX} ops"
            )));
        }
        let mut micro_ops = Vec::with_capacity(ops.len());
        let mut group = None;
        let mut echoes = Vec::with_capacity(ops.len());
        for Op { f, key, value } in ops {
            check_key(&key)?;
            let mut value = value.unwrap_or(Value::NULL);
            echoes.push(Echo {
                f,
                key: json::string(&key),
                value: value.clone(),
            });
            let key = Bytes::copy_from_slice(key.as_bytes());
            let group_of_key = self.router.group_of(&key);
            if *group.get_or_insert(group_of_key) != group_of_key {
                return Err(Error::new(
                    StatusCode::BAD_REQUEST,
                    "cross_group",
                    "the keys belong to different groups; a transaction cannot span groups",
                ));
            }
            if matches!(f, Function::Compare) {
                value = self.as_stored(&key, value, options.forward).await?;
            }
            micro_ops.push(MicroOp {
                key,
                action: action(f, value)?,
            });
        }
        let group = group.expect("there is at least one op");
        let answer = self
            .write(group, options, Operation::Txn(micro_ops))
            .await?;
        let Outcome::Committed(results) = answer.outcome else {
            return Err(Error::sequence_reused());
        };
        let values: Vec<Value> = results.iter().flatten().cloned().collect();
        let stored_len = values.iter().map(|value| value.bytes().len()).sum();
        let measure = move || values.iter().map(Value::json_len).sum::<usize>();
        let echoes_len: usize = echoes
            .iter()
            .map(|echo| echo.key.len() + echo.value.json_len())
            .sum();
        let len = echoes_len + offload::if_large(stored_len, measure).await;
        // The results are already in memory, so do not wait for the reservation.
        let memory = request.connection.reserve(len, Duration::ZERO);
        // The transaction has taken effect, so a missing answer is not a definite failure.
        let memory = memory
            .await
            .ok_or_else(|| answer_memory_exhausted().indefinite())?;
        let render = move || response(&echoes, &results, answer.index, answer.term);
        Ok(json_response(
            memory.hold(offload::if_large(len, render).await),
        ))
    }
}

/// The parts of a micro-operation that the response repeats.
struct Echo {
    f: Function,
    /// As a JSON string.
    key: String,
    value: Value,
}

fn response(echoes: &[Echo], results: &[Option<Value>], index: Index, term: Term) -> Bytes {
    let mut text = String::from("{\"results\":[");
    for (at, (Echo { f, key, value }, result)) in echoes.iter().zip(results).enumerate() {
        let value = match (f, result) {
            (Function::R | Function::Add, Some(found)) => json::value(found),
            (Function::R | Function::Add, None) => "null".into(),
            // An append shows only its element: lists would make responses ever longer.
            (Function::W | Function::Append | Function::Compare, _) => json::value(value),
        };
        let comma = if at == 0 { "" } else { "," };
        let f = f.name();
        let _ = write!(
            text,
            "{comma}{{\"f\":\"{f}\",\"key\":{key},\"value\":{value}}}"
        );
    }
    let _ = write!(text, "],\"index\":{index},\"term\":{term}}}");
    text.into()
}

fn action(f: Function, value: Value) -> Result<Action, Error> {
    Ok(match f {
        Function::R => Action::Read,
        Function::W => Action::Write(value.unless_null()),
        Function::Append => Action::Append(value),
        Function::Compare => Action::Compare(value.unless_null()),
        Function::Add => Action::Add(value.as_integer().ok_or_else(|| {
            Error::bad_request("the value of add must be an integer of at most 64 bits")
        })?),
    })
}
