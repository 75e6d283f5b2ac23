//! System files.

mod extends;
mod faults;
mod folders;
