//! Random changes to files and folders, and a power cut. The file system's undo logs, the states that are
//! rebuilt from its recording, and a real ext4 that is shut down must agree.

mod injector;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use injector::{Injector, Process};
use ordeal_injector::crash::{Cut, Recording, Request, State};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::json;

/// The contents of each file, and None for each folder.
type Tree = BTreeMap<PathBuf, Option<Vec<u8>>>;

fn tree(top: &Path) -> Tree {
    let (mut tree, mut folders) = (Tree::new(), vec![top.to_owned()]);
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()) {
            tree.insert(
                path.strip_prefix(top).unwrap().to_owned(),
                fs::read(&path).ok(),
            );
            folders.extend(path.is_dir().then_some(path));
        }
    }
    tree
}

/// Many of the calls fail, because their file is not there. `unit` is the size of a write.
fn change(top: &Path, seed: u64, unit: usize, resizes: bool) {
    let mut rng = StdRng::seed_from_u64(seed);
    for byte in 1..=60_u8 {
        let folder = |rng: &mut StdRng| top.join(["", "d", "e"].choose(rng).unwrap());
        let file = |rng: &mut StdRng| folder(rng).join(["a", "b"].choose(rng).unwrap());
        let append = |path| {
            let mut file = File::options().create(true).append(true).open(path)?;
            file.write_all(&vec![byte; unit]).map(|()| file)
        };
        let _ = match rng.random_range(0..if resizes { 15 } else { 13 }) {
            0..=2 => append(file(&mut rng)).map(drop),
            3 => append(file(&mut rng)).and_then(|it| it.sync_all()),
            4 => File::open(folder(&mut rng)).and_then(|it| it.sync_all()),
            5 | 6 => fs::rename(file(&mut rng), file(&mut rng)),
            7 | 8 => fs::remove_file(file(&mut rng)),
            9 | 10 => fs::create_dir(folder(&mut rng)),
            11 => fs::remove_dir(top.join("d")),
            12 => fs::rename(top.join("e"), top.join("d")),
            13 => fs::write(file(&mut rng), vec![byte; unit]),
            _ => File::options()
                .write(true)
                .open(file(&mut rng))
                .and_then(|it| it.set_len(rng.random_range(0..3000))),
        };
    }
}

/// The state at the end of a recording.
fn rebuilt(disk: &Injector, cut: Option<Cut>) -> Tree {
    let file = fs::read(disk.top.path().join("recording")).unwrap();
    let changes = Recording::parse(&file).unwrap().changes.len();
    let (folder, header) = (
        disk.top.path().join("rebuilt"),
        file.iter().position(|it| *it == b'\n'),
    );
    let copy = [
        json!([folder]).to_string().as_bytes(),
        &file[header.unwrap()..],
    ]
    .concat();
    fs::write(disk.top.path().join("copy"), copy).unwrap();
    let mut rebuilder = Process::piped(disk.command(&["rebuild", "copy"]));
    // Each state is made from the one before.
    let states = [changes / 2, changes].map(|changes| {
        Request::Restore(State {
            changes,
            is_mid_write: false,
            cut,
        })
    });
    writeln!(rebuilder.0.stdin.as_ref().unwrap(), "{}", json!(states)).unwrap();
    assert!(rebuilder.read_line().starts_with("{\"Ok\""));
    tree(&folder)
}

#[test]
fn a_rebuilt_state_is_the_one_that_a_power_cut_leaves() {
    let (mut differences, mut late) = (0, 0);
    for seed in 0..48 {
        let Some(disk) = Injector::start() else {
            return;
        };
        let cut = Cut {
            is_strict: seed & 1 == 1,
            keeps_names: seed & 2 == 2,
        };
        let began = std::time::Instant::now();
        change(&disk.path(""), seed, 700, true);
        let before = tree(&disk.path(""));
        let mut request = vec!["cut-power", "lost", "1"];
        request.extend(cut.is_strict.then_some("posix"));
        request.extend(cut.keeps_names.then_some("keep-names"));
        disk.ask(&request);
        // After five seconds, the file system commits its journal by itself.
        if began.elapsed().as_secs() >= 5 {
            late += 1;
            continue;
        }
        let after = tree(&disk.path(""));
        assert_eq!(rebuilt(&disk, None), before, "seed {seed}");
        let expected = rebuilt(&disk, Some(cut));
        assert!(
            expected.keys().eq(after.keys()),
            "seed {seed}: {:?} {:?}",
            expected.keys(),
            after.keys()
        );
        for (path, contents) in &expected {
            assert!(*contents == after[path], "seed {seed}: {}", path.display());
        }
        differences += usize::from(before != after);
    }
    assert!(
        differences + late > 24,
        "only {differences} cuts have lost anything"
    );
}

#[test]
fn the_model_of_ext4_loses_what_a_real_one_does() {
    // The ioctl shuts the file system down without flushing its journal.
    let cut = "python3 -c 'import fcntl, os, struct
fcntl.ioctl(os.open(\"ext4\", os.O_RDONLY), 0x8004587d, struct.pack(\"I\", 2))'
        umount ext4; mount -o loop image ext4";
    let mount = "truncate -s 16M image; mkfs.ext4 -qF -b 4096 image; mkdir -p ext4
        mount -o loop,commit=600 image ext4; rmdir ext4/lost+found; sync -f ext4";
    let (mut equal, mut files) = (0, 0);
    for seed in 0..12 {
        let Some(disk) = Injector::start() else {
            return;
        };
        change(&disk.path(""), seed, 4096, false);
        let ours = rebuilt(
            &disk,
            Some(Cut {
                is_strict: false,
                keeps_names: false,
            }),
        );
        // A real kernel may write back at any time, so it gets several tries.
        let mut agreed = None;
        for _ in 0..5 {
            if !disk.shell(mount).status().unwrap().success() {
                return injector::skip("cannot mount an ext4 image");
            }
            change(&disk.top.path().join("ext4"), seed, 4096, false);
            disk.run(cut);
            let real = tree(&disk.top.path().join("ext4"));
            disk.run("umount ext4");
            // The model may keep more of a file, which raises no false alarm.
            let keeps = |(ours, real): (&Option<Vec<u8>>, &Option<Vec<u8>>)| {
                ours.as_ref()
                    .zip(real.as_ref())
                    .is_none_or(|(ours, real)| ours.starts_with(real))
            };
            if real.keys().eq(ours.keys()) && ours.values().zip(real.values()).all(keeps) {
                agreed = Some(real);
                break;
            }
        }
        let real =
            agreed.unwrap_or_else(|| panic!("seed {seed}: ext4 never leaves {:?}", ours.keys()));
        equal += ours
            .iter()
            .filter(|(path, contents)| real[*path] == **contents)
            .count();
        files += ours.len();
    }
    assert!(
        10 * equal >= 8 * files,
        "only {equal} of {files} are the same"
    );
    println!("{equal} of {files} files and folders are the same as on ext4");
}

#[test]
fn a_damaged_recording_is_refused_or_read_but_never_panics() {
    let Some(disk) = Injector::start() else {
        return;
    };
    change(&disk.path(""), 1, 30, true);
    let file = fs::read(disk.top.path().join("recording")).unwrap();
    let whole = Recording::parse(&file).unwrap().changes;
    let mut rng = StdRng::seed_from_u64(1);
    for _ in 0..200 {
        let mut part = file[..rng.random_range(1..file.len())].to_vec();
        assert!(Recording::parse(&part).map_or(true, |it| whole.starts_with(&it.changes)));
        let at = rng.random_range(0..part.len());
        part[at] = rng.random();
        let _ = Recording::parse(&part);
    }
}

#[test]
fn data_that_bypasses_the_file_system_is_noticed() {
    let Some(disk) = Injector::start() else {
        return;
    };
    disk.run("echo one >data/file; umount -l data");
    assert_eq!(disk.ask(&["compare", "recording"]), "");
    disk.run("echo two >data/file");
    assert!(disk.ask(&["compare", "recording"]).ends_with("data/file"));
}

#[test]
fn a_trigger_holds_the_nth_call_after_another_and_a_fault_fails_only_one() {
    let Some(disk) = Injector::start() else {
        return;
    };
    let then = json!([{"source": "mid-write", "pattern": "log$", "skip": 1}]);
    disk.add(
        "t",
        &json!({"trigger": {"source": "rename", "pattern": "b$", "then": then, "freeze": true}}),
    );
    let script =
        "cd data; put() { head -c 6000 /dev/zero | dd bs=6000 iflag=fullblock of=$1 2>/dev/null; }
        put 1.log; touch a; mv a b; put 2.log; put 3.log; touch done";
    let mut writer = Process(disk.shell(script).spawn().unwrap());
    assert!(disk.ask(&["wait", "t", "100000"]).ends_with("3.log\""));
    assert_eq!(
        rebuilt(&disk, None)[Path::new("3.log")]
            .as_ref()
            .map(Vec::len),
        Some(4096)
    );
    disk.ask(&["remove", "t"]);
    assert!(writer.0.wait().unwrap().success());

    disk.add(
        "f",
        &json!({"disk": {"fail": "create", "error": "enospc", "nth": 2}}),
    );
    let errors =
        ["x", "y", "z"].map(|name| File::create(disk.path(name)).err().map(|it| it.kind()));
    assert_eq!(errors, [None, Some(std::io::ErrorKind::StorageFull), None]);
}
