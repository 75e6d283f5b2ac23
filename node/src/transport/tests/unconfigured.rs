//! Peers that no configuration names.

use super::*;
use crate::transport::peers::UNCONFIGURED_MAX;

#[tokio::test]
async fn an_unconfigured_peer_gets_responses_until_it_disconnects() {
    let (mut one, mut two) = (node(1).await, node(2).await);
    one.set_peers(&[(2, &two.address)]);
    one.wait_for(&Event::Connected(2, false)).await;
    one.wait_for_link(2).await;
    let request = Request::Forward("please".into());
    two.wait_for_link(1).await;
    let response = one.transport.request(2, &request, TIMEOUT).await;
    assert_eq!(response, Ok(Response::Forward("please".into())));
    two.send(message(1, Body::TimeoutNow));
    one.wait_for(&Event::Messages(2, 1)).await;
    // Setting other peers does not disconnect it.
    two.set_peers(&[]);
    two.wait_for_link(1).await;
    drop(one);
    two.wait_for(&Event::Unreachable(1)).await;
    wait_until(|| two.transport.inner.peers.read().is_empty()).await;
}

#[tokio::test]
async fn a_peer_with_a_wrong_address_is_reached_at_the_advertised_one() {
    let (one, two) = (node(1).await, node(2).await);
    let third = node(3).await;
    // Nothing listens at the first address, and another node at the second.
    for wrong in ["127.0.0.1:1", &third.address] {
        two.set_peers(&[(1, wrong)]);
        one.set_peers(&[(2, &two.address)]);
        two.wait_for_link(1).await;
        one.set_peers(&[]);
        wait_until(|| !one.transport.is_connected(2)).await;
    }
}

#[tokio::test]
async fn many_invented_ids_do_not_keep_a_real_node_out() {
    let one = node(1).await;
    one.set_peers(&[(1000, "127.0.0.1:1")]);
    let connect_as = async |from| {
        let hello = hello_with(|it| it.from = from);
        greet(&one.address, &hello).await.expect("accepted").0
    };
    let configured = connect_as(1000).await;
    let first = connect_as(2).await;
    let mut others = Vec::new();
    for from in 3..UNCONFIGURED_MAX as u64 + 3 {
        others.push(connect_as(from).await);
    }
    read_until_closed(first).await;
    let known = one.transport.inner.peers.read();
    assert_eq!(known.len(), UNCONFIGURED_MAX + 1);
    assert!(known.contains_key(&1000) && !known.contains_key(&2));
    drop((known, configured));
}
