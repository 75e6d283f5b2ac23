//! Whole runs.

mod campaign;
mod containers;
mod disk;
mod fuzz;
mod injector;
mod lab;
mod plan;
mod postgresql;
mod reboot;
mod services;
mod sources;
mod system_files;
mod systems;
