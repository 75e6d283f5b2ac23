//! A mounted file system behaves like the folder below it, and faults take effect and end.

mod injector;

use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::time::Duration;

use injector::{Injector, Process, wait_until};
use serde_json::json;

#[test]
fn file_operations_work_normally_without_faults() {
    let Some(disk) = Injector::start() else {
        return;
    };
    fs::create_dir_all(disk.path("a/b")).unwrap();
    let mut file = File::create_new(disk.path("a/b/log")).unwrap();
    file.write_all(b"hello world").unwrap();
    file.sync_all().unwrap();
    assert!(File::create_new(disk.path("a/b/log")).is_err());

    // An open file keeps working when it is renamed and replaced.
    fs::rename(disk.path("a/b/log"), disk.path("a/log")).unwrap();
    fs::write(disk.path("a/other"), "other").unwrap();
    fs::rename(disk.path("a/other"), disk.path("a/log")).unwrap();
    file.write_all(b"!").unwrap();
    assert_eq!(file.metadata().unwrap().len(), 12);
    assert_eq!(fs::read_to_string(disk.path("a/log")).unwrap(), "other");

    let mut appended = OpenOptions::new()
        .append(true)
        .read(true)
        .open(disk.path("a/log"))
        .unwrap();
    appended.write_all(b" text").unwrap();
    appended.seek(SeekFrom::Start(0)).unwrap();
    let mut text = String::new();
    appended.read_to_string(&mut text).unwrap();
    assert_eq!(text, "other text");
    appended.set_len(5).unwrap();
    assert_eq!(fs::read_to_string(disk.path("a/log")).unwrap(), "other");

    symlink("log", disk.path("a/link")).unwrap();
    assert_eq!(fs::read_to_string(disk.path("a/link")).unwrap(), "other");
    fs::hard_link(disk.path("a/log"), disk.path("a/same")).unwrap();
    assert_eq!(fs::metadata(disk.path("a/log")).unwrap().nlink(), 2);
    fs::set_permissions(disk.path("a/log"), fs::Permissions::from_mode(0o640)).unwrap();
    assert_eq!(
        fs::metadata(disk.path("a/same")).unwrap().mode() & 0o777,
        0o640
    );
    let names = fs::read_dir(disk.path("a"))
        .unwrap()
        .map(|it| it.unwrap().file_name());
    let mut names: Vec<_> = names.map(|name| name.into_string().unwrap()).collect();
    names.sort();
    assert_eq!(names, ["b", "link", "log", "same"]);
    assert_eq!(
        fs::remove_dir(disk.path("a")).unwrap_err().kind(),
        ErrorKind::DirectoryNotEmpty
    );
    fs::remove_dir_all(disk.path("a")).unwrap();
    assert!(!disk.path("a").exists());
}

#[test]
fn an_open_folder_shows_new_files_when_it_is_listed_again() {
    let Some(disk) = Injector::start() else {
        return;
    };
    let script = "python3 -c 'import os
folder = os.open(\"data\", 0)
os.listdir(folder)
os.mkdir(\"data/new\")
assert \"new\" in os.listdir(folder)'";
    disk.run(script);
}

#[test]
fn overlapping_faults_hit_their_own_files_until_they_are_healed() {
    let Some(disk) = Injector::start() else {
        return;
    };
    let mut file = File::create(disk.path("a.wal")).unwrap();
    file.write_all(b"1").unwrap();
    let files = ordeal_agent::Pattern::of_files("*.wal").unwrap();
    disk.add("1", &json!({"disk": {"fail": "fsync", "files": files}}));
    disk.add("2", &json!({"disk": {"full": true}}));
    assert_eq!(
        file.write_all(b"2").unwrap_err().kind(),
        ErrorKind::StorageFull
    );
    assert_eq!(disk.ask(&["remove", "2"]), "affected 1");
    assert_eq!(
        file.sync_data().unwrap_err().raw_os_error(),
        Some(libc::EIO)
    );
    File::create(disk.path("a.wall"))
        .unwrap()
        .sync_all()
        .unwrap();
    disk.ask(&["remove", "1"]);
    file.sync_all().unwrap();
    // The page cache must neither hide these faults nor prolong them.
    for rule in [
        json!({"fail": "read"}),
        json!({"flip": 1}),
        json!({"fail": "read"}),
    ] {
        assert_eq!(fs::read(disk.path("a.wal")).unwrap(), b"1");
        disk.add("3", &json!({"disk": rule}));
        assert_ne!(fs::read(disk.path("a.wal")).unwrap_or_default(), b"1");
        disk.ask(&["remove", "3"]);
    }
}

/// Starts a script as the daemon under test.
fn daemon(disk: &Injector, script: &str) -> Process {
    let script = format!("echo $$ $(cut -d' ' -f22 /proc/$$/stat) >pid; {script}");
    Process(disk.shell(&script).spawn().unwrap())
}

#[test]
fn only_a_kill_interrupts_a_stalled_fsync() {
    let Some(disk) = Injector::start() else {
        return;
    };
    let sync = "exec python3 -c 'import ctypes, os, signal
signal.signal(signal.SIGUSR1, lambda *_: 0)
exit(ctypes.CDLL(None).fsync(os.open(\"data\", 0)))'";
    for signal in ["USR1", "KILL"] {
        disk.add(
            "1",
            &json!({"disk": {"stall_fsync": Duration::from_secs(600)}}),
        );
        disk.add_trigger("2", "fsync", "", false);
        let mut syncing = daemon(&disk, sync);
        disk.ask(&["wait", "2", "120000"]);
        disk.run(&format!("kill -{signal} {}", syncing.0.id()));
        if signal == "USR1" {
            assert_eq!(syncing.0.try_wait().unwrap(), None);
            disk.ask(&["remove", "1"]);
        }
        wait_until("it ends", || syncing.0.try_wait().unwrap().is_some());
        assert_eq!(syncing.0.wait().unwrap().success(), signal == "USR1");
    }
}

#[test]
fn a_trigger_holds_an_fsync_back_for_a_power_cut() {
    let Some(disk) = Injector::start() else {
        return;
    };
    disk.add_trigger("1", "fsync", "/b$", true);
    let syncing = daemon(&disk, "cd data; echo a >a; echo b >b; exec sync a b");
    assert!(disk.ask(&["wait", "1", "120000"]).ends_with("/b\"}]"));
    drop(syncing);
    disk.ask(&["cut-power", "lost", "1"]);
    assert_eq!(disk.run("cat data/a data/b"), "a");
}

#[test]
fn a_kill_at_a_held_call_ends_the_daemon_and_keeps_its_mapped_pages() {
    let Some(disk) = Injector::start() else {
        return;
    };
    disk.run("printf old >data/mapped");
    disk.add_trigger("1", "fsync", "", true);
    let mut mapping = daemon(
        &disk,
        "exec python3 -c 'import mmap, os
memory = mmap.mmap(os.open(\"data/mapped\", os.O_RDWR), 0)
memory[:] = b\"new\"
os.fsync(os.open(\"data\", 0))'",
    );
    disk.ask(&["wait", "1", "120000"]);
    mapping.0.kill().unwrap();
    wait_until("it ends", || mapping.0.try_wait().unwrap().is_some());
    disk.ask(&["remove", "1"]);
    // A direct read bypasses the pages that the kernel still has.
    assert_eq!(
        disk.run("dd if=data/mapped iflag=direct status=none"),
        "new"
    );
}

#[test]
fn a_new_log_line_freezes_the_daemon() {
    let Some(disk) = Injector::start() else {
        return;
    };
    disk.add_trigger("1", "log", "old|term \\d", true);
    let logging = daemon(
        &disk,
        "printf 'other\\nterm' >>log; echo ' 7' >>log; exec sleep 600",
    );
    assert_eq!(
        disk.ask(&["wait", "1", "120000"]),
        r#"[{"source":"log","subject":"term 7"}]"#
    );
    let stat = format!("/proc/{}/stat", logging.0.id());
    wait_until("it stops", || {
        fs::read_to_string(&stat).unwrap().contains(") T ")
    });
}

#[test]
fn a_write_that_has_failed_cannot_be_read() {
    use std::os::unix::fs::FileExt;

    let Some(disk) = Injector::start() else {
        return;
    };
    let (path, before) = (disk.path("log"), vec![1; 1 << 16]);
    fs::write(&path, &before).unwrap();
    let file = File::options().read(true).write(true).open(&path).unwrap();
    disk.add("1", &json!({"disk": {"full": true}}));
    for (offset, length) in [(6168, 32), (4096, 4096), (8000, 300)] {
        assert!(fs::read(&path).unwrap() == before);
        file.write_all_at(&vec![2; length], offset).unwrap_err();
        let is_gone = (0..500).any(|_| {
            std::thread::sleep(std::time::Duration::from_millis(10));
            fs::read(&path).unwrap() == before
        });
        assert!(is_gone, "{length} at {offset}");
    }
}

#[test]
fn groups_and_special_bits_are_those_of_the_folder_below() {
    let Some(disk) = Injector::start() else {
        return;
    };
    let script = "mkdir shared plain; chgrp 77 shared; chmod 2777 shared; chmod 777 plain
        setpriv --reuid 55 --regid 66 --clear-groups sh -ec '
            mkdir shared/folder; touch shared/file plain/written plain/emptied; ln -s file shared/link
            chmod 6755 plain/*; echo >>plain/written; : >plain/emptied'
        chown -h 44 shared/link; stat -c '%n %a %u %g' */*";
    let [ours, real] =
        ["data", "real"].map(|it| disk.run(&format!("mkdir -p {it}; cd {it}; umask 22; {script}")));
    assert!(real.contains("shared/folder 2755 55 77"), "{real}");
    assert_eq!(ours, real);
}
