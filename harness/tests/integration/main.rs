//! The tests of the `ordeal` command. They share one binary, so that it is linked once and the labs of
//! all files run side by side.

mod check_verbs;
mod compatibility;
mod hosts_doctor;
mod hosts_faults;
mod hosts_footprint;
mod hosts_ownership;
mod hosts_reach;
mod hosts_support;
mod lab_control;
mod lab_doctor;
mod lab_faults;
mod lab_heal;
mod lab_lifecycle;
mod lab_membership;
mod lab_nemesis;
mod lab_rootless;
mod lab_setup;
mod manual;
mod operator_data;
mod operator_trouble;
mod operator_verbs;
mod own_system;
mod own_workload;
mod playbook_schema;
mod playbook_typed;
mod playbook_verbs;
mod readme;
mod release;
mod run_campaign;
mod run_containers;
mod run_disk;
mod run_fuzz;
mod run_injector;
mod run_lab;
mod run_plan;
mod run_postgresql;
mod run_services;
mod run_sources;
mod run_system_files;
mod run_systems;
#[path = "../support/mod.rs"]
mod support;
mod system_extends;
mod system_faults;
mod system_folders;
