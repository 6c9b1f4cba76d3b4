//! The section on the rules of Raft: a drawing of the messages of each proof, and how far each rule was judged.

use crate::log_text::seconds;
use crate::page::markup::table;
use history::NodeId;
use maud::{Html, html};
use records::values::text::{printable, thousands};
use std::collections::BTreeSet;
use verdict::checks::raft::RaftProof;
use verdict::{Check, CheckName};

/// The width of a node's lane, in pixels.
const LANE: usize = 56;
/// The height of a row, in pixels.
const ROW: usize = 32;

pub(super) fn section(checks: &[Check]) -> Html {
    let Some(check) = checks.iter().find(|check| check.is(CheckName::Raft)) else {
        return html! {};
    };

    let proofs = check.details.proofs.clone();
    let suspicions = check.details.suspicions.clone();
    let rows = html! {
        @for (rule, coverage) in check.details.rules.clone() {
            @let result = match &coverage.left_out {
                _ if proofs.iter().any(|proof| proof.rule == rule) => "broken".to_owned(),
                _ if suspicions.iter().any(|proof| proof.rule == rule) => "broken if a guess is right".to_owned(),
                Some(why) => format!("not judged {why}"),
                None if coverage.messages == 0 => "no message could have broken it".to_owned(),
                None => "held".to_owned(),
            };
            tr { td { (rule.promise()) } td { (thousands(coverage.messages)) } td { (printable(&result)) } }
        }
    };

    html! {
        section id="raft" {
            h2 { "Raft" }
            @for proof in &proofs { (drawing(proof)) }
            @if !suspicions.is_empty() {
                p { "These messages break a rule only if a guess is right:" }
                ul { @for hint in check.remedies() { li { (printable(hint)) } } }
                @for suspicion in &suspicions { (drawing(suspicion)) }
            }
            (table(&["rule", "messages judged", "result"], rows))
        }
    }
}

/// Draws one row for each step, with an arrow between the lanes of its nodes.
fn drawing(proof: &RaftProof) -> Html {
    let ends = proof.steps.iter().flat_map(|step| [Some(step.from), step.to]).flatten();
    let nodes = Vec::from_iter(BTreeSet::from_iter(ends));
    // The middle of a node's lane.
    let x =
        |node: NodeId| nodes.iter().take_while(|other| **other != node).count() * LANE + LANE / 2;
    let width = nodes.len() * LANE;
    let y = ROW / 2;

    html! {
        figure class="raft-proof" {
            h3 { (printable(&proof.headline)) }
            div {
                span {}
                svg width=(width) height=(ROW) aria-hidden="true" {
                    @for node in &nodes { text x=(x(*node)) y=(ROW - 8) { (node) } }
                }
            }
            @for step in &proof.steps {
                div {
                    span { (seconds(step.time)) " s" }
                    svg width=(width) height=(ROW) aria-hidden="true" {
                        @for node in &nodes { path class="lane" d={ "M" (x(*node)) " 0v" (ROW) } {} }
                        @match step.to {
                            Some(to) => {
                                // A line to the receiver, and an arrowhead whose two strokes point back at the sender.
                                @let back = if x(to) > x(step.from) { -7 } else { 7 };
                                path d={ "M" (x(step.from)) " " (y) "H" (x(to)) "m" (back) " -5L" (x(to)) " " (y) "l" (back) " 5" } {}
                            }
                            // A step without a receiver is a cross on the lane of its node.
                            None => path d={ "M" (x(step.from) - 5) " " (y - 5) "l10 10m0 -10l-10 10" } {},
                        }
                    }
                    p { (printable(&step.to_string())) }
                }
            }
            figcaption { (proof.rule.promise()) }
        }
    }
}
