//! The relay and the packet engine, on real sockets behind iptables.

mod injector;

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};

use injector::{Injector, Process, wait_until};
use serde_json::json;

/// Returns both ends of a relayed connection from 127.0.0.1 to 127.0.0.2.
fn connect(injector: &Injector) -> (TcpStream, TcpStream) {
    let redirect = "iptables -t nat -A OUTPUT -p tcp -d 127.0.0.2 -m mark ! --mark 0x7a12 -j REDIRECT --to-ports 7719";
    injector.run(redirect);
    let listener = TcpListener::bind("127.0.0.2:0").unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    (client, listener.accept().unwrap().0)
}

fn add_rule(injector: &Injector, action: &str) {
    let rule = json!({"from": ["127.0.0.1"], "to": ["127.0.0.2"], "kind": "^..b", "share": 1, "action": action});
    injector.add("1", &json!({"message": rule}));
}

const ABC: &[u8] = b"\0\x01a\0\x01b\0\x01c";

fn receive(stream: impl Read) -> String {
    std::io::read_to_string(stream)
        .unwrap()
        .replace("\0\x01", "")
}

#[test]
fn only_matching_messages_in_one_direction_are_affected() {
    let Some(injector) = Injector::start() else {
        return;
    };
    for (action, expected) in [
        ("drop", "ac"),
        ("repeat", "abbc"),
        ("reorder", "acb"),
        ("cut", "a"),
    ] {
        let (mut client, mut server) = connect(&injector);
        add_rule(&injector, action);
        server.write_all(ABC).unwrap();
        assert_eq!(receive((&client).take(9)), "abc");
        client.write_all(ABC).unwrap();
        drop(client);
        assert_eq!(receive(server), expected);
        assert_eq!(injector.ask(&["remove", "1"]), "affected 1");
    }
}

#[test]
fn held_messages_arrive_in_order_after_their_sender_has_gone() {
    let Some(injector) = Injector::start() else {
        return;
    };
    let (mut client, server) = connect(&injector);
    add_rule(&injector, "hold");
    injector.add_trigger("2", "message", "b", false);
    client.write_all(ABC).unwrap();
    drop(client);
    assert_ne!(injector.ask(&["wait", "2", "120000"]), "");
    assert_eq!(server.peek(&mut [0; 9]).unwrap(), 3);
    injector.ask(&["remove", "1"]);
    assert_eq!(receive(server), "abc");
}

#[test]
fn packets_are_duplicated_and_corrupted() {
    let Some(injector) = Injector::start() else {
        return;
    };
    injector.run("iptables -A OUTPUT -p udp -m mark ! --mark 0x7a11 -j NFQUEUE --queue-num 1");
    let start = |effect| {
        let mut engine = Process::piped(injector.command(&["packets", "1", effect, "100%"]));
        assert_eq!(engine.read_line(), "ready");
        engine
    };
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_nonblocking(true).unwrap();
    let send = || {
        socket
            .send_to(&[7; 40], socket.local_addr().unwrap())
            .unwrap()
    };
    let engine = start("duplicate");
    send();
    for _ in 0..2 {
        wait_until("a packet arrives", || socket.recv(&mut [0; 40]).is_ok());
    }
    drop(engine);
    let _engine = start("corrupt");
    wait_until("the kernel finds a wrong checksum", || {
        send();
        assert!(socket.recv(&mut [0; 40]).is_err());
        injector
            .run("nstat -as UdpInCsumErrors")
            .contains("UdpInCsumErrors")
    });
}
