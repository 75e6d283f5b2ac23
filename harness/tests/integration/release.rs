//! Packs the programs of this build into a release, and uses it as dpkg, GitHub and GitLab would.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};

use serde_json::{Value, json};

use crate::support::{Folder, Lab, Run, assert_contains, built, install, read, repository};

const RELEASE: &str = concat!(
    "owner/ordeal/releases/download/v",
    env!("CARGO_PKG_VERSION")
);

const PACK: &str = r#"
    mkdir programs
    for program in $(find "$BUILT" -maxdepth 1 -type f -executable -name '*ordeal*' -printf '%f\n'); do
        strip -o "programs/$program" "$BUILT/$program"
    done
    DPKG_DEB_COMPRESSOR_TYPE=none "$REPOSITORY/.ci/pack" programs "$RELEASE"
    cd "$RELEASE" && sha256sum --check SHA256SUMS
"#;

/// Uses an empty root folder. `.ci/try-package` does the same on a whole Debian.
const INSTALL_AND_REMOVE: &str = r#"
    apt-get install --simulate --no-install-recommends ./"$RELEASE"/*.deb
    mkdir -p root/var/lib/dpkg
    dpkg() { command dpkg --root="$PWD/root" --log=/dev/null --force-depends "$@"; }
    dpkg --install "$RELEASE"/ordeal_*.deb
    zgrep -q playbook root/usr/share/man/man1/ordeal-run.1.gz
    source root/usr/share/bash-completion/completions/ordeal
    complete -p ordeal
    root/usr/bin/ordeal demo broken 2>&1 | grep ordeal-canaries
    dpkg --install "$RELEASE"/ordeal-canaries_*.deb
    root/usr/bin/ordeal-node-bugs --version
    dpkg --purge ordeal ordeal-canaries
    test ! -e root/usr
"#;

/// A user's repository with a server and a short test of it.
const CHECK_OUT: &str = r"
    programs/ordeal new system db
    cat >test.yaml <<END
name: short
system: {use: db.yaml}
nodes: 1
time: {before: 2s, during: 0s, after: 0s}
workloads: [{kind: register, clients: 1, keys: 1, mix: {read: 1, write: 1}}]
END
";

#[test]
fn a_release_works_with_dpkg_github_and_gitlab() {
    let Some(lab) = Lab::of_root("release", 1) else {
        return;
    };
    for tool in ["curl", "jq", "python3"] {
        install(tool, tool);
    }
    let folder = lab.folder.path();
    let check = |script: &str| shell(folder, script).exits(0);
    check(PACK);
    check(INSTALL_AND_REMOVE);
    check(CHECK_OUT);
    let (api, comments) = serve_comments();

    github_step(folder, &lab, &api, "").exits(0);
    check(
        "grep -x verdict=valid output && grep short summary && ls ordeal-report/runs/*/report.html",
    );
    let (request, text) = comments.try_recv().expect("a comment");
    assert_eq!(request, "POST /repos/user/db/issues/7/comments");
    assert_contains(&text, &["Ordeal: valid"]);

    // The next commit loses all writes. The store still has the first run, as with a cache.
    check(r"sed -i '/values\[self.path\] = value/d' db-server");
    gitlab_job(folder, &lab, &api).exits(1);
    check("test -f ordeal-report/runs/*/junit.xml && test -f ordeal-report/site/index.html");
    let (request, text) = comments.try_recv().expect("a comment");
    assert_eq!(request, "PUT /projects/3/merge_requests/7/notes/42");
    assert_contains(&text, &["Ordeal: invalid"]);

    // A hunt fails the job until its finding is known.
    check(
        "echo 'faults: [{pause: one, at: 0s, for: 100ms}]' | sed 's/before: [0-9a-z]*/before: 0s/; s/during: 0s/during: 1s/' test.yaml - >hunt.yaml",
    );
    let hunt = format!(
        "hunt.yaml --for 15s --fail-fast --labs 1 --on {}",
        lab.selector()
    );
    github_step(folder, &lab, &api, &hunt).exits(1);
    check(
        r"grep -F '(new)' summary && ls ordeal-report/runs/*/report.html
        for id in $(grep -o 'F[0-9a-f]* (new)' summary | cut -c -9); do programs/ordeal findings known $id --store ordeal-store; done",
    );
    github_step(folder, &lab, &api, &hunt).exits(0);
    check("grep -F '(known)' summary");

    // A damaged download is not used, and earlier runs are not reported in its place.
    check(r#"truncate --size +1 "$RELEASE"/*.tar.gz"#);
    github_step(folder, &lab, &api, "").exits(3);
    check("grep -x verdict=error output && rmdir ordeal-report/runs");
}

fn shell(folder: &Path, script: &str) -> Command {
    let mut command = Command::new("bash");
    command
        .args(["-ec", script])
        .current_dir(folder)
        .env_clear();
    command
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .env("HOME", folder)
        .env("BUILT", built(""));
    command.env("REPOSITORY", repository("."));
    command.env("RELEASE", RELEASE);
    command
}

fn read_yaml(file: &str) -> Value {
    let text = read(&repository(file));
    ordeal_yaml::parse(&text).expect("YAML")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

/// The step of the action in a pull request, with its expressions evaluated.
fn github_step(folder: &Path, lab: &Lab, api: &str, hunt: &str) -> Command {
    let action = read_yaml(".github/actions/ordeal/action.yml");
    let context = json!({
        "inputs": {
            "playbook": "test.yaml",
            "arguments": format!("--seed 1\n--on {}", lab.selector()),
            "hunt": hunt,
            "version": action["inputs"]["version"]["default"],
            "name": action["inputs"]["name"]["default"],
            "token": "secret",
        },
        "github": {
            "server_url": format!("file://{}", folder.display()),
            "action_repository": "owner/ordeal",
        },
    });
    let evaluate = |part: &str| match part.split_once(" }}") {
        Some((name, rest)) => {
            text(name.split('.').fold(&context, |it, key| &it[key])).to_owned() + rest
        }
        None => part.to_owned(),
    };
    let step = &action["runs"]["steps"][0];
    let mut command = shell(folder, text(&step["run"]));
    for (name, value) in step["env"].as_object().expect("a map") {
        command.env(
            name,
            text(value).split("${{ ").map(evaluate).collect::<String>(),
        );
    }
    command.env("GITHUB_ACTION_PATH", repository(".github/actions/ordeal"));
    command.envs([
        ("GITHUB_API_URL", api),
        ("GITHUB_REPOSITORY", "user/db"),
        ("GITHUB_REF", "refs/pull/7/merge"),
        ("GITHUB_OUTPUT", "output"),
        ("GITHUB_STEP_SUMMARY", "summary"),
    ]);
    command
}

/// The script of the template in a merge request.
fn gitlab_job(folder: &Path, lab: &Lab, api: &str) -> Command {
    let template = read_yaml(".gitlab/ordeal.yml");
    let lines = template[".ordeal"]["script"].as_array().expect("a list");
    let lines: Vec<&str> = lines.iter().map(text).collect();
    let mut command = shell(folder, &lines.join("\n"));
    command.envs([
        ("ORDEAL_PLAYBOOK", "test.yaml"),
        (
            "ORDEAL_ARGUMENTS",
            &format!("--seed 1 --on {}", lab.selector()),
        ),
        (
            "ORDEAL_RELEASE",
            &format!("file://{}/{RELEASE}", folder.display()),
        ),
        ("ORDEAL_TOKEN", "secret"),
        ("CI_API_V4_URL", api),
        ("CI_JOB_NAME", "consistency"),
        ("CI_MERGE_REQUEST_PROJECT_ID", "3"),
        ("CI_MERGE_REQUEST_IID", "7"),
    ]);
    command
}

/// Stands in for the services' APIs, where the job `consistency` has commented before. Returns the URL,
/// and the method, path and text of each comment that is written.
fn serve_comments() -> (String, Receiver<(String, String)>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("it is bound"));
    let (written, comments) = channel();
    let earlier = json!([{"id": 42, "body": "<!-- ordeal: consistency -->\nold"}]);
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let lines = reader.by_ref().lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            assert!(head.contains(&"Authorization: Bearer secret".into()));
            if let Some(length) = head
                .iter()
                .find_map(|it| it.strip_prefix("Content-Length: "))
            {
                let body = reader.take(length.parse().expect("a number"));
                let body: Value = serde_json::from_reader(body).expect("JSON");
                let comment = (head[0].replace(" HTTP/1.1", ""), text(&body["body"]).into());
                written.send(comment).expect("the test is running");
            }
            write!(&stream, "HTTP/1.0 200 OK\r\n\r\n{earlier}").expect("curl listens");
        }
    });
    (url, comments)
}

#[test]
fn an_artifact_lacks_the_files_that_have_secrets() {
    let folder = Folder::new();
    for run in ["plain", "secret"] {
        let write = |name: &str, text: &str| {
            folder.write(&format!("ordeal-store/{run}/{name}"), text);
        };
        let unmasked = Vec::from_iter((run == "secret").then_some("systems/log in.sh"));
        write(
            "setup.json",
            &format!("{:#}", json!({"nodes": 1, "unmasked": unmasked})),
        );
        write("run.json", if run == "secret" { "********" } else { "" });
        write("systems/log in.sh", "");
        write("systems/key", "-----BEGIN EC PRIVATE KEY-----\n");
        write("data/n1.tar.gz", "");
    }
    let script = r#"eval "$(sed -n '/^publish()/,/^}/p' "$0")"; mkdir -p ordeal-report/runs
        publish ordeal-store/plain; publish ordeal-store/secret
        find ordeal-report/runs -type f ! -name '*.json' -printf '%P\n' | sort"#;
    let published = Command::new("bash")
        .args(["-c", script])
        .arg(repository(".github/actions/ordeal/run"))
        .current_dir(folder.path())
        .exits(0);
    assert_eq!(
        published.stdout,
        "plain/data/n1.tar.gz\nplain/systems/log in.sh\n"
    );
}

#[test]
fn the_node_that_ships_refuses_known_bugs() {
    let mut node = Command::new(built("ordeal-node"));
    node.args(["serve", "--id", "1", "--data", "/dev/null/data"]);
    node.args(["--http", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--join"]);
    let refused = node.args(["--bug", "stale-reads"]).exits(2);
    assert_contains(&refused.stderr, &["--bug"]);
}
