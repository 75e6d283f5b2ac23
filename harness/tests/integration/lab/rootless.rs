//! An ordinary user runs labs. The user exists only in a mount namespace with its own `/etc` files.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::support::{Output, Run, assert_contains, built, has_root, install};

/// Runs the script `$2` as the user `tester`, whose line in `/etc/subuid` is `$1`.
const AS_USER: &str = r#"
set -e
{ cat /etc/passwd; echo "tester:x:54321:54321::$PWD/own:/bin/sh"; } >passwd
echo "$1" >ranges
chmod 644 passwd ranges
mount --bind passwd /etc/passwd
mount --bind ranges /etc/subuid
mount --bind ranges /etc/subgid
install -d -m 1777 tmp && mount --bind tmp /var/tmp
install -d -o 54321 own && cd own
setpriv --reuid 54321 --regid 54321 --clear-groups --reset-env \
    env "PATH=$OLDPWD:/usr/bin:/bin" sh -exc "$2" 2>&1
"#;

/// Runs a script as the user. All its processes end with it.
fn as_user(range: &str, script: &str) -> Output {
    let folder = tempfile::tempdir_in("/tmp").expect("a folder");
    fs::set_permissions(folder.path(), Permissions::from_mode(0o755)).expect("it is ours");
    for name in ["ordeal", "ordeal-node", "ordeal-injector"] {
        let program = built(name);
        fs::copy(program, folder.path().join(name)).expect("the workspace is built");
    }
    Command::new("unshare")
        .args(["--pid", "--kill-child", "--mount-proc"])
        .args(["sh", "-c", AS_USER, "sh", range, script])
        .current_dir(folder.path())
        .attempt()
}

#[test]
fn a_user_with_subordinate_ids_runs_faults_and_leaves_nothing_behind() {
    if !has_root() {
        return;
    }
    install("uidmap", "newuidmap");
    install("git", "git");
    let script = r#"
        cat >test.yaml <<END
name: rootless
system: {use: raft-node}
nodes: 3
time: {before: 1s, during: 4s, after: 2s}
workloads: [{kind: register, clients: 3, rate: 50/s}]
faults_at_once: 2
faults: [{partition: one, at: 0s, for: 1s}, {kill: one, at: 0s, for: 1s}]
END
        ordeal doctor
        ordeal lab up --name other --nodes 1
        # On a terminal, where the progress bar has a thread.
        script --quiet --return --command 'ordeal run test.yaml' /dev/null
        test -O store/latest/report.html
        # A bisection gets as far as its first build, which also has a thread.
        git init -q
        for it in good bad; do git -c user.name=t -c user.email=t commit --allow-empty -m $it; done
        ordeal bisect test.yaml --good HEAD~ -- false >bisection 2>&1 || cat bisection
        grep '`false` failed for' bisection
        ordeal lab exec --name other n1 -- install -d -o nobody -m 700 /var/lib/private/data
        ordeal heal --on lab:other
        ordeal lab down --name other
        ordeal lab up --disk 64 2>&1 | grep 'requires root'
        test -z "$(find /var/tmp -name n1)$(pgrep -x -r S sshd)"
    "#;
    as_user("tester:900000:65536", script).exits(0);
}

#[test]
fn a_user_without_subordinate_ids_is_told_what_to_do() {
    if !has_root() {
        return;
    }
    let output = as_user("", "ordeal run quickstart").exits(3).text();
    assert_contains(&output, &["sudo", "usermod"]);
}
