//! Secrets in the words of a command line, such as `token=…` or `--password …`.
//!
//! A recorded command must be able to run again. So such a value is recorded as `[masked NAME]`, where `NAME` is the
//! environment variable from which a later run takes it.

use super::finder::{Finder, environment};
use super::{MARK, Secret, Secrets, is_token};
use crate::values::exit::Failure;
use std::collections::BTreeSet;

/// How the variable begins that stands for a word after `--`.
pub const PREFIX: &str = "SECRET_";
/// The same for a word of `--upgrade-to`.
pub const UPGRADE_PREFIX: &str = "SECRET_NEW_";

/// Returns the name and the value of each word. The value is the end of the word, and the name may be empty.
pub(super) fn settings(words: &[String]) -> impl Iterator<Item = (&str, &str)> {
    let previous_words = [""].into_iter().chain(words.iter().map(String::as_str));
    previous_words.zip(words).map(|(previous, word)| setting(previous, word))
}

/// Returns the name and the value that `word` sets. Both `--token=abc`, and `abc` after `--token`, give
/// `("token", "abc")`. Any other word is a value with an empty name.
fn setting<'a>(previous: &'a str, word: &'a str) -> (&'a str, &'a str) {
    let is_name = |name: &str| name.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
    // A value in Base64 may end with `=`.
    if let Some(at) = word.trim_end_matches('=').find('=')
        && is_name(&word[..at])
    {
        return (word[..at].trim_start_matches('-'), &word[at + 1..]);
    }
    let follows_option = previous.starts_with('-') && is_name(previous) && !word.starts_with('-');
    let name = if follows_option { previous.trim_start_matches('-') } else { "" };
    (name, word)
}

/// Returns the secrets in these words.
pub fn find(words: &[String]) -> Secrets {
    let settings = settings(words).filter(|(_, value)| !value.starts_with(MARK));
    let mut all = Finder::of_variables(settings).all().to_vec();
    let is_new = |secret: &Secret| all.iter().all(|known| known.value != secret.value);
    let further = Vec::from_iter(announced(words).all().iter().filter(|it| is_new(it)).cloned());
    all.extend(further);
    Secrets::new(all)
}

/// Returns the secrets that earlier words announce, as in `--user app on >wolf`.
fn announced(words: &[String]) -> Secrets {
    let mut finder = Finder::new(&[]);
    finder.add_announced("", &words.join(" "));
    Secrets::new(finder.finish())
}

/// Returns the words with each secret replaced by `[masked NAME]`.
///
/// If an environment variable has exactly that value, `NAME` is that variable. Otherwise it is `prefix` followed by
/// the name of the setting.
pub fn hide(words: &[String], prefix: &str) -> Vec<String> {
    let environment = environment();
    let known = Secrets::known();
    let announced = announced(words);
    let mut used_names = BTreeSet::new();
    let mut hidden = words.to_vec();

    for (position, (name, value)) in settings(words).enumerate() {
        let mut inherited = known.within(value);
        inherited.retain(|secret| environment.contains_key(&secret.name));
        let is_secret =
            !inherited.is_empty() || !announced.within(value).is_empty() || has_secret(name, value);
        if !is_secret || value.starts_with(MARK) {
            continue;
        }

        let mut derived_name = format!("{prefix}{}", name.to_uppercase().replace(['-', '.'], "_"));
        // The position tells apart words without a name, or with the same name.
        if name.is_empty() || !used_names.insert(derived_name.clone()) {
            derived_name += &(position + 1).to_string();
        }
        let source = inherited.iter().find(|secret| environment[&secret.name] == value);
        let variable = source.map_or(&derived_name, |secret| &secret.name);

        let start = words[position].len() - value.len();
        hidden[position].replace_range(start.., &format!("{MARK}{variable}]"));
    }

    hidden
}

/// Returns whether a setting has a secret by its name, by its use in a system file, or because it repeats a token.
fn has_secret(name: &str, value: &str) -> bool {
    let is_repeated = |secret: &Secret| {
        secret.name == name && secret.value == value
            || is_token(&secret.value) && value.contains(&secret.value)
    };
    let known = Secrets::known();
    !Finder::of_variables([(name, value)]).is_empty()
        || known.all().iter().any(|secret| secret.is_masked_everywhere() && is_repeated(secret))
}

/// Puts back the value that [`hide`] has taken from a word.
///
/// # Errors
/// When the environment does not have the value.
pub fn restore(word: &mut String) -> Result<(), Failure> {
    let parts = word.strip_suffix(']').and_then(|word| word.split_once(MARK));
    let Some((start, variable)) = parts else { return Ok(()) };
    let value = std::env::var(variable).map_err(|_| {
        Failure::usage(format!("`{word}` stands for a secret that was not recorded"))
            .hint(format!("set the environment variable `{variable}` to its value"))
    })?;
    *word = format!("{start}{value}");
    Ok(())
}
