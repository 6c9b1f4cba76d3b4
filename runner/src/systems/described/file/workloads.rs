//! The keys of a system's file that say what its client does: `workloads`, `operations` and `consistency`.

use super::keys::FileError;
use toml::Spanned;

/// The default of the key `workloads`.
pub(in super::super) const DEFAULT_WORKLOADS: [&str; 2] = ["kv", "register"];
/// The operations that a client need not implement.
const OPTIONAL_OPERATIONS: [&str; 7] =
    ["cas", "delete", "remove", "contains", "renew", "revoke", "abandon"];

/// Parses the names of workloads.
pub(super) fn names(words: Option<Vec<Spanned<String>>>) -> Result<Vec<&'static str>, FileError> {
    let Some(words) = words else { return Ok(DEFAULT_WORKLOADS.to_vec()) };
    let parse_word = |word: &Spanned<String>| {
        let found = workloads::by_name(word.get_ref()).filter(|workload| workload.runs());
        found.map(|workload| workload.name()).ok_or_else(|| {
            let why = format!(
                "`workloads`: `{}` cannot be run; see `harness list workloads`",
                word.get_ref()
            );
            (word.span().start, why)
        })
    };
    words.iter().map(parse_word).collect()
}

/// Parses the operations that a client supports, and returns them in their usual order without duplicates.
pub(super) fn operations(
    words: &Spanned<Vec<Spanned<String>>>,
    workloads: &[&str],
) -> Result<Vec<&'static str>, FileError> {
    let wrong = |at: usize, why: String| Err((at, format!("`operations`: {why}")));
    let start = words.span().start;
    let words = words.get_ref();
    // A file may list all key-value operations, regardless of its workloads.
    let mut known = functions(&[&["kv"], workloads].concat());
    if let Some(word) = words.iter().find(|word| !known.contains(&word.get_ref().as_str())) {
        let why = format!(
            "unknown `{}`; write some of {}",
            word.get_ref(),
            functions(workloads).join(", ")
        );
        return wrong(word.span().start, why);
    }
    known.retain(|f| words.iter().any(|word| word.get_ref() == f));
    match missing_operation(workloads, &known) {
        Some("write") => {
            wrong(start, "there is no `write`, and without it nothing ever changes".to_owned())
        }
        Some(f) => wrong(start, format!("there is no `{f}`, and without it nothing can be judged")),
        None => Ok(known),
    }
}

/// Returns an operation that these workloads need, and that is not among `known`.
pub(in super::super) fn missing_operation(
    workloads: &[&str],
    known: &[&str],
) -> Option<&'static str> {
    let is_missing = |f: &&str| !known.contains(f) && !OPTIONAL_OPERATIONS.contains(f);
    functions(workloads).into_iter().find(is_missing)
}

/// Returns the functions of these workloads under any model, without duplicates.
fn functions(names: &[&str]) -> Vec<&'static str> {
    let mut seen = std::collections::BTreeSet::new();
    let all = names.iter().filter_map(|name| workloads::by_name(name)).flat_map(|workload| {
        let variants =
            workload.properties().own_models.iter().filter_map(|model| workload.for_model(model));
        std::iter::once(workload).chain(variants).flat_map(|variant| variant.functions())
    });
    all.copied().filter(|f| seen.insert(*f)).collect()
}

/// Parses the name of a consistency model.
pub(super) fn consistency(word: Spanned<String>) -> Result<&'static str, FileError> {
    history::Header::consistency_model(word.get_ref()).ok_or_else(|| {
        let known: Vec<&str> = history::Header::consistency_models().collect();
        let why = format!(
            "`consistency`: unknown `{}`; write one of {}",
            word.get_ref(),
            known.join(", ")
        );
        (word.span().start, why)
    })
}
