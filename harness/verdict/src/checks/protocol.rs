//! The check `protocol`: nodes may only write messages that their protocol allows.
//!
//! The check only applies if the harness reads the messages of the nodes. Violations are quoted.
//!
//! The verdict is unknown if the output of a node's last process was not read to the end, because the node may have
//! written anything there. This happens if the reader was killed, or if a line was too long. Earlier processes end
//! when the harness kills them, and their output is often not read to the end. The message counts these processes,
//! but they do not affect the verdict.
//!
//! Messages that were dropped because the receiver was too slow do not affect the verdict either, because a network
//! may lose messages too. They are reported, because a node that never retransmits may fail other checks as a result.

use crate::evidence::facts::Facts;
use crate::{Check, CheckName, Doubt, Verdict};
use history::NodeId;
use records::Observed;
use records::lost_output::LostOutput;
use std::collections::BTreeSet;

/// Judges the messages of the nodes. The verdict is invalid if a node violated its protocol, and unknown if the
/// output of a node's last process was not read completely. This must only be called if the harness reads the nodes'
/// messages.
#[must_use]
pub(crate) fn protocol(facts: &Facts<'_>) -> Check {
    let NodeOutput { broken, quoted_lines, unread, lost } = node_output(facts);
    let is_complete = unread.is_empty() && lost.killed_lives == 0;
    let (verdict, message) = match quoted_lines.first() {
        Some(first) if broken > 1 => {
            let more = broken - 1;
            (Verdict::Invalid, format!("{first}, and {}{more} more", count_prefix(is_complete)))
        }
        Some(first) => (Verdict::Invalid, first.clone()),
        None => (Verdict::Valid, "every line that was read was a message".to_owned()),
    };

    let mut check = Check::of(CheckName::Protocol, verdict, message);
    if !unread.is_empty() {
        let who = unread.join(" and ");
        let text = format!(
            "what {who} wrote was not read to its end: the reader or the run was killed first"
        );
        check.add_doubt(Doubt::suspicious(text, "repeat the run"));
    }
    if lost.too_long > 0 {
        let text =
            format!("too long to be read: {}{} lines", count_prefix(is_complete), lost.too_long);
        check.add_doubt(Doubt::suspicious(text, "let the nodes send smaller messages"));
    }

    check.message += &details(&lost, is_complete);
    check.details.has_news = lost.killed_lives > 0 || lost.dropped > 0;
    let check =
        check.figure("broken", broken).figure("lines", quoted_lines).figure("unread", unread);
    check.figure("killed_lives", lost.killed_lives).figure("dropped", lost.dropped)
}

/// What is known about the output of all nodes together.
struct NodeOutput {
    /// How many lines broke the protocol.
    broken: u64,
    /// Examples of those lines, each after the name of its node.
    quoted_lines: Vec<String>,
    /// The nodes with a last process that was not read to the end.
    unread: Vec<String>,
    lost: LostOutput,
}

/// Sums up what the readers of the nodes' output have recorded.
fn node_output(facts: &Facts<'_>) -> NodeOutput {
    let mut broken = 0;
    let mut quoted_lines = Vec::new();
    let mut fully_read: BTreeSet<NodeId> = BTreeSet::new();
    let mut lost = LostOutput::default();

    for observation in facts.observations {
        let Observed::Protocol { node, broken: broken_by_node, lines, unread } = &observation.what
        else {
            continue;
        };
        broken += broken_by_node;
        quoted_lines.extend(lines.iter().map(|line| format!("{node}: {line}")));
        let is_read_to_end = !unread.end;
        if is_read_to_end {
            fully_read.insert(*node);
        }
        lost.killed_lives += unread.killed_lives;
        lost.too_long += unread.too_long;
        lost.dropped += unread.dropped;
    }

    let nodes = (1..=facts.nodes).map(NodeId);
    let unread: Vec<String> =
        nodes.filter(|node| !fully_read.contains(node)).map(|node| node.to_string()).collect();
    NodeOutput { broken, quoted_lines, unread, lost }
}

/// Returns the prefix for a count: "at least " if some output was not read.
fn count_prefix(is_complete: bool) -> &'static str {
    if is_complete { "" } else { "at least " }
}

/// Formats the notes on unread output and dropped messages. They do not affect the verdict.
fn details(lost: &LostOutput, is_complete: bool) -> String {
    let mut text = String::new();
    if lost.killed_lives > 0 {
        text += &format!(" ({} killed processes were not read to the end)", lost.killed_lives);
    }
    if lost.dropped > 0 {
        let number = format!("{}{}", count_prefix(is_complete), lost.dropped);
        text += &format!("; {number} messages were dropped because they were not taken in time");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::{Header, History, Nanos, Order};
    use records::Observation;

    /// Like `judge_all`. The flag says that the output of the node was not read to its end.
    fn judge(nodes: &[(u64, bool, &[&str])]) -> (Verdict, String) {
        let unread = |end| LostOutput { end, ..LostOutput::default() };
        let nodes: Vec<_> =
            nodes.iter().map(|(broken, end, lines)| (*broken, unread(*end), *lines)).collect();
        judge_all(&nodes)
    }

    /// Judges a two-node run. `nodes` holds each node's protocol report as (broken, unread, lines). The second report
    /// may be missing.
    fn judge_all(nodes: &[(u64, LostOutput, &[&str])]) -> (Verdict, String) {
        let history =
            History::from_events(Header::new("register"), Vec::new(), Order::Time).unwrap();
        let observations: Vec<Observation> = nodes
            .iter()
            .zip(1..)
            .map(|((broken, unread, lines), node)| Observation {
                time: Nanos(0),
                what: Observed::Protocol {
                    node: NodeId(node),
                    broken: *broken,
                    lines: lines.iter().map(|line| (*line).to_owned()).collect(),
                    unread: *unread,
                },
            })
            // Each report also makes the round trip through its file format.
            .map(|written| {
                let line = serde_json::to_string(&written).unwrap();
                let read: Observation = serde_json::from_str(&line).unwrap();
                assert_eq!(read, written, "{line}");
                read
            })
            .collect();

        let facts = Facts {
            nodes: 2,
            own_clients: true,
            observations: &observations,
            ..Facts::of(&history)
        };
        let check = protocol(&facts);
        (check.verdict(), check.message)
    }

    #[test]
    fn a_broken_line_is_invalid_and_quoted() {
        let valid = "every line that was read was a message";
        let right = (0, false, &[][..]);
        assert_eq!(judge(&[right, right]), (Verdict::Valid, valid.to_owned()));

        // Three lines are broken, and two of them were kept as examples. The message quotes one and counts the others.
        let broken = (3, false, &["it is empty: ``", "it is not a JSON object: `x`"][..]);
        let wrong = "n2: it is empty: ``, and 2 more";
        assert_eq!(judge(&[right, broken]), (Verdict::Invalid, wrong.to_owned()));

        // A broken line is a violation even if the rest of the output was not read.
        let once = (1, true, &["it is empty: ``"][..]);
        assert_eq!(judge(&[once, right]), (Verdict::Invalid, "n1: it is empty: ``".to_owned()));
    }

    #[test]
    fn what_was_not_read_to_its_end_is_not_called_right() {
        let right = (0, false, &[][..]);
        let cut = (0, true, &[][..]);
        // A node counts as not read if it has no report, or if its output was cut.
        for (nodes, who) in
            [(&[][..], "n1 and n2"), (&[right][..], "n2"), (&[cut, right][..], "n1")]
        {
            let (verdict, message) = judge(nodes);
            assert_eq!(verdict, Verdict::Unknown);
            let said = format!("what {who} wrote was not read to its end");
            assert!(message.starts_with(&said), "{message}");
        }
    }

    #[test]
    fn what_did_not_come_through_is_told() {
        let none = LostOutput::default();
        // n1 has lost the output `unread`, and has written `broken` bad lines. n2 is faultless.
        let said =
            |unread, lines: &[&str], broken| judge_all(&[(broken, unread, lines), (0, none, &[])]);
        let valid = "every line that was read was a message";

        // The output of a killed process is often cut, so that is only mentioned.
        let killed = LostOutput { killed_lives: 2, ..none };
        let (verdict, message) = said(killed, &[], 0);
        assert_eq!(verdict, Verdict::Valid);
        assert_eq!(message, format!("{valid} (2 killed processes were not read to the end)"));

        // A line that was too long to be read may have broken the protocol.
        let (verdict, message) = said(LostOutput { too_long: 3, ..none }, &[], 0);
        assert_eq!((verdict, message.as_str()), (Verdict::Unknown, "too long to be read: 3 lines"));

        // A network may lose messages too.
        let (verdict, message) = said(LostOutput { dropped: 4, ..none }, &[], 0);
        assert_eq!(verdict, Verdict::Valid);
        let dropped = "messages were dropped because they were not taken in time";
        assert_eq!(message, format!("{valid}; 4 {dropped}"));

        // With unread output, each count is only a lower bound.
        let (verdict, message) = said(LostOutput { dropped: 4, ..killed }, &["it is empty: ``"], 3);
        assert_eq!(verdict, Verdict::Invalid);
        let wrong = "n1: it is empty: ``, and at least 2 more (2 killed processes were not read to the end)";
        assert_eq!(message, format!("{wrong}; at least 4 {dropped}"));
    }
}
