//! Reads `--keys`. `N` bounds the keys of a run, and `N+` lets new keys replace the `N` that are in use.

use clap::{ArgMatches, Args, Command, Error, FromArgMatches};
use std::num::ParseIntError;
use workloads::{Settings, Workload};

const RETIRE_OPERATIONS: u64 = 300;
const RETIRE_UNKNOWN: u64 = 10;

/// Parses the number in `--keys`.
pub(super) fn key_count(text: &str) -> Result<usize, ParseIntError> {
    text.trim_suffix('+').parse()
}

/// Whether `--keys` lacks the `+`. It has no flag of its own, and must be read before the number is taken out.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyBound {
    is_asked: bool,
}

impl KeyBound {
    /// Returns after how many operations, and after how many unknown outcomes, a new key replaces an old one.
    pub(super) fn retirement(self, workload: &dyn Workload, keys: usize) -> (u64, u64) {
        if self.is_asked && obstacle(workload, keys).is_none() {
            (Settings::NEVER, Settings::NEVER)
        } else {
            (RETIRE_OPERATIONS, RETIRE_UNKNOWN)
        }
    }

    /// Returns a warning if the run cannot keep the bound.
    pub(super) fn warning(self, workload: &dyn Workload, keys: usize) -> Option<String> {
        let (why, remedy) = obstacle(workload, keys).filter(|_| self.is_asked)?;
        let name = workload.name();
        Some(format!(
            "`--keys {keys}` does not bound the keys of `{name}`, because {why}; use {remedy}, or accept new keys with `--keys {keys}+`"
        ))
    }
}

/// Returns why a run needs ever new keys, and what would help.
fn obstacle(workload: &dyn Workload, keys: usize) -> Option<(&'static str, &'static str)> {
    match workload.why_keys_grow() {
        Some(why) => Some((why, "another workload")),
        None if keys == 1 => {
            Some(("a single key never rests, so a loss would hardly show", "at least 2"))
        }
        None => None,
    }
}

impl FromArgMatches for KeyBound {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let typed = matches.get_raw("keys").and_then(Iterator::last);
        Ok(Self { is_asked: typed.is_some_and(|text| !text.as_encoded_bytes().ends_with(b"+")) })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for KeyBound {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

#[cfg(test)]
mod tests {
    use crate::{Plan, Request};
    use clap::{Args, Command, FromArgMatches};
    use records::values::seed::Seed;

    #[test]
    fn only_a_plain_number_bounds_the_keys() {
        for (words, keys, is_bounded, warns) in [
            ("", 8, false, false),
            // Each shard adds to the default number of keys.
            ("--shards 4", 12, false, false),
            ("--keys 8", 8, true, false),
            ("--keys 1", 1, false, true),
            // With `+`, new keys may replace the old ones, so no bound is expected.
            ("--keys 3+", 3, false, false),
            ("--keys 3 --workload append", 3, false, true),
            ("--keys 3+ --workload append", 3, false, false),
        ] {
            let command = Request::augment_args(Command::new("run").no_binary_name(true));
            let mut matches = command.get_matches_from(words.split_whitespace());
            let request = Request::from_arg_matches_mut(&mut matches).unwrap();
            let plan = Plan::resolve(&request, Seed(1)).unwrap();

            assert_eq!((plan.keys, plan.has_bounded_keys()), (keys, is_bounded), "{words}");
            assert!(plan.load.keeps_keys || !is_bounded, "{words}: cold keys would be added");
            let has_warning = plan.warning.iter().any(|text| text.contains("does not bound"));
            assert_eq!(has_warning, warns, "{words}");
        }
    }
}
