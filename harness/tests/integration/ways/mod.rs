//! Whole ways through several commands, on a small server whose bugs always show.

mod members;
mod searches;
mod site;
mod table;
