//! Tests which reports reach the log, with a shell as the node.

use super::*;
use records::write_text;
use std::process::{Command, Stdio};

const REPORT: &str = "WARNING: DATA RACE";
/// The server waits for the end of its input, and then runs its argument.
const SERVER: &str = "echo started >&2; read -r line; eval \"$1\"";

/// Runs a line until it has a file `out` with text, and then lets its server end. Counts the reports in the log.
fn reports(line: &str) -> usize {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    write_text(&path("server"), SERVER).unwrap();
    write_text(&path("old"), &format!("{REPORT}\n")).unwrap();
    let log = File::options().create(true).append(true).open(path("log")).unwrap();
    std::thread::sleep(Duration::from_millis(20));

    let node_log = NodeLog::new(&path("log"), &["BUG".to_owned()]);
    let mut search = FileSearch::new(node_log, &path("n1/data"), &[]);
    let mut shell = Command::new("sh");
    shell
        .args(["-c", line])
        .env("R", REPORT)
        .env("T", "Traceback (most recent call last):")
        .current_dir(&folder);
    let mut shell = shell.stdin(Stdio::piped()).stdout(log).spawn().unwrap();

    let began = Instant::now();
    while !logs::tail(&path("out"), 0).is_ok_and(|text| text.contains("started")) {
        assert!(began.elapsed() < Duration::from_secs(30), "{line}");
        std::thread::sleep(SHORTEST_PAUSE);
    }

    copy_all(&mut search, &mechanisms::clock::process_tree(shell.id().cast_signed()));
    shell.wait().unwrap();
    copy_rest(&mut search);
    logs::tail(&path("log"), 0).unwrap().matches(REPORT).count()
}

#[test]
fn a_report_reaches_the_log_once_wherever_it_is_written() {
    for line in [
        "sh server 'echo $R >&2; rm out' 2>out",
        "sh server 'echo BUG $R. >&2' 2>out",
        "sh server 'echo $T; echo KeyError: $R.' >out 2>&1",
        "echo $R >>out; sh server : 2>>out",
        "sh server 'echo $R' 2>&1 | cat | tee out >/dev/null",
        "sh server 'echo $R' 2>&1 | tee out",
        "GORACE='halt_on_error=0 log_path=race' sh server 'echo $R >race.$$' 2>out",
    ] {
        assert_eq!(reports(line), 1, "{line}");
    }
}

#[test]
fn a_report_that_is_old_handled_or_of_another_process_is_not_copied() {
    for line in [
        // The output goes on after the trace, so the exception was handled.
        "sh server 'echo $T; echo KeyError: $R.; seq 9' >out 2>&1",
        // The report is older than the node.
        "mv old out; sh server : 2>>out",
        // The file is neither the standard output nor the standard error.
        "sh server 'echo $R >&3' 2>out 3>values",
        // One report is of another process, and the other is old.
        "GORACE=log_path=race sh server 'echo $R >race.1; mv old race.$$' 2>out",
    ] {
        assert_eq!(reports(line), 0, "{line}");
    }
}
