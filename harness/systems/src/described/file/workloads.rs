//! The keys of a system's file that say what its client does: `workloads`, `operations`, `consistency` and `api`.

use super::Description;
use super::entry::{Entry, Parsed};
use serde::Deserialize;

/// The default of the key `workloads`.
pub const DEFAULT_WORKLOADS: [&str; 2] = ["kv", "register"];
/// The operations that a client need not implement.
const OPTIONAL_OPERATIONS: [&str; 7] =
    ["cas", "delete", "remove", "contains", "renew", "revoke", "abandon"];

/// Parses the names of workloads.
pub(super) fn names(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    file.lists_workloads = true;
    file.workloads.clear();
    for word in entry.words()? {
        let found = workloads::by_name(word.get_ref()).filter(|workload| workload.runs());
        let why = format!("`{word}` cannot be run; see `harness list workloads`");
        let workload = found.ok_or_else(|| entry.wrong_at(&word, &why))?;
        file.workloads.push(workload.name());
    }
    Ok(())
}

/// Parses the operations that a client supports, and stores them in their usual order without duplicates.
pub(super) fn operations(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    let words = entry.words()?;
    let workloads = file.workloads.as_slice();
    // A file may list all key-value operations, regardless of its workloads.
    let mut known = functions(&[&["kv"], workloads].concat());
    if let Some(word) = words.iter().find(|word| !known.contains(&word.get_ref().as_str())) {
        let why = format!("unknown `{word}`; write some of {}", functions(workloads).join(", "));
        return Err(entry.wrong_at(word, &why));
    }
    known.retain(|f| words.iter().any(|word| word.get_ref() == f));
    if let Some(f) = missing_operation(workloads, &known) {
        let effect = if f == "write" { "nothing ever changes" } else { "nothing can be judged" };
        return Err(entry.wrong(&format!("there is no `{f}`, and without it {effect}")));
    }
    file.operations = Some(known);
    Ok(())
}

/// Returns an operation that these workloads need, and that is not among `known`.
pub fn missing_operation(workloads: &[&str], known: &[&str]) -> Option<&'static str> {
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

/// Parses the settings of the workload `api`.
pub(super) fn api(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Table {
        ignore: Vec<String>,
    }
    let Table { ignore } = entry.parse()?;
    if let Some(path) = ignore.iter().find(|path| !path.starts_with('/')) {
        return Err(entry.wrong(&format!("`{path}` is no JSON pointer; begin it with `/`")));
    }
    file.ignored_paths = ignore;
    Ok(())
}

/// Parses the name of a consistency model.
pub(super) fn consistency(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    let word: String = entry.parse()?;
    let Some(model) = history::Header::consistency_model(&word) else {
        let known = Vec::from_iter(history::Header::consistency_models()).join(", ");
        return Err(entry.wrong(&format!("unknown `{word}`; write one of {known}")));
    };
    file.consistency = Some(model);
    Ok(())
}
