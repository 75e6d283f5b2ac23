//! A file of a stored run is lost, cut off or overwritten, and the run is checked again.

use std::fs;
use std::process::Command;

use super::{SYSTEM, check_cases, judge, run};
use crate::support::{Folder, Lab, Run};

#[test]
fn no_damaged_file_turns_a_verdict() {
    let Some(lab) = Lab::up("stored", 3) else {
        return;
    };
    lab.folder.write("system.yaml", SYSTEM);
    let mut cases = Vec::new();
    for is_sound in [true, false] {
        run(&lab, is_sound).exits(i32::from(!is_sound));
        let original = fs::canonicalize(lab.folder.join("store/latest")).unwrap();
        let mut find = Command::new("find");
        let files = find
            .arg(&original)
            .args(["-type", "f", "-size", "-2000k", "-printf", "%P\n"]);
        for file in files.exits(0).stdout.lines() {
            for how in ["lost", "empty", "cut off", "nonsense"] {
                let case = (original.clone(), file.to_owned(), how, is_sound);
                cases.push((format!("{file} is {how} (sound: {is_sound})"), case));
            }
        }
    }
    cases.sort();
    check_cases(cases, 20, |(original, file, how, is_sound)| {
        let folder = Folder::new();
        Command::new("cp")
            .arg("-a")
            .args([original, folder.join("run")])
            .exits(0);
        let path = folder.join("run").join(&file);
        let content = fs::read(&path).unwrap();
        let lines: Vec<&[u8]> = content.split_inclusive(|byte| *byte == b'\n').collect();
        fs::remove_file(&path).unwrap();
        match how {
            "empty" => fs::write(&path, "").unwrap(),
            "cut off" => fs::write(&path, lines[..lines.len() / 20].concat()).unwrap(),
            "nonsense" => fs::write(&path, "saboteur\n").unwrap(),
            _ => {}
        }
        let name = match (path.file_stem().unwrap().to_str().unwrap(), how) {
            // A harness that is killed leaves the same files.
            ("results", "lost") => "INTERRUPTED",
            (name, _) => name,
        };
        judge(&folder.ordeal("recheck ./run").attempt(), is_sound, &[name])
    });
}
