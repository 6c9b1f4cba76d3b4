//! Prints the history of a simulated store that keeps a weak model, to measure `harness check`.
//!
//! ```sh
//! cargo run --release -p checker --example replicas -- causal 1000000 50 1000 >history.jsonl
//! ```
//!
//! The arguments are the model and the numbers of operations, clients and keys.

mod store;

use std::error::Error;
use std::io::{BufWriter, Write};
use store::{DESIGNS, Record};

fn main() -> Result<(), Box<dyn Error>> {
    let usage =
        || format!("expected {} OPERATIONS CLIENTS KEYS", DESIGNS.map(|design| design.1).join("|"));
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [model, count, clients, keys] = &arguments[..] else { return Err(usage().into()) };
    let (design, _) = DESIGNS.into_iter().find(|design| design.1 == model).ok_or_else(usage)?;
    let records = store::simulate(design, count.parse()?, clients.parse()?, keys.parse()?, 1);
    let mut events = Vec::new();
    for record in &records {
        events.push((record.start, "invoke", record));
        events.push((record.end, if record.is_unknown { "info" } else { "ok" }, record));
    }
    events.sort_unstable_by_key(|event| event.0);
    let mut out = BufWriter::new(std::io::stdout().lock());
    writeln!(out, r#"{{"history":2,"workload":"kv","initial":0,"consistency":"{model}"}}"#)?;
    for (time, kind, Record { process, key, is_write, value, .. }) in events {
        let f = if *is_write { "write" } else { "read" };
        let value = if *is_write || kind == "ok" { value.to_string() } else { "null".to_owned() };
        // One event happens per step of the simulation, so its time also serves as its index.
        write!(out, r#"{{"index":{time},"time":{time}000,"process":{process},"type":"{kind}","#)?;
        writeln!(out, r#""f":"{f}","key":"k{key}","value":{value}}}"#)?;
    }
    Ok(out.flush()?)
}
