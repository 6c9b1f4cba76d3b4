//! Tests of stamps, with a clock that the test sets, and of the watch on files.

use super::stamper::{INITIAL_STAMPS, Index, NANOS_PER_STAMP};
use super::{FileWatch, Inotify, LogFile, Stamper};
use history::{Nanos, NodeId};
use records::RunFolder;
use records::logs::LogReader;
use records::values::seed::Seed;
use std::fs::{self, File};
use std::io::Write;
use std::time::Duration;

fn append(log: &LogFile, text: &str) {
    let mut file = File::options().create(true).append(true).open(&log.path).unwrap();
    file.write_all(text.as_bytes()).unwrap();
}

/// Returns each line as its time, its first eight bytes and its length.
fn lines(log: &LogFile) -> Vec<String> {
    let mut reader = LogReader::open(log, 8).unwrap();
    let mut lines = Vec::new();
    while let Some(line) = reader.next_line().unwrap() {
        let time = line.time.map_or("-".to_owned(), |time| time.0.to_string());
        lines.push(format!("{time} {} {}", String::from_utf8_lossy(&line.bytes), line.length));
    }
    lines
}

fn empty_log() -> (tempfile::TempDir, LogFile, Index) {
    let folder = tempfile::tempdir().unwrap();
    let log = LogFile { name: "n1".to_owned(), path: folder.path().join("log") };
    (folder, log.clone(), Index::new(log))
}

#[test]
fn a_line_has_the_time_of_its_first_byte() {
    let (_folder, log, mut index) = empty_log();
    for (time, text) in [(1, ""), (2, "a\nb"), (3, "b\n"), (4, ""), (5, "0123456789\nc\n")] {
        append(&log, text);
        index.poll(&|| Nanos(time), false);
    }
    append(&log, "late");
    // Each line is shown as its time, the start of its text and its length.
    assert_eq!(lines(&log), ["2 a 1", "2 bb 2", "5 01234567 10", "5 c 1", "- late 4"]);

    let whole = fs::read(log.index()).unwrap();
    fs::write(log.index(), &whole[..whole.len() - 3]).unwrap();
    assert_eq!(lines(&log)[1..3], ["2 bb 2", "- 01234567 10"], "a torn stamp is dropped");
}

#[test]
fn an_emptied_log_forgets_its_stamps() {
    let (_folder, log, mut index) = empty_log();
    for (time, text) in [(1, "first\n"), (2, "new\n")] {
        fs::write(&log.path, text).unwrap();
        index.poll(&|| Nanos(time), false);
    }
    assert_eq!(lines(&log), ["2 new 3"]);
}

#[test]
fn a_flood_gets_fewer_stamps() {
    let (_folder, log, mut index) = empty_log();
    for time in (0..INITIAL_STAMPS + 50).chain([NANOS_PER_STAMP, NANOS_PER_STAMP + 1]) {
        append(&log, "x\n");
        index.poll(&|| Nanos(time), false);
    }
    index.poll(&|| Nanos(NANOS_PER_STAMP + 2), true);

    // Three more lines: the header, the stamp that `NANOS_PER_STAMP` allows, and that of the last poll.
    assert_eq!(fs::read_to_string(log.index()).unwrap().lines().count() as u64, INITIAL_STAMPS + 3);
    let lines = lines(&log);
    assert_eq!(lines[INITIAL_STAMPS as usize], "10000000 x 1");
    assert_eq!(lines.last().unwrap(), "10000002 x 1");
}

#[test]
fn every_log_of_a_run_is_found_and_stamped() {
    let results = tempfile::tempdir().unwrap();
    let folder = RunFolder::create(results.path(), "now", "kv", Seed(1)).unwrap();
    let stamper = Stamper::start(folder.clone(), Vec::new(), || Nanos(7)).unwrap();
    [10, 2].into_iter().for_each(|node| folder.create_node(NodeId(node)).unwrap());
    fs::create_dir(folder.containers()).unwrap();
    fs::write(folder.container_log("proxy-1"), "").unwrap();
    fs::write(folder.compose_override(), "").unwrap();
    let logs = folder.logs();
    logs.iter().for_each(|log| append(log, "up\n"));
    drop(stamper);
    assert_eq!(folder.logs(), logs);
    let names: Vec<&str> = logs.iter().map(|log| log.name.as_str()).collect();
    assert_eq!(names, ["n2", "n10", "proxy-1", "setup", "clients"]);
    logs.iter().for_each(|log| assert_eq!(lines(log), ["7 up 2"]));
}

/// The quiet limit is longer than the test's patience, so only an event or the fallback can show a change.
#[test]
fn a_file_is_followed_from_before_its_creation_with_and_without_inotify() {
    const PATIENCE: Duration = Duration::from_secs(30);
    for inotify in [Inotify::new(), None] {
        let folder = tempfile::tempdir().unwrap();
        let log = LogFile { name: "n1".to_owned(), path: folder.path().join("a/b/log") };
        let mut watch = FileWatch::with(inotify, Duration::from_millis(1));
        watch.quiet_limit = 2 * PATIENCE;
        let path = log.path.clone();

        let (sender, texts) = std::sync::mpsc::channel();
        let follow = move |mut watch: FileWatch| {
            let mut last = None;
            while watch.wait(false, || vec![path.clone()]) {
                let text = fs::read_to_string(&path).unwrap_or_default();
                if last.replace(text.clone()).as_ref() != Some(&text) {
                    sender.send(text).unwrap();
                }
            }
        };
        let _thread = watch.spawn("test", follow).unwrap();
        let await_text = |text: &str| while texts.recv_timeout(PATIENCE).unwrap() != text {};

        for _ in 0..3 {
            await_text("");
            fs::create_dir_all(folder.path().join("a/b")).unwrap();
            for length in 1..=4 {
                append(&log, "x");
                await_text(&"x".repeat(length));
            }
            fs::remove_dir_all(folder.path().join("a")).unwrap();
        }
    }
}
