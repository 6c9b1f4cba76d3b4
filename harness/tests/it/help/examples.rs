//! Runs every example of the help in a shell, as a user would paste it.
//!
//! [`SCENES`] says how each example is run. A test compares that table with the help, so a new example needs a row. If a
//! screen depends on no timing, it is part of a snapshot. `--nocapture` shows all screens.

use crate::command::{PATH, Place, side_by_side};
use crate::skip::{has_program, say};
use regex::Regex;
use std::collections::BTreeSet;
use std::process::{Command, Stdio};

/// Examples that run one after the other in one folder.
struct Scene {
    name: &'static str,
    /// A shell script that prepares the folder. `$STORED` is a recorded run that has failed.
    setup: &'static str,
    examples: &'static [Example],
}

/// An example as the help shows it, the flags that shorten it, and what it must print.
struct Example(&'static str, &'static str, Screen);

enum Screen {
    /// The whole screen and the exit code are in the snapshot of the scene.
    Exact,
    /// The screen depends on timing. It has this text, and the command exits with one of these codes.
    Has(&'static str, &'static [i32]),
}

use Screen::{Exact, Has};

/// A short run may test too little to be valid.
const NOT_INVALID: &[i32] = &[0, 2];
/// `retest` exits with 125 if its one run does not fail.
const NOT_FIXED: &[i32] = &[1, 125];

const STORED_RUN: &str =
    r#"mkdir results; cp -r "$STORED" results/stored; ln -s stored results/latest"#;
const HISTORIES: &str = r#"
    event() { echo "{:process $1, :type :$2, :f :$3, :value $4}"; }
    write_and_read() { event 0 invoke write 1; event 0 ok write 1; event 1 invoke read nil; event 1 ok read $1; }
    mkdir -p store/a store/b
    write_and_read 1 | tee store/a/history.edn >history.edn
    write_and_read 0 | tee store/b/history.edn | gzip >log.gz"#;
/// Any node answers reads, so a run fails within moments.
const FAILING_PLAN: &str = "cat >plan.toml <<END
[[runs]]
bug = 'follower-read'
faults = 'none'
nodes = 3
time = '30s'
fail-fast = true
END";

const PLAN_OF_EIGHT_RUNS: &str = "cat >plan.toml <<END
[[runs]]
faults = 'none'
nodes = 1
min-time = '100ms'
seeds = 8
END";

const SCENES: &[Scene] = &[
    Scene {
        name: "init",
        setup: "",
        examples: &[
            Example("harness init my-store", "", Exact),
            Example("harness init my-redis --client redis", "", Exact),
            Example("harness init my-nats --example nats", "", Exact),
        ],
    },
    Scene {
        name: "histories",
        setup: HISTORIES,
        examples: &[
            Example("harness check history.edn", "", Exact),
            Example("harness check store/*/history.edn", "", Exact),
            Example("zcat log.gz | harness check - --initial 0", "", Exact),
            Example("harness report history.edn", "", Exact),
        ],
    },
    Scene {
        name: "stored-run",
        setup: STORED_RUN,
        examples: &[
            Example("harness check", "", Exact),
            Example("harness check results/latest/counterexample.jsonl", "", Exact),
            Example("harness report", "", Exact),
            Example("harness report results/* --as junit", "", Exact),
            Example("harness report results/* --as github", "", Exact),
            Example("harness logs --around violation", "", Exact),
            Example("harness logs --node n1,n3 --from 2s --to 3.5s", "", Exact),
            Example(
                "harness shrink --failure stale",
                "--failure missed --budget 1s",
                Has("(missed-write-", &[0, 2]),
            ),
        ],
    },
    Scene {
        name: "simulate",
        setup: "",
        // The progress shows real time, so `--quiet` leaves it out.
        examples: &[
            Example("harness simulate --seed 1", "--quiet", Exact),
            Example(
                "harness simulate --seed 1 --nodes 3 --seconds 3600",
                "--seconds 60 --quiet",
                Exact,
            ),
            Example("harness simulate --seed 1 --bug double-vote", "--quiet", Exact),
        ],
    },
    Scene {
        name: "correct-store",
        setup: "",
        examples: &[
            Example("harness run", "--time 2s", Has("with faults: partition", NOT_INVALID)),
            Example(
                "harness run --faults kill,pause --time 2m",
                "--time 2s",
                Has("kill, pause", NOT_INVALID),
            ),
            Example(
                "harness run --faults none --nodes 3",
                "--time 1s",
                Has("3 nodes", NOT_INVALID),
            ),
            Example("harness run --replay", "", Has("Using the latest run", NOT_INVALID)),
            Example(
                "harness hunt --bugs local-read,double-vote --seeds 5 --jobs 2",
                "--seeds 1 --time 1s",
                Has("false alarms", NOT_INVALID),
            ),
        ],
    },
    Scene {
        name: "failed-run",
        setup: "git init -q; git config user.name test; git config user.email test@example.com
            for commit in good first last; do git commit -q --allow-empty -m $commit; done
            git bisect start HEAD HEAD~2",
        examples: &[
            Example(
                "harness run --bug follower-read",
                "--faults none --nodes 3 --time 3s --fail-fast --until-failure",
                Has("INVALID", &[1]),
            ),
            Example("harness logs --grep '(?i)vote|elect'", "", Has("Using the latest run", &[0])),
            Example("harness retest", "--count 1", Has("Using the latest run", NOT_FIXED)),
            // Git exits with 2 if it had to skip the commit.
            Example("git bisect run harness retest", "--count 1", Has("first bad commit", &[0, 2])),
            Example("harness shrink", "--budget 1s", Has("Using the latest run", &[0, 2])),
        ],
    },
    Scene {
        name: "series",
        setup: "",
        examples: &[
            Example(
                "harness run --bug local-read --until-failure",
                "--bug follower-read --faults none --nodes 3 --time 3s --fail-fast",
                Has("series.html", &[1]),
            ),
            Example(
                "harness retest results/series.html",
                "--count 1",
                Has("Looking for", NOT_FIXED),
            ),
        ],
    },
    Scene {
        name: "night",
        setup: FAILING_PLAN,
        examples: &[
            Example("harness nightly plan.toml", "", Has("index.html", &[1])),
            Example(
                "harness retest results/nights/latest",
                "--count 1",
                Has("Looking for", NOT_FIXED),
            ),
        ],
    },
    Scene {
        name: "parts-of-a-night",
        setup: PLAN_OF_EIGHT_RUNS,
        examples: &[
            Example(
                "harness nightly plan.toml --shard 3/8",
                "--results downloads/3",
                Has("Running 1 run", NOT_INVALID),
            ),
            Example("harness merge downloads/", "", Has("is missing", &[2])),
        ],
    },
];

/// Collects the examples in the help of a command and of all its subcommands.
fn collect_examples(place: &Place, command: &str, examples: &mut BTreeSet<String>) {
    let help = place.harness(&format!("{command} --help")).stdout;
    let subcommand = Regex::new("^  ([a-z-]+)  +[A-Z]").unwrap();
    for section in help.split("\n\n") {
        let mut lines = section.lines();
        if lines.next() == Some("Examples:") {
            // The second column describes the example.
            examples.extend(lines.map(|line| line.trim().split("  ").next().unwrap().to_owned()));
        } else if command.is_empty() || section.starts_with("Commands:") {
            for found in lines.filter_map(|line| subcommand.captures(line)) {
                collect_examples(place, &format!("{command} {}", &found[1]), examples);
            }
        }
    }
}

/// Adds the `flags` to an example. A flag that the example has gets the new value.
fn shortened(example: &str, flags: &str) -> String {
    let mut words = Vec::from_iter(example.split(' '));
    for flag in flags.split_whitespace().filter(|word| word.starts_with("--")) {
        if let Some(at) = words.iter().position(|word| *word == flag) {
            words.drain(at..at + 2);
        }
    }
    words.extend(flags.split_whitespace());
    words.join(" ")
}

/// Runs a script in 80 columns. Returns its exit code, and both streams in the order of their lines.
fn shell(place: &Place, script: &str) -> (i32, String) {
    let mut command = Command::new("sh");
    command.args(["-ec", &format!("exec 2>&1\n{script}")]).current_dir(place.directory.path());
    command.stdin(Stdio::null()).env("PATH", &*PATH).env("COLUMNS", "80").env("TERM", "xterm");
    command.env("STORED", concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/runs/invalid"));
    // Nothing may reach the summary of the job, or the repository, in which the tests run.
    for variable in
        ["GITHUB_STEP_SUMMARY", "GITHUB_ACTIONS", "GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"]
    {
        command.env_remove(variable);
    }
    let output = command.env("GIT_CONFIG_GLOBAL", "/dev/null").output().unwrap();
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

/// Runs the examples of a scene, and returns the screens for its snapshot.
#[allow(clippy::print_stderr, reason = "the screens are there to be read")]
fn play(scene: &Scene) -> String {
    let place = Place::new();
    let (code, output) = shell(&place, scene.setup);
    assert_eq!(code, 0, "the setup of {} failed: {output}", scene.name);

    let mut snapshot = String::new();
    for Example(example, flags, expected) in scene.examples {
        let line = shortened(example, flags);
        let (code, output) = shell(&place, &line);
        let screen = format!("$ {line}\n{output}[exit code {code}]\n\n");
        eprint!("{screen}");
        match expected {
            Exact => snapshot += &screen,
            Has(text, codes) => {
                let unwrapped = Vec::from_iter(output.split_whitespace()).join(" ");
                assert!(
                    unwrapped.contains(text) && codes.contains(&code),
                    "expected `{text}` and {codes:?}:\n{screen}"
                );
            }
        }
    }
    snapshot
}

#[test]
fn every_example_of_the_help_is_in_a_scene() {
    let mut in_help = BTreeSet::new();
    collect_examples(&Place::new(), "", &mut in_help);
    let examples = SCENES.iter().flat_map(|scene| scene.examples);
    let in_scenes = BTreeSet::from_iter(examples.map(|example| example.0.to_owned()));
    let differences = Vec::from_iter(in_help.symmetric_difference(&in_scenes));
    assert!(differences.is_empty(), "only in the help, or only in `SCENES`: {differences:#?}");
}

#[test]
fn the_examples_do_what_they_say() {
    side_by_side(SCENES, |scene| {
        let is_missing =
            |program: &&str| scene.setup.contains(&format!("{program} ")) && !has_program(program);
        if let Some(program) = ["git", "gzip"].into_iter().find(is_missing) {
            let examples = Vec::from_iter(scene.examples.iter().map(|example| example.0));
            return say(&format!(
                "skipped: without {program}, these examples do not run: {examples:?}"
            ));
        }

        let screens = play(scene);
        if !screens.is_empty() {
            insta::with_settings!({
                snapshot_path => "../../../testdata/snapshots",
                prepend_module_to_snapshot => false,
                omit_expression => true,
            }, { insta::assert_snapshot!(format!("examples-{}", scene.name), screens) });
        }
    });
}
