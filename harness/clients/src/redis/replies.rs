//! Which command an operation becomes, and what the reply to it proves.

use super::role::ServerRole;
use super::wire::{Command, command, error_of, value_of};
use crate::routing::{Call, Reply, not_understood, unknown};
use redis_protocol::resp2::types::OwnedFrame as Frame;
use serde_json::Value;
use workloads::{ClientError, api};

/// A compare-and-set. Its only write comes last, so an error of the script means that nothing was written.
const CAS: &str = "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end \
    redis.call('SET', KEYS[1], ARGV[2]) return 1";
/// The errors with which a server refuses a command before it executes it. All others leave the outcome unknown.
const REFUSALS: [&str; 10] = [
    "busy",
    "clusterdown",
    "loading",
    "masterdown",
    "misconf",
    "noauth",
    "noperm",
    "noreplicas",
    "oom",
    "tryagain",
];
/// The errors with which a server rejects a request of the workload `api` for its content.
const REJECTIONS: [&str; 4] = ["BUSYGROUP", "ERR", "NOGROUP", "WRONGTYPE"];

/// Returns the command of an operation.
pub(super) fn operation(call: &Call<'_>) -> Option<Command> {
    let key = call.key?;
    let value = &call.value.to_string();
    Some(match (call.workload, call.f) {
        (_, api::REQUEST) => {
            call.value["command"].as_str()?.split(' ').map(str::to_owned).collect()
        }
        ("set", "read") => command(&["SMEMBERS", key]),
        ("set", "add") => command(&["SADD", key, value]),
        ("set", "remove") => command(&["SREM", key, value]),
        ("set", "contains") => command(&["SISMEMBER", key, value]),
        ("counter", "add") => command(&["INCRBY", key, value]),
        (_, "read") => command(&["GET", key]),
        (_, "write") => command(&["SET", key, value]),
        (_, "delete") => command(&["DEL", key]),
        (_, "cas") => {
            let [from, to] = [0, 1].map(|index| call.value[index].to_string());
            command(&["EVAL", CAS, "1", key, &from, &to])
        }
        (_, "enqueue") => command(&["RPUSH", key, value]),
        (_, "dequeue") => command(&["LPOP", key]),
        // With a count that no list reaches, `LPOP` takes all elements.
        (_, "drain") => command(&["LPOP", key, &i32::MAX.to_string()]),
        _ => return None,
    })
}

pub(super) fn has_code(answer: &Frame, code: &str) -> bool {
    error_of(answer).is_some_and(|error| error.starts_with(code))
}

/// Returns whether an operation with this answer has executed no command that writes.
pub(super) fn has_only_read(f: &str, answer: &Frame) -> bool {
    matches!((f, answer), ("read" | "contains", _) | ("cas", Frame::Integer(0)))
}

/// Interprets the answer to the operation `f`. A `cas` answers 1 if it has swapped, and otherwise 0.
pub(super) fn reply(f: &str, role: &ServerRole, answer: &Frame) -> Reply {
    let is_replica = *role != ServerRole::Master;
    let master = if let ServerRole::Replica(master) = role { master.as_deref() } else { None };
    if let Some(error) = error_of(answer) {
        if f == api::REQUEST && REJECTIONS.iter().any(|code| error.starts_with(code)) {
            return Reply::Done(api::rejected(error));
        }
        return error_reply(error, master);
    }
    match (f, answer) {
        _ if is_replica && has_only_read(f, answer) => redirect_to(master),
        _ if is_replica => Reply::Error(unknown("demoted", "a replica has executed it")),
        (api::REQUEST, _) => Reply::Done(Value::Null),
        ("cas", Frame::Integer(0)) => Reply::Mismatch,
        ("read" | "contains" | "dequeue" | "drain", _) => Reply::Done(value_of(answer)),
        ("write", Frame::SimpleString(word)) if word == b"OK" => Reply::Done(Value::Null),
        ("cas", Frame::Integer(1))
        | ("delete" | "add" | "remove" | "enqueue", Frame::Integer(_)) => Reply::Done(Value::Null),
        _ => Reply::Error(not_understood(&value_of(answer))),
    }
}

/// Interprets an error, which begins with its code. `master` is the server's master, if known.
pub(super) fn error_reply(error: &str, master: Option<&str>) -> Reply {
    let mut words = error.split(' ');
    let code = words.next().unwrap_or_default().to_ascii_lowercase();
    match code.as_str() {
        // These errors have the form `MOVED SLOT HOST:PORT`.
        "moved" | "ask" => {
            Reply::Redirect { to: words.nth(1).map(str::to_owned), is_key_moving: code == "ask" }
        }
        "readonly" => redirect_to(master),
        _ => match REFUSALS.iter().find(|known| **known == code) {
            Some(refusal) => Reply::Error(ClientError::definite(refusal, error)),
            None => Reply::Error(unknown("server-error", error)),
        },
    }
}

fn redirect_to(master: Option<&str>) -> Reply {
    Reply::Redirect { to: master.map(str::to_owned), is_key_moving: false }
}
