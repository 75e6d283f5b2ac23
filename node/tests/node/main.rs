//! Tests of real nodes: processes on the loopback interface that are killed, stopped and restarted.

mod admin;
mod backups;
mod cluster;
mod damage;
mod disks;
mod forwarding;
mod groups;
mod inputs;
mod limits;
mod lineage;
mod membership;
mod narrow_links;
mod numbers;
mod operations;
mod protocols;
mod recovery;
mod sessions;
mod slow_links;
mod tls;
