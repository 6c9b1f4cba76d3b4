//! Text from outside stays text on the terminal, and printed commands can be pasted.

use crate::command::{Left, Place};
use std::fs::File;
use std::io::Read;
use std::os::fd::FromRawFd;
use std::process::Command;
use std::ptr::null_mut;

/// Colours that the harness uses too, a window title, a change of direction, and both forms of workflow commands.
const HOSTILE: &str = "\x1b[36m\x1b]0;t\x07\u{9b}\u{202e}\r\n::error::a ##[error]b";

/// Returns a history with a read of `value` that nothing wrote.
fn invalid_history(value: &str) -> String {
    let event = |index, kind, value: Option<&str>| serde_json::json!({"index": index, "time": index + 1, "process": 0, "type": kind, "f": "read", "value": value});
    let header = r#"{"history":1,"workload":"register","initial":null}"#;
    format!("{header}\n{}\n{}\n", event(0, "invoke", None), event(1, "ok", Some(value)))
}

fn assert_inert(text: &str) {
    let is_active = |c: char| (c.is_control() && c != '\n') || c == '\u{202e}';
    assert!(!text.contains(is_active) && !text.contains("##["), "{text:?}");
    assert!(!text.lines().any(|line| line.trim_start().starts_with("::")), "{text}");
}

#[test]
fn names_and_contents_of_files_stay_text() {
    let place = Place::new();
    // Wrapping puts some of these words at the start of a line.
    let words = format!("{HOSTILE}{}", " ::stop-commands::x".repeat(9));
    let name = format!("h{HOSTILE}");
    place.file(&name, invalid_history(&words));
    place.file("header", serde_json::json!({"history": 1, "workload": words}).to_string() + "\n");
    place.file(
        "schedule",
        format!("[[entry]]\nat='1s'\nfor='1s'\nfault={}", serde_json::json!(words)),
    );

    for (verb, path) in [
        ("check", name.as_str()),
        ("check --json", &name),
        ("check header", &name),
        ("check", "header"),
        ("check", &words),
        ("run --schedule", "schedule"),
        ("report --as junit -o -", &name),
        ("report --as markdown -o -", &name),
        ("report --as html -o -", &name),
    ] {
        let left = Left::of(place.command(verb).arg(path).env("COLUMNS", "50").output().unwrap());
        let all = left.stdout + &left.stderr;
        // `HOSTILE` has this word, so the output is not inert just because it is empty.
        assert!(all.contains("error"), "{verb}: {all}");
        assert_inert(&all);
    }

    let json = place.command("check --json").arg(&name).output().unwrap().stdout;
    assert_eq!(serde_json::from_slice::<serde_json::Value>(&json).unwrap()["run"], name);
    let github = Left::of(place.command("report --as github").arg(&name).output().unwrap());
    assert_inert(github.stdout.strip_prefix("::error title=").unwrap());
}

/// Returns both ends of a new terminal: the one that shows output, and the one that a program writes to.
fn open_terminal() -> (File, File) {
    let mut screen = 0;
    let mut terminal = 0;
    // SAFETY: both pointers are valid, the others may be null, and the new descriptors have no other owner.
    unsafe {
        assert_eq!(
            libc::openpty(&raw mut screen, &raw mut terminal, null_mut(), null_mut(), null_mut()),
            0
        );
        (File::from_raw_fd(screen), File::from_raw_fd(terminal))
    }
}

#[test]
fn a_terminal_gets_only_the_colours_of_the_harness() {
    let place = Place::new();
    let (mut screen, terminal) = open_terminal();
    let mut command = place.command("check a\x1b[36mb");
    command.env("TERM", "xterm").env_remove("NO_COLOR").stderr(terminal).status().unwrap();
    drop(command);
    // A terminal passes output on in pieces, even after the process has ended. Reading fails once it is closed and empty.
    let mut shown = String::new();
    let mut piece = [0; 4096];
    while !shown.contains("cannot read a\\u{1b}[36mb")
        && let Ok(length @ 1..) = screen.read(&mut piece)
    {
        shown += &String::from_utf8_lossy(&piece[..length]);
    }
    // The red of `error:` is a real escape sequence, and the one in the file's name is shown as text.
    assert!(shown.contains("\x1b[31;1merror:\x1b[0m cannot read a\\u{1b}[36mb"), "{shown:?}");
}

#[test]
fn a_printed_command_can_be_pasted() {
    let long = "a long name with spaces, ".repeat(5);
    for name in ["-x", "it's \"$HOME\" `id` \\ *!", "[1,2]", "a–b → א", "end\n", HOSTILE, &long]
    {
        let place = Place::new();
        place.file(name, invalid_history("x"));
        let mut check = place.command("check --initial \"it's\" --");
        let left =
            Left::of(check.arg(name).env("COLUMNS", "50").env("TERM", "dumb").output().unwrap());

        let (_, command) = left.stdout.split_once("Report harness").unwrap();
        let script = format!("\"$0\"{command}");
        let mut shell = Command::new("bash");
        shell
            .args(["-c", &script, env!("CARGO_BIN_EXE_harness")])
            .current_dir(place.directory.path());
        let pasted = Left::of(shell.output().unwrap());
        assert_eq!(pasted.code, 0, "{command}: {pasted:?}");
        assert!(place.read(&format!("{name}.report.html")).contains("INVALID"));
    }
}

#[test]
fn printed_commands_start_this_program_although_another_is_on_the_path() {
    let place = Place::new();
    let folder = place.directory.path();
    place.script("old/harness", "#!/bin/sh\nexit 9\n");
    place.file("h", invalid_history("`harness help`"));
    let link = folder.join("A build with spaces, whose name fills a line");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_harness"), link).unwrap();
    let paste = |script: &str, code: i32| {
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]).current_dir(folder).env("COLUMNS", "50");
        shell.env("PATH", format!("{}/old:/usr/bin:/bin", folder.display()));
        let left = Left::of(shell.output().unwrap());
        assert_eq!(left.code, code, "{script}: {left:?}");
        left.stdout + &left.stderr
    };
    let last_span = |text: &str| text.rsplit('`').nth(1).unwrap().to_owned();

    // `./A*` is the link. The `harness help` in the history is data, so it must not get the path of the program.
    let summary = paste("./A* check h", 1);
    let (proof, report) = summary.split_once("Report").unwrap();
    assert!(proof.contains("`harness help`") && !proof.contains("build"), "{proof}");
    paste(report, 0);

    let error = paste("./A* help 'harness x'", 254);
    assert!(error.contains("`harness x`"), "{error}");
    paste(&last_span(&paste("./A* --unheard-of", 254)), 0);
    let json = paste("./A* check h --memory 1KiB --json || true", 0);
    assert!(json.contains("`harness ") && !json.contains("build"), "{json}");

    let init = paste("./A* init 'my store'", 0);
    let steps = init.split("\n\n").nth(1).unwrap();
    paste(&format!("{steps} --help\n{}", last_span(&init)), 0);
}
