//! Tests `harness logs` on a recorded run, whose wrong answer comes at 2.9 s.

use crate::command::Place;
use std::io::Read;
use std::path::Path;
use std::process::Stdio;

/// Returns a directory with the run `r`. The logs of n1 and n2 have stamps, and that of n3 has none.
fn place() -> Place {
    let place = Place::new();
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/runs/invalid");
    for file in std::fs::read_dir(source).unwrap().flatten() {
        let name = file.file_name().into_string().unwrap();
        place.file(&format!("r/{name}"), std::fs::read(file.path()).unwrap());
    }
    place.file("r/nodes/n1/log", "one\nthree\n");
    // A stamp is a time in nanoseconds, and the length of the log at that time.
    place.file("r/nodes/n1/log.times", "{\"times\":1}\n[100000000,4]\n[2890000000,10]\n");
    place.file("r/nodes/n2/log", b"two \x1b[2J\xff\nfour\n");
    place.file("r/nodes/n2/log.times", "{\"times\":1}\n[2880000000,10]\n[9000000000,15]\n");
    place.file("r/nodes/n3/log", "old\n");
    place
}

/// Returns the lines of the logs that `harness logs` prints.
fn logged(place: &Place, flags: &str) -> Vec<String> {
    let left = place.harness(&format!("logs r {flags}"));
    assert_eq!(left.code, 0, "{}", left.stderr);
    let lines = left.stdout.lines().filter(|line| line.contains(" log  "));
    lines.map(|line| line.trim().replace(" log    ", "")).collect()
}

#[test]
fn logs_are_merged_by_time_and_filtered() {
    let place = place();
    let all = [
        "0.100 n1 one",
        r"2.880 n2 two \u{1b}[2J\xff",
        "2.890 n1 three",
        "9.000 n2 four",
        "- n3 old",
    ];

    assert_eq!(logged(&place, ""), all);
    assert_eq!(
        logged(&place, "--around violation"),
        [all[1], all[2], all[4]],
        "lines near 2.9 s, and the line without a time"
    );
    assert_eq!(logged(&place, "--node n1,n2 --from 2885ms --to 8s"), [all[2]]);
    assert_eq!(logged(&place, "--grep (?i)^F|one"), [all[0], all[3]]);

    // Colours are removed before the pattern is matched.
    place.file("r/nodes/n3/log", "\x1b[33mo\x1b[0mld\n");
    assert_eq!(logged(&place, "--grep ^old"), [all[4]]);
}

#[test]
fn faults_roles_and_operations_stand_between_the_lines() {
    let place = place();
    let left = place.harness("logs r");
    assert!(left.stderr.contains("the remaining lines have no times"), "{}", left.stderr);

    // The parts must come in this order.
    let mut rest = left.stdout.as_str();
    for part in
        ["n1 log     one", "seen as leader", "fault   partition", "three", "FAILURE n1 ", "heal "]
    {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("{part} in {}", left.stdout)).1;
    }

    // `--no-operations` keeps only the operations of the proof. Each other operation has one `op` line.
    let operations = place.read("r/history.jsonl").matches("\"invoke\"").count();
    let proof = place.harness("logs r --no-operations").stdout;
    assert!(!proof.contains(" op  ") && proof.contains("ok: write 9002"), "{proof}");
    assert_eq!(left.stdout.matches(" op  ").count() + proof.matches(" sends ").count(), operations);
}

#[test]
fn a_wrong_filter_is_explained() {
    let place = place();
    // This run has only a plan, and so no verdict.
    place.file("fresh/plan.json", place.read("r/plan.json"));
    for (words, why) in [
        ("r --node n9", "it has: n1, n2, n3"),
        ("r --grep (", "not a regular expression"),
        ("r --from 2s --to 1s", "later than"),
        ("fresh --around violation", "names no violation"),
    ] {
        let left = place.harness(&format!("logs {words}"));
        assert!(left.code == 254 && left.stderr.contains(why), "{words}: {left:?}");
    }
}

/// The command warns of n3's log only if it goes on to the end.
#[test]
fn a_closed_pipe_ends_the_command_quietly() {
    let place = place();
    // The log is far larger than a pipe holds, so the command is still writing when the pipe closes.
    place.file("r/nodes/n1/log", "a line\n".repeat(200_000));
    place.file("r/nodes/n1/log.times", "{\"times\":1}\n[1,1400000]\n");
    let mut command = place.command("logs r");
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdout.take().unwrap().read_exact(&mut [0; 10]).unwrap();
    let output = child.wait_with_output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && !stderr.contains("no times"), "{stderr}");
}
