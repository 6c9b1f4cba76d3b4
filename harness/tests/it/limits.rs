//! Input that never ends is stopped by `--budget`, by `--memory` or by the limit on the length of a line.

use crate::command::{Left, Place};
use flate2::{Compression, write::GzEncoder};
use std::io::Write;
use std::process::Stdio;

const HEADER: &[u8] = b"{\"history\":1,\"workload\":\"kv\"}\n";

/// Runs `harness check -` on `start`, followed by `repeated` until the command ends.
fn check_endless(flags: &str, start: &[u8], repeated: &[u8]) -> Left {
    let place = Place::new();
    let mut command = place.command(&format!("check - {flags}"));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    let block = repeated.repeat(1 << 14);
    input.write_all(start).unwrap();
    // The number of blocks only ends a test that has failed.
    let has_ended = (0..100_000).any(|_| input.write_all(&block).is_err());
    drop(input);
    assert!(has_ended, "{flags}: all of the input was read");
    Left::of(child.wait_with_output().unwrap())
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn the_budget_ends_endless_input() {
    for (flags, start, repeated) in [
        // Empty lines, comments, empty lines in UTF-16, and spaces.
        ("", HEADER, &b"\n"[..]),
        ("--format edn", b"", b"; comment\n"),
        ("", b"\xff\xfe", b"\n\0"),
        ("--format edn", b"", b" "),
        // Compressed members that hold only empty lines, or nothing.
        ("", &gzip(HEADER), &gzip(&[b'\n'; 10_000])),
        ("", &gzip(HEADER), &gzip(b"")),
    ] {
        let left = check_endless(&format!("{flags} --budget 50ms"), start, repeated);
        let says = "time limit of 50ms was reached before the whole file was read";
        assert!(left.code == 2 && left.stdout.contains(says), "{left:?}");
    }
}

#[test]
fn the_memory_limit_ends_endless_operations() {
    let read =
        b"{:process 0, :type :invoke, :f :read}\n{:process 0, :type :ok, :f :read, :value nil}\n";
    let left = check_endless("--format edn --memory 64MiB", b"", read);
    assert!(left.code == 2 && left.stdout.contains("memory limit of 64 MiB"), "{left:?}");
}

#[test]
fn an_endless_line_is_refused() {
    // The first line is a good one, of JSON or of a table. The second never ends, and a line may have 64 MiB.
    for start in [HEADER, b"0\t:invoke\t:read\tnil\n"] {
        let left = check_endless("", start, b"xxxx");
        assert!(left.stderr.contains("line 2, ") && left.stderr.contains("64 MiB"), "{left:?}");
        assert_eq!(left.code, 254);
    }
}

#[test]
fn the_memory_limit_holds_while_text_is_parsed() {
    let place = Place::new();
    // The text fits, but its values take sixteen times as much.
    let value = "1,".repeat(50_000);
    let edn = |n| format!("{{:process {n} :type :invoke :f :write :value [{value}1]}}\n");
    let elle = |n| format!(r#"{{"process":{n},"type":"invoke","f":"write","value":[{value}1]}}"#);
    // The names have a space, which the hint must escape.
    place.file("a b", (0..100).map(edn).collect::<String>());
    place.file("a c", (0..100).map(elle).collect::<String>());

    for name in ["b", "c"] {
        let mut command = place.command("check --memory 80MiB");
        let left = Left::of(command.arg(format!("a {name}")).output().unwrap());
        let hint = format!("`harness check a\\ {name} --memory 8GiB`");
        assert!(
            left.stdout.contains("before the whole file") && left.stdout.contains(&hint),
            "{left:?}"
        );
    }
}
