//! Checks the architecture rules in `ARCHITECTURE.md` by reading the source.
//!
//! Each rule names words that must not appear in a folder, and what to use instead. The tests only
//! read Rust sources and say nothing about behaviour. A rule that matches no file fails, so that
//! moving a folder cannot silently disable it.

use std::fs;
use std::path::{Path, PathBuf};

const FOLDERS: [&str; 5] = ["checker", "cluster", "faults", "harness", "workloads"];
const CRATES: &[&str] = &[
    "checker/history",
    "checker",
    "workloads",
    "faults",
    "faults/mechanisms",
    "cluster",
    "cluster/reference",
    "cluster/tools",
    "harness/records",
    "harness/recording",
    "harness/systems",
    "harness/clients",
    "harness/deploy",
    "harness/plans",
    "harness/verdict",
    "harness/report",
    "harness/engine",
    "harness",
];
/// The sources of the crates that make up the program.
const PROGRAM: &str = "harness/records harness/recording harness/systems harness/clients harness/deploy \
    harness/plans harness/verdict harness/report harness/engine harness/src cluster/reference cluster/tools";
const IO: [&str; 7] =
    ["std::fs", "std::net", "std::process", "tokio", "File::", "stdout()", "stderr()"];
const CLOCK: [&str; 5] = ["Instant::now", "SystemTime", "clock_gettime", "thread_rng", "getrandom"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crate lies in the workspace").into()
}

fn walk(folder: &Path, found: &mut Vec<PathBuf>) {
    let mut entries: Vec<_> =
        fs::read_dir(folder).into_iter().flatten().flatten().map(|e| e.path()).collect();
    entries.sort();
    for path in entries {
        if path.ends_with("generated") || path.ends_with("target") {
            continue;
        }
        if path.is_dir() {
            walk(&path, found);
        } else if path.extension().is_some_and(|e| e == "rs") {
            found.push(path);
        }
    }
}

/// Returns every `.rs` file under a folder of the workspace, as (path relative to the workspace,
/// text).
fn sources(folder: &str) -> Vec<(String, String)> {
    let root = root();
    let mut paths = Vec::new();
    walk(&root.join(folder), &mut paths);
    assert!(!paths.is_empty(), "no source under {folder}: the rule would hold nothing");
    paths
        .into_iter()
        .map(|path| {
            let text = fs::read_to_string(&path).expect("a source file is readable UTF-8");
            (path.strip_prefix(&root).expect("under the root").display().to_string(), text)
        })
        .collect()
}

/// Returns the numbered lines of a file, without comments. Omits the trailing unit tests, which may
/// break the rules.
fn shipped_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let shipped = text.split("#[cfg(test)]\nmod ").next().unwrap_or(text);
    shipped.lines().enumerate().map(|(n, line)| (n + 1, line.split("//").next().unwrap_or("")))
}

fn is_for_tests(path: &str) -> bool {
    ["/tests", "_tests.rs", "/samples", "engine/src/simulation/"]
        .iter()
        .any(|part| path.contains(part))
}

/// Fails and lists every place where one of `words` appears in shipped code under the `folders`, which spaces separate.
/// Skips a file if its path begins with an item of `except`. `why` is the message of the failure.
fn forbid(folders: &str, words: &[&str], except: &[&str], why: &str) {
    let mut found = Vec::new();
    for (path, text) in folders.split(' ').flat_map(sources) {
        if except.iter().any(|prefix| path.starts_with(prefix)) || is_for_tests(&path) {
            continue;
        }
        for (number, line) in shipped_lines(&text) {
            for word in words.iter().filter(|word| line.contains(**word)) {
                found.push(format!("{path}:{number}: `{word}`"));
            }
        }
    }
    assert!(found.is_empty(), "{why}\n{}", found.join("\n"));
}

#[test]
fn history_and_checker_do_no_io_and_read_no_clock() {
    for folder in ["checker/history/src", "checker/src"] {
        let why = "history and checker work on values they are handed; the caller opens and times";
        forbid(folder, &IO, &[], why);
        // `check_within` is such a caller.
        forbid(folder, &CLOCK, &["checker/src/library/verdict.rs"], why);
    }
}

#[test]
fn the_raft_core_is_pure() {
    let why = "the Raft core is step(event) → effects; the driver does I/O, time and randomness";
    forbid("cluster/src/raft", &IO, &[], why);
    forbid("cluster/src/raft", &CLOCK, &[], why);
    forbid("cluster/src/raft", &["rand", "HashMap", "HashSet", "unsafe {"], &[], why);

    let why =
        "the simulator is a function of its seed: no I/O, no clock, no map whose order may differ";
    forbid("cluster/src/simulator", &IO, &[], why);
    forbid("cluster/src/simulator", &CLOCK, &[], why);
    forbid("cluster/src/simulator", &["HashMap", "HashSet", "thread::", "unsafe {"], &[], why);

    let why = "the layers are pure like the core, so that the simulator can run them";
    for layer in ["cluster/src/relay", "cluster/src/shard"] {
        forbid(layer, &IO, &[], why);
        forbid(layer, &CLOCK, &[], why);
        forbid(layer, &["HashMap", "HashSet", "thread::", "unsafe {"], &[], why);
    }

    forbid("cluster/src/raft", &["shard", "relay"], &[], "the core knows nothing of the layers");
}

#[test]
fn only_the_reference_system_and_the_node_command_name_the_cluster() {
    forbid(
        PROGRAM,
        &["cluster::"],
        &["cluster/reference", "cluster/tools/src/node"],
        "the harness knows its cluster as bytes on a socket; go through `systems`",
    );

    for folder in ["checker/history", "checker", "workloads", "faults", "faults/mechanisms"] {
        let path = root().join(folder).join("Cargo.toml");
        let manifest = fs::read_to_string(path).expect("a crate has a manifest");
        for name in ["cluster", "harness"] {
            let named = manifest.lines().any(|line| {
                line.strip_prefix(name).is_some_and(|rest| rest.starts_with(['.', ' ']))
            });
            assert!(!named, "{folder} must not depend on {name}");
        }
    }
}

#[test]
fn the_shipped_cluster_does_not_link_the_checker() {
    let path = root().join("cluster/Cargo.toml");
    let manifest = fs::read_to_string(path).expect("cluster has a manifest");
    let normal = manifest
        .split("[dependencies]")
        .nth(1)
        .and_then(|rest| rest.split("\n[").next())
        .expect("cluster has a table of normal dependencies");
    for name in ["stateright", "checker", "history", "workloads", "faults"] {
        assert!(!normal.contains(name), "cluster is an island; `{name}` is a normal dependency");
    }
}

#[test]
fn the_mechanisms_know_no_scheduler() {
    let words =
        ["Nemesis", "Schedule", "Round", "Receipt", "faults::Entry", "registry", "class_name"];
    forbid(
        "faults/mechanisms/src",
        &words,
        &[],
        "a mechanism must not depend on schedules or classes of faults",
    );
}

#[test]
fn the_engine_shows_nothing_but_its_report() {
    let why = "the engine sends events, and its caller shows them";
    let except = ["harness/engine/src/phases/judge.rs", "harness/engine/src/phases/reporting.rs"];
    forbid("harness/engine/src", &["report::"], &except, why);
}

#[test]
fn the_output_knows_no_command() {
    let why = "commands call the terminal and the page, and never the other way";
    forbid("harness/report/src", &["crate::commands"], &["harness/report/src/commands"], why);
}

#[test]
fn only_terminal_prints() {
    forbid(
        PROGRAM,
        &[
            "println!",
            "eprintln!",
            " print!(",
            " eprint!(",
            "stdout().lock(",
            "stderr().lock(",
            "stdout().write",
            "stderr().write",
        ],
        &["harness/report/src/terminal/output.rs", "harness/deploy/build.rs"],
        "only terminal prints; send an event or return an error",
    );
}

#[test]
fn only_records_names_the_files_of_a_run_folder() {
    let files =
        ["history.jsonl\"", "plan.json\"", "verdict.json\"", "faults.jsonl\"", "cluster.jsonl\""];
    forbid(
        PROGRAM,
        &files,
        &["harness/records/src"],
        "only records builds paths of a run folder; ask RunFolder",
    );
}

/// The code that opens a file for writing by itself, grouped by why it adds no secret to the records.
const OWN_WRITERS: &[&str] = &[
    // It masks what it writes.
    "harness/records/src/folder/writing.rs",
    "harness/records/src/folder/json_lines.rs",
    "harness/records/src/files/limits.rs",
    "harness/deploy/src/containers/hooks.rs",
    "harness/deploy/src/launcher/side_logs/",
    "harness/deploy/src/supervisor/child.rs",
    "harness/recording/src/ring.rs",
    "harness/src/campaigns/batch/trials.rs",
    "harness/engine/src/monitors/client_notes.rs",
    "harness/engine/src/phases/opening.rs",
    "harness/engine/src/phases/start.rs",
    "harness/engine/src/programs/collector.rs",
    "harness/src/exact/emulator.rs",
    // It copies or converts masked records.
    "harness/records/src/folder/line_file.rs",
    "harness/records/src/files/messages/ring.rs",
    "harness/recording/src/logs/stamper.rs",
    "harness/report/src/commands/report.rs",
    "harness/verdict/src/judging/certificate.rs",
    "harness/verdict/src/judging/crash_states.rs",
    "harness/verdict/src/judging/stored.rs",
    "harness/src/exact/archive.rs",
    "harness/src/campaigns/nights/journal.rs",
    "harness/src/campaigns/nights/merge.rs",
    // It writes an input of a run, with the arguments hidden.
    "harness/deploy/src/containers/images.rs",
    "harness/deploy/src/containers/setup.rs",
    "harness/plans/src/replay/secrets.rs",
    "harness/src/exact/record.rs",
    "harness/src/campaigns/shrinking/execution.rs",
    "harness/src/campaigns/shrinking/publish.rs",
    // It writes the nodes' own files or packets, which are not masked and not uploaded.
    "harness/deploy/src/assertions/mod.rs",
    "harness/deploy/src/containers/instrumented.rs",
    "harness/deploy/src/hosts/archive.rs",
    "harness/deploy/src/hosts/fleet.rs",
    "harness/deploy/src/launcher/files.rs",
    "harness/deploy/src/starting/sandbox.rs",
    "harness/deploy/src/traffic/packets.rs",
    "harness/clients/src/postgres/node/",
    "cluster/reference/src/backup.rs",
    // It writes outside of run folders.
    "harness/src/args/reference.rs",
    "harness/src/exact/channel.rs",
    "harness/src/exact/image/cache.rs",
    "harness/src/exact/image/copy.rs",
    "harness/src/scaffold/mod.rs",
];

#[test]
fn files_are_written_through_the_mask() {
    let of_std = ["fs::write(", "fs::copy(", "File::create", ".append(true)", ".write(true)"];
    let own = [".create()", "start_file(", "_unmasked("];
    let why = "`write_text`, `write_json` and `JsonLines::create` mask secrets; use one of them";
    forbid(PROGRAM, &[&of_std[..], &own].concat(), OWN_WRITERS, why);
}

#[test]
fn records_starts_no_process() {
    let words = ["process::Command", "Command::new", "ExternalModel::load"];
    forbid(
        "harness/records/src",
        &words,
        &[],
        "records is plain data; other crates start processes",
    );
}

#[test]
fn classes_of_faults_are_named_by_constants() {
    // The other names, such as `kill` and `message`, are also ordinary words and commands.
    let classes = [
        "partition",
        "client-cut",
        "packet-loss",
        "power-loss",
        "disk-error",
        "disk-full",
        "disk-slow",
        "disk-hang",
    ];
    let literals = classes.map(|class| format!("\"{class}\""));
    forbid(
        "faults cluster/reference harness/verdict/src harness/plans/src harness/engine/src harness/src/campaigns/shrinking",
        &Vec::from_iter(literals.iter().map(String::as_str)),
        &["faults/src/class_name.rs"],
        "use `faults::class_name`",
    );
}

#[test]
fn libraries_never_exit() {
    for folder in ["checker/history/src", "checker/src", "workloads/src", "faults", "cluster/src"] {
        forbid(folder, &["process::exit"], &[], "a library returns an error; main maps it");
    }
}

#[test]
fn only_the_recorder_stamps_time() {
    forbid(
        PROGRAM,
        &["CLOCK_MONOTONIC"],
        &["harness/recording/src"],
        "the recorder's clock is the only one that a history knows",
    );
}

#[test]
fn every_module_opens_with_an_essay() {
    for folder in CRATES {
        for (path, text) in sources(&format!("{folder}/src")) {
            assert!(text.starts_with("//!"), "{path} does not say what it is for (`//!` first)");
        }
    }
}

#[test]
fn files_stay_readable() {
    for folder in FOLDERS {
        for (path, text) in sources(folder) {
            // Blank lines and comments make a file easier to read, so they are free.
            let is_code = |line: &&str| !line.is_empty() && !line.starts_with("//");
            let lines = text.lines().map(str::trim).filter(is_code).count();
            assert!(lines <= 600, "{path} has {lines} lines of code; split it (limit 600)");
        }
    }
}

#[test]
fn a_module_with_a_folder_begins_in_its_mod_rs() {
    for (path, _) in FOLDERS.into_iter().flat_map(sources) {
        let folder = root().join(&path).with_extension("");
        assert!(!folder.is_dir(), "move {path} into its folder, as mod.rs");
    }
}

#[test]
fn no_catch_all_modules() {
    for folder in CRATES {
        for (path, _) in sources(&format!("{folder}/src")) {
            let parts: Vec<_> = path.split(['/', '.']).collect();
            for name in ["util", "utils", "common", "helpers", "misc"] {
                assert!(!parts.contains(&name), "{path}: name the module after what it holds");
            }
        }
    }
}

/// A folder, its module in imports, and its parts. A part may use only the parts before it, so they form no circle.
const PARTS: [(&str, &str, &[&str]); 2] = [
    ("harness/src/campaigns", "campaigns", &["migrate", "batch", "nights", "runs", "shrinking"]),
    (
        "harness/src",
        "crate",
        &["exact", "scaffold", "args", "campaigns", "server", "commands", "testing"],
    ),
];

#[test]
fn the_parts_of_the_program_depend_in_one_direction() {
    for (name, parent, parts) in PARTS {
        let entries = fs::read_dir(root().join(name)).expect("the sources").flatten();
        for entry in entries.map(|entry| entry.file_name().to_string_lossy().into_owned()) {
            let is_known = [parts, &["lib.rs", "main.rs", "mod.rs", "systems.rs"]]
                .concat()
                .contains(&entry.as_str());
            assert!(is_known, "{entry} must be in one of the parts of {name}");
        }

        for (index, part) in parts.iter().enumerate() {
            // A grouped import would hide the name of a part.
            let later = parts[index + 1..].iter().chain(&["{"]);
            let imports = Vec::from_iter(later.map(|module| format!("{parent}::{module}")));
            let words = Vec::from_iter(imports.iter().map(String::as_str));
            let why = format!("`{part}` may only use the parts before it in {parts:?}");
            forbid(&format!("{name}/{part}"), &words, &[], &why);
        }
    }
}

#[test]
fn neither_wing_depends_on_the_other() {
    let running =
        ["plans", "recording", "systems", "clients", "deploy", "engine", "tokio", "mechanisms"];
    let judging = ["verdict", "report"];
    let store = ["cluster", "reference", "tools"];

    // Each row is a crate, and the words that its manifest must not contain.
    for (name, absent) in [
        ("harness/records", [&running[..], &judging, &store].concat()),
        ("harness/verdict", [&running[..], &["report"], &store].concat()),
        ("harness/report", [&running[..], &store].concat()),
        ("harness/recording", [&judging[..], &store].concat()),
        ("harness/systems", [&judging[..], &store].concat()),
        ("harness/plans", judging.to_vec()),
        ("harness/clients", [&judging[..], &store, &["deploy"]].concat()),
        ("harness/deploy", [&judging[..], &store, &["clients"]].concat()),
        ("harness/engine", store.to_vec()),
        ("cluster/reference", [&judging[..], &["deploy", "engine"]].concat()),
    ] {
        let manifest =
            fs::read_to_string(root().join(name).join("Cargo.toml")).expect("a manifest");
        for word in absent {
            let mut lines = manifest.lines().filter(|line| !line.starts_with('#'));
            assert!(lines.all(|line| !line.contains(word)), "{name} must not depend on {word}");
        }
    }
}

#[test]
fn shared_code_names_no_system() {
    let names = ["etcd", "Etcd", "maelstrom", "Maelstrom", "postgres", "Postgres", "reference::"];
    let own = ["etcd", "maelstrom", "postgres", "registry.rs", "lib.rs"]
        .map(|own| format!("harness/clients/src/{own}"));
    // Commands and the parts that serve a particular system may name systems.
    let others = [
        "harness/records/src/plan/built_in",
        "harness/report/src/commands",
        "harness/src/args",
        "harness/src/commands",
        "harness/src/exact/image/needs.rs",
        "harness/src/scaffold",
        "harness/plans/src/catalog.rs",
        "harness/verdict/src/checks/mod.rs",
        "cluster/",
        "harness/src/lib.rs",
    ];

    let except = [&own.each_ref().map(String::as_str)[..], &others].concat();
    let why = "what is special about a system belongs in its folder; state it in its `Profile`";
    forbid(PROGRAM, &names, &except, why);
}

/// Only the reference store has shards and backups. Its plans and records are stored formats, so some shared files must name
/// them. Their number must not grow.
#[test]
fn no_further_shared_file_names_shards_or_backups() {
    const FILES_TODAY: usize = 47;
    // The shards of a night are another thing, and other systems have backups of their own.
    let own_paths =
        ["shard", "backup", "reference", "nights", "args/", "commands/", "harness/clients"];
    let names_them = |(_, line): (usize, &str)| {
        let code = String::from_iter(line.split('"').step_by(2)).to_lowercase();
        let is_import = code.split_whitespace().take(2).any(|word| word == "use" || word == "mod");
        !is_import && (code.contains("shard") || code.contains("backup"))
    };

    let mut files =
        Vec::from_iter(["faults", "harness", "workloads"].into_iter().flat_map(sources));
    files
        .retain(|(path, _)| !is_for_tests(path) && !own_paths.iter().any(|own| path.contains(own)));
    files.retain(|(_, text)| shipped_lines(text).any(names_them));
    let paths = Vec::from_iter(files.into_iter().map(|(path, _)| path));
    assert!(paths.len() <= FILES_TODAY, "go through `Groups` or a file of the store: {paths:#?}");
}

/// Every file and function that the page names must exist.
#[test]
fn the_traced_paths_point_at_what_is_there() {
    let page = fs::read_to_string(root().join("ARCHITECTURE.md")).expect("the page");
    let mut functions = 0;
    for line in page.lines() {
        let mut file: Option<(&str, String)> = None;
        // Every second piece is a code span. A function belongs to the last file that its line has named.
        for token in line.split('`').skip(1).step_by(2) {
            if token.ends_with(".rs") {
                let place = ["", "cluster/src/", "cluster/"].map(|at| root().join(at).join(token));
                let text = place.iter().find_map(|path| fs::read_to_string(path).ok());
                file = Some((token, text.unwrap_or_else(|| panic!("there is no {token}: {line}"))));
            } else if let Some((path, text)) = &file
                && token.contains('_') | line.contains(&format!("`{path}` `{token}`"))
            {
                let is_defined =
                    ["(", "<"].iter().any(|next| text.contains(&format!("fn {token}{next}")));
                assert!(is_defined, "{path} has no fn {token}: {line}");
                functions += 1;
            }
        }
    }
    assert!(functions > 20, "{functions}: the page changed its form");
}
