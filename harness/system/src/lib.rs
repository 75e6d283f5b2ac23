//! Systems under test, their clients, and the workloads that run against them.

pub mod generator;
pub mod http;
pub mod shipped;
mod system;
pub mod turns;
pub mod workload;

pub use system::{
    Answer, Change, ChangeStep, Client, ClientFailure, Configuration, Connection, Definition,
    Deployment, Exchange, Join, Members, Node, NodeUpload, Observation, Outcome, Probes, RaftProbe,
    RaftState, Refusal, StatusCondition, System, UNREADABLE_VALUE, check_parameters, compile, find,
    find_program, injector, quorum,
};
