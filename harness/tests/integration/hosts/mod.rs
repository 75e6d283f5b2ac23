//! Ordinary SSH hosts.

mod doctor;
mod faults;
mod footprint;
mod ownership;
mod reach;
mod secrets;
mod support;
mod tools;
mod topologies;
