//! The variant of a system's file that the command line chooses: `--bin`, and the words after `--`.

use super::file::lifecycle::is_variable_name;
use records::values::exit::{Failure, nearest};
use records::values::secrets::arguments;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// What the command line adds to a system's file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Variant {
    /// The value of `{bin}`.
    pub(super) bin: Option<PathBuf>,
    /// The variables that the command line sets.
    pub(super) variables: BTreeMap<String, String>,
    /// The other words, for `{args}`.
    pub(super) args: Vec<String>,
}

impl Variant {
    /// Sorts the words after `--`. `NAME=VALUE` sets one of the `declared` variables. An undeclared name is taken for
    /// a mistake, unless the word follows an option, as in `-c fsync=off`, or a second `--`.
    ///
    /// # Errors
    /// A word sets an unknown variable.
    pub(super) fn parse(
        words: &[String],
        bin: Option<PathBuf>,
        declared: &BTreeMap<String, String>,
    ) -> Result<Self, Failure> {
        let mut variant = Self { bin, ..Self::default() };
        let mut words = words.iter();
        let mut follows_option = false;
        for word in words.by_ref().take_while(|word| *word != "--") {
            match word.split_once('=').filter(|(name, _)| is_variable_name(name)) {
                Some((name, value)) if declared.contains_key(name) => {
                    variant.variables.insert(name.to_owned(), value.to_owned());
                }
                Some((name, _)) if !follows_option => return Err(unknown(name, word, declared)),
                _ => variant.args.push(word.clone()),
            }
            follows_option = word.starts_with('-') && !word.contains('=');
        }
        variant.args.extend(words.cloned());
        Ok(variant)
    }
}

/// Returns the error for a `word` that sets the undeclared variable `name`.
fn unknown(name: &str, word: &str, declared: &BTreeMap<String, String>) -> Failure {
    let names: Vec<&str> = declared.keys().map(String::as_str).collect();
    let defaults: Vec<String> =
        declared.iter().map(|(name, value)| format!("{name}={value}")).collect();
    // The hint quotes the defaults, so the secrets among them must be masked.
    arguments::find(&defaults).make_known();
    let known = match defaults.is_empty() {
        true => "the file has no `[variables]`".to_owned(),
        false => format!("its variables, with their defaults, are {}", defaults.join(", ")),
    };
    let failure =
        Failure::usage(format!("`{word}` after `--`: the system has no variable `{name}`"));
    let near = nearest(name, &names).map(|near| format!("did you mean `{near}`?"));
    near.into_iter()
        .fold(failure, Failure::hint)
        .hint(known)
        .hint(format!("to pass this word to the nodes, put it after a second `--`: `-- -- {word}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(words: &str) -> Result<Variant, Failure> {
        let words: Vec<String> = words.split(' ').map(str::to_owned).collect();
        Variant::parse(&words, None, &[("sync".to_owned(), "2m".to_owned())].into())
    }

    #[test]
    fn declared_variables_are_set_and_other_words_are_passed_on() {
        let variant = parse("-v sync=a=b -c fsync=off --x=1 plain -- sync=no y=1").unwrap();
        assert_eq!(variant.variables, [("sync".to_owned(), "a=b".to_owned())].into());
        assert_eq!(variant.args.join(" "), "-v -c fsync=off --x=1 plain sync=no y=1");
    }

    #[test]
    fn a_misspelt_variable_is_not_passed_on() {
        let failure = parse("--x=1 synk=always").unwrap_err();
        assert_eq!(failure.message, "`synk=always` after `--`: the system has no variable `synk`");
        assert_eq!(
            failure.hints[..2],
            ["did you mean `sync`?", "its variables, with their defaults, are sync=2m"]
        );
    }
}
