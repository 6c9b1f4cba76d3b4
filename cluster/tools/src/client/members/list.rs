//! `harness client members list`: a table of the members.
//!
//! The table shows the leader's view. Without a leader, it shows the view of the node with the newest log, because
//! that is when an operator needs it most.

use super::goal::LeaderView;
use super::survey::Survey;
use crate::client::endpoints::Endpoints;
use crate::client::printer::Printer;
use records::values::exit::{Exit, Failure};
use reference::members::{MemberKind, MemberView, NodeView};
use report::terminal::{program, to_stderr};
use serde::Serialize;
use serde_json::json;
use std::net::SocketAddr;

const HEADINGS: [&str; 8] =
    ["ID", "KIND", "STATE", "PEER ADDRESS", "CLIENT ADDRESS", "LAST ENTRY", "LAG", "VERSION"];

/// One member. The field names are those of `--json`.
#[derive(Serialize)]
struct MemberRow {
    id: u64,
    /// `leaving` is a voter that is being removed.
    kind: MemberKind,
    state: &'static str,
    peer_address: Option<SocketAddr>,
    client_address: Option<SocketAddr>,
    /// How many of the leader's entries the member has not confirmed, or has lost since.
    lag: Option<u64>,
    // The member itself reports the following fields, so they are null if the command did not reach it.
    last_index: Option<u64>,
    last_term: Option<u64>,
    version: Option<String>,
    disk_full: Option<bool>,
}

/// Prints the members. The exit code is 1 if there is no leader.
pub(super) async fn execute(endpoints: &Endpoints, printer: Printer) -> Result<Exit, Failure> {
    let survey = Survey::take(endpoints).await;
    let view = best_view(&survey, endpoints)?;
    print_members(view, &survey, printer)?;
    for id in &survey.forgetful {
        to_stderr(&program::in_advice(&format!(
            "node {id} has lost entries that it had stored. If it runs on an old copy of its data \
             directory, start it on the current one. Otherwise run \
             `harness client members replace {id} NEW_ID`\n"
        )));
    }
    if !view.is_leader() {
        to_stderr(&program::in_advice(
            "if a majority is lost for good, see `harness help operations`\n",
        ));
        return Ok(Exit::Invalid);
    }
    Ok(Exit::Valid)
}

/// Returns the view of the leader, or else of the node with the newest log.
fn best_view<'a>(survey: &'a Survey, endpoints: &Endpoints) -> Result<&'a NodeView, Failure> {
    let (_, view) = match survey.leader(endpoints) {
        Ok(leader) => leader,
        // The leaders of two different clusters have answered.
        Err(failure) if failure.exit == Exit::Usage => return Err(failure),
        Err(_) => {
            let newest = survey.views.iter().max_by_key(|(_, view)| (view.last_term, view.last));
            let silent = || endpoints.failure("no node answered").details(survey.errors.clone());
            newest.ok_or_else(silent)?
        }
    };
    Ok(view)
}

/// Prints the table of the members in `view`, and how many more voters may fail.
fn print_members(view: &NodeView, survey: &Survey, printer: Printer) -> Result<(), Failure> {
    let rows: Vec<MemberRow> =
        view.members.iter().map(|member| row(member, view, survey)).collect();

    let leader = LeaderView { impaired: &survey.impaired(view), ..LeaderView::new(view) };
    let voters = leader.voters().count();
    let needed = voters / 2 + 1;
    let spare = view.is_leader().then(|| {
        let ready = leader.voters().filter(|voter| leader.is_ready(voter)).count();
        ready.saturating_sub(needed)
    });
    let summary = match spare {
        Some(spare) => format!("{spare} more may fail"),
        None => "no leader answered".to_owned(),
    };

    let is_changing = view.is_leader() && !view.is_settled;
    let changing = if is_changing { "; a change or an election is not committed yet" } else { "" };
    let table = table(HEADINGS, rows.iter().map(MemberRow::cells));
    let term = view.term;
    let text = format!(
        "{table}term {term}; a quorum is {needed} of {voters} voters; {summary}{changing}\n"
    );

    let json = json!({
        "leader": view.is_leader().then_some(view.id),
        "term": term,
        "quorum": needed,
        "may_fail": spare,
        "changing": is_changing,
        "members": rows,
    });
    printer.print(&text, &json)
}

/// Describes a member by `view`, and by its own answer in the survey if it gave one.
fn row(member: &MemberView, view: &NodeView, survey: &Survey) -> MemberRow {
    let mut views = survey.views.iter().map(|(_, own)| own);
    // `own` is the member's own answer. `knows` rules out a node of another cluster with the same ID.
    let own = views.find(|own| own.id == member.id && view.knows(own));

    // If the member has lost entries, its own last index replaces the one that the leader remembers.
    let has_lost_entries = own.is_some() && survey.forgetful.contains(&member.id);
    let stored = match own {
        Some(own) if has_lost_entries => own.last,
        _ => member.stored,
    };

    let state = match own {
        _ if view.is_leader() => replication_state(member, view, has_lost_entries),
        Some(_) => "running",
        None => "silent",
    };
    // A `stored` of 0 means that the leader does not know it.
    let is_lag_known = view.is_leader() && member.stored > 0;

    MemberRow {
        id: member.id,
        kind: member.kind,
        state,
        peer_address: member.peer,
        client_address: member.client,
        lag: is_lag_known.then(|| view.last.saturating_sub(stored)),
        last_index: own.map(|own| own.last),
        last_term: own.map(|own| own.last_term),
        version: own.map(|own| own.version.clone()),
        disk_full: own.map(|own| own.is_disk_full),
    }
}

/// Says how well a member keeps up with the leader, which has this `view`.
fn replication_state(member: &MemberView, view: &NodeView, has_lost_entries: bool) -> &'static str {
    let leader = LeaderView::new(view);
    if member.id == view.id {
        "leader"
    } else if leader.follows(member) && !has_lost_entries {
        "following"
    } else if leader.answers(member) {
        "lagging"
    } else {
        "silent"
    }
}

impl MemberRow {
    fn cells(&self) -> [String; 8] {
        fn cell(value: Option<impl ToString>) -> String {
            value.map_or("-".to_owned(), |value| value.to_string())
        }
        let kind = match self.kind {
            MemberKind::Voter => "voter",
            MemberKind::Learner => "learner",
            MemberKind::Leaving => "leaving",
        };
        let full = if self.disk_full == Some(true) { ", disk full" } else { "" };
        let last = self.last_index.zip(self.last_term);
        [
            self.id.to_string(),
            kind.to_owned(),
            format!("{}{full}", self.state),
            cell(self.peer_address),
            cell(self.client_address),
            cell(last.map(|(index, term)| format!("{index} in term {term}"))),
            cell(self.lag),
            cell(self.version.as_deref().map(str::escape_debug)),
        ]
    }
}

/// Formats rows under their headings, in aligned columns.
pub(in crate::client) fn table(
    headings: [&str; 8],
    rows: impl Iterator<Item = [String; 8]>,
) -> String {
    let mut lines = vec![headings.map(str::to_owned)];
    lines.extend(rows);
    let width = |column: usize| lines.iter().map(|line| line[column].len()).max().unwrap_or(0);
    let format = |line: &[String; 8]| {
        let cells = line.iter().enumerate().map(|(at, cell)| format!("{cell:<0$}  ", width(at)));
        cells.collect::<String>().trim_end().to_owned() + "\n"
    };
    lines.iter().map(format).collect()
}
