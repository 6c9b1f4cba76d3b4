//! `harness client members` and `harness client transfer`: shows and changes who the members are, and who leads.
//!
//! Read `goal` first: it decides the next step from the leader's view, and refuses what would lose the quorum.
//! `procedure` takes those steps, and `survey` finds the leader. `list` prints the table, `start` builds the command
//! for a new node, and this file prints the results. No command keeps any state of its own.

mod args;
mod goal;
mod list;
mod procedure;
mod start;
mod survey;
#[cfg(test)]
mod tests;

pub(super) use args::MembersArgs;
pub(super) use goal::nodes;
pub(super) use list::table;
pub(super) use survey::Survey;

use super::endpoints::Endpoints;
use super::printer::Printer;
use args::{MembersCommand, NewNodeArgs};
use goal::Goal;
use procedure::{Milestone, Procedure};
use records::values::exit::{Exit, Failure};
use reference::members::{LeaderRequest, MemberKind, NodeView};
use report::terminal::{program, to_stderr};
use serde_json::json;
use std::net::SocketAddr;
use std::time::Duration;

/// Lists or changes the members.
pub(super) async fn execute(
    endpoints: &Endpoints,
    printer: Printer,
    args: MembersArgs,
) -> Result<Exit, Failure> {
    endpoints.require_reference("members")?;
    let mut procedure = Procedure::new(endpoints);
    let (text, mut json) = match args.command.unwrap_or(MembersCommand::List) {
        MembersCommand::List => return list::execute(endpoints, printer).await,
        MembersCommand::Add { id, address, node } => {
            let (view, _) = procedure.complete(Goal::Add { id, address }, Duration::ZERO).await?;
            let is_voter = view.member(id).is_some_and(|member| member.kind == MemberKind::Voter);
            if !is_voter {
                print_learner(printer, &view, (id, address), &node, procedure.has_changed)?;
                let advice = format!("`harness client members promote {id}` makes it a voter\n");
                to_stderr(&program::in_advice(&advice));
                return Ok(Exit::Valid);
            }
            (format!("node {id} is a voter"), json!({"id": id, "kind": "voter"}))
        }
        MembersCommand::Promote { id, wait } => {
            procedure.complete(Goal::Promote(id), wait.wait).await?;
            (format!("node {id} is a voter"), json!({"id": id, "kind": "voter"}))
        }
        MembersCommand::Remove { id } => {
            let (view, _) = procedure.complete(Goal::Remove(id), Duration::ZERO).await?;
            let text = match procedure.has_changed {
                true => format!("node {id} is removed; {}", retire(id, &view)),
                false => format!("node {id} is not a member"),
            };
            (text, json!({"id": id, "kind": null}))
        }
        MembersCommand::Replace { old, new, address, node, wait } => {
            if old == new {
                let hint = "the new node needs a number that no node of this cluster has ever had";
                return Err(Failure::usage(format!("node {old} cannot replace itself")).hint(hint));
            }

            let goal = Goal::Replace { old, new, address };
            let view = match procedure.advance(goal).await? {
                Milestone::Done(view, _) => view,
                // The new node is a learner, and cannot catch up until the operator starts it.
                Milestone::CatchUp(view, _) => {
                    if let Some(address) = view.member(new).and_then(|learner| learner.peer) {
                        let has_changed = procedure.has_changed;
                        print_learner(printer, &view, (new, address), &node, has_changed)?;
                    }
                    let (view, _) = procedure.complete(goal, wait.wait).await?;
                    view
                }
            };

            let text =
                format!("node {new} is a voter in place of node {old}; {}", retire(old, &view));
            (text, json!({"id": new, "kind": "voter", "replaced": old}))
        }
    };

    json["changed"] = procedure.has_changed.into();
    let already = if procedure.has_changed { "" } else { "nothing to do: " };
    printer.print(&format!("{already}{text}\n"), &json).map(|()| Exit::Valid)
}

/// Hands the leadership to the voter `to`, or to any other voter.
pub(super) async fn transfer(
    endpoints: &Endpoints,
    printer: Printer,
    to: Option<u64>,
) -> Result<Exit, Failure> {
    endpoints.require_reference("transfers of leadership")?;
    let mut procedure = Procedure::new(endpoints);
    let goal = match to {
        Some(id) => Goal::Lead(id),
        None => {
            let (_, leader) = procedure.leader().await?;
            Goal::StepDown(leader.id)
        }
    };
    let leader = match procedure.complete(goal, Duration::ZERO).await? {
        // The view is from before the last request, so after a transfer it is that of the old leader.
        (_, Some(LeaderRequest::Transfer(id))) => id,
        (view, _) => view.id,
    };
    let json = json!({"leader": leader, "changed": procedure.has_changed});
    printer.print(&format!("node {leader} leads\n"), &json).map(|()| Exit::Valid)
}

/// Says that a node is a learner, and how to start it.
fn print_learner(
    printer: Printer,
    leader: &NodeView,
    (id, address): (u64, SocketAddr),
    args: &NewNodeArgs,
    has_changed: bool,
) -> Result<(), Failure> {
    let words = start::start_command(leader, id, address, args);
    let line: Vec<String> = words.iter().map(|word| history::shell_word(word)).collect();
    let command = program::in_command(&line.join(" "));
    let text = format!("node {id} is a learner; unless it runs, start it with\n  {command}\n");
    printer
        .print(&text, &json!({"id": id, "kind": "learner", "start": words, "changed": has_changed}))
}

/// Says what to do with a node that was removed.
fn retire(id: u64, leader: &NodeView) -> String {
    match leader.shards {
        None => format!("stop node {id} if it runs, and do not use its number again"),
        Some(_) => program::in_advice(&format!(
            "if node {id} runs, keep it running until it holds no shard: `harness client shards` \
             then no longer lists it. Stop it afterwards, and do not use its number again"
        )),
    }
}
