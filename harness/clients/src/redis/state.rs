//! Reads an object of the workload `api` from the server's own copy, also on a replica.
//!
//! The state leaves out what depends on the encoding of a key, which a restart may change.

use super::wire::{Connection, command, error_of, fields, items, text_of, value_of};
use serde_json::{Value, json};

/// The fields of a stream that depend on the node's own clock or memory layout.
pub(super) const IGNORED: [&str; 6] = [
    "/**/seen-time",
    "/**/active-time",
    "/**/radix-tree-keys",
    "/**/radix-tree-nodes",
    "/**/pids-tracked",
    "/**/iids-tracked",
];

/// Returns the keys of an object. The braces put both into one slot of a cluster.
pub(super) fn keys(object: &str) -> [String; 2] {
    [1, 2].map(|number| format!("{{{object}}}:{number}"))
}

pub(super) enum ReadError {
    /// The server has answered with this error.
    Server(String),
    Connection(String),
}

pub(super) async fn read(connection: &mut Connection, object: &str) -> Result<Value, ReadError> {
    // Without this, a replica in a cluster redirects to its master. Other servers answer with an error.
    connection.ask_unrecorded(&[command(&["READONLY"])]).await.map_err(ReadError::Connection)?;
    let mut state = json!({});
    for key in keys(object) {
        let kind = text_of(&ask(connection, &["TYPE", &key]).await?);
        if kind != "none" {
            state[&key][&kind] = content(connection, &key, &kind).await?;
            state[&key]["expires"] = ask(connection, &["PEXPIRETIME", &key]).await?;
        }
    }
    Ok(state)
}

async fn ask(connection: &mut Connection, words: &[&str]) -> Result<Value, ReadError> {
    let answers = connection.ask(&[command(words)]).await.map_err(ReadError::Connection)?;
    match error_of(&answers[0]) {
        Some(error) => Err(ReadError::Server(error.to_owned())),
        None => Ok(value_of(&answers[0])),
    }
}

async fn content(connection: &mut Connection, key: &str, kind: &str) -> Result<Value, ReadError> {
    Ok(match kind {
        "array" => json!({
            "elements": ask(connection, &["ARSCAN", key, "0", "1000000"]).await?,
            "next": ask(connection, &["ARNEXT", key]).await?,
        }),
        "hash" => hash(connection, key).await?,
        "list" => ask(connection, &["LRANGE", key, "0", "-1"]).await?,
        "set" => {
            let mut members = items(&ask(connection, &["SMEMBERS", key]).await?).to_vec();
            members.sort_by_key(text_of);
            members.into()
        }
        "stream" => {
            stream(&ask(connection, &["XINFO", "STREAM", key, "FULL", "COUNT", "0"]).await?)
        }
        "zset" => ask(connection, &["ZRANGE", key, "0", "-1", "WITHSCORES"]).await?,
        _ => ask(connection, &["GET", key]).await?,
    })
}

async fn hash(connection: &mut Connection, key: &str) -> Result<Value, ReadError> {
    let mut hash = json!({});
    for (field, value) in fields(&ask(connection, &["HGETALL", key]).await?) {
        let expires = match ask(connection, &["HPEXPIRETIME", key, "FIELDS", "1", &field]).await {
            // The fields of an older server never expire.
            Err(ReadError::Server(error)) if error.starts_with("ERR unknown") => json!([-1]),
            answer => answer?,
        };
        hash[field] = json!({ "value": value, "expires": expires[0] });
    }
    Ok(hash)
}

fn stream(answer: &Value) -> Value {
    let mut stream = Value::Object(fields(answer));
    stream["groups"] = items(&stream["groups"]).iter().map(group).collect();
    stream
}

/// Returns the name and the state of a group, without the times of its deliveries.
fn group(answer: &Value) -> (String, Value) {
    let pending = |entry: &Value| {
        (text_of(&entry[0]), json!({ "consumer": entry[1], "deliveries": entry[3] }))
    };
    let mut group = Value::Object(fields(answer));
    group["pending"] = items(&group["pending"]).iter().map(pending).collect();
    group["consumers"] = items(&group["consumers"]).iter().map(consumer).collect();
    (text_of(&group["name"]), group)
}

/// Returns the name and the state of a consumer. Its group already lists its pending entries.
fn consumer(answer: &Value) -> (String, Value) {
    let mut consumer = fields(answer);
    consumer.remove("pending");
    (text_of(&consumer.remove("name").unwrap_or_default()), consumer.into())
}
