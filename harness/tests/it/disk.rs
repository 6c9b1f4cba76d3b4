//! Tests short runs with disk faults on real processes, and checks that nothing is left afterwards.

use crate::command::{Left, Place, side_by_side};
use crate::skip::{has_disks, has_root, say};
use crate::wait::comes_true;
use mechanisms::disk::namespace::IdMaps;
use nix::mount::{MsFlags, mount};
use serde_json::{Value, json};
use std::path::Path;
use std::process::{Command, Stdio};

/// Returns an entry of a schedule: a fault of 500 ms that begins after `at` milliseconds.
fn entry(id: u64, class: &str, at: u64, target: &str, how: Value) -> Value {
    json!({ "id": id, "fault": class, "trigger": { "at": { "ms": at } }, "duration_ms": 500,
        "target": target, "how": how, "seed": id })
}

fn schedule(entries: &[Value]) -> String {
    json!({ "entries": entries }).to_string()
}

/// Repeats a fault on the reference cluster until it has had an effect. Returns the receipts of those that had one.
fn survive(place: &Place, keys: &str) -> Vec<Value> {
    place.file("my.toml", format!("entry = [{{ on = 'healthy', for = '500ms', {keys} }}]"));
    // A bit flip needs full log segments, which a snapshot would remove.
    place.valid("run --nodes 3 --snapshot-every 100000 --min-time 1s --seed 5 --schedule my.toml");
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
    assert!(!mounts.contains(place.directory.path().to_str().unwrap()), "{mounts}");
    let text = place.read("results/latest/faults.jsonl");
    let receipts = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let effective = Vec::from_iter(receipts.filter(|receipt| receipt["effective"] == true));
    assert!(!effective.is_empty(), "{text}");
    effective
}

#[test]
fn a_cluster_that_loses_power_and_syncs_loses_nothing() {
    if !has_disks() {
        return;
    }
    let place = Place::new();
    // A power loss by the clock may find nothing to lose.
    let keys = "fault = 'power-loss', target = 'all', moment = 'during write wal-*', within = '500ms', how.torn = 'subset'";
    for loss in survive(&place, keys) {
        assert!(loss["evidence"]["files"].to_string().contains("wal-"), "{loss}");
        for told in loss["evidence"]["lost"].as_array().unwrap() {
            let answer = &told["answer"];
            assert!(
                answer["digest"].is_u64() && answer["digest"] == answer["read_back"],
                "{answer}"
            );
        }
    }

    survive(&place, "fault = 'bit-flip', target = 'n2', after = '500ms'");
    survive(&place, "fault = 'disk-error'");
    let verdict = place.latest("verdict.json");
    let crashes = verdict["checks"].as_array().unwrap().iter().find(|c| c["name"] == "crashes");
    let permitted = &crashes.unwrap()["permitted"];
    // A node may stop by itself after a failed sync.
    assert!(permitted.as_array().is_some_and(|exits| !exits.is_empty()), "{crashes:?}");
}

/// The files of the old node are on a disk that only the supervisor and the nodes can see, and must be removed there.
#[test]
fn a_node_is_replaced_on_a_disk_of_ours_and_finds_nothing_of_its_predecessor() {
    if !has_disks() {
        return;
    }
    let place = Place::new();
    let entries = [
        entry(1, "disk-slow", 500, "one", json!({ "ms": 20 })),
        entry(2, "membership", 1500, "follower", Value::Null),
    ];
    place.file("schedule.json", schedule(&entries));
    place.valid("run --nodes 3 --rate 200 --min-time 1s --seed 5 --schedule schedule.json");

    let receipts = place.read("results/latest/faults.jsonl");
    let last: Value = serde_json::from_str(receipts.lines().last().unwrap()).unwrap();
    assert_eq!(
        (&last["fault"], &last["effective"]),
        (&json!("membership"), &json!(true)),
        "{last}"
    );
}

#[test]
fn a_harness_that_is_killed_leaves_no_disk() {
    if !has_disks() {
        return;
    }
    let place = Place::new();
    let mut hang = entry(1, "disk-hang", 200, "one", Value::Null);
    // The disk must still hang when the harness is killed.
    hang["duration_ms"] = json!(200_000);
    place.file("schedule.json", schedule(&[hang]));

    let mut harness = Command::new(env!("CARGO_BIN_EXE_harness"))
        .args("run --nodes 3 --time 5m --seed 5 --schedule schedule.json --quiet".split(' '))
        .current_dir(place.directory.path())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();

    let results = place.directory.path().join("results/latest");
    // Wait until a disk hangs, so that a node is blocked on its disk when the harness is killed.
    let start = |text: String| text.contains("\"phase\":\"start\"");
    assert!(comes_true(|| std::fs::read_to_string(results.join("history.jsonl")).is_ok_and(start)));

    let record = std::fs::read(results.join("deployment.json")).unwrap();
    let record: Value = serde_json::from_slice(&record).unwrap();
    let supervisor = record["guardian_pid"].as_u64().unwrap();
    let root = place.directory.path().display().to_string();
    let mounts = std::fs::read_to_string(format!("/proc/{supervisor}/mounts")).unwrap();
    // Each of three nodes has a mount.
    assert_eq!(mounts.lines().filter(|line| line.contains(&root)).count(), 3, "{mounts}");
    assert!(who_sees(&root) >= 5, "supervisor, disks and nodes");

    harness.kill().unwrap();
    harness.wait().unwrap();
    assert!(comes_true(
        || who_sees(&root) == 0 && !Path::new(&format!("/proc/{supervisor}")).exists()
    ));
}

/// Returns how many processes have a mount below `folder`.
fn who_sees(folder: &str) -> usize {
    let processes = std::fs::read_dir("/proc").unwrap().flatten();
    let mounts = processes.map(|entry| std::fs::read_to_string(entry.path().join("mounts")));
    mounts.filter(|text| text.as_ref().is_ok_and(|text| text.contains(folder))).count()
}

#[test]
fn without_fuse_a_named_fault_is_refused_and_all_faults_warn() {
    if !has_root("the test hides /dev/fuse") || !has_disks() {
        return;
    }
    // In a mount namespace of this thread, `/dev/null` takes the place of `/dev/fuse`.
    let refused = std::thread::spawn(|| {
        IdMaps::new().enter().unwrap();
        let from = Some("/dev/null");
        let none = None::<&str>;
        mount(from, "/dev/fuse", none, MsFlags::MS_BIND, none).unwrap();
        ["disk-slow --time 5s", "all --time 3s --nodes 3 --rate 50 --json"]
            .map(|faults| Place::new().harness(&format!("run --faults {faults}")))
    });
    let [left, all] = refused.join().unwrap();
    assert_eq!(left.code, 254, "{left:?}");
    assert!(left.stderr.contains("FUSE cannot be mounted here"), "{left:?}");
    assert!(left.stderr.contains("/dev/fuse"), "{left:?}");
    assert!(all.stdout.contains("cannot be tested: FUSE cannot be mounted here"), "{all:?}");
}

/// Root gives an ordinary user a `/dev/fuse` that it may open, in a mount namespace of this test. The nodes of the store have
/// network namespaces, and those of the reference cluster have none.
#[test]
fn an_ordinary_user_gets_disk_faults() {
    use nix::sys::stat::{Mode, SFlag, makedev, mknod};
    use std::os::unix::{fs::PermissionsExt, process::CommandExt};
    if !has_root("the test creates a device") || !has_disks() {
        return;
    }
    if !std::fs::read_to_string("/proc/self/uid_map").unwrap().contains("4294967295") {
        return say("skipped: the root of a user namespace cannot create devices");
    }

    let run = std::thread::spawn(|| {
        IdMaps::new().enter().unwrap();
        let place = Place::new();
        let none = None::<&str>;
        let here = place.directory.path();
        let open = std::fs::Permissions::from_mode(0o777);
        mount(Some("tmpfs"), here, Some("tmpfs"), MsFlags::empty(), Some("mode=777")).unwrap();
        // 10 and 229 are the device numbers of `/dev/fuse`.
        mknod(&here.join("fuse"), SFlag::S_IFCHR, Mode::empty(), makedev(10, 229)).unwrap();
        std::fs::set_permissions(here.join("fuse"), open).unwrap();
        mount(Some(&here.join("fuse")), "/dev/fuse", none, MsFlags::MS_BIND, none).unwrap();

        // Another process copies, because a thread that forks meanwhile would keep the file open for writing.
        Command::new("cp").arg(env!("CARGO_BIN_EXE_harness")).arg(here).status().unwrap();
        write_store(&place, SYNCFS);
        let mut command = Command::new(here.join("harness"));
        command.args(STORE_RUN.split(' ')).env("PATH", "/usr/bin:/bin");
        // 65534 is the user `nobody`.
        command.current_dir(here).uid(65_534).gid(65_534);

        let mut unshare = Command::new("unshare");
        unshare.args(["--map-root-user", "--mount", "true"]).uid(65_534).gid(65_534);
        if unshare.current_dir(here).output().unwrap().status.success() {
            place.valid_by("results", || Left::of(command.output().unwrap()));
            let mut reference = Command::new(here.join("harness"));
            reference
                .args("run --nodes 3 --rate 200 --min-time 1s --schedule slow.json".split(' '));
            reference.current_dir(here).uid(65_534).gid(65_534);
            place.file(
                "slow.json",
                schedule(&[entry(1, "disk-slow", 200, "one", json!({"ms": 5}))]),
            );
            place.valid_by("results", || Left::of(reference.output().unwrap()));
        } else {
            say("skipped: an ordinary user has no user namespaces here");
        }
        nix::mount::umount2(here, nix::mount::MntFlags::MNT_DETACH).unwrap();
    });
    run.join().unwrap();
}

/// With many keys, some lost value is read before it is overwritten.
const STORE_RUN: &str = "run --system tiny.toml --nodes 3 --clients 6 --keys 100+ --rate 200 --min-time 1s --seed 5 --schedule loss.toml";
const SYNCFS: &str = "__import__('ctypes').CDLL(None).syncfs(log.fileno())";

/// Writes the files of [`STORE_RUN`], for a store that makes this call before it acknowledges a write.
fn write_store(place: &Place, sync: &str) {
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/systems");
    let example = |name: &str| std::fs::read_to_string(examples.join(name)).unwrap();
    place.file("tiny.toml", example("tiny.toml") + "durable = true\n");
    place.file("tiny_client.py", example("tiny_client.py"));
    place.file("tiny_node.py", example("tiny_node.py").replace("os.fsync(log.fileno())", sync));
    // At this moment, even a store that syncs has something to lose.
    let loss = "entry = [{ on = 'healthy', after = '500ms', fault = 'power-loss', target = 'all', for = '100ms', \
                moment = 'after write log', within = '500ms', how.torn = 'nothing' }]";
    place.file("loss.toml", loss);
}

/// The two stores differ only in one call, and both get a power loss of all nodes.
#[test]
fn a_durable_store_is_accused_only_if_it_does_not_sync() {
    if !has_disks() {
        return;
    }
    side_by_side([("os.fsync(log.fileno())", false), ("pass", true)], |(sync, is_lossy)| {
        let place = Place::new();
        write_store(&place, sync);
        // Until the loss is judged, no power loss counts as a test of a store without syncs, and the run goes on.
        let until_failure = format!("{STORE_RUN} --fail-fast");
        let left = if is_lossy { place.harness(&until_failure) } else { place.valid(STORE_RUN) };
        assert_eq!(left.code == 1, is_lossy, "{} {}", left.stdout, left.stderr);
        let verdict = place.read("results/latest/verdict.json");
        assert!(verdict.contains(r#""durability": "power-loss""#), "{verdict}");
        assert_eq!(verdict.contains("n1 wrote data but made no sync"), is_lossy, "{verdict}");
        assert!(!verdict.contains("no operation succeeded during a fault"), "{verdict}");
    });
}

/// Both stores append to a file beside their data, but only one reads it when it starts.
#[test]
fn a_file_outside_the_disk_is_noted_if_it_is_read_after_a_power_loss() {
    const APPEND: &str = "os.fsync(log.fileno()); print(1, file=open(SIDE, 'a'), flush=True)";
    if !has_disks() {
        return;
    }
    side_by_side(
        [("'a')", false), ("'a+'); kept.seek(0); kept.read()", true)],
        |(opening, is_data)| {
            let place = Place::new();
            write_store(&place, APPEND);
            let start = format!(
                "import os\nSIDE = os.environ['HARNESS_DATA'] + '-side'\nkept = open(SIDE, {opening}\n"
            );
            place.file("tiny_node.py", start + &place.read("tiny_node.py"));
            let left = place.harness(STORE_RUN);
            let verdict = place.read("results/latest/verdict.json");
            assert_eq!(verdict.contains("nodes/n1/data-side outside"), is_data, "{left:?}");
        },
    );
}

/// The command of the fault leaves a file, and the store then stops unless it can allocate 2 GiB.
#[test]
fn an_own_fault_reaches_the_disk_and_no_node_is_blamed_for_its_size() {
    const GROW: &str = "os.path.exists(path + '.grow') and os.system(f'fallocate -l 2G {path}.grow') and os._exit(1)";
    const FAULT: &str = "faults.grow = { loses_node = false, inject = 'cd $HARNESS_DATA && cp log log.grow && sync -f .', \
                         evidence = 'test -e $HARNESS_DATA/log.grow' }";
    const SCHEDULE: &str = "entry = [{ at = '0s', fault = 'disk-slow', target = 'n1', for = '50ms', how.ms = 1 }, \
                            { at = '500ms', fault = 'grow', target = 'n1', for = '50ms' }]";
    if !has_disks() {
        return;
    }
    let place = Place::new();
    write_store(&place, GROW);
    place.file("tiny.toml", place.read("tiny.toml") + FAULT);
    place.file("grow.toml", SCHEDULE);
    let left = place.harness("run --system tiny.toml --nodes 1 --clients 2 --rate 100 --min-time 1s --schedule grow.toml");
    // The node has ended only because the simulated disk is too small, so the verdict is unknown.
    assert_eq!(left.code, 2, "{} {}", left.stdout, left.stderr);
    let verdict = place.read("results/latest/verdict.json");
    assert!(verdict.contains("; but the simulated disk of n1 ran out of space"), "{verdict}");
}
