//! The two promises of `docs/compatibility.md`: programs keep working, and stored data opens.

mod fixtures;
mod interface;
mod node_data;
mod operated;
mod searches;
mod stored_runs;
