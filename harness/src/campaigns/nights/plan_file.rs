//! Parses the plan of a night. `docs/test/ci.md` describes the format.
//!
//! The keys are the flags of `harness run`, and the command-line parser validates their values. A new flag therefore
//! needs no change here.

use super::entry;
use super::plan::{Combination, NightPlan};
use crate::args::RunArgs;
use crate::campaigns::batch::RunCommand;
use clap::{Args, Command};
use faults::registry;
use plans::TestSubject;
use records::values::duration;
use records::values::exit::Failure;
use records::values::settings_file::{line_of, read_settings, toml_error};
use std::collections::BTreeSet;
use std::path::Path;
use toml::{Table, Value};

const MAX_COMBINATIONS: usize = 2_000;
const MAX_RUNS: u64 = 100_000;
/// The flags of `harness run` that a night sets by itself or cannot use.
const RESERVED: [&str; 10] = [
    "seed",
    "count",
    "until-failure",
    "jobs",
    "replay",
    "stop-at",
    "new-timing",
    "results",
    "json",
    "quiet",
];

pub(crate) fn read(path: &Path) -> Result<NightPlan, Failure> {
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let plan = read_settings(path).map_err(Failure::usage).and_then(|text| parse(&name, &text));
    plan.map_err(|failure| {
        failure
            .within(&format!("cannot use the plan {}", path.display()))
            .hint("`harness help ci` shows a plan")
    })
}

/// Parses a plan. Its top-level keys, other than `budget` and `known`, are defaults for every `[[runs]]` table.
pub(super) fn parse(name: &str, text: &str) -> Result<NightPlan, Failure> {
    let mut defaults: Table = toml::from_str(text).map_err(|error| {
        let (at, why) = toml_error(text, &error);
        Failure::usage(format!("line {}: {why}", line_of(text, at)))
    })?;

    let budget = defaults.remove("budget").map(|value| {
        duration::parse(&scalar("budget", &value)?)
            .map_err(|e| Failure::usage(format!("`budget`: {e}")))
    });
    let known = defaults.remove("known").map(entry::parse_all).transpose()?.unwrap_or_default();

    let tables: Vec<Table> = match defaults.remove("runs") {
        // A value that is not a list of tables gets the same error as a missing one.
        Some(runs) => runs.try_into().unwrap_or_default(),
        None => Vec::new(),
    };
    if tables.is_empty() {
        return Err(Failure::usage(
            "it has no `[[runs]]` table; write that heading, with both pairs of brackets",
        ));
    }

    let combinations = expand_all(tables, &defaults)?;
    let plan =
        NightPlan { name: name.to_owned(), budget: budget.transpose()?, combinations, known };
    check_classes(&plan)?;
    Ok(plan)
}

/// Returns the combinations of all `[[runs]]` tables. Fails as soon as the night becomes too large.
fn expand_all(tables: Vec<Table>, defaults: &Table) -> Result<Vec<Combination>, Failure> {
    let mut combinations: Vec<Combination> = Vec::new();
    for (number, table) in (1..).zip(tables) {
        let table = with_defaults(table, defaults);
        combinations.extend(expand(table).map_err(|e| e.within(&format!("`[[runs]]` {number}")))?);
        let runs: u64 = combinations.iter().map(|combination| combination.seeds).sum();
        if combinations.len() > MAX_COMBINATIONS || runs > MAX_RUNS {
            return Err(too_large());
        }
    }
    Ok(combinations)
}

/// Fails if an entry of `[[known]]` names a class of faults that is neither built in nor defined by a system of the plan.
fn check_classes(plan: &NightPlan) -> Result<(), Failure> {
    let mut classes = BTreeSet::from_iter(registry::all().iter().map(|class| class.name()));
    let mut combinations = plan.combinations.iter();
    for (entry, class) in plan.known.keys().filter_map(|entry| Some((entry, entry.fault.as_ref()?)))
    {
        // Loading a system takes time, so that is done only as far as needed.
        while !classes.contains(class.as_str()) {
            let Some(combination) = combinations.next() else {
                let failure = Failure::unknown_name(
                    "class of faults",
                    class,
                    "fault",
                    &Vec::from_iter(classes),
                );
                return Err(failure.within(&format!("the known failure `{}`", entry.id)));
            };
            // The night itself says why a combination cannot run.
            let Ok(run) = combination.command.resolve(&mut TestSubject::default()) else {
                continue;
            };
            let of_system = run.system().own_classes().sync_scope(registry::in_scope);
            classes.extend(of_system.iter().map(|class| class.name()));
        }
    }
    Ok(())
}

fn too_large() -> Failure {
    Failure::usage(format!(
        "a night has at most {MAX_COMBINATIONS} combinations and {MAX_RUNS} runs"
    ))
}

/// Adds the `defaults` that `table` does not override, and spells all keys with hyphens.
fn with_defaults(table: Table, defaults: &Table) -> Table {
    let is_time = |key: &String| matches!(key.as_str(), "time" | "min-time" | "min_time");
    let mut inherited = Vec::from_iter(defaults.clone());
    // `--time` and `--min-time` conflict, so a table that sets either inherits neither.
    if table.keys().any(is_time) {
        inherited.retain(|(key, _)| !is_time(key));
    }
    inherited.into_iter().chain(table).map(|(key, value)| (key.replace('_', "-"), value)).collect()
}

/// Expands a table into the Cartesian product of its values. The keys `seeds` and `arguments` are not flags, and apply
/// to every combination.
fn expand(mut table: Table) -> Result<Vec<Combination>, Failure> {
    let seeds = table.remove("seeds").map_or(Ok(1), seed_count)?;
    let arguments = table.remove("arguments").map_or(Ok(Vec::new()), Value::try_into);
    let arguments =
        arguments.map_err(|_| Failure::usage("`arguments` must be a list of strings"))?;
    let mut commands = vec![RunCommand { arguments, ..RunCommand::default() }];
    for (key, value) in &table {
        commands = with_each_value(&commands, key, value)?;
    }
    commands.into_iter().map(|command| Combination::new(command, seeds)).collect()
}

/// Parses the value of the key `seeds`.
fn seed_count(value: Value) -> Result<u64, Failure> {
    match value.try_into::<u64>() {
        Ok(seeds @ 1..=MAX_RUNS) => Ok(seeds),
        _ => Err(Failure::usage(format!(
            "`seeds` is the number of runs of each combination, 1 to {MAX_RUNS} without quotes"
        ))),
    }
}

/// Returns a copy of each command for each value of the flag `key`. `value` is a list or a single value.
fn with_each_value(
    commands: &[RunCommand],
    key: &str,
    value: &Value,
) -> Result<Vec<RunCommand>, Failure> {
    let is_switch = is_switch(key)?;
    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    match commands.len() * values.len() {
        0 => return Err(Failure::usage(format!("`{key}` is an empty list"))),
        1..=MAX_COMBINATIONS => {}
        _ => return Err(too_large()),
    }

    let set = |command: &RunCommand, value: &Value| match (is_switch, value.as_bool()) {
        (true, Some(is_on)) => Ok(command.clone().with_switch(key, is_on)),
        (true, None) => Err(Failure::usage(format!("`{key}` must be true or false"))),
        (false, _) => Ok(command.clone().with(key, scalar(key, value)?)),
    };

    let mut expanded = Vec::new();
    for command in commands {
        for value in values {
            expanded.push(set(command, value)?);
        }
    }
    Ok(expanded)
}

/// Returns whether the flag with this name takes no value.
fn is_switch(key: &str) -> Result<bool, Failure> {
    let run = RunArgs::augment_args(Command::new("run"));
    let flags = run.get_arguments().filter_map(|flag| Some((flag.get_long()?, flag.get_action())));
    let flags: Vec<_> = flags.filter(|(name, _)| !RESERVED.contains(name)).collect();
    // A plan keeps the former name of a flag, so that its runs still match those of earlier nights.
    let is_alias =
        |flag: &&clap::Arg| flag.get_all_aliases().is_some_and(|names| names.contains(&key));
    let key = run.get_arguments().find(is_alias).and_then(clap::Arg::get_long).unwrap_or(key);
    match flags.iter().find(|(name, _)| *name == key) {
        Some((_, action)) => Ok(!action.takes_values()),
        None if matches!(key, "seed" | "jobs" | "results" | "shard") => Err(Failure::usage(
            format!("`{key}` belongs on the command line: `harness nightly --{key}`"),
        )),
        None if key == "budget" => {
            Err(Failure::usage("`budget` belongs above the first `[[runs]]`"))
        }
        None => {
            let known = flags.iter().map(|(name, _)| *name).chain(["seeds", "arguments", "budget"]);
            Err(Failure::unknown_name("key", key, "[[runs]]", &known.collect::<Vec<_>>()))
        }
    }
}

fn scalar(key: &str, value: &Value) -> Result<String, Failure> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Integer(number) => Ok(number.to_string()),
        Value::Boolean(is_true) => Ok(is_true.to_string()),
        _ => Err(Failure::usage(format!(
            "`{key}` takes strings or whole numbers, as on the command line"
        ))),
    }
}
