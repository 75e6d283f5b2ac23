//! Random changes to files and folders, and a power cut. The file system's undo logs, the states that are
//! rebuilt from its recording, and a real ext4 that is shut down must agree.

mod calls;
mod injector;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use calls::{BLOCK, Calls};
use injector::{Injector, Process};
use ordeal_agent::crash::{Cut, Recording, Request, State};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;

/// The number of links and the contents of each file, and None for each folder.
type Tree = BTreeMap<PathBuf, Option<(u64, Vec<u8>)>>;

fn tree(top: &Path) -> Tree {
    let (mut tree, mut folders) = (Tree::new(), vec![top.to_owned()]);
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()) {
            let metadata = path.symlink_metadata().unwrap();
            let target = fs::read_link(&path).map(|it| it.into_os_string().into_encoded_bytes());
            let file = (!metadata.is_dir()).then(|| {
                (
                    metadata.nlink(),
                    target.or_else(|_| fs::read(&path)).unwrap(),
                )
            });
            tree.insert(path.strip_prefix(top).unwrap().to_owned(), file);
            folders.extend(metadata.is_dir().then_some(path));
        }
    }
    tree
}

/// A line for each file, with the runs of equal bytes.
fn show(tree: &Tree) -> String {
    let lines = tree.iter().map(|(path, file)| {
        let (links, contents) = file.clone().unwrap_or_default();
        let runs: Vec<_> = contents
            .chunk_by(u8::eq)
            .map(|run| (run[0], run.len()))
            .collect();
        format!("{} with {links} links: {runs:?}", path.display())
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// `ORDEAL_SEED` repeats one seed, and `ORDEAL_ROUNDS` sets their number.
fn seeds(rounds: u64) -> std::ops::Range<u64> {
    let number = |name| std::env::var(name).ok()?.parse::<u64>().ok();
    number("ORDEAL_SEED").map_or(0..number("ORDEAL_ROUNDS").unwrap_or(rounds), |seed| {
        seed..seed + 1
    })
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
        json!({"version": 2, "folders": [folder]})
            .to_string()
            .as_bytes(),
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

/// Makes random calls and cuts the power. Returns the files before and after the cut, or None if the test is
/// skipped. Asserts that the recording gives the same files.
fn cut_after_calls(seed: u64, unit: u64, cut: Cut) -> Option<(Tree, Tree)> {
    let disk = Injector::start()?;
    let began = std::time::Instant::now();
    let calls = Calls::make(&disk.path(""), seed, unit, &mut |_| {});
    let before = tree(&disk.path(""));
    let mut request = vec!["cut-power", "lost", "1"];
    request.extend(cut.is_strict.then_some("posix"));
    request.extend(cut.keeps_names.then_some("keep-names"));
    disk.ask(&request);
    // After five seconds, the file system commits its journal by itself.
    let is_late = began.elapsed().as_secs() >= 5;
    let (after, expected) = (tree(&disk.path("")), rebuilt(&disk, Some(cut)));
    assert_eq!(show(&rebuilt(&disk, None)), show(&before), "seed {seed}");
    assert!(
        is_late || after == expected,
        "seed {seed}:\n{}\ncut:\n{}\nrebuilt:\n{}",
        calls.log,
        show(&after),
        show(&expected)
    );
    Some((before, expected))
}

#[test]
fn a_rebuilt_state_is_the_one_that_a_power_cut_leaves() {
    let (seeds, mut losses) = (seeds(48), 0);
    for seed in seeds.clone() {
        let cut = Cut {
            is_strict: seed & 1 == 1,
            keeps_names: seed & 2 == 2,
        };
        let Some((before, after)) = cut_after_calls(seed, 300, cut) else {
            return;
        };
        losses += usize::from(before != after);
    }
    assert!(
        losses >= seeds.count() / 2,
        "only {losses} cuts have lost anything"
    );
}

/// Makes the calls that have no safe wrapper in Rust. For a path, it waits for the writeback that has begun,
/// and keeps the file open, because a close can begin more. For an empty line, it shuts the file system down
/// without committing the journal.
const KERNEL: &str = "
import ctypes, fcntl, os, struct, sys
for line in sys.stdin:
    file, zero = os.open(line.strip() or 'ext4', os.O_RDONLY), ctypes.c_int64(0)
    if line.strip():
        assert ctypes.CDLL(None).sync_file_range(file, zero, zero, 1) == 0
    else:
        fcntl.ioctl(file, 0x8004587d, struct.pack('I', 2))
        os.closerange(3, file + 1)
    print(flush=True)";

/// The files that random calls and a power cut leave on a real ext4. None if it cannot be mounted.
fn on_ext4(
    place: &Injector,
    kernel: &mut Process,
    seed: u64,
    commits: bool,
) -> Option<(Calls, Tree)> {
    let mount = "rm -f image; truncate -s 16M image; mkfs.ext4 -q -b 4096 image; mkdir -p ext4
        mount -o loop,noatime,commit=600 image ext4; rmdir ext4/lost+found; sync -f ext4";
    injector::succeeds(place.shell(mount)).then_some(())?;
    let top = place.top.path().join("ext4");
    let mut ask = |path: &Path| {
        writeln!(kernel.0.stdin.as_ref().unwrap(), "{}", path.display()).unwrap();
        kernel.read_line();
    };
    let mut calls = Calls::make(&top, seed, BLOCK, &mut ask);
    if commits {
        File::open(&top).unwrap().sync_all().unwrap();
    }
    ask(Path::new(""));
    calls.open.clear();
    // The child process of another test can hold a file for a moment.
    let unmount = || {
        injector::wait_until("ext4 is unmounted", || {
            injector::succeeds(place.shell("umount ext4"))
        });
    };
    unmount();
    place.run("mount -o loop image ext4");
    let real = tree(&top);
    unmount();
    Some((calls, real))
}

#[test]
fn the_model_of_ext4_loses_what_a_real_one_does() {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
    if release.split('.').flat_map(str::parse::<u32>).lt([6, 15]) {
        return injector::skip("before Linux 6.15, `fallocate` writes more data back");
    }
    let (seeds, mut identical) = (seeds(60), 0);
    let cut = |seed| Cut {
        is_strict: false,
        keeps_names: seed % 2 == 1,
    };
    let modelled = seeds
        .clone()
        .map(|seed| cut_after_calls(seed, BLOCK, cut(seed)));
    let (Some(modelled), Some(place)) = (modelled.collect::<Option<Vec<_>>>(), Injector::start())
    else {
        return;
    };
    let mut python = place.shell("exec python3 -c \"$0\"");
    python.arg(KERNEL);
    let mut kernel = Process::piped(python);
    for (seed, (_, ours)) in seeds.clone().zip(modelled) {
        // A real kernel may write back at any time, so it gets several tries.
        for tries_left in (0..5).rev() {
            let Some((calls, real)) = on_ext4(&place, &mut kernel, seed, cut(seed).keeps_names)
            else {
                return injector::skip("cannot mount an ext4 image");
            };
            // A flush that overwrites data needs no commit. In the model, it is still on its way.
            let is_early = |ours: u8, real: u8| {
                !cut(seed).keeps_names && ours != 0 && calls.flushed.contains(&real)
            };
            let files = ours.values().flatten().zip(real.values().flatten());
            let mut bytes = files.flat_map(|(ours, real)| ours.1.iter().zip(&real.1));
            let outline = |tree: &Tree| -> Vec<_> {
                tree.iter()
                    .map(|(path, file)| (path.clone(), file.as_ref().map(|it| (it.0, it.1.len()))))
                    .collect()
            };
            if outline(&ours) == outline(&real)
                && bytes.all(|(ours, real)| ours == real || is_early(*ours, *real))
            {
                identical += usize::from(ours == real);
                break;
            }
            assert!(
                tries_left > 0,
                "seed {seed}:\n{}\nmodel:\n{}\next4:\n{}",
                calls.log,
                show(&ours),
                show(&real)
            );
        }
    }
    println!(
        "{identical} of {} cuts leave the same bytes as on ext4",
        seeds.count()
    );
}

#[test]
fn extended_attributes_outlast_a_removal_that_is_undone_and_are_rebuilt() {
    let Some(disk) = Injector::start() else {
        return;
    };
    let python = |code: &str| disk.run(&format!("python3 -c \"from os import *; {code}\""));
    disk.run("touch data/f");
    python(
        "setxattr('data/f', 'user.a', b'1'); setxattr('data/f', 'user.b', b'2'); removexattr('data/f', 'user.a')",
    );
    disk.run("sync data; rm data/f");
    disk.ask(&["cut-power", "lost", "1", "posix"]);
    rebuilt(
        &disk,
        Some(Cut {
            is_strict: true,
            keeps_names: false,
        }),
    );
    for file in ["data/f", "rebuilt/f"] {
        let read = python(&format!(
            "print(listxattr('{file}'), getxattr('{file}', 'user.b'))"
        ));
        assert_eq!(read, "['user.b'] b'2'");
    }
}

#[test]
fn a_damaged_recording_is_refused_or_read_but_never_panics() {
    let Some(disk) = Injector::start() else {
        return;
    };
    Calls::make(&disk.path(""), 1, 30, &mut |_| {});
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
    assert!(disk.ask(&["wait", "t", "100000"]).ends_with("3.log\"}]"));
    assert_eq!(
        rebuilt(&disk, None)[Path::new("3.log")]
            .as_ref()
            .map(|it| it.1.len()),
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
