//! Tests the commands that start many runs, and the scripts of the GitHub action, with real nodes.

use crate::command::{Left, Place};
use crate::described::place_to_run;
use crate::wait::{PATIENCE, comes_true};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The flags of a run that fails within moments, without any fault.
const FAILING: &str = "--bug follower-read --nodes 3 --keys 1 --time 60s --fail-fast";

#[test]
fn a_killed_shard_starts_again_and_is_merged_with_the_other() {
    let place = Place::new();
    // Only the first run can end before the kill.
    place.script("gate", "#!/bin/sh\nmkdir first || while test -e closed; do sleep 0.05; done");
    place.file("closed", "");
    place.file(
        "plan.toml",
        "faults = 'none'\ncheck = './gate'\n[[runs]]\nnodes = 1\nmin-time = '100ms'\nseeds = 6\n",
    );

    let shard = "nightly plan.toml --shard 1/2 --results shards/a";
    let mut child = place.command(shard).stderr(Stdio::null()).spawn().unwrap();
    let has_run =
        comes_true(|| place.read_so_far("shards/a/latest/journal.jsonl").contains("{\"run\""));
    child.kill().unwrap();
    child.wait().unwrap();
    std::fs::remove_file(place.directory.path().join("closed")).unwrap();
    assert!(has_run);

    // A night with gaps is unknown (2).
    let partial = place.harness("merge shards --json");
    assert_eq!(partial.code, 2, "{partial:?}");
    assert_eq!(partial.json()["gaps"], json!(["shard 1/2 did not finish", "shard 2/2 is missing"]));

    place.harness(shard);
    // `0/2` is another name of `2/2`.
    place.harness("nightly plan.toml --shard 0/2 --jobs 3 --results shards/b");
    let night = place.harness("merge shards --json").json();
    assert_eq!((&night["gaps"], &night["earlier"]), (&json!([]), &json!([])));
    let runs = night["combinations"][0]["runs"].as_array().unwrap();
    let seeds: Vec<&str> = runs.iter().map(|run| run["seed"].as_str().unwrap()).collect();
    assert_eq!(seeds, ["1", "2", "3", "4", "5", "6"]);

    let report = format!("runs/{}/report.html", runs[5]["folder"].as_str().unwrap());
    assert!(place.read("results/nights/latest/index.html").contains(&report));
    assert!(place.read(&format!("results/nights/latest/{report}")).contains("<h1>"));
}

#[test]
fn a_night_draws_its_seed_unless_its_shards_must_agree() {
    let place = Place::new();
    // The seed is announced before the misspelled class ends the night.
    place.file("plan.toml", "[[runs]]\nseeds = 2\nfaults = 'partitoin'");
    let seed = |flags: &str| {
        let stderr = place.harness(&format!("nightly plan.toml {flags}")).stderr;
        let (_, rest) = stderr.split_once("· seed ").unwrap();
        rest.lines().next().unwrap().to_owned()
    };

    assert_ne!(seed(""), seed(""));
    assert_eq!([seed("--shard 1/2"), seed("--shard 2/2"), seed("--seed 7")], ["1", "1", "7"]);
}

#[test]
fn what_cannot_run_is_said_first_and_the_budget_ends_the_night() {
    let place = Place::new();
    let plan = |faults| {
        format!(
            "budget = '2s'\n[[runs]]\nnodes = 1\ntime = '1s'\nseeds = 9\nfaults = ['none', '{faults}']"
        )
    };
    place.file("plan.toml", plan("partitoin"));
    let left = place.harness("nightly plan.toml");
    assert!(left.code == 254 && left.stderr.contains("did you mean `partition`?"), "{left:?}");

    // The name is right now, but a single node cannot be partitioned.
    place.file("plan.toml", plan("partition"));
    let left = place.harness("nightly plan.toml --json");
    assert!(left.stderr.split_once("Running").unwrap().0.contains("cannot run"), "{left:?}");
    assert_eq!(
        (left.code, &left.json()["not_run"]),
        (2, &json!(17)),
        "half of 18 runs cannot run, and the budget leaves time for one of the others"
    );
}

#[test]
fn a_hunt_runs_the_correct_cluster_beside_the_bug() {
    let place = Place::new();
    let left =
        place.harness("hunt --bugs snapshot-regress --faults none --time 1s --seeds 1 --json");
    assert_eq!(left.code, 2, "no run without faults finds this bug: {left:?}");

    // The row without a bug is the correct cluster.
    let rows = &left.json()["rows"];
    for (row, bug) in [(&rows[0], json!("snapshot-regress")), (&rows[1], Value::Null)] {
        assert_eq!((&row["bug"], &row["invalid"], &row["errors"]), (&bug, &json!(0), &json!(0)));
        // A busy machine may test too little in a second, which makes a run unknown.
        assert!(row["runs"] == 1 || row["unknown"] == 1, "{row}");
    }
}

#[test]
fn the_command_that_shrink_prints_fails_again() {
    let Some(place) = place_to_run() else { return };
    // Every read is wrong, so every trial fails.
    let node = place.read("tiny_node.py").replace(r#""value": values.get(key)"#, r#""value": -7"#);
    place.file("tiny_node.py", &node);
    place.file("tiny.toml", place.read("tiny.toml") + "nodes = 1\nstart_limit = '10m'\n");
    let words = "run --system tiny.toml --clients 2 --rate 50 --faults kill --fail-fast";
    assert_eq!(place.harness(words).code, 1);

    // The node never becomes ready, so only the budget can end the trial.
    place.file("tiny_node.py", "import time; time.sleep(1000)");
    let start = std::time::Instant::now();
    assert_eq!(place.harness("shrink results/latest --budget 1s").code, 2);
    assert!(start.elapsed() < PATIENCE, "{:?}", start.elapsed());

    place.file("tiny_node.py", node);
    let shrunk = place.harness("shrink results/latest --budget 20s --jobs 4 --json").json();
    // The reads are wrong without any kill.
    assert_eq!(shrunk["faults"], 0);
    assert!(place.read("results/latest/shrunk.md").contains("No fault is needed"));
    let again = place.harness(shrunk["command"].as_str().unwrap().trim_start_matches("harness "));
    assert_eq!(again.code, 1, "{again:?}");
}

#[test]
fn a_schedule_must_name_an_existing_node_and_its_pass_is_proved() {
    let place = Place::new();
    let schedule = |node| {
        format!("entry = [{{ on = 'healthy', fault = 'pause', target = '{node}', for = '50ms' }}]")
    };
    let run = "run --schedule s.toml --nodes 3 --rate 200";
    place.file("s.toml", schedule("n4"));
    assert!(place.harness(run).stderr.contains("there is no n4"));

    place.file("s.toml", schedule("n2"));
    let verdict = place.valid(&format!("{run} --min-time 1s --prove --json")).json();
    let planted =
        verdict["checks"].as_array().unwrap().iter().find(|check| check["name"] == "planted");
    // `--prove` plants violations into copies of the valid history, and the checker must catch some.
    assert!(planted.unwrap()["caught"].as_u64() > Some(0), "{planted:?}");
    assert_eq!(
        place.harness("shrink results/latest").code,
        254,
        "a run that passed has nothing to shrink"
    );
}

#[test]
fn the_action_keeps_a_failed_run_and_evaluates_no_input() {
    let place = Place::new();
    let folder = place.directory.path();
    let programs = Path::new(env!("CARGO_BIN_EXE_harness")).parent().unwrap().display();
    let step = |arguments: &str| {
        let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.ci/action-run"));
        command
            .current_dir(folder)
            .env("RUNNER_TEMP", folder)
            .env("PATH", format!("{programs}:/usr/bin:/bin"));
        command.envs([
            ("GITHUB_OUTPUT", "output"),
            ("GITHUB_STEP_SUMMARY", "summary"),
            ("INPUT_FAULTS", "none"),
            ("INPUT_WORKLOAD", "kv"),
            // The defaults of action.yml.
            ("INPUT_SYSTEM", "reference"),
            ("INPUT_TIME", "1m"),
        ]);
        Left::of(command.env("INPUT_ARGUMENTS", arguments).output().unwrap())
    };

    let left = step(FAILING);
    assert!(left.code == 1 && left.stdout.contains("::error title=linearizable"), "{left:?}");
    let output = place.read("output");
    let results =
        output.strip_prefix("results=").unwrap().strip_suffix("\nverdict=invalid\n").unwrap();
    let mut entries =
        Vec::from_iter(std::fs::read_dir(results).unwrap().map(|it| it.unwrap().path()));
    entries.sort();
    let [ignore_file, run] = &entries[..] else { panic!("{entries:?}") };
    assert!(ignore_file.ends_with(".gitignore"));
    assert!(place.read("summary").contains("Broken promise"));

    let run = copy_masked(run, &folder.join("upload"));
    let left = step(&format!("--replay {} --fail-fast --results 'my runs'", run.display()));
    assert_eq!(left.code, 1, "{left:?}");
    assert_eq!(std::fs::read_dir(folder.join("my runs")).unwrap().count(), 1);

    // The argument arrives as it was written, so no shell has evaluated it.
    assert!(step("--bug \"$(echo x)\"").stderr.contains("unknown bug `$(echo x)`"));
    let left = step("--min-time 5s --model missing.py");
    assert!(
        left.stderr.contains("`--model`: system"),
        "no input conflicts with the flags: {left:?}"
    );
}

/// GitLab passes a shell to the image's entry point, and that of the Dockerfile is `harness`.
#[test]
fn the_examples_for_gitlab_clear_the_entry_point() {
    let example = include_str!("../../../examples/ci/gitlab.yml");
    let page = include_str!("../../../docs/test/ci.md");
    for text in [example, page] {
        assert!(text.contains(r#"entrypoint: [""]"#));
    }
}

/// Copies a run as the action does for its upload, and returns the copy. Checks that it has all records, and no file of a node.
fn copy_masked(run: &Path, upload: &Path) -> PathBuf {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/ci/copy-masked.sh");
    assert!(Command::new(script).args([run.parent().unwrap(), upload]).status().unwrap().success());
    let copy = upload.join(run.file_name().unwrap());
    for entry in std::fs::read_dir(run).unwrap() {
        let name = entry.unwrap().file_name();
        assert!(
            name == ".gitignore" || copy.join(&name).exists(),
            "{script} does not list {}",
            name.display()
        );
    }
    assert!(run.join("nodes/n1/data").exists() && !copy.join("nodes/n1/data").exists());
    copy
}
