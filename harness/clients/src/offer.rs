//! Builds the requests that a built-in client offers to the workload `api` from a table of commands.

use serde_json::{Value, json};

/// The name of a request, its weight and its command.
pub(super) type Row = (&'static str, u64, &'static str);
/// The name of a placeholder, and the texts that may replace it.
pub(super) type Pool = (&'static str, &'static [&'static str]);

/// Describes a request, with the pools that its command names.
pub(super) fn request(command: &str, pools: &[Pool]) -> Value {
    let named = pools.iter().filter(|(name, _)| command.contains(&format!("{{{name}}}")));
    json!({ "command": command, "args": Value::from_iter(named.copied()) })
}

/// Describes the requests of one kind of object.
pub(super) fn requests(rows: &[Row], pools: &[Pool]) -> Value {
    let describe = |&(name, weight, command): &Row| {
        let mut request = request(command, pools);
        request["weight"] = weight.into();
        (name, request)
    };
    rows.iter().map(describe).collect()
}
