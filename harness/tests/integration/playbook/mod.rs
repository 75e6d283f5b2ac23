//! Reading and copying playbooks.

mod schema;
mod typed;
mod verbs;
