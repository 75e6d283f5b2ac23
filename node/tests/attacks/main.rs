//! Attacks on running nodes: each must end without harm.
//!
//! All traffic stays on the loopback interface, and each attack has a fixed size, so that the suite
//! runs within a minute. To add an attack, write a test in the file of the port that it concerns.
//! Each test starts a [`cluster`], attacks it, and checks that honest clients and peers notice
//! nothing.

#[allow(dead_code, reason = "the other tests use the rest")]
#[path = "../node/cluster.rs"]
mod cluster;
mod fake_peer;
mod large_answers;
mod peer_port;
mod sessions;
mod slow_clients;
mod web_pages;
