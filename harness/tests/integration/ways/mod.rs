//! Whole ways through several commands, on a small server whose bugs always show.

mod findings;
mod members;
mod searches;
mod site;
mod table;

pub(crate) use site::Site;
