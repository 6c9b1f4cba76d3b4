//! `harness client`: a command-line client for a running cluster.
//!
//! The commands use the same clients as a run. `args` has the command line, `endpoints` creates the clients, and
//! `shell` explains their errors. This file has the commands that end after one answer, `streams` has `watch` and
//! `lock`, and `bench` the load generator.
//! `members`, `shards`, `snapshot` and `backup` have the commands for operators, and `programs` the client and the probe
//! for a system file. `printer` prints results as text or JSON. Nothing here starts a node or records a history.

mod args;
pub mod backup;
mod bench;
mod endpoints;
mod members;
mod printer;
mod programs;
mod shards;
mod shell;
mod snapshot;
mod streams;
mod values;

pub use args::ClientArgs;
pub use printer::failure_line;

use args::ClientCommand;
use endpoints::Endpoints;
use printer::{Printer, entry_json, entry_line};
use records::values::exit::{Exit, Failure};
use report::terminal::{print_value, to_stdout};
use serde_json::{Value, json};
use shell::ShellClient;
use workloads::{Guard, StoreEntry, StoreStep};

/// Executes a command. The exit code is 1 if a key is missing, a condition does not hold, a lock was lost, or the
/// members have no leader.
///
/// # Errors
/// When the arguments are invalid, the cluster did not answer, or a change of the members was refused.
pub fn execute(args: ClientArgs) -> Result<Exit, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime
        .map_err(|e| Failure::environment(format!("the async runtime cannot start: {e}")))?;
    runtime.block_on(dispatch(args))
}

async fn dispatch(args: ClientArgs) -> Result<Exit, Failure> {
    let endpoints = Endpoints::new(&args.system, args.nodes, args.timeout)?;
    let client = &mut ShellClient::new(&endpoints);
    let printer = Printer { is_json: args.json };
    match args.command {
        ClientCommand::Status => status(&endpoints, printer).await,
        ClientCommand::Get { key } => get(client, printer, key).await,
        ClientCommand::List { prefix } => {
            let entries = client.read(|store| store.range(prefix)).await?;
            let json = json!({"entries": entries.iter().map(entry_json).collect::<Value>()});
            let text: String = entries.iter().map(entry_line).collect();
            printer.print(&text, &json).map(|()| Exit::Valid)
        }
        ClientCommand::Put { key, value } => {
            transact(client, printer, Vec::new(), vec![StoreStep::Write(key, value)]).await
        }
        ClientCommand::Delete { key } => {
            transact(client, printer, Vec::new(), vec![StoreStep::Delete(key)]).await
        }
        ClientCommand::Txn(txn) => transact(client, printer, txn.guards(), txn.steps()?).await,
        ClientCommand::Watch { prefix, from } => {
            streams::watch(client, printer, &prefix, from).await
        }
        ClientCommand::Lock { name, ttl } => streams::lock(client, printer, &name, ttl).await,
        ClientCommand::Members(args) => members::execute(&endpoints, printer, args).await,
        ClientCommand::Shards(args) => shards::execute(&endpoints, printer, args).await,
        ClientCommand::Transfer { id } => members::transfer(&endpoints, printer, id).await,
        ClientCommand::Snapshot { wait } => snapshot::execute(&endpoints, printer, wait).await,
        ClientCommand::Backup(args) => backup::execute(&endpoints, printer, args).await,
        ClientCommand::Answer => programs::answer(&endpoints).await,
        ClientCommand::Role => programs::role(&endpoints).await,
        ClientCommand::Bench(bench) => bench::compare(&endpoints, printer, bench).await,
    }
}

/// Prints the role, the term and the commit index of each node. Fails if no node answers.
async fn status(endpoints: &Endpoints, printer: Printer) -> Result<Exit, Failure> {
    let mut nodes = Vec::new();
    let mut has_answer = false;
    for address in &endpoints.addresses {
        let status = endpoints.system.probe(None, *address).status(endpoints.attempt()).await.ok();
        has_answer |= status.is_some();
        nodes.push(json!({
            "address": address,
            "role": status.as_ref().map(|node| node.role),
            "term": status.as_ref().map(|node| node.term),
            "commit": status.as_ref().map(|node| node.commit),
        }));

        let line = status.map_or("no answer".to_owned(), |node| {
            format!(
                "{:<9}  term {}  commit index {}",
                node.role.to_string(),
                node.term,
                node.commit
            )
        });
        if !printer.is_json {
            to_stdout(&format!("{address}  {line}\n"))?;
        }
    }

    if !has_answer {
        return Err(endpoints.failure("no node answered"));
    }
    printer.print("", &json!({ "nodes": nodes })).map(|()| Exit::Valid)
}

async fn get(client: &mut ShellClient<'_>, printer: Printer, key: String) -> Result<Exit, Failure> {
    let read = vec![StoreStep::Read(key.clone())];
    let committed = client.read(|store| store.transact(Vec::new(), read)).await?;
    let entry = committed.and_then(|mut committed| committed.reads.pop()).flatten();
    let json = read_json(&key, entry.as_ref());
    match entry {
        None => return printer.deny(&format!("{} does not exist\n", key.escape_debug()), &json),
        Some(_) if printer.is_json => printer.print("", &json)?,
        Some(entry) => print_value(&format!("{}\n", entry.value))?,
    }
    Ok(Exit::Valid)
}

/// Executes `steps` atomically if all `guards` hold, and prints what was read and the revision.
async fn transact(
    client: &mut ShellClient<'_>,
    printer: Printer,
    guards: Vec<Guard>,
    steps: Vec<StoreStep>,
) -> Result<Exit, Failure> {
    let Some(committed) = client.change(|store| store.transact(guards, steps.clone())).await?
    else {
        let text = "refused: a condition does not hold, so nothing was changed\n";
        return printer.deny(text, &json!({"committed": false, "revision": null, "reads": []}));
    };

    let keys = steps.iter().filter_map(|step| match step {
        StoreStep::Read(key) => Some(key),
        _ => None,
    });
    let mut text = String::new();
    let mut reads = Vec::new();
    for (key, entry) in keys.zip(&committed.reads) {
        match entry {
            Some(entry) => text += &entry_line(entry),
            None => text += &format!("{} does not exist\n", key.escape_debug()),
        }
        reads.push(read_json(key, entry.as_ref()));
    }

    let revision = committed.revision;
    let json = json!({"committed": true, "revision": revision, "reads": reads});
    printer.print(&format!("{text}ok, revision {revision}\n"), &json).map(|()| Exit::Valid)
}

/// Returns the result of reading a key as JSON.
fn read_json(key: &str, entry: Option<&StoreEntry>) -> Value {
    entry.map_or_else(|| json!({"key": key, "value": null, "revision": null}), entry_json)
}
