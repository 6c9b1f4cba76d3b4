//! The command line of `harness client`.

use super::backup::BackupArgs;
use super::members::MembersArgs;
use super::shards::ShardsArgs;
use super::values::{address, node_number, period};
use clap::{Args, Subcommand, value_parser};
use records::values::exit::Failure;
use std::net::SocketAddr;
use std::time::Duration;
use workloads::{Guard, StoreStep};

const AFTER_HELP: &str = "\
`harness playground` starts three nodes at the default addresses. `harness help operations` shows
how to operate nodes, and `harness help scripting` the output of `--json`.

Exit codes: 0 done; 1 no such key, condition false, lock lost, or change refused; 2 outcome unknown;
254 bad arguments; 255 no answer, and nothing was changed.";

/// `harness client`.
#[derive(Clone, Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct ClientArgs {
    /// Client addresses of the nodes, separated by commas
    #[arg(long, global = true, value_name = "ADDRESSES", value_delimiter = ',', value_parser = address)]
    #[arg(default_value = "127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003")]
    pub(super) nodes: Vec<SocketAddr>,
    /// What the nodes run: `reference` or `etcd`
    #[arg(long, global = true, value_name = "NAME", default_value = "reference")]
    pub(super) system: String,
    /// How long to wait for an answer, retries included
    #[arg(long, global = true, value_name = "DURATION", default_value = "3s", value_parser = period)]
    pub(super) timeout: Duration,
    /// Print each result, and an error, as one line of JSON
    #[arg(long, global = true)]
    pub(super) json: bool,
    #[command(subcommand)]
    pub(super) command: ClientCommand,
}

#[derive(Clone, Debug, Subcommand)]
pub(super) enum ClientCommand {
    /// Show the role, term and commit index of each node
    Status,
    /// Print the value of a key
    Get {
        /// The key to read
        key: String,
    },
    /// Print all keys that start with a prefix
    List {
        /// The start of the keys [default: all keys]
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
    },
    /// Set a key
    #[command(allow_negative_numbers = true)]
    Put {
        /// The key to set
        key: String,
        /// Its new value
        value: String,
    },
    /// Remove a key
    Delete {
        /// The key to remove
        key: String,
    },
    /// Execute several steps atomically, if conditions hold
    #[command(allow_negative_numbers = true)]
    Txn(TxnArgs),
    /// Print the changes of all keys that start with a prefix, until Ctrl-C
    Watch {
        /// The start of the keys [default: all keys]
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
        /// The first revision to print [default: the next one]
        #[arg(long, value_name = "REVISION", value_parser = value_parser!(u64).range(1..))]
        from: Option<u64>,
    },
    /// Wait for a lock, print its fencing token, and hold it until Ctrl-C
    Lock {
        /// The name of the lock
        name: String,
        /// How long the lock outlasts this process if it is killed or paused
        #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = period)]
        ttl: Duration,
    },
    /// List, add, promote, remove or replace the members of the cluster
    Members(MembersArgs),
    /// List, split or move the shards of the cluster; `harness help shards`
    Shards(ShardsArgs),
    /// Hand the leadership to another voter
    Transfer {
        /// The number of the next leader [default: the voter with the longest log]
        #[arg(value_parser = node_number)]
        id: Option<u64>,
    },
    /// Let each node of `--nodes` take a snapshot and discard its old log
    Snapshot {
        /// How long to wait for each node
        #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = period)]
        wait: Duration,
    },
    /// Copy the state to a file while clients go on writing; `harness help backups`
    Backup(BackupArgs),
    /// Measure throughput and latency; leaves up to 10,000 keys under a new prefix
    Bench(BenchArgs),
    /// Act as the client of a system file: perform the operations on standard input
    Answer,
    /// Act as the probe of a system file: print the role and the digest of the first node, until Ctrl-C
    Role,
}

#[derive(Clone, Debug, Args)]
pub(super) struct BenchArgs {
    /// Client addresses of an etcd cluster to measure in the same run
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',', value_parser = address)]
    pub(super) etcd: Vec<SocketAddr>,
    /// Number of concurrent clients
    #[arg(long, value_name = "N", default_value = "64", value_parser = value_parser!(u16).range(1..=512))]
    pub(super) clients: u16,
    /// Length of each of the three rounds
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = period)]
    pub(super) time: Duration,
}

#[derive(Clone, Debug, Args)]
pub(super) struct TxnArgs {
    /// Only if the key was last changed at this revision
    #[arg(long, value_name = "KEY=REVISION", value_parser = key_and_number)]
    if_revision: Vec<(String, u64)>,
    /// Only if the key does not exist
    #[arg(long, value_name = "KEY")]
    if_absent: Vec<String>,
    /// Only if the lock is held with this fencing token
    #[arg(long, value_name = "LOCK=TOKEN", value_parser = key_and_number)]
    if_held: Vec<(String, u64)>,
    /// Any number of `get KEY`, `put KEY VALUE` and `delete KEY`
    #[arg(value_name = "STEP", required = true)]
    words: Vec<String>,
}

impl TxnArgs {
    pub(super) fn guards(&self) -> Vec<Guard> {
        let changed = self.if_revision.iter().map(|(key, at)| Guard::ChangedAt(key.clone(), *at));
        let held = self.if_held.iter().map(|(lock, token)| Guard::CreatedAt(lock.clone(), *token));
        changed.chain(held).chain(self.if_absent.iter().cloned().map(Guard::Absent)).collect()
    }

    pub(super) fn steps(&self) -> Result<Vec<StoreStep>, Failure> {
        let mut words = self.words.iter().cloned();
        let mut steps = Vec::new();
        while let Some(verb) = words.next() {
            let mut next = |what| {
                words
                    .next()
                    .ok_or_else(|| Failure::usage(format!("the last `{verb}` has no {what}")))
            };
            steps.push(match verb.as_str() {
                "get" => StoreStep::Read(next("key")?),
                "put" => StoreStep::Write(next("key")?, next("value")?),
                "delete" => StoreStep::Delete(next("key")?),
                _ => {
                    return Err(Failure::unknown_name(
                        "step",
                        &verb,
                        "txn",
                        &["get", "put", "delete"],
                    ));
                }
            });
        }
        Ok(steps)
    }
}

fn key_and_number(text: &str) -> Result<(String, u64), String> {
    let parsed = text
        .rsplit_once('=')
        .and_then(|(key, number)| Some((key.to_owned(), number.parse().ok()?)));
    parsed.ok_or_else(|| format!("`{text}` is not like `name=7`"))
}
