//! Tests the help: one screen with examples first, and a long form with exit codes and files.

mod examples;

use crate::command::Place;

#[test]
fn short_help_is_one_screen_with_examples_first() {
    let place = Place::new();
    for verb in ["", "run", "check", "simulate"] {
        let left = place.harness(&format!("{verb} -h"));
        assert_eq!((left.code, left.stderr.as_str()), (0, ""));
        assert!(left.stdout.lines().count() <= 48, "{verb}: {}", left.stdout.lines().count());
        let examples = left.stdout.find("Examples:").unwrap();
        assert!(examples < left.stdout.find("Usage:").unwrap(), "{}", left.stdout);
    }
}

#[test]
fn without_arguments_the_short_help_is_the_error() {
    let left = Place::new().harness("");
    assert_eq!((left.code, left.stderr), (254, Place::new().harness("-h").stdout));
}

#[test]
fn the_short_help_of_run_has_few_flags_in_groups() {
    let flags = |help: &str| {
        let help = Place::new().harness(help).stdout;
        assert!(help.contains("\nFaults:\n") && help.contains("\nClients:\n"), "{help}");
        help.lines().filter(|line| line.starts_with("      --")).count()
    };
    assert_eq!(
        flags("run -h"),
        14,
        "the short help stays short, so a further flag needs a decision"
    );
    assert!(flags("run --help") > 35);
}

#[test]
fn long_help_has_exit_codes_and_files() {
    let left = Place::new().harness("run --help");
    for part in
        ["Exit codes", "  0  valid", "254  bad arguments", "130  interrupted", "history.jsonl"]
    {
        assert!(left.stdout.contains(part), "{part}: {}", left.stdout);
    }
}

#[test]
fn lists_have_a_sentence_for_each_name() {
    let place = Place::new();
    for (what, name) in [
        ("workloads", "kv"),
        ("faults", "partition"),
        ("systems", "reference"),
        ("bugs", "ack-on-append"),
    ] {
        let left = place.harness(&format!("list {what}"));
        assert_eq!(left.code, 0);
        assert!(left.stdout.lines().any(|line| line.starts_with(name)), "{}", left.stdout);
        assert!(left.stdout.lines().all(|line| line.split_whitespace().count() > 3));
    }
    assert_eq!(place.harness("list runs").stdout, "", "no run has been made here");
}

#[test]
fn a_terminal_gets_headings_and_a_pager() {
    if !crate::skip::has_program("script") {
        return;
    }
    let in_terminal = |pager: &str, words: &str| {
        let mut script = std::process::Command::new("script");
        script
            .args(["-qec", &format!("harness {words}"), "/dev/null"])
            .stdin(std::process::Stdio::null());
        script
            .env("PATH", &*crate::command::PATH)
            .env("TERM", "xterm")
            .env("COLUMNS", "80")
            .env("PAGER", pager);
        String::from_utf8(script.output().unwrap().stdout).unwrap().replace('\r', "")
    };

    let faults = in_terminal("", "list faults");
    assert!(
        faults.starts_with("Network:\n  partition ") && faults.contains("\n\nDisks:\n"),
        "{faults}"
    );
    assert_eq!(
        in_terminal("head -n 2", "help faults"),
        "Faults\n======\n",
        "the pager gets the page"
    );
    let page = in_terminal("no-such-pager", "help faults");
    assert!(page.contains("Faults\n======\n"), "without a pager, the page is printed: {page}");
}

#[test]
fn the_hidden_verb_stays_hidden() {
    let left = Place::new().harness("--help");
    // `guardian` is the command by which a run starts its supervisor.
    assert!(!left.stdout.contains("guardian"), "{}", left.stdout);
}

#[test]
fn completions_and_the_man_page_have_the_flags_of_the_visible_commands() {
    for what in ["bash", "zsh", "fish", "man"] {
        let text = Place::new().harness(&format!("generate {what}")).stdout;
        assert!(
            text.contains("shard") && text.contains("certificate") && !text.contains("guardian"),
            "{what}"
        );
    }
}

#[test]
fn verbose_adds_a_log_on_stderr_and_changes_nothing_else() {
    let place = Place::new();
    // The name has the escape sequence that clears a screen, which the log must show as text.
    place.file("h\x1b[2J", "{\"history\":1,\"workload\":\"kv\"}\n");
    let plain = place.harness("check -q h\x1b[2J");
    assert_eq!(plain.stderr, "");
    for words in ["check -q h\x1b[2J --verbose", "-v check -q h\x1b[2J"] {
        let left = place.harness(words);
        assert_eq!((left.code, &left.stdout), (plain.code, &plain.stdout));
        let logged = "s report::commands::check] judging h\\u{1b}[2J";
        assert!(left.stderr.contains(logged), "{}", left.stderr);
        assert!(left.stderr.lines().all(|line| line.starts_with('[')), "{}", left.stderr);
    }
}
