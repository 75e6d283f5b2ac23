//! The cluster's secret, and the lineage of the nodes' data.

use super::super::seal::Seal;
use super::*;
use crate::encoding::Malformed;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const OLD: &str = "the secret of last year";
const NEW: &str = "the secret of this year";

fn write(file: &Path, secrets: &[&str]) {
    fs::write(file, secrets.join("\n")).expect("writable");
    let private = fs::Permissions::from_mode(0o600);
    fs::set_permissions(file, private).expect("our own file");
}

async fn node_with_secret(id: NodeId, file: &Path) -> Node {
    let secrets = Secrets::open(Some(file)).expect("valid");
    node_with(id, |it| it.secrets = Arc::new(secrets)).await
}

fn files<const N: usize>(dir: &Path) -> [PathBuf; N] {
    std::array::from_fn(|at| dir.join(at.to_string()))
}

/// True if the first node can connect to the second.
async fn connects(one: &Node, two: &Node) -> bool {
    one.set_peers(&[]);
    wait_until(|| !one.transport.is_connected(2)).await;
    one.set_peers(&[(2, &two.address)]);
    tokio::time::timeout(Duration::from_millis(500), one.wait_for_link(2))
        .await
        .is_ok()
}

#[tokio::test]
async fn a_node_without_the_secret_is_rejected_in_both_directions() {
    let dir = tempfile::tempdir().expect("a folder");
    let [ours, others] = files(dir.path());
    write(&ours, &[OLD]);
    write(&others, &[NEW]);
    let (mut one, two) = (
        node_with_secret(1, &ours).await,
        node_with_secret(2, &others).await,
    );
    let refused = greet(&one.address, &valid_hello())
        .await
        .expect_err("no secret");
    assert!(refused.to_string().contains("wrong secret"), "{refused}");
    assert!(!connects(&one, &two).await);
    // A node that accepts everyone does not know the secret either.
    let open = node(2).await;
    assert!(!connects(&one, &open).await);
    while let Ok(event) = one.events.try_recv() {
        assert!(matches!(event, Event::Unreachable(_)), "{event:?}");
    }
}

#[tokio::test]
async fn a_secret_is_replaced_while_the_nodes_run() {
    let dir = tempfile::tempdir().expect("a folder");
    let [first, second] = files(dir.path());
    let steps: [&[&str]; 3] = [&[OLD, NEW], &[NEW, OLD], &[NEW]];
    write(&first, &[OLD]);
    write(&second, &[OLD]);
    let (one, two) = (
        node_with_secret(1, &first).await,
        node_with_secret(2, &second).await,
    );
    assert!(connects(&one, &two).await);
    for secrets in steps {
        for file in [&first, &second] {
            write(file, secrets);
            assert!(connects(&one, &two).await, "{secrets:?}");
        }
    }
    write(&second, &[OLD]);
    assert!(!connects(&one, &two).await);
}

#[test]
fn an_exposed_or_short_secret_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    let [file] = files(dir.path());
    let refused = |expected: &str| {
        let error = Secrets::open(Some(&file)).expect_err("refused").to_string();
        assert!(error.contains(expected), "{error}");
    };
    refused("cannot read");
    write(&file, &["short"]);
    refused("at least 16 characters");
    write(&file, &[""]);
    refused("empty");
    write(&file, &[OLD]);
    fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).expect("our own file");
    refused("chmod 600");
}

#[tokio::test]
async fn nodes_with_data_of_different_histories_refuse_each_other() {
    let mut one = node_with(1, |it| it.lineage = Some(Lineage(5))).await;
    let old = node(2).await;
    assert!(!connects(&one, &old).await);
    assert_eq!(one.transport.refused(), [(2, Lineage::FIRST)]);
    wait_until(|| old.transport.refused() == [(1, Lineage(5))]).await;
    // A node without data is accepted, and connects again once it has adopted a lineage.
    let joining = node_with(3, |it| it.lineage = None).await;
    joining.set_peers(&[(1, &one.address)]);
    one.wait_for(&Event::Connected(3, false)).await;
    joining.wait_for_link(1).await;
    assert_eq!(one.transport.lineage(3), None);
    joining.transport.set_lineage(Lineage(5));
    wait_until(|| one.transport.lineage(3) == Some(Lineage(5))).await;
}

#[tokio::test]
async fn an_attacker_who_relays_the_handshake_cannot_send_frames() {
    let mut one = node(1).await;
    let greeted = greet(&one.address, &valid_hello()).await;
    let (mut stream, _) = greeted.expect("accepted");
    let bytes = codecs::encode(&[(0, message(1, Body::TimeoutNow).message)]);
    stream.write_all(&bytes).await.expect("written");
    read_until_closed(stream).await;
    while let Ok(event) = one.events.try_recv() {
        assert!(!matches!(event, Event::Messages(..)), "{event:?}");
    }
}

#[test]
fn frames_are_accepted_only_in_the_order_in_which_they_were_sent() {
    let frames = || {
        let mut sender = Seal::new(&[1; 32]);
        std::array::from_fn(|_| {
            let mut bytes = Vec::new();
            frame::put_ping(&mut bytes);
            sender.close_frame(&mut bytes, 0);
            BytesMut::from(&bytes[..])
        })
    };
    let [mut first, mut second] = frames();
    let mut receiver = Seal::new(&[1; 32]);
    for frame in [&mut first, &mut second] {
        assert_eq!(receiver.take(frame, FRAME_LEN_MAX), Ok(Some(Frame::Ping)));
    }
    // A frame that follows a dropped one, and a frame from another connection.
    for (key, at) in [(1, 1), (2, 0)] {
        let frames: [BytesMut; 2] = frames();
        let refused = Seal::new(&[key; 32]).take(&mut frames[at].clone(), FRAME_LEN_MAX);
        assert_eq!(refused, Err(Malformed("frame key")));
    }
}
