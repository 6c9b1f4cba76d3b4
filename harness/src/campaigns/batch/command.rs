//! The command line of one `harness run`. Runs are described in this form, so that a user can repeat each by hand.

use crate::args::{self, Cli, Command, RunArgs};
use crate::exact;
use clap::parser::ValueSource;
use clap::{Args, CommandFactory};
use history::shell_word;
use plans::{Plan, TestSubject};
use records::values::exit::Failure;
use records::values::secrets::arguments::{self, PREFIX, UPGRADE_PREFIX};
use records::values::seed::Seed;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fmt;

/// The flags of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct RunCommand {
    /// The value of each flag, keyed by the flag's name without leading dashes. A switch has no value.
    pub(crate) flags: BTreeMap<String, Option<String>>,
    /// The arguments for the nodes, which follow `--`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) arguments: Vec<String>,
}

fn to_utf8(value: &OsStr) -> Result<String, Failure> {
    let Some(text) = value.to_str() else {
        let message = format!("a series needs arguments in UTF-8, not {}", value.display());
        return Err(Failure::usage(message));
    };
    Ok(text.to_owned())
}

impl RunCommand {
    /// Returns the command for each run of a series: the arguments that the user typed, without the flags that
    /// control the series itself.
    pub(crate) fn of_series(words: impl IntoIterator<Item = OsString>) -> Result<Self, Failure> {
        let matches = Cli::command().try_get_matches_from(words).ok();
        let typed = matches.as_ref().and_then(|matches| matches.subcommand_matches("run"));
        let typed =
            typed.ok_or_else(|| Failure::usage("a series needs the command `harness run`"))?;

        let mut command = Self::default();
        for flag in RunArgs::augment_args(clap::Command::new("run")).get_arguments() {
            let id = flag.get_id().as_str();
            if typed.value_source(id) != Some(ValueSource::CommandLine) {
                continue;
            }

            let values: Vec<String> =
                typed.get_raw(id).into_iter().flatten().map(to_utf8).collect::<Result<_, _>>()?;
            command = match flag.get_long() {
                Some("count" | "until-failure" | "jobs") => command,
                Some(name) if flag.get_action().takes_values() => {
                    command.with(name, values.join(","))
                }
                Some(name) => command.with_switch(name, true),
                // Only the positional arguments have no long name.
                None => Self { arguments: values, ..command },
            };
        }
        Ok(command)
    }

    pub(crate) fn with(mut self, flag: &str, value: impl ToString) -> Self {
        self.flags.insert(flag.to_owned(), Some(value.to_string()));
        self
    }

    /// Turns a switch on or off.
    pub(crate) fn with_switch(mut self, flag: &str, is_on: bool) -> Self {
        match is_on {
            true => self.flags.insert(flag.to_owned(), None),
            false => self.flags.remove(flag),
        };
        self
    }

    pub(crate) fn value(&self, flag: &str) -> Option<&str> {
        self.flags.get(flag)?.as_deref()
    }

    /// Returns the command as it may be shown and recorded. It then takes its secrets from the environment.
    pub(crate) fn without_secrets(&self) -> Self {
        let command = Self { arguments: arguments::hide(&self.arguments, PREFIX), ..self.clone() };
        let Some(variant) = self.value("upgrade-to") else { return command };
        let words = Vec::from_iter(variant.split(',').map(str::to_owned));
        command.with("upgrade-to", arguments::hide(&words, UPGRADE_PREFIX).join(","))
    }

    /// Returns a hash of what the command plays, apart from its seed. `more` has whatever else decides that.
    ///
    /// Two runs are alike if their setups are equal, and only alike runs share a rate of failures.
    pub(crate) fn setup(&self, more: &str) -> String {
        let mut command = self.without_secrets();
        // Only a failure ends a run early.
        command.flags.retain(|flag, _| flag != "seed" && flag != "fail-fast");
        exact::digest(format!("{:?}{more}", command.words()))[..16].to_owned()
    }

    /// Returns the arguments of `harness`, starting with `run`.
    pub(crate) fn words(&self) -> Vec<String> {
        let mut words = vec!["run".to_owned()];
        words.extend(self.flags.iter().map(|(flag, value)| match value {
            Some(value) => format!("--{flag}={value}"),
            None => format!("--{flag}"),
        }));
        words.extend((!self.arguments.is_empty()).then(|| "--".to_owned()));
        words.extend(self.arguments.iter().cloned());
        words
    }

    /// Parses the flags. The result does not depend on the machine.
    pub(crate) fn parse(&self) -> Result<RunArgs, Failure> {
        let words = std::iter::once("harness".to_owned()).chain(self.words());
        match args::parse(words.map(Into::into))? {
            Ok(Cli { command: Command::Run(args), .. }) => Ok(*args),
            _ => Err(Failure::usage(format!("`{self}` starts no run"))),
        }
    }

    /// Resolves the flags to a plan. Fails if this machine cannot execute the run. `known` keeps the system for the next call.
    pub(crate) fn resolve(&self, known: &mut TestSubject) -> Result<Plan, Failure> {
        let args = self.parse()?.completed()?;
        exact::check_tools(&args.exact)?;
        known.is_emulated = args.exact.is_on;
        Plan::resolve_for(&args.request, args.request.seed.unwrap_or(Seed(1)), known.clone())
            .inspect(|plan| *known = plan.subject.clone())
    }
}

impl fmt::Display for RunCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words: Vec<String> =
            self.without_secrets().words().iter().map(|word| shell_word(word)).collect();
        write!(f, "harness {}", words.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_of_a_series_gets_the_flags_that_were_typed() {
        let line = "harness run -j3 --count 9 --fail-fast --time 5s --faults-on a --faults-on b -- --count 2";
        let command = RunCommand::of_series(line.split(' ').map(OsString::from)).unwrap();
        // `-j` and `--count` control the series, so no run gets them. What follows `--` is for the nodes.
        assert_eq!(
            command.words().join(" "),
            "run --fail-fast --faults-on=a,b --time=5s -- --count 2"
        );
    }

    #[test]
    fn runs_are_alike_only_if_they_play_the_same() {
        let usual = RunCommand::default().with("rate", 60);
        for (flag, more, is_alike, why) in [
            ("seed", "", true, "runs with other seeds share a rate"),
            ("fail-fast", "", true, "it changes only a run that has failed"),
            ("rate", "", false, "a higher rate gives other races"),
            ("seed", "no FUSE", false, "the machine lacked a class"),
        ] {
            // 70 differs from the usual value of 60. `more` holds the inputs of a run that are not flags.
            let other = usual.clone().with(flag, 70).setup(more);
            assert_eq!(other == usual.setup(""), is_alike, "{why}");
        }
    }
}
