//! Prints the results of `harness client`, as text or as JSON. `cluster/docs/scripting.md` lists the fields.

use records::values::exit::{Exit, Failure};
use report::terminal::{to_stderr, to_stdout};
use serde_json::{Value, json};
use std::ffi::OsString;
use workloads::StoreEntry;

/// Prints results on standard output. Progress and notes go to standard error, with or without `--json`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Printer {
    pub(super) is_json: bool,
}

impl Printer {
    /// Prints a result: `text`, or `json` on one line.
    pub(super) fn print(self, text: &str, json: &Value) -> Result<(), Failure> {
        if self.is_json { to_stdout(&format!("{json}\n")) } else { to_stdout(text) }
    }

    /// Prints a negative answer, and returns its exit code. The text goes to standard error.
    pub(super) fn deny(self, text: &str, json: &Value) -> Result<Exit, Failure> {
        to_stderr(text);
        self.print("", json).map(|()| Exit::Invalid)
    }
}

/// Returns a key or a change as JSON. The value of a deleted key is null.
pub(super) fn entry_json(entry: &StoreEntry) -> Value {
    let value = (!is_deletion(entry)).then_some(&entry.value);
    json!({"key": entry.key, "value": value, "revision": entry.revision})
}

/// Formats a key or a change as one line, with control characters escaped.
pub(super) fn entry_line(entry: &StoreEntry) -> String {
    let key = entry.key.escape_debug();
    let revision = entry.revision;
    if is_deletion(entry) {
        format!("{key} deleted  (revision {revision})\n")
    } else {
        format!("{key} = {}  (revision {revision})\n", entry.value.escape_debug())
    }
}

fn is_deletion(entry: &StoreEntry) -> bool {
    entry.created == 0 && entry.value.is_empty() && entry.revision > 0
}

/// Returns the line of JSON for a failure, if the command line is `harness client` or `harness backup` with `--json`.
/// The arguments are searched and not parsed, because the failure may be that they cannot be parsed.
pub fn failure_line(
    arguments: impl Iterator<Item = OsString>,
    failure: &Failure,
) -> Option<String> {
    let arguments: Vec<OsString> = arguments.skip(1).take_while(|word| word != "--").collect();
    let verb = arguments.iter().find(|word| !word.as_encoded_bytes().starts_with(b"-"))?;
    let Failure { exit, message, details, hints, .. } = failure;
    let kind = match exit {
        Exit::Invalid => "refused",
        Exit::Unknown | Exit::Interrupted => "unknown",
        Exit::Usage => "usage",
        Exit::Valid | Exit::Error => "failed",
    };
    let error = json!({"kind": kind, "message": message, "details": details, "hints": hints});
    let is_store_command = verb == "client" || verb == "backup";
    let wants_json = is_store_command && arguments.iter().any(|word| word == "--json");
    wants_json.then(|| format!("{}\n", json!({ "error": error })))
}
