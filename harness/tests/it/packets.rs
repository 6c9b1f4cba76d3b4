//! Runs systems on the packet network.

use crate::command::Place;
use crate::described::{left_behind, place_to_run};
use crate::skip::{has_disks, has_root};
use std::collections::BTreeSet;
use std::io::Write;
use std::net::TcpListener;

#[test]
fn a_store_that_talks_by_udp_and_host_names_is_disturbed_and_cut() {
    let Some(place) = place_to_run() else { return };
    let entry = |at, fault, how| {
        format!(
            "[[entry]]\nat = \"{at}ms\"\nfault = \"{fault}\"\ntarget = \"n1\"\nfor = \"700ms\"\n{how}\n"
        )
    };
    let entries = [
        entry(100, "packet-loss", "how.percent = 20"),
        entry(900, "packet-duplicate", "how.percent = 50"),
        entry(1700, "packet-reorder", "how.percent = 50"),
        entry(2500, "partition", ""),
    ];
    place.file("faults.toml", entries.concat());

    place.valid(
        "run --system udp.toml --schedule faults.toml --clients 6 --rate 200 --min-time 1s --seed 1 --capture",
    );

    let receipts = place.read("results/latest/faults.jsonl");
    // Each of the four faults had an effect.
    assert_eq!(receipts.matches("\"effective\":true").count(), 4, "{receipts}");
    let packets = &place.latest("network.json")["packets"];
    assert!(packets["held"].as_u64() > Some(0) && packets["turned_back"] == 0, "{packets}");
    assert_eq!(left_behind(&place), Vec::<String>::new());
    assert!(place.read("results/latest/report.html").contains(r#""from":"n1","held":["#));
    assert_tshark_reads_the_capture(&place);
}

fn assert_tshark_reads_the_capture(place: &Place) {
    let fields =
        ["frame.interface_name", "ip.src_host", "_ws.malformed"].map(|field| ["-e", field]);
    let mut tshark = std::process::Command::new("tshark");
    // Names come from the file alone. The store's ports are random, so no protocol is guessed from them.
    tshark.args([
        "-N",
        "n",
        "-d",
        "udp.port==1-65535,data",
        "-d",
        "tcp.port==1-65535,data",
        "-T",
        "fields",
    ]);
    tshark
        .args(fields.concat())
        .arg("-r")
        .arg(place.directory.path().join("results/latest/capture.pcapng"));

    let Ok(read) = tshark.output() else {
        return writeln!(std::io::stderr().lock(), "skipped: there is no tshark").unwrap();
    };

    assert!(read.status.success(), "{}", String::from_utf8_lossy(&read.stderr));
    let text = String::from_utf8_lossy(&read.stdout);
    assert!(text.contains("delivered\tn2\t\n") && text.contains("dropped\tn"), "{text}");
    assert!(text.lines().all(|line| line.ends_with('\t')), "a packet is malformed: {text}");
}

/// The client tries a port of this machine's loopback before it works.
#[test]
fn a_client_reaches_only_what_the_file_allows() {
    let Some(place) = place_to_run() else { return };
    let ports = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [allowed, other] = [0, 1].map(|at| ports[at].local_addr().unwrap().port());
    let calls = format!(
        "import socket, sys\nfor port in {allowed}, {other}:\n    with socket.socket() as s:\n        \
         s.settimeout(10)\n        print(port, s.connect_ex(('127.0.0.1', port)) or s.recv(2), file=sys.stderr)\n"
    );
    place.file("tiny_client.py", calls + &place.read("tiny_client.py"));
    place
        .file("udp.toml", format!("{}reach = [\"localhost:{allowed}\"]\n", place.read("udp.toml")));
    let service = ports[0].try_clone().unwrap();
    std::thread::spawn(move || {
        service.incoming().flatten().for_each(|mut stream| drop(stream.write(b"hi")))
    });

    place.valid("run --system udp.toml --faults none --clients 2 --rate 200 --min-time 100ms");
    let log = place.read("results/latest/clients.log");
    // 111 is `ECONNREFUSED`, although the other port has a listener too.
    assert!(
        log.contains(&format!("{allowed} b'hi'")) && log.contains(&format!("{other} 111")),
        "{log}"
    );
}

/// The node needs a reboot to remove its lock, and its probe never ends by itself.
#[test]
fn a_node_and_its_probe_return_on_a_new_machine() {
    let Some(place) = place_to_run() else { return };
    if !has_root("disk faults in namespaces") || !has_disks() {
        return;
    }
    let boot = "$(cat /proc/sys/kernel/random/boot_id)";
    let start = format!(
        "mkdir /run/store /dev/shm/store /tmp/store && echo {boot} >>$HARNESS_HERE/node.boots && \
         exec python3 $HARNESS_HERE/get_set_node.py 10.77.0.1 10.77.0.1 $HARNESS_DATA/log"
    );
    let probe = format!(
        "test -d /tmp/store && python3 -c \"import socket; socket.create_connection('$HARNESS_PROBE'.split(':'))\" && \
         echo {boot} >>$HARNESS_HERE/probe.boots; while echo '{{\"role\":\"leader\"}}'; do sleep 0.1; done"
    );
    let file = format!(
        "name = 'boots'\nabout = 'a lock'\nnodes = 1\ndurable = true\noperations = ['read', 'write']\nports.client = 7001\n\
         own_folders = ['/run', '/tmp', '/dev/shm']\nclient = ['python3', '{{here}}/get_set_client.py']\n\
         start = {start:?}\nprobe = {probe:?}"
    );

    place.file("boots.toml", file);
    let how = "how = { slow_ms = 0, torn = 'nothing' }";
    place.file(
        "off.toml",
        format!(
            "[[entry]]\nat = '500ms'\nfault = 'power-loss'\ntarget = 'n1'\nfor = '100ms'\n{how}"
        ),
    );

    let boots =
        |file: &str| BTreeSet::from_iter(place.read_so_far(file).lines().map(str::to_owned));
    let words = "run --system boots.toml --schedule off.toml --clients 2 --rate 50 --time 5m";
    let receipts = || place.read_so_far("results/latest/faults.jsonl");
    place.harness_until(words, || {
        boots("probe.boots").len() > 1 && receipts().contains("power-loss")
    });

    assert!(receipts().contains(r#""not_simulated":[],"restarted":[{"#), "{}", receipts());
    assert_eq!(
        (boots("node.boots").len(), boots("node.boots")),
        (2, boots("probe.boots")),
        "the node saw two boots, and the probe saw the same two"
    );
}

#[test]
fn faults_and_captures_of_packets_are_refused_behind_proxies() {
    for words in ["run --faults packet-loss", "run --capture"] {
        let left = Place::new().harness(words);
        assert_eq!(left.code, 254);
        assert!(left.stderr.contains("single packets"), "{}", left.stderr);
    }
}
