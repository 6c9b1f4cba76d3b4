//! The section of the page about the shards of the reference store.

use crate::page::markup::{paragraphs, table};
use faults::{Shard, ShardMap};
use maud::{Html, html};
use records::RunFolder;
use records::shards::{self, GroupHistory, ShardEvent};
use records::values::text::printable;

/// The maximum number of groups in the table, and of leaders in a row.
const SHARD_ROWS_LIMIT: usize = 300;

/// Returns the table of all groups with their handovers and leaders, or nothing in a run without shards.
pub(super) fn shards(folder: Option<&RunFolder>) -> Html {
    let read = folder.and_then(|folder| shards::read(folder).present());
    let (records, damage) = read.unwrap_or_default();
    let groups = shards::groups(&records);
    let last_map = records.iter().rev().find_map(|record| match &record.what {
        ShardEvent::Map { map, .. } => Some(map),
        _ => None,
    });
    let rows = html! { @for group in groups.values().take(SHARD_ROWS_LIMIT) { (group_row(group, last_map)) } };
    html! {
        @if !groups.is_empty() {
            section id="shards" {
                h2 { "Shards" }
                p class="note" {
                    "The roles in the timeline are those of the group that keeps the map. These groups hold the keys. "
                    "The client puts two letters before each key, which decide its shard."
                    @if groups.len() > SHARD_ROWS_LIMIT { " Only the first groups are listed." }
                }
                (paragraphs("note", damage.problem().map(|problem| format!("shards.jsonl {problem}."))))
                (table(&["group", "first range", "range at the end", "nodes", "handover", "leaders"], rows))
            }
        }
    }
}

/// Renders the row of one group. `last` is the last map of the run.
fn group_row(
    GroupHistory { shard, handover, leaders }: &GroupHistory,
    last: Option<&ShardMap>,
) -> Html {
    let at_end = last.and_then(|map| map.shards.iter().find(|other| other.group == shard.group));
    let seconds = |time: &history::Nanos| format!("{:.2} s", time.as_seconds());
    let handover = handover.map_or("founded".to_owned(), |handover| {
        let end = handover.end.as_ref().map_or("no end seen".to_owned(), seconds);
        format!(
            "{} from group {}, {} to {end}",
            handover.verb(),
            handover.source,
            seconds(&handover.start)
        )
    });

    let mut shown_leaders = Vec::new();
    for (time, node, term) in leaders.iter().take(SHARD_ROWS_LIMIT) {
        shown_leaders.push(format!("{node} (term {term}, {})", seconds(time)));
    }
    if leaders.len() > SHARD_ROWS_LIMIT {
        shown_leaders.push("…".to_owned());
    }

    html! {
        tr {
            td { (shard.group) }
            td { (printable(&shard.keys())) }
            td { (printable(&at_end.map_or("no keys".to_owned(), Shard::keys))) }
            td { @for node in &shard.nodes { (node) " " } }
            td { (handover) }
            td { (shown_leaders.join(", ")) }
        }
    }
}
