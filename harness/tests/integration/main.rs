//! The tests of the `ordeal` command. They share one binary, so that it is linked once and the labs of
//! all files run side by side.

mod agent_kills;
mod check_verbs;
mod compatibility;
mod hosts;
mod lab;
mod manual;
mod operator;
mod own_system;
mod own_workload;
mod playbook;
mod python_client;
mod readme;
mod release;
mod run;
mod sabotage;
#[path = "../support/mod.rs"]
mod support;
mod system;
mod vagrant_machines;
mod ways;
