//! Performs the operations of the harness on your system. `harness help clients` describes the protocol.
//!
//! Change `perform` to use your driver. Answer `fail` only if the operation certainly did not happen, and `info` when in
//! doubt.

use serde_json::{Value, json};
use std::error::Error;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Returns the outcome of an operation. After an error, the outcome is unknown.
fn perform(address: &str, timeout: Duration, operation: &Value) -> Result<Value> {
    let key = operation["key"].as_str().ok_or("no key")?;
    let value = &operation["value"];
    let request = match operation["f"].as_str() {
        Some("read") => format!("GET {key}\n"),
        Some("write") => format!("SET {key} {value}\n"),
        _ => format!("CAS {key} {} {}\n", value[0], value[1]),
    };

    let Ok(mut connection) = TcpStream::connect_timeout(&address.parse()?, timeout) else {
        // Nothing was sent.
        return Ok(json!({"type": "fail", "error": "no-connection"}));
    };
    connection.set_read_timeout(Some(timeout))?;
    connection.write_all(request.as_bytes())?;

    let mut answer = String::new();
    BufReader::new(connection).read_line(&mut answer)?;

    Ok(match answer.trim() {
        "OK" => json!({"type": "ok"}),
        "MISMATCH" => json!({"type": "fail", "error": "mismatch"}),
        // The next node is then asked.
        "NOT_LEADER" => json!({"type": "fail", "error": "not-leader"}),
        "NONE" => json!({"type": "ok", "value": null}),
        number => json!({"type": "ok", "value": number.parse::<i64>()?}),
    })
}

fn main() -> Result<()> {
    let mut lines = std::io::stdin().lines();
    let init: Value = serde_json::from_str(&lines.next().ok_or("no first line")??)?;
    let timeout = Duration::from_millis(init["attempt_ms"].as_u64().ok_or("no timeout")?);
    let names = Vec::from_iter(init["nodes"].as_object().ok_or("no nodes")?.keys());
    let pinned = names.iter().position(|name| init["node"] == name.as_str());

    // The process ID spreads the clients that are not pinned over the nodes.
    let mut first = pinned.unwrap_or(std::process::id() as usize);

    // `reuse` is true because no connection outlives its operation, so a late answer cannot be taken for the next one.
    writeln!(std::io::stdout(), "{}", json!({"type": "ready", "reuse": true}))?;

    for line in lines {
        let operation: Value = serde_json::from_str(&line?)?;
        let mut answer = Value::Null;
        let mut last = first;
        // A follower has done nothing, so the operation can be sent to the next node.
        for asked in 0..names.len() {
            last = (first + asked) % names.len();
            let address = init["nodes"][names[last]].as_str().ok_or("no address")?;
            answer = perform(address, timeout, &operation).unwrap_or_else(|error| {
                let _ = writeln!(std::io::stderr(), "{error}");
                json!({"type": "info", "error": "no-answer"})
            });
            if answer["error"] != "not-leader" {
                break;
            }
        }

        // A client that is not pinned stays with a node until that node fails.
        let has_served = answer["error"].is_null() || answer["error"] == "mismatch";
        first = pinned.unwrap_or(if has_served { last } else { last + 1 });

        answer["id"] = operation["id"].clone();
        answer["node"] = names[last].as_str().into();
        writeln!(std::io::stdout(), "{answer}")?;
    }
    Ok(())
}
