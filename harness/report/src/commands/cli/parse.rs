//! Turns clap's errors into one sentence and a hint.

use super::hints;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, FromArgMatches};
use records::values::exit::Failure;
use std::error::Error as _;
use std::ffi::OsString;

/// The hint for a word that belongs to no flag.
const STRAY_WORD: &str = "separate the items of a list by commas, and quote a value that has \
                          spaces; `harness --help` lists the commands and options";

/// Parses the command line. The inner `Err` is a text to print on stdout, such as help or version.
///
/// # Errors
/// When the arguments are invalid.
pub fn parse<C: FromArgMatches>(
    command: fn() -> Command,
    arguments: impl IntoIterator<Item = OsString>,
) -> Result<Result<C, String>, Failure> {
    let arguments = Vec::from_iter(arguments);
    let matches = command().try_get_matches_from(&arguments);
    match matches.and_then(|mut matches| C::from_arg_matches_mut(&mut matches)) {
        Ok(cli) => Ok(Ok(cli)),
        Err(error) if !error.use_stderr() => Ok(Err(error.render().to_string())),
        Err(error) => {
            let words = Vec::from_iter(
                arguments.iter().skip(1).map(|word| word.to_string_lossy().into_owned()),
            );
            // Building gives each command its full name and the global flags.
            let mut program = command();
            program.build();
            Err(to_failure(&error, hints::selected(&program, &words), &words))
        }
    }
}

/// Explains an error in the `words` after the name of the program. They select `command`.
fn to_failure(error: &clap::Error, command: &Command, words: &[String]) -> Failure {
    let argument = context(error, ContextKind::InvalidArg).map(|name| flag(&name));
    let value = context(error, ContextKind::InvalidValue).unwrap_or_default();
    let what = argument.clone().unwrap_or_else(|| "an argument".to_owned());

    let failure = match error.kind() {
        ErrorKind::UnknownArgument => {
            let failure = Failure::unknown(&format!("argument {what}"));
            let typed = what.trim_matches('`');
            if !typed.starts_with('-') {
                return failure.hint(STRAY_WORD);
            }
            return hints::for_flag(command, typed, words).into_iter().fold(failure, Failure::hint);
        }
        ErrorKind::InvalidSubcommand => {
            let typed = context(error, ContextKind::InvalidSubcommand).unwrap_or_default();
            let failure = Failure::unknown(&format!("command `{typed}`"));
            return hints::for_command(command, &typed, words)
                .into_iter()
                .fold(failure, Failure::hint);
        }
        ErrorKind::MissingSubcommand | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            Failure::usage("a command is missing").hint("add `--help` to list the commands")
        }
        ErrorKind::ValueValidation => {
            let why = error.source().map(ToString::to_string).unwrap_or_default();
            // Name the value, unless the parser's own message quotes it.
            let quotes_value = why.contains('`');
            let why = if quotes_value { why } else { format!("`{value}`: {why}") };
            Failure::usage(format!("bad value for {what}: {why}"))
        }
        ErrorKind::InvalidValue if value.is_empty() => {
            Failure::usage(format!("{what} needs a value"))
        }
        ErrorKind::InvalidValue => {
            let known = context(error, ContextKind::ValidValue).unwrap_or_default();
            Failure::usage(format!("bad value `{value}` for {what}"))
                .hint(format!("possible: {known}"))
        }
        ErrorKind::MissingRequiredArgument => {
            let usage = context(error, ContextKind::Usage).unwrap_or_default();
            let usage = usage.trim().trim_start_matches("Usage:").trim();
            let failure =
                Failure::usage(format!("{what} is missing")).hint(format!("usage: {usage}"));

            let missing =
                command.get_positionals().find(|argument| what == format!("`{argument}`"));
            let choices = missing.map(clap::Arg::get_possible_values).unwrap_or_default();
            let names = Vec::from_iter(choices.iter().map(clap::builder::PossibleValue::get_name));
            if names.is_empty() {
                failure
            } else {
                failure.hint(format!("possible: {}", names.join(", ")))
            }
        }
        ErrorKind::ArgumentConflict => {
            let other =
                context(error, ContextKind::PriorArg).map_or(String::new(), |name| flag(&name));
            Failure::usage(format!("{what} cannot be used together with {other}"))
        }
        _ => Failure::usage(first_line(error)),
    };

    with_suggestion(failure, error, command)
}

fn with_suggestion(failure: Failure, error: &clap::Error, command: &Command) -> Failure {
    match context(error, ContextKind::SuggestedValue) {
        Some(near) => failure.hint(format!("did you mean `{near}`?")),
        None if failure.hints.is_empty() => failure.hint(hints::see_help(command)),
        None => failure,
    }
}

/// Returns one piece of the context that clap attaches to an error, as text.
fn context(error: &clap::Error, kind: ContextKind) -> Option<String> {
    match error.get(kind)? {
        ContextValue::String(text) => Some(text.clone()),
        ContextValue::Strings(texts) => Some(texts.join(", ")),
        ContextValue::StyledStr(text) => Some(text.to_string()),
        _ => None,
    }
}

/// Returns the flag in quotes, without its value name: `--time <DURATION>` becomes `` `--time` ``.
fn flag(text: &str) -> String {
    format!("`{}`", text.split(" <").next().unwrap_or(text))
}

fn first_line(error: &clap::Error) -> String {
    let text = error.render().to_string();
    let line = text.lines().next().unwrap_or_default();
    line.trim_prefix("error: ").to_owned()
}
