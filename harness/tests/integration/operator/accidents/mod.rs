//! An operator types random commands at SSH hosts on which accidents happen.
//!
//! Each round begins with a healthy cluster, and has three steps: an accident and two commands. The [`oracle`]
//! judges each. Some rounds also take a backup, to which a later one goes back.
//! Then the cause of the accident is removed, and the advice of `cluster health` must lead back to a
//! healthy cluster. `ORDEAL_STEPS` sets the number of steps of the long tests, and `ORDEAL_SEED` their choice.

mod accident;
mod oracle;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use self::accident::Accident;
use self::oracle::{Cluster, HOSTS, Origin};
use crate::support::assert_contains;
use crate::support::load::Api;

fn names(nodes: &[u8]) -> String {
    let names: Vec<String> = nodes.iter().map(|node| format!("n{node}")).collect();
    names.join(" ")
}

fn random_voters(random: &mut StdRng) -> String {
    let mut all: Vec<u8> = (1..=HOSTS).collect();
    all.shuffle(random);
    names(&all[..random.random_range(3..=4)])
}

fn random_command(random: &mut StdRng, voters: &[u8]) -> String {
    let verbs = [
        "cluster stop",
        "cluster kill",
        "cluster pause",
        "cluster restart",
        "cluster start",
        "members transfer",
        "members remove",
    ];
    match verbs.get(random.random_range(0..verbs.len() + 2)) {
        Some(verb) => format!("{verb} n{}", voters.choose(random).expect("a voter")),
        None => format!(
            "members set --retire --within 20s {}",
            random_voters(random)
        ),
    }
}

fn play(api: Api, origin: Origin, default_steps: u64) {
    let Some(mut cluster) = Cluster::new(api, origin) else {
        return;
    };
    let number = |name, default: u64| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let seed = number("ORDEAL_SEED", 1);
    println!("ORDEAL_SEED={seed}");
    let random = &mut StdRng::seed_from_u64(seed.wrapping_mul(3).wrapping_add(origin as u64));
    let rounds = number("ORDEAL_STEPS", default_steps).div_ceil(3);
    let mut carried_out = 0;
    for round in 1..=rounds {
        if cluster.voters().len() < 3 {
            cluster
                .ordeal(&format!("members set {}", random_voters(random)))
                .exits(0);
        }
        let mut voters = cluster.voters();
        voters.shuffle(random);
        let accident = *Accident::all_for(api).choose(random).expect("an accident");
        println!("== round {round}: {accident:?}, with the voters {voters:?}");
        accident.strike(&mut cluster, voters[0], voters[1]);
        for _ in 0..2 {
            let output = cluster.checked_command(&random_command(random, &voters));
            carried_out += u64::from(output.code == Some(0));
        }
        if random.random_ratio(1, 3) {
            cluster.back_up("");
        }
        cluster.test_tolerance(random);
        accident.remove_cause(&mut cluster);
        cluster.follow_advice();
    }
    println!(
        "{} steps; {carried_out} of {} commands were carried out",
        3 * rounds,
        2 * rounds
    );
    assert!(
        carried_out >= rounds / 2,
        "too few commands were carried out"
    );
}

#[test]
fn a_short_series_breaks_no_rule() {
    play(Api::RaftNode, Origin::Grown, 6);
}

#[test]
fn a_long_series_on_a_grown_cluster() {
    play(Api::RaftNode, Origin::Grown, 60);
}

#[test]
fn a_long_series_on_a_restored_cluster() {
    play(Api::RaftNode, Origin::Restored, 60);
}

#[test]
fn a_long_series_on_a_recovered_cluster() {
    play(Api::RaftNode, Origin::Recovered, 60);
}

#[test]
fn a_long_series_on_etcd() {
    play(Api::Etcd, Origin::Grown, 60);
}

#[test]
fn health_names_each_accident_and_the_first_founder_founds_nothing() {
    let Some(mut cluster) = Cluster::new(Api::RaftNode, Origin::Grown) else {
        return;
    };
    assert!(
        !cluster
            .ordeal("cluster health")
            .exits(0)
            .stdout
            .contains("unchecked")
    );
    for (accident, victim, text) in [
        (
            Accident::PartialPartition,
            2,
            "n2 and n3 cannot connect to each other",
        ),
        (Accident::FullDisk, 2, "n2 cannot write"),
        (Accident::HangingDisk, 2, "n2 responds but has not stored"),
        (Accident::EmptiedDisk, 1, "survives no failure"),
    ] {
        cluster.ordeal("members transfer n1").exits(0);
        accident.strike(&mut cluster, victim, 3);
        cluster.assert_takes_writes();
        assert_contains(&cluster.ordeal("cluster health").exits(1).stdout, &[text]);
        cluster
            .ordeal(&format!("cluster stop n{}", 3 - victim))
            .exits(1);
        accident.remove_cause(&mut cluster);
        cluster.follow_advice();
    }
    Accident::LateCrash.strike(&mut cluster, 1, 2);
    cluster.assert_takes_writes();
}

#[test]
fn a_voter_that_missed_its_removal_finds_no_majority_with_a_redeployed_node() {
    let Some(mut cluster) = Cluster::new(Api::RaftNode, Origin::Grown) else {
        return;
    };
    for command in [
        "cluster stop n3",
        "members set --retire n2 n3 n4",
        "members remove n3",
        "cluster deploy --join n1",
        "cluster start n3",
    ] {
        cluster.checked_command(command).exits(0);
    }
    // Several election timeouts.
    std::thread::sleep(std::time::Duration::from_secs(4));
    cluster.assert_takes_writes();
    cluster.ordeal("members set n1 n2 n3").exits(0);
    cluster.follow_advice();
}

#[test]
fn a_voter_that_cannot_store_does_not_count_and_its_peer_is_not_retired() {
    let Some(mut cluster) = Cluster::new(Api::RaftNode, Origin::Grown) else {
        return;
    };
    cluster.ordeal("members transfer n1").exits(0);
    Accident::HangingDisk.strike(&mut cluster, 3, 1);
    cluster
        .checked_command("members remove n2 --retire")
        .exits(1);
    Accident::HangingDisk.strike(&mut cluster, 2, 1);
    assert_contains(&cluster.health().exits(2).stdout, &["writes fail"]);
    Accident::HangingDisk.remove_cause(&mut cluster);
    cluster.follow_advice();
}

#[test]
fn a_voter_that_is_restored_refuses_the_old_sessions() {
    if let Some(mut cluster) = Cluster::new(Api::RaftNode, Origin::Grown) {
        cluster.go_back_to_backup();
        cluster.follow_advice();
    }
}

#[test]
fn a_voter_that_is_gone_for_good_is_restored_on_another_host() {
    for api in [Api::Etcd, Api::RaftNode] {
        let Some(mut cluster) = Cluster::new(api, Origin::Grown) else {
            return;
        };
        cluster.back_up("--node n3");
        Accident::ReinstalledHost.strike(&mut cluster, 3, 1);
        for command in ["members remove n3", "members set n1 n2 n3"] {
            cluster.checked_command(command).exits(0);
        }
        cluster.go_back_to_backup();
        cluster.follow_advice();
    }
}

#[test]
fn a_voter_that_moved_and_was_removed_joins_at_its_new_address() {
    let Some(mut cluster) = Cluster::new(Api::Etcd, Origin::Grown) else {
        return;
    };
    Accident::NewAddress.strike(&mut cluster, 3, 1);
    for command in ["members remove n3", "members set n2 n3"] {
        cluster.checked_command(command).exits(0);
    }
    cluster.follow_advice();
}
