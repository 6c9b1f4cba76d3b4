//! Tests systems that are described in a file: the examples, the example in the documentation, and short real runs.

use crate::command::{Place, find_check, processes_of, side_by_side};
use crate::skip::{has_namespaces, has_program};
use crate::wait::comes_true;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().into()
}

/// Returns a directory with a copy of the examples. Its path identifies their processes. If the smallest example cannot
/// run, prints why and returns `None`.
pub(crate) fn place_to_run() -> Option<Place> {
    (has_program("python3") && has_namespaces()).then(with_examples)
}

fn with_examples() -> Place {
    let place = Place::new();
    for entry in fs::read_dir(root().join("examples/systems")).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        place.file(name, fs::read(&path).unwrap());
    }
    place
}

/// Returns the command lines of processes that mention the path of this directory.
pub(crate) fn left_behind(place: &Place) -> Vec<String> {
    processes_of(place.directory.path())
}

/// States a `sometimes` assertion that holds once the history meets a condition.
const AWAIT_WORK: &str = r#"import json, os, pathlib, threading, time
def state_work(holds):
    assertion = {"assert_type": "sometimes", "condition": holds, "message": "the test has enough work"}
    with open(os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"], "a") as file:
        print(json.dumps({"antithesis_assert": assertion}), file=file)
def await_work(history=pathlib.Path(__file__).parent / "results/latest/history.jsonl"):
    events = []
    def ok(*functions):
        return [(e.get("key"), e.get("value")) for e in events if e["type"] == "ok" and e["f"] in functions]
    while not (CONDITION):
        time.sleep(0.3)
        if history.exists():
            events = [json.loads(line) for line in history.read_bytes().split(b"\n")[1:-1]]
    state_work(True)
state_work(False)
threading.Thread(target=await_work, daemon=True).start()
"#;

/// Makes a run with `--min-time` go on until `condition` is true, which the program `node` evaluates in Python.
fn work_until(place: &Place, node: &str, condition: &str) {
    place.file(node, AWAIT_WORK.replace("CONDITION", condition) + &place.read(node));
}

/// Only n1 of the tiny store takes writes, so a long partition of n1 would leave a doubt about the failover.
fn claim_no_failover(place: &Place) {
    place.file("tiny.toml", format!("failover = 'none'\n{}", place.read("tiny.toml")));
}

#[test]
fn the_examples_can_be_read() {
    let place = Place::new();
    // Some examples name other files of the repository, so they are not copied.
    let files = fs::read_dir(root().join("examples/systems")).unwrap().map(|e| e.unwrap().path());
    let files: Vec<PathBuf> =
        files.filter(|path| path.extension().is_some_and(|end| end == "toml")).collect();
    assert!(files.len() >= 2, "{files:?}");
    for file in files {
        // The file is read before `--rate` is checked, so this shows that the file is valid without
        // starting a run.
        let mut command = format!("run --system {} --rate 0", file.display());
        let mut expected = "`--rate 0` is out of range";
        // The `.proto` files of etcd are not ours, so this example is read only up to its calls.
        if file.ends_with("etcd-grpc.toml") {
            command.push_str(" -- sources=/missing");
            expected = "cannot read /missing/";
        }
        let left = place.harness(&command);
        assert_eq!(left.code, 254);
        assert!(left.stderr.contains(expected), "{}", left.stderr);
    }
}

/// Without network namespaces, the system file decides whether its nodes can run.
#[test]
fn nodes_share_a_network_if_their_file_says_that_they_can() {
    if !has_program("python3") {
        return;
    }
    let place = with_examples();
    claim_no_failover(&place);
    let words =
        "run --system tiny.toml --nodes 3 --faults partition --min-time 2s --rate 100 --seed 3 -q";
    let left = place.valid_by("results", || place.harness_without_namespaces(words));
    assert!(left.stderr.contains("not confined"), "{}", left.stderr);
    assert!(left_behind(&place).is_empty(), "{:?}", left_behind(&place));
    let verdict = place.latest("verdict.json");
    assert_eq!(find_check(&verdict, "linearizable")["verdict"], "valid", "{verdict:#}");

    let unshared = place.read("tiny.toml").replace("shared_network = true", "");
    place.file("unshared.toml", unshared);
    let left = place.harness_without_namespaces("run --system unshared.toml --faults none");
    assert_eq!(left.code, 254, "{}", left.stderr);
    for part in [
        "the nodes of system `tiny` need network namespaces: ",
        "; nor can they share the network of this machine: the file of system `tiny` does not say `shared_network = true`",
    ] {
        assert!(left.stderr.contains(part), "{}", left.stderr);
    }
}

#[test]
fn a_file_that_cannot_be_used_is_told_with_its_line_and_where_to_look() {
    let place = with_examples();
    place.file("bad.toml", "name = \"bad\"\nabout = \"x\"\nstart = []\n");
    let left = place.harness("run --system bad.toml");
    assert_eq!(left.code, 254);
    for part in ["cannot use the system bad.toml: line ", "harness help system-file"] {
        assert!(left.stderr.contains(part), "{}", left.stderr);
    }

    let left = place.harness("run --system ./absent.toml");
    assert_eq!(left.code, 254);
    assert!(left.stderr.contains("No such file"), "{}", left.stderr);

    let left = place.harness("run --system tiny.toml --election 1s");
    assert_eq!(left.code, 254);
    assert!(
        left.stderr.contains("`--election`: system `tiny` does not take it"),
        "{}",
        left.stderr
    );
}

#[test]
fn the_page_shows_the_example_as_it_is() {
    let page = fs::read_to_string(root().join("docs/test/system-file.md")).unwrap();
    let block = page.split("```toml\n").nth(1).unwrap().split("```").next().unwrap();
    let file = fs::read_to_string(root().join("examples/systems/tiny.toml")).unwrap();
    assert!(block.lines().count() > 5 && file.contains(block), "tiny.toml is not as shown");
}

#[test]
fn a_file_alone_runs_transactions_on_a_single_server() {
    let Some(place) = place_to_run() else { return };
    place.valid("run --system sqlite.toml --consistency serializable --clients 3 --rate 60 --min-time 2s --seed 1 -- journal=wal");
    let verdict = place.latest("verdict.json");
    assert_eq!(find_check(&verdict, "isolation")["verdict"], "valid", "{verdict:#}");
    // The default faults have killed the server at least once.
    assert!(find_check(&verdict, "crashes")["by_fault"].as_u64() > Some(0), "{verdict:#}");
    assert!(place.read("results/latest/history.jsonl").contains(r#""consistency":"serializable""#));
}

#[test]
fn a_system_of_a_file_is_run_broken_and_judged() {
    let Some(place) = place_to_run() else { return };
    work_until(&place, "tiny_node.py", "len(ok('read', 'write', 'cas')) > 50");
    claim_no_failover(&place);
    place.valid(
        "run --system tiny.toml --nodes 3 --clients 4 --rate 60 --min-time 5s --seed 1 --faults partition,kill",
    );

    let verdict = place.latest("verdict.json");
    for name in ["linearizable", "crashes", "clients"] {
        assert_eq!(find_check(&verdict, name)["verdict"], "valid", "{verdict}");
    }
    let ok: u64 =
        verdict["counts"].as_object().unwrap().values().map(|f| f["ok"].as_u64().unwrap()).sum();
    assert!(ok > 50, "{verdict}");
    let receipts = place.read("results/latest/faults.jsonl");
    assert!(receipts.contains("\"effective\":true"), "{receipts}");

    assert_eq!(left_behind(&place), Vec::<String>::new());
    let plan = place.latest("plan.json");
    assert_eq!(plan["system"], "tiny.toml");

    // A replay uses the original file only if the current directory has none.
    // Each copy is broken in another line, so the error shows which one was read.
    let run = fs::canonicalize(place.directory.path().join("results/latest")).unwrap();
    place.file("tiny.toml", "nonsense");
    let elsewhere = Place::new();
    let again = elsewhere.harness(&format!("run --replay {}", run.display()));
    let file = place.directory.path().canonicalize().unwrap().join("tiny.toml");
    assert_eq!(again.code, 254);
    assert!(
        again.stderr.contains(&format!("the system {}: line 1", file.display())),
        "{}",
        again.stderr
    );

    elsewhere.file("tiny.toml", "\nnonsense");
    let again = elsewhere.harness(&format!("run --replay {}", run.display()));
    assert!(again.stderr.contains("the system tiny.toml: line 2"), "{}", again.stderr);

    // Judging the run does not need the file.
    fs::remove_file(place.directory.path().join("tiny.toml")).unwrap();
    let again = place.harness("check results/latest --json");
    let again: Value = serde_json::from_str(&again.stdout).unwrap();
    assert_eq!(find_check(&again, "clients"), find_check(&verdict, "clients"));
}

/// The probe of each node prints a digest that depends on the node.
#[test]
fn nodes_with_different_digests_have_diverged() {
    let Some(place) = place_to_run() else { return };
    let probe = r#"printf '{"role":"leader","term":1,"applied":7,"digest":"%s"}' $HARNESS_NODE"#;
    let tiny = place.read("tiny.toml");
    place
        .file("diverged.toml", tiny.replace("ports =", &format!("probe = '''{probe}'''\nports =")));
    let words =
        "run --system diverged.toml --nodes 2 --clients 4 --rate 60 --min-time 1s --faults none";
    let left = place.harness(words);
    assert_eq!(left.code, 1, "{} {}", left.stdout, left.stderr);
    let verdict = place.latest("verdict.json");
    let replicas = find_check(&verdict, "replicas");
    let message = "n2 has applied the same entries as n1 (up to index 7), but holds other data";
    assert_eq!(replicas["message"], message);
}

/// Returns how many operations of each function the clients invoked.
fn invoked(place: &Place) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for line in place.read("results/latest/history.jsonl").lines().skip(1) {
        let event: Value = serde_json::from_str(line).unwrap();
        if event["type"] == "invoke" && event["process"].is_u64() {
            *counts.entry(event["f"].as_str().unwrap().to_owned()).or_default() += 1;
        }
    }
    counts
}

#[test]
fn a_store_that_can_only_get_and_set_is_asked_for_nothing_else_and_is_valid() {
    let Some(place) = place_to_run() else { return };
    work_until(&place, "get_set_node.py", "len(ok('write')) > 20");
    let left = place.valid(
        "run --system get-set.toml --nodes 3 --clients 4 --rate 60 --min-time 5s --seed 1 --faults kill,pause",
    );
    let omitted = "Omitting cas: system `get-set` has no such operation";
    assert!(left.stderr.contains(omitted), "{}", left.stderr);

    let verdict = place.latest("verdict.json");
    for name in ["linearizable", "clients", "power"] {
        assert_eq!(find_check(&verdict, name)["verdict"], "valid", "{verdict:#}");
    }
    assert_eq!(find_check(&verdict, "power")["warnings"], Value::Null, "{verdict:#}");

    let invoked = invoked(&place);
    assert_eq!(invoked.keys().collect::<Vec<_>>(), ["read", "write"]);
    assert!(invoked["write"] > 20, "{invoked:?}");

    let plan = place.latest("plan.json");
    assert_eq!(plan["operations"], serde_json::json!(["read", "write"]));
    let header = place.read("results/latest/history.jsonl").lines().next().unwrap().to_owned();
    let header: Value = serde_json::from_str(&header).unwrap();
    assert_eq!(header["operations"], plan["operations"]);

    // Judging the run does not need the file.
    fs::remove_file(place.directory.path().join("get-set.toml")).unwrap();
    let again = place.harness("check results/latest --json");
    let again: Value = serde_json::from_str(&again.stdout).unwrap();
    assert_eq!(find_check(&again, "power"), find_check(&verdict, "power"));
}

/// The client notes each of its starts, leaves every fifth outcome unknown, and names n1 wherever it is pinned.
#[test]
fn a_client_that_allows_reuse_is_started_once_for_each_node_and_worker() {
    let Some(place) = place_to_run() else { return };
    work_until(&place, "tiny_node.py", "str(events).count('doubt') > 5");
    let start = r#"open(sys.argv[0] + ".starts", "a").write("x")
print('{"type":"ready","reuse":true}', flush=True)
connection = None
"#;
    let answer = r#"    answer["node"] = "n1"
    if operation["id"] % 5 == 0:
        answer.update(type="info", error="doubt")
    print(json.dumps(answer)"#;
    let client = place.read("tiny_client.py").replacen("connection = None\n", start, 1);
    place.file("tiny_client.py", client.replace("    print(json.dumps(answer)", answer));

    let left = place.harness(
        "run --system tiny.toml --nodes 2 --clients 4 --rate 60 --min-time 1s --timeout 20s --seed 1 --faults none",
    );
    assert_eq!(left.code, 0, "{} {}", left.stdout, left.stderr);
    assert!(place.read("results/latest/history.jsonl").matches("doubt").count() > 5);
    // On a busy machine, further processes may join the final reads.
    // Each start appends one byte, and each of the 4 clients starts at least once.
    let starts = place.read("tiny_client.py.starts").len();
    assert!((4..=8).contains(&starts), "{starts}");
    assert_eq!(left_behind(&place), Vec::<String>::new());
}

#[test]
fn clients_that_write_nonsense_are_found_and_nothing_wedges() {
    let Some(place) = place_to_run() else { return };
    // Some client must reach its fifth answer.
    work_until(&place, "tiny_node.py", "len(ok('read', 'write', 'cas')) > 40");
    let tiny = place.read("tiny.toml");
    let good = "client = [\"python3\", \"{here}/tiny_client.py\"]";
    let bad = "client = \"python3 -u $HARNESS_HERE/tiny_client.py | sed -u '5s/.*/oops/'\"";
    assert!(tiny.contains(good));
    place.file("bad.toml", tiny.replace(good, bad));

    let left = place.harness(
        "run --system bad.toml --nodes 3 --clients 3 --rate 60 --min-time 1s --timeout 20s --seed 1 --faults none",
    );
    // A broken client is no violation by the system, so the verdict is unknown.
    assert_eq!(left.code, 2, "{} {}", left.stdout, left.stderr);
    let verdict = place.latest("verdict.json");
    assert_eq!(find_check(&verdict, "linearizable")["verdict"], "valid");
    let clients = find_check(&verdict, "clients");
    assert_eq!(clients["verdict"], "unknown");
    assert!(clients["message"].as_str().unwrap().contains("it wrote `oops`, which is not JSON"));
    assert!(left.stdout.contains("it wrote `oops`"), "{}", left.stdout);

    let again = place.harness("check results/latest --json");
    let again: Value = serde_json::from_str(&again.stdout).unwrap();
    assert_eq!(find_check(&again, "clients"), clients);
    assert_eq!(left_behind(&place), Vec::<String>::new());
}

/// The first node passes a socket of its own network namespace to the second node, which keeps it. This connects the
/// nodes without the proxies. Then both run as normal nodes of the example.
const LEAKY: &str = r#"
import socket, sys, threading, time

own, first, file, here = sys.argv[1:]


def give():
    door = socket.socket(socket.AF_UNIX)
    door.bind(here + "/door")
    door.listen()
    while True:
        with door.accept()[0] as taker:
            try:
                with socket.create_connection((own, 7000)) as way:
                    socket.send_fds(taker, [b"here"], [way.fileno()])
            except OSError:
                pass  # not listening yet: asked again


def take():
    while True:
        try:
            with socket.socket(socket.AF_UNIX) as giver:
                giver.connect(here + "/door")
                if socket.recv_fds(giver, 4, 1)[1]:
                    return
        except OSError:
            pass
        time.sleep(0.01)


if own == first:
    threading.Thread(target=give, daemon=True).start()
elif own.endswith(".2"):
    take()
sys.argv = sys.argv[:4]
exec(open(here + "/tiny_node.py").read())
"#;

#[test]
fn nodes_that_reach_each_other_past_the_proxies_make_the_run_an_error_and_nothing_is_judged() {
    let Some(place) = place_to_run() else { return };
    let tiny = place.read("tiny.toml");
    let good =
        r#"start = ["python3", "{here}/tiny_node.py", "{address}", "{address:n1}", "{data}/log"]"#;
    let bad = r#"start = ["python3", "{here}/leaky_node.py", "{address}", "{address:n1}", "{data}/log", "{here}"]"#;
    assert!(tiny.contains(good));
    place.file("leaky.toml", tiny.replace(good, bad));
    place.file("leaky_node.py", LEAKY);

    let left = place.harness(
        "run --system leaky.toml --nodes 3 --clients 3 --rate 60 --min-time 1s --seed 1 --faults none",
    );
    assert_eq!(left.code, 255, "{} {}", left.stdout, left.stderr);
    // The error names both nodes, and the peer port of n1, to which the socket leads.
    for part in ["past the proxies", "n1 (process ", "n2 (process ", "10.77.0.1:7000", "hint: "] {
        assert!(left.stderr.contains(part), "{part}: {}", left.stderr);
    }
    let verdict = place.latest("verdict.json");
    assert_eq!(
        (&verdict["verdict"], &verdict["counts"]),
        (&"error".into(), &serde_json::json!({}))
    );

    // The run is never judged later either, even if its history contains a clear violation.
    // Here that is a read of 7, which no operation wrote.
    let history = place.read("results/latest/history.jsonl");
    let mut history = history.split_inclusive('\n').next().unwrap().to_owned();
    history.push_str(concat!(
        r#"{"index":0,"time":1,"process":0,"type":"invoke","f":"read","key":"k1","value":null}"#,
        "\n",
        r#"{"index":1,"time":2,"process":0,"type":"ok","f":"read","key":"k1","value":7}"#,
        "\n",
    ));
    place.file("results/latest/history.jsonl", &history);

    let again = place.harness("check results/latest");
    assert_eq!(again.code, 255, "{} {}", again.stdout, again.stderr);
    assert!(again.stdout.contains("past the proxies"), "{}", again.stdout);
    assert!(!again.stdout.contains("INVALID"), "{}", again.stdout);

    place.file("history.jsonl", history);
    assert_eq!(place.harness("check history.jsonl").code, 1, "by itself it is a violation");
    assert_eq!(left_behind(&place), Vec::<String>::new());
}

#[test]
fn what_so_few_nodes_cannot_be_is_refused_before_anything_starts() {
    let place = with_examples();
    let tiny = place.read("tiny.toml");
    place.file("seven.toml", tiny.replace("{address:n1}", "{address:n7}"));
    place.file("five.toml", format!("survives = 5\n{tiny}"));

    for (file, told) in [
        (
            "seven.toml",
            ": `start`: `{address:n7}` refers to a node that does not exist; with `--nodes 3`",
        ),
        ("five.toml", "line 1: `survives`: with `--nodes 3` at most 2 can be down"),
    ] {
        let left = place.harness(&format!("run --system {file} --nodes 3 --faults none"));
        assert_eq!(left.code, 254, "{}", left.stderr);
        for part in [&format!("cannot use the system {file}: line "), told] {
            assert!(left.stderr.contains(part), "{part}: {}", left.stderr);
        }
    }
    assert!(!place.directory.path().join("results").exists(), "nothing was started");
}

/// The error quotes the client's last output, and the run does not wait for a recovery that cannot be observed.
#[test]
fn a_client_that_never_works_ends_the_run_with_its_last_words() {
    let cases = [
        (
            r#"client = ["python3", "{here}/absent.py"]"#,
            ["it ended with exit code 2", "absent.py'", "standard error is results/"],
        ),
        (
            r#"client = "echo no use >&2; while read line; do sleep 0.2; echo oops; done""#,
            ["it wrote `oops`", "no use", "harness help clients"],
        ),
    ];
    side_by_side(cases, |(bad, told)| {
        let Some(place) = place_to_run() else { return };
        let tiny = place.read("tiny.toml");
        let good = r#"client = ["python3", "{here}/tiny_client.py"]"#;
        assert!(tiny.contains(good));
        place.file("bad.toml", tiny.replace(good, bad));

        let left = place.harness(
            "run --system bad.toml --nodes 3 --clients 3 --rate 60 --time 5m --seed 1 --faults none",
        );
        assert_eq!(left.code, 255, "{} {}", left.stdout, left.stderr);
        let error = left.stderr.split("error: ").nth(1).unwrap_or_default();
        assert!(error.starts_with("the client program never gave an answer, tried "), "{error}");
        for part in told {
            assert!(error.contains(part), "{part}: {error}");
        }

        let history = place.read("results/latest/history.jsonl");
        assert!(!history.contains("recovery-n1"), "nobody was waited for");
        assert_eq!(left_behind(&place), Vec::<String>::new());
    });
}

#[test]
fn a_node_that_does_not_listen_is_told_with_its_port_and_its_words() {
    let Some(place) = place_to_run() else { return };
    let tiny = place.read("tiny.toml");
    // The node still listens on 7001, so the harness waits at the wrong port.
    let tiny = tiny.replace("client = 7001", "client = 7009").replace(
        r#"start = ["python3","#,
        r#"start = ["sh", "-c", "echo I am here; exec \"$@\"", "sh", "python3","#,
    );
    assert!(tiny.contains("7009") && tiny.contains("I am here"));
    place.file("deaf.toml", format!("start_limit = '4s'\n{tiny}"));

    let left = place.harness("run --system deaf.toml --nodes 1 --time 1s --faults none");
    assert_eq!(left.code, 255, "{}", left.stderr);
    let told =
        "n1 did not become ready in 4 s: nothing is listening at 10.77.0.1:7009 (for clients)";
    for part in [told, "I am here"] {
        assert!(left.stderr.contains(part), "{part}: {}", left.stderr);
    }
    assert_eq!(left_behind(&place), Vec::<String>::new());
}

/// No process may survive, not even one that a client or a probe started in another session.
#[test]
fn nothing_is_left_of_a_run_that_is_killed() {
    let Some(place) = place_to_run() else { return };
    let sleeper = r#"setsid python3 -c 'import time; time.sleep(1000)' $HARNESS_HERE/NAME &"#;
    let [client, probe] = ["of-a-client", "of-a-probe"].map(|name| sleeper.replace("NAME", name));
    let leads = r#"echo '{"role":"leader","term":1}'; sleep 1"#;
    let client = format!("client = \"{client} exec python3 $HARNESS_HERE/tiny_client.py\"");
    let tiny = place
        .read("tiny.toml")
        .replace(r#"client = ["python3", "{here}/tiny_client.py"]"#, &client)
        .replace("ports =", &format!("probe = '''{probe} {leads} '''\nports ="));
    place.file("leaving.toml", tiny);

    let mut harness = place
        .command(
            "run --system leaving.toml --nodes 1 --clients 2 --rate 20 --time 5m --faults none",
        )
        .stderr(std::process::Stdio::null())
        .stdout(std::process::Stdio::null())
        .spawn()
        .unwrap();

    let wait_until = |done: &dyn Fn() -> bool, what: &str| {
        assert!(comes_true(done), "{what}: {:?}", left_behind(&place));
    };
    let is_there = |name: &str| left_behind(&place).iter().any(|line| line.contains(name));
    for name in ["tiny_node.py", "/of-a-probe", "/of-a-client"] {
        wait_until(&|| is_there(name), &format!("{name} was not started"));
    }

    harness.kill().unwrap();
    harness.wait().unwrap();
    wait_until(&|| left_behind(&place).is_empty(), "something is left");
}

#[test]
fn a_fault_that_the_file_excludes_is_refused() {
    let Some(place) = place_to_run() else { return };
    place
        .file("frail.toml", format!("does_not_survive = [\"pause\"]\n{}", place.read("tiny.toml")));
    let left = place.harness("run --system frail.toml --faults kill,pause");
    assert_eq!(left.code, 254, "{}", left.stderr);
    assert!(left.stderr.contains("`--faults pause` is no fair test"), "{}", left.stderr);
}

#[test]
fn a_broker_that_delivers_twice_keeps_only_its_own_promise() {
    let Some(place) = place_to_run() else { return };
    // The run must see a message abandoned, and a message delivered twice.
    let has_both = "any(value for _, value in ok('abandon')) \
        and len(got := [one for one in ok('dequeue') if one[1]]) > len(set(got))";
    work_until(&place, "broker_node.py", has_both);
    place.valid("run --system broker.toml --nodes 3 --clients 6 --rate 100 --min-time 5s --seed 1 --faults partition --fail-fast");
    let verdict = place.latest("verdict.json");
    let delivery = find_check(&verdict, "delivery");
    assert!(delivery["lost"] == 0 && delivery["redelivered"].as_u64() > Some(0), "{delivery}");

    // The same redelivery breaks a stricter promise.
    let left = place.harness("check results/latest --consistency exactly-once");
    assert_eq!(left.code, 1, "{}", left.stdout);
}
