//! Computes the digest of the sources, by which the harness recognises its own agent on a host.

use std::fs;
use std::path::Path;

fn main() {
    // FNV-1a. Unlike the hasher of the standard library, it is the same with every compiler.
    let mut digest = 0xcbf2_9ce4_8422_2325_u64;
    let mut add = |bytes: &[u8]| {
        digest = bytes.iter().fold(digest, |sum, byte| {
            (sum ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3)
        });
    };
    // A published crate does not contain the other one.
    for folder in ["src", "sys/src"]
        .map(Path::new)
        .into_iter()
        .filter(|it| it.exists())
    {
        println!("cargo::rerun-if-changed={}", folder.display());
        read_all(folder, &mut add);
    }
    println!(
        "cargo::rustc-env=ORDEAL_AGENT_BUILD={}-{digest:016x}",
        env!("CARGO_PKG_VERSION")
    );
}

fn read_all(path: &Path, add: &mut dyn FnMut(&[u8])) {
    if let Ok(entries) = fs::read_dir(path) {
        let mut paths: Vec<_> = entries.flatten().map(|it| it.path()).collect();
        paths.sort();
        for path in paths {
            read_all(&path, add);
        }
    } else if path.extension().is_some_and(|it| it == "rs") {
        add(&fs::read(path).expect("the sources can be read"));
    }
}
