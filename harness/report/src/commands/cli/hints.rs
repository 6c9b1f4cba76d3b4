//! Hints for a command or a flag that does not exist.
//!
//! Words that users know from Jepsen, Maelstrom, Redis or etcd have an exact hint in a table. Any other word gets a
//! suggestion only if it is a misspelling or the beginning of one that exists.

use clap::Command;
use records::values::exit::nearest;

/// Flags of other tools, the flag that a command must have for the row to apply, and the advice. The first row that
/// applies is used.
const FLAGS: &[(&str, &str, &str)] = &[
    (
        "--concurrency --client-count --threads --workers -c",
        "clients",
        "use `--clients N`, for all nodes together",
    ),
    ("--concurrency --threads --workers --parallel", "jobs", "use `--jobs N`"),
    (
        "--nemesis --nemeses",
        "faults",
        "use `--faults partition,kill`; `harness list faults` has all names",
    ),
    (
        "--nemesis-interval",
        "schedule",
        "the times of faults are random, unless `--schedule FILE` fixes them: `harness help schedules`",
    ),
    ("--time-limit --duration -t -d", "time", "use `--time`, with a unit: `--time 60s`"),
    ("--time-limit --duration --time", "seconds", "use `--seconds N`"),
    (
        "--time-limit --duration --time --timeout",
        "budget",
        "use `--budget`, with a unit: `--budget 60s`",
    ),
    (
        "--op-timeout --request-timeout --client-timeout",
        "timeout",
        "use `--timeout`, with a unit: `--timeout 1s`",
    ),
    ("--endpoints --endpoint", "nodes", "use `--nodes`"),
    (
        "--node -n",
        "hosts",
        "use `--nodes N` for local nodes, or `--hosts A,B,C` for nodes on other machines",
    ),
    ("--node-count", "nodes", "use `--nodes N`"),
    ("--nodes-file", "hosts", "use `--hosts FILE`"),
    (
        "--username --password --ssh-private-key --strict-host-key-checking --no-ssh",
        "hosts",
        "nodes run on this machine; only `--hosts` uses `ssh`, with your own configuration of it",
    ),
    ("--test-count --runs", "count", "use `--count N`"),
    ("--test-count --runs --count", "seeds", "use `--seeds N`"),
    ("-w", "workload", "use `--workload NAME`; `harness list workloads` has all names"),
    ("-r", "rate", "use `--rate N`"),
    ("--key-count", "keys", "use `--keys N`"),
    (
        "--ops-per-key --max-writes-per-key",
        "keys",
        "keys are replaced by new ones during a run; `--keys N+` sets how many are in use at a time",
    ),
    (
        "--consistency-models --consistency-model --expected-consistency-model",
        "consistency",
        "use `--consistency LEVEL`",
    ),
    (
        "--latency --latency-dist",
        "faults",
        "`--faults slow` delays traffic at times, and `--slow-node n1` for a whole run",
    ),
    (
        "--log-stderr --log-net-send --log-net-recv",
        "system",
        "`harness logs` prints the logs of a run, and the report of a failure shows its messages",
    ),
    (
        "--db",
        "system",
        "use `--system NAME`; `harness init` writes the file for a system of your own",
    ),
];

/// The command in which a word was typed, the commands of other tools, and the advice.
const COMMANDS: &[(&str, &str, &str)] = &[
    ("harness", "test demo", "use `harness run`"),
    ("harness", "test-all", "use `harness nightly PLAN.toml`: `harness help ci` shows a plan"),
    (
        "harness",
        "analyze analyse verify",
        "use `harness check`, with a history or the folder of a run",
    ),
    ("harness", "doc docs man", "use `harness help`"),
    ("harness", "replay", "use `harness run --replay`"),
    ("harness", "get put delete status", "the commands of the Raft store follow `harness client`"),
    ("client", "set write", "use `harness client put KEY VALUE`"),
    ("client", "read", "use `harness client get KEY`"),
    ("client", "del rm remove", "use `harness client delete KEY`"),
    (
        "client",
        "cas compare-and-set compare-and-swap",
        "use `harness client txn --if-revision KEY=REVISION put KEY VALUE`; `harness client get KEY --json` prints the revision",
    ),
    ("client", "setnx create", "use `harness client txn --if-absent KEY put KEY VALUE`"),
    ("client", "ls keys scan range", "use `harness client list PREFIX`"),
    ("client", "info ping health leader endpoint", "use `harness client status`"),
    ("client", "move-leader", "use `harness client transfer`"),
];

/// Returns the command that the words select, such as `client` in `harness client set a 1`.
pub(super) fn selected<'a>(program: &'a Command, words: &[String]) -> &'a Command {
    let mut command = program;
    let mut is_value = false;
    for word in words {
        let is_name = !is_value && !word.starts_with('-');
        match command.find_subcommand(word) {
            Some(subcommand) if is_name => command = subcommand,
            None if is_name => break,
            _ => {}
        }
        let flag = word.strip_prefix("--").and_then(|name| find_flag(command, name));
        is_value = flag.is_some_and(|flag| flag.get_action().takes_values());
    }
    command
}

/// Returns the hints for the unknown subcommand `typed` of `command`.
pub(super) fn for_command(command: &Command, typed: &str, words: &[String]) -> Vec<String> {
    let row = COMMANDS
        .iter()
        .find(|(parent, names, _)| *parent == command.get_name() && has(names, typed));
    if let Some((_, _, advice)) = row {
        // A line that was written for Jepsen has its flags too.
        let run =
            if advice.ends_with("`harness run`") { command.find_subcommand("run") } else { None };
        let flags = run.map(|run| for_foreign_flags(run, words)).unwrap_or_default();
        return [vec![(*advice).to_owned()], flags].concat();
    }

    let mut shown = Vec::from_iter(command.get_subcommands().filter(|verb| !verb.is_hide_set()));
    shown.sort_by_key(|verb| verb.get_display_order());
    let names = Vec::from_iter(shown.into_iter().map(Command::get_name));
    vec![match nearest(typed, &names) {
        Some(near) => format!("did you mean `{near}`?"),
        None => format!("commands of `{}`: {}", full_name(command), names.join(", ")),
    }]
}

/// Returns the hints for the unknown flag `typed` of `command`, and for all flags of other tools among the `words`.
pub(super) fn for_flag(command: &Command, typed: &str, words: &[String]) -> Vec<String> {
    let mut hints = for_foreign_flags(command, words);
    if advice(command, typed).is_none() {
        let hint = match similar_flag(command, typed) {
            Some(name) => format!("did you mean `--{name}`?"),
            None => see_help(command),
        };
        hints.insert(0, hint);
    }
    hints
}

/// Returns the hint for a mistake about which nothing more is known.
pub(super) fn see_help(command: &Command) -> String {
    format!("`{} --help` lists the options", full_name(command))
}

/// Returns one hint for each flag of another tool, so that the user can mend the whole line at once.
fn for_foreign_flags(command: &Command, words: &[String]) -> Vec<String> {
    let mut hints = Vec::new();
    for word in words.iter().take_while(|word| *word != "--") {
        let flag = word.split('=').next().unwrap_or(word);
        let hint = advice(command, flag).map(|advice| format!("`{flag}`: {advice}"));
        hints.extend(hint.filter(|hint| !hints.contains(hint)));
    }
    hints
}

fn advice(command: &Command, typed: &str) -> Option<&'static str> {
    if typed.strip_prefix("--").is_some_and(|name| find_flag(command, name).is_some()) {
        return None;
    }
    let row = FLAGS
        .iter()
        .find(|(names, ours, _)| has(names, typed) && find_flag(command, ours).is_some());
    row.map(|(_, _, advice)| *advice)
}

/// Returns the flag that `typed` misspells, or the only one that begins with it.
fn similar_flag<'a>(command: &'a Command, typed: &str) -> Option<&'a str> {
    let typed = typed.strip_prefix("--")?;
    let shown = command.get_arguments().filter(|flag| !flag.is_hide_set());
    let names = Vec::from_iter(shown.filter_map(clap::Arg::get_long));
    match Vec::from_iter(names.iter().filter(|name| name.starts_with(typed)))[..] {
        [only] => Some(only),
        _ => nearest(typed, &names).filter(|name| is_typo(typed, name)),
    }
}

/// Returns whether two words differ in only one place, of at most two letters. Words that merely look alike, such as
/// `iteration` and `isolation`, differ in more.
fn is_typo(typed: &str, name: &str) -> bool {
    let same_start = typed.bytes().zip(name.bytes()).take_while(|(a, b)| a == b).count();
    let same_end = typed.bytes().rev().zip(name.bytes().rev()).take_while(|(a, b)| a == b).count();
    same_start + same_end + 2 >= typed.len().max(name.len())
}

fn find_flag<'a>(command: &'a Command, name: &str) -> Option<&'a clap::Arg> {
    command.get_arguments().find(|flag| flag.get_long() == Some(name))
}

fn full_name(command: &Command) -> &str {
    command.get_bin_name().unwrap_or(command.get_name())
}

fn has(names: &str, typed: &str) -> bool {
    names.split(' ').any(|name| name == typed)
}
