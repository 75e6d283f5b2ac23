//! Frames and files.

use std::fs;

use ordeal_agent::requests::commands::RunCommand;
use ordeal_agent::requests::files::{DigestFile, WriteFile};
use ordeal_agent::requests::wire::{FrameKind, frame};

use crate::host::{Agent, Host, request_frame};

#[test]
fn a_bad_frame_ends_the_agent_with_its_reason_after_the_work_that_has_begun() {
    let argv = ["sh", "-c", "sleep 0.1; echo >>count"]
        .map(String::from)
        .into();
    let first = request_frame(
        1,
        &RunCommand {
            argv,
            has_input: false,
            limit: None,
            awaits_outputs: true,
        },
    );
    for (bytes, reason) in [
        (&b"GET / HTTP/1.1"[..], "it begins with \"GET / HTTP/1.\""),
        (
            b"\x01\0\0\0\0\0\0\0\x02\xff\0\0\0",
            "it has 4278190080 bytes, and the limit is 16777216",
        ),
        (&first, "request 1 follows request 1"),
        (&first[..20], "it was cut short"),
        (
            &frame(FrameKind::Request, 2, b"melt {}").unwrap(),
            "unknown request `melt`",
        ),
        (
            &frame(FrameKind::Reply, 2, b"").unwrap(),
            "only an agent sends Reply",
        ),
    ] {
        let root = tempfile::tempdir().unwrap();
        let mut agent = Agent::start(root.path());
        agent.write(&[&first, bytes].concat());
        assert_eq!(agent.finish(), format!("bad frame: {reason}\n"));
        assert_eq!(fs::read(root.path().join("count")).unwrap(), b"\n");
    }
}

#[test]
fn only_a_whole_upload_replaces_a_file() {
    for (chunks, expected) in [(&["ne", "w"][..], "old"), (&["ne", "w", ""], "new")] {
        let root = tempfile::tempdir().unwrap();
        let (mut agent, path) = (Agent::start(root.path()), root.path().join("file"));
        fs::write(&path, "old").unwrap();
        agent.write(&request_frame(
            1,
            &WriteFile {
                path: path.clone(),
                mode: 0o644,
                digest: None,
            },
        ));
        for chunk in chunks {
            agent.write(&frame(FrameKind::Input, 1, chunk.as_bytes()).unwrap());
        }
        assert_eq!(agent.finish(), "");
        assert_eq!(
            (
                &*fs::read_to_string(path).unwrap(),
                fs::read_dir(root.path()).unwrap().count()
            ),
            (expected, 1)
        );
    }
}

#[test]
fn a_program_is_only_read_again_after_it_has_changed() {
    let mut host = Host::new();
    let path = host.root.path().join("program");
    let mut digest = || {
        host.replace_agent();
        let digest = host
            .agent
            .ask(&DigestFile { path: path.clone() })
            .unwrap()
            .unwrap()
            .0;
        let process = procfs::process::Process::new(host.agent.process.id().cast_signed()).unwrap();
        (digest, process.io().unwrap().rchar >> 20)
    };
    fs::write(&path, vec![1; 1 << 20]).unwrap();
    let (first, megabytes_read) = digest();
    assert_eq!((megabytes_read, digest()), (1, (first.clone(), 0)));
    let written = || path.metadata().unwrap().modified().unwrap();
    let before = written();
    while written() == before {
        fs::write(&path, vec![2; 1 << 20]).unwrap();
    }
    fs::File::open(&path).unwrap().set_modified(before).unwrap();
    assert_ne!(digest().0, first);
}
