//! Ordinary SSH hosts.

mod doctor;
mod faults;
mod footprint;
mod ownership;
mod reach;
mod support;
mod tools;
