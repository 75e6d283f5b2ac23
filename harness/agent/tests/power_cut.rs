//! Power cuts after random writes and syncs, compared with a model and with ext4.

mod injector;

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use injector::Injector;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

const FILES: u64 = 100;

/// All contents that a file has had since its last sync.
struct Versions(Vec<Vec<u8>>);

impl Versions {
    /// Applies random operations to the file that is named after the seed.
    fn write(folder: &Path, seed: u64) -> Versions {
        let mut rng = StdRng::seed_from_u64(seed);
        let file = File::create(folder.join(seed.to_string())).unwrap();
        file.sync_all().unwrap();
        let mut versions = vec![Vec::new()];
        for byte in 1..=8 {
            let mut contents = versions.last().unwrap().clone();
            let start = rng.random_range(0..=contents.len() * 2).min(contents.len());
            let end = start + rng.random_range(1..6000);
            contents.resize(contents.len().max(end), 0);
            contents[start..end].fill(byte);
            file.write_all_at(&contents[start..end], start as u64)
                .unwrap();
            if rng.random_bool(0.25) {
                file.sync_data().unwrap();
                versions.clear();
            }
            versions.push(contents);
        }
        Versions(versions)
    }

    /// True if nothing synced is missing, and each sector is as in one of the versions.
    fn allow(&self, contents: &[u8]) -> bool {
        let existed = |(index, sector): (usize, &[u8])| {
            self.0.iter().any(|version| {
                version
                    .get(index * 512..)
                    .is_some_and(|rest| rest.starts_with(sector))
            })
        };
        contents.len() >= self.0[0].len() && contents.chunks(512).enumerate().all(existed)
    }
}

/// Writes all files, cuts the power, and reads them again.
fn survivors(folder: &Path, cut_power: impl FnOnce() -> String) -> Vec<(Versions, Vec<u8>)> {
    let written: Vec<_> = (0..FILES)
        .map(|seed| Versions::write(folder, seed))
        .collect();
    cut_power();
    let read = (0..FILES).map(|seed| fs::read(folder.join(seed.to_string())).unwrap());
    written.into_iter().zip(read).collect()
}

#[test]
fn torn_and_reordered_writes_never_harm_synced_data() {
    let Some(disk) = Injector::start() else {
        return;
    };
    for how in ["torn", "reordered"] {
        let files = survivors(&disk.path(""), || disk.ask(&["cut-power", how, "1"]));
        for (seed, (versions, contents)) in files.iter().enumerate() {
            assert!(versions.allow(contents), "{how}, seed {seed}");
        }
        assert!(
            files
                .iter()
                .any(|(versions, contents)| !versions.0.contains(contents)),
            "nothing is {how}"
        );
    }
}

#[test]
fn lost_writes_are_those_that_ext4_loses() {
    let Some(disk) = Injector::start() else {
        return;
    };
    let mount =
        "truncate -s 16M image; mkfs.ext4 -q -b 4096 image; mkdir ext4; mount -o loop image ext4";
    if !disk.shell(mount).status().unwrap().success() {
        return injector::skip("cannot mount an ext4 image");
    }
    // A copy of a mounted image has only what has reached the device.
    let cut = "cp image copy; umount ext4; mount -o loop copy ext4";
    let ext4 = survivors(&disk.top.path().join("ext4"), || disk.run(cut));
    disk.run("umount ext4");
    let ours = survivors(&disk.path(""), || disk.ask(&["cut-power", "lost", "1"]));
    let mut equal = 0;
    for (seed, ((versions, ours), (_, ext4))) in ours.iter().zip(&ext4).enumerate() {
        // Both may write back early, and ext4 can extend a file with zeros.
        assert!(versions.0.contains(ours), "seed {seed}");
        assert!(versions.allow(&ext4[..versions.0[0].len()]), "seed {seed}");
        let rest = ext4.strip_prefix(&ours[..]);
        equal += u64::from(rest.is_some_and(|rest| rest.iter().all(|byte| *byte == 0)));
    }
    println!("{equal} of {FILES} files are the same as on ext4, apart from zeros at the end");
    assert!(
        ours.iter()
            .any(|(versions, contents)| versions.0.last() != Some(contents))
    );
}

#[test]
fn all_ways_to_sync_a_file_count() {
    let Some(disk) = Injector::start() else {
        return;
    };
    let write = "cd data
        echo kept | dd of=dsync oflag=dsync
        echo old >replaced; echo kept >new; mv new replaced; sync .
        echo kept >appended; echo 1234 >mapped; sync appended mapped; echo lost >>appended
        python3 -c 'import mmap, os
m = mmap.mmap(os.open(\"mapped\", os.O_RDWR), 0); m[:4] = b\"kept\"; m.flush(); m[:4] = b\"lost\"'";
    disk.run(write);
    disk.ask(&["cut-power", "lost", "1"]);
    let read = disk.run("cd data; echo more >>appended; cat dsync replaced mapped appended");
    assert_eq!(read, "kept\nkept\nkept\nkept\nmore");
}

#[test]
fn a_strict_power_cut_keeps_only_the_names_in_synced_folders() {
    let Some(disk) = Injector::start() else {
        return;
    };
    let write = "cd data
        echo 1 >removed; echo 2 >replaced; sync removed replaced .
        rm removed; echo 3 >new; sync new; mv new replaced; ln replaced link
        mkdir folder; echo 4 >folder/file; sync folder/file folder";
    disk.run(write);
    let answer = disk.ask(&["cut-power", "lost", "1", "posix"]);
    let data = disk.path("");
    let data = data.to_str().unwrap().trim_end_matches('/');
    let undone = format!(
        "note undone: the removal of {data}/removed, the creation of {data}/new, \
         the rename of {data}/new to replaced, the creation of {data}/link, and 1 more"
    );
    assert_eq!(answer.lines().last(), Some(&*undone));
    let read = disk.run("cd data; test ! -e folder; ls; cat removed replaced");
    assert_eq!(read, "removed\nreplaced\n1\n2");
}

#[test]
fn a_move_is_durable_once_either_folder_is_synced() {
    for (synced, expected) in [("from", "new"), ("to", "new"), (".", "old")] {
        let Some(disk) = Injector::start() else {
            return;
        };
        disk.run(&format!(
            "cd data; mkdir from to; echo old >to/file; sync . to to/file
            echo new >from/file; sync from/file; mv from/file to; sync {synced}; rm to/file"
        ));
        disk.ask(&["cut-power", "lost", "1", "posix"]);
        assert_eq!(disk.run("ls data/from; cat data/to/file"), expected);
    }
}

#[test]
fn a_sync_of_another_file_keeps_the_size_of_a_log_but_not_its_data() {
    let Some(disk) = Injector::start() else {
        return;
    };
    let write = "cd data; for name in allocated resized emptied synced; do echo old >$name; done; sync *
        python3 -c 'from os import *
allocated, resized, emptied, synced = files = [open(it, O_RDWR) for it in \"allocated resized emptied synced\".split()]
posix_fallocate(allocated, 0, 8); ftruncate(resized, 8); ftruncate(emptied, 0); posix_fallocate(synced, 0, 8)
for file in files: pwrite(file, b\"new!\", 4)
fsync(synced); kill(getpid(), 9)' || :";
    disk.run(write);
    disk.ask(&["cut-power", "lost", "1", "keep-names"]);
    let read = ["allocated", "resized", "emptied", "synced"]
        .map(|it| fs::read_to_string(disk.path(it)).unwrap());
    assert_eq!(read, ["old\n\0\0\0\0", "old\n\0\0\0\0", "", "old\nnew!"]);
}

#[test]
fn writes_to_allocated_space_can_be_torn() {
    let Some(disk) = Injector::start() else {
        return;
    };
    disk.run("fallocate -l 1M data/log; yes | head -c 1M | dd of=data/log bs=64k conv=notrunc");
    disk.ask(&["cut-power", "torn", "1", "keep-names"]);
    let log = fs::read(disk.path("log")).unwrap();
    let kept = log.iter().position(|it| *it == 0).expect("a part is lost");
    assert!(kept > 0 && kept % 512 == 0, "{kept}");
    assert!(log[kept..] == vec![0; (1 << 20) - kept]);
}
