//! `harness client shards`: lists the shards with their leaders, and splits or moves one.
//!
//! The cluster completes a handover by itself. The command only starts it and watches the map, so it can be interrupted.

use super::endpoints::Endpoints;
use super::members::{Survey, table};
use super::printer::Printer;
use super::values::{node_number, period};
use clap::{Args, Subcommand};
use records::values::duration;
use records::values::exit::{Exit, Failure};
use reference::shards::calls::{self, HandoverError, ListShardsResponse, ShardPlacement};
use report::terminal::progress::{Progress, busy};
use report::terminal::to_stderr;
use serde::Serialize;
use serde_json::json;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// The pause before the nodes are asked again.
const POLL: Duration = Duration::from_millis(100);
/// How many shards without a leader a message names.
const LEADERLESS_MAX: usize = 8;
const HEADINGS: [&str; 8] = ["GROUP", "FROM", "UNTIL", "NODES", "LEADER", "TERM", "KEYS", "STATE"];
const SEE_LIST: &str = "`harness client shards` shows the shards and the handover in progress";

#[derive(Clone, Debug, Args)]
pub(super) struct ShardsArgs {
    #[command(subcommand)]
    command: Option<ShardsCommand>,
}

#[derive(Clone, Debug, Subcommand)]
enum ShardsCommand {
    /// Show the shards, their nodes and their leaders (the default)
    List,
    /// Hand the keys from KEY to the end of their shard over to a new group
    Split(HandoverArgs),
    /// Hand the shard of KEY over to a new group on other nodes
    Move(HandoverArgs),
}

#[derive(Clone, Debug, Args)]
struct HandoverArgs {
    /// For a split, the first key of the new shard; for a move, any key of the shard
    key: String,
    /// The numbers of the new group's nodes, separated by commas [default: the voters with the fewest shards]
    #[arg(value_name = "NODES", value_delimiter = ',', value_parser = node_number)]
    ids: Vec<u64>,
    /// How long to wait for an earlier handover to end, and for this one
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = period)]
    wait: Duration,
}

/// One group. The field names are those of `--json`.
#[derive(Serialize)]
struct ShardRow {
    group: u64,
    start: String,
    end: Option<String>,
    nodes: Vec<u64>,
    // The leader reports the following fields.
    leader: Option<u64>,
    term: Option<u64>,
    keys: Option<u64>,
    state: Option<String>,
}

/// The answers of the nodes, the one with the newest map first. Never empty.
struct Listings {
    answers: Vec<ListShardsResponse>,
}

/// Lists the shards, or starts a split or a move and waits until it has ended.
pub(super) async fn execute(
    endpoints: &Endpoints,
    printer: Printer,
    args: ShardsArgs,
) -> Result<Exit, Failure> {
    endpoints.require_reference("shards")?;
    let listings = Listings::await_leaders(endpoints).await?;
    let (is_split, args) = match args.command.unwrap_or(ShardsCommand::List) {
        ShardsCommand::List => return listings.print(printer),
        ShardsCommand::Split(args) => (true, args),
        ShardsCommand::Move(args) => (false, args),
    };

    let deadline = Instant::now() + args.wait;
    let progress = Progress::start(false, busy("Waiting", "for the handover to start"));
    let group = start(endpoints, is_split, &args, deadline, &progress).await?;

    progress.show(busy("Waiting", format!("for the handover to group {group}")));
    let listings = loop {
        match Listings::read(endpoints).await {
            Ok(listings) if listings.has_completed(group) => break listings,
            _ if Instant::now() < deadline => sleep(POLL).await,
            _ => return Err(unfinished_handover(group, args.wait)),
        }
    };

    drop(progress);
    print_new_group(&listings, group, printer)?;
    Ok(Exit::Valid)
}

fn unfinished_handover(group: u64, wait: Duration) -> Failure {
    let wait = duration::text(wait);
    let message = format!("the handover to group {group} has not ended after {wait}, and goes on");
    Failure { exit: Exit::Unknown, ..Failure::environment(message) }.hint(SEE_LIST)
}

/// Prints which keys `group` serves after the handover to it.
fn print_new_group(listings: &Listings, group: u64, printer: Printer) -> Result<(), Failure> {
    let shard = listings.newest().shards.iter().find(|shard| shard.group == group);
    let row = shard.map(|shard| listings.row(shard));
    let text = match &row {
        Some(row) => {
            let [_, from, until, nodes, ..] = row.cells();
            format!("group {group} on nodes {nodes} serves the keys from {from} until {until}\n")
        }
        None => format!("group {group} has handed its keys on again\n"),
    };
    printer.print(&text, &json!({"group": group, "shard": row}))
}

/// Asks the leader to start a split or a move, and returns the group that receives the keys.
///
/// Retries until `deadline` while the leader is busy with another change, and for `endpoints.timeout` while no node leads.
async fn start(
    endpoints: &Endpoints,
    is_split: bool,
    args: &HandoverArgs,
    deadline: Instant,
    progress: &Progress,
) -> Result<u64, Failure> {
    let mut last_answer = Instant::now();
    loop {
        let address = match Survey::take(endpoints).await.leader(endpoints) {
            Ok((address, _)) => *address,
            Err(failure) if last_answer.elapsed() >= endpoints.timeout => return Err(failure),
            Err(_) => {
                sleep(POLL).await;
                continue;
            }
        };

        let request = (is_split, args.key.clone());
        match calls::hand_over(address, request, args.ids.clone(), endpoints.timeout).await {
            Ok(group) => return Ok(group),
            Err(HandoverError::Busy(why)) if Instant::now() < deadline => {
                progress.show(busy("Waiting", format!("for the handover to start: {why}")));
                sleep(POLL).await;
            }
            Err(HandoverError::Busy(why) | HandoverError::Refused(why)) => {
                let failure = Failure::environment(format!("refused: {why}"));
                return Err(Failure { exit: Exit::Invalid, ..failure }.hint(SEE_LIST));
            }
            Err(HandoverError::Unknown(why)) => {
                let failure =
                    Failure::environment(format!("the handover may or may not happen: {why}"));
                return Err(Failure { exit: Exit::Unknown, ..failure }.hint(SEE_LIST));
            }
        }
        last_answer = Instant::now();
    }
}

/// Says for each shard without a leader what it needs. Empty if the cluster has no shards.
pub(super) async fn leaderless(endpoints: &Endpoints, survey: &Survey) -> Vec<String> {
    Listings::from_survey(endpoints, survey).await.map(|all| all.leaderless()).unwrap_or_default()
}

impl Listings {
    /// Returns the answer with the newest map.
    fn newest(&self) -> &ListShardsResponse {
        &self.answers[0]
    }

    /// Reads the listings. A cluster that has just been founded gets the time of one operation to agree on its map, and
    /// to elect the leaders of its shards.
    async fn await_leaders(endpoints: &Endpoints) -> Result<Self, Failure> {
        let deadline = Instant::now() + endpoints.timeout;
        loop {
            match Self::read(endpoints).await {
                read if Instant::now() >= deadline => return read,
                Ok(all)
                    if all.newest().shards.iter().all(|shard| all.row(shard).leader.is_some()) =>
                {
                    return Ok(all);
                }
                Err(failure) if failure.exit == Exit::Usage => return Err(failure),
                _ => sleep(POLL).await,
            }
        }
    }

    async fn read(endpoints: &Endpoints) -> Result<Self, Failure> {
        Self::from_survey(endpoints, &Survey::take(endpoints).await).await
    }

    /// Asks the nodes that have answered the survey. Fails unless one of them has a map of shards.
    async fn from_survey(endpoints: &Endpoints, survey: &Survey) -> Result<Self, Failure> {
        let limit = endpoints.attempt();
        let addresses = survey.views.iter().map(|(address, _): &(SocketAddr, _)| *address);
        let calls: JoinSet<_> = addresses.map(|address| calls::list(address, limit)).collect();
        // Failed calls are dropped. An answer is `None` if its node runs without shards.
        let answers: Vec<_> = calls.join_all().await.into_iter().flatten().collect();
        if answers.is_empty() {
            return Err(endpoints.failure("no node answered").details(survey.errors.clone()));
        }
        let mut listings: Vec<ListShardsResponse> = answers.into_iter().flatten().collect();
        listings.sort_by_key(|listing| std::cmp::Reverse(listing.version));
        match listings.first() {
            None => Err(Failure::usage("the cluster has no shards")
                .hint("its nodes must be founded with `--shards`; `harness help shards`")),
            Some(newest) if newest.version == 0 => Err(endpoints.failure("no node has a map yet")),
            Some(_) => Ok(Self { answers: listings }),
        }
    }

    /// Describes the first shards without a leader.
    fn leaderless(&self) -> Vec<String> {
        let describe = |ShardPlacement { group, nodes, .. }: &ShardPlacement| {
            let is_silent = |id: &&u64| self.answers.iter().all(|listing| listing.node != **id);
            let silent: Vec<&u64> = nodes.iter().filter(is_silent).collect();
            let line = format!("group {group} on nodes {nodes:?} has no leader");
            let lacks_quorum = 2 * silent.len() >= nodes.len();
            if lacks_quorum {
                format!("{line}: start nodes {silent:?}, even if they were removed")
            } else {
                line
            }
        };
        let shards = self.newest().shards.iter().filter(|shard| self.row(shard).leader.is_none());
        shards.take(LEADERLESS_MAX).map(describe).collect()
    }

    fn in_transit(&self) -> Option<&ShardPlacement> {
        self.newest().handover.as_ref()?.target.as_ref()
    }

    /// Returns whether the handover to `group` has ended. Groups are numbered in the order of their handovers.
    fn has_completed(&self, group: u64) -> bool {
        self.newest().shards.iter().any(|shard| shard.group >= group)
            && self.in_transit().is_none_or(|target| target.group != group)
    }

    /// Describes a shard, with the figures of the replica that leads it in the highest term.
    fn row(&self, shard: &ShardPlacement) -> ShardRow {
        let mut leaders = Vec::new();
        for listing in &self.answers {
            for replica in &listing.replicas {
                if replica.group == shard.group && replica.leads {
                    leaders.push((listing.node, replica));
                }
            }
        }
        let (leader, replica) = leaders.into_iter().max_by_key(|(_, replica)| replica.term).unzip();
        let text = |key: &[u8]| String::from_utf8_lossy(key).into_owned();
        ShardRow {
            group: shard.group,
            start: text(&shard.start),
            end: (!shard.end.is_empty()).then(|| text(&shard.end)),
            nodes: shard.nodes.clone(),
            leader,
            term: replica.map(|replica| replica.term),
            keys: replica.map(|replica| replica.keys),
            state: replica.map(calls::phase),
        }
    }

    /// Prints the table. The exit code is 1 if a shard has no leader.
    fn print(&self, printer: Printer) -> Result<Exit, Failure> {
        let newest = self.newest();
        let rows: Vec<ShardRow> = newest.shards.iter().map(|shard| self.row(shard)).collect();
        let mut text = table(HEADINGS, rows.iter().map(ShardRow::cells));

        let mut handover = None;
        if let Some(status) = &newest.handover
            && let Some(target) = self.in_transit()
        {
            let source = status.source;
            let target = self.row(target);
            let [group, from, until, nodes, ..] = target.cells();
            text += &format!(
                "group {source} hands the keys from {from} until {until} over to group {group} on nodes {nodes}\n"
            );
            handover =
                Some(json!({"source": source, "target": target, "switched": status.switched}));
        }

        printer.print(
            &text,
            &json!({"version": newest.version, "shards": rows, "handover": handover}),
        )?;

        if rows.iter().any(|row| row.leader.is_none()) {
            to_stderr("no leader answered for some shards; their keys may be unavailable\n");
            self.leaderless().iter().for_each(|line| to_stderr(&format!("  {line}\n")));
            return Ok(Exit::Invalid);
        }
        Ok(Exit::Valid)
    }
}

impl ShardRow {
    fn cells(&self) -> [String; 8] {
        let number = |value: Option<u64>| value.map_or("-".to_owned(), |value| value.to_string());
        let nodes: Vec<String> = self.nodes.iter().map(u64::to_string).collect();
        [
            self.group.to_string(),
            format!("{:?}", self.start),
            self.end.as_ref().map_or("the end".to_owned(), |end| format!("{end:?}")),
            nodes.join(","),
            number(self.leader),
            number(self.term),
            number(self.keys),
            self.state.clone().unwrap_or_else(|| "no leader".to_owned()),
        ]
    }
}
