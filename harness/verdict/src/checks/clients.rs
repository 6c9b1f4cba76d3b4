//! The check `clients`: external client programs must follow their protocol.

use crate::evidence::facts::Facts;
use crate::{Check, CheckName, Doubt};
use records::Observed;

/// The maximum length of a check's message that fits on a terminal line, in characters.
const MESSAGE_LIMIT: usize = 80;
/// How many characters of a client's output are quoted.
const QUOTE_LIMIT: usize = 20;
const REMEDY: &str = "what clients wrote to their standard error is in clients.log; `harness help clients` says what they may write";

/// Judges the findings about client programs. The verdict is unknown if a client wrote something invalid or did not
/// answer, because its other answers are then less reliable too.
#[must_use]
pub(crate) fn clients(facts: &Facts<'_>) -> Check {
    let mut findings = Vec::new();
    let mut complaints = Vec::new();
    for observation in facts.observations {
        let Observed::Finding { node, text, request } = &observation.what else { continue };
        let who = node.map_or("a client".to_owned(), |node| format!("a client of {node}"));
        let complaint = format!("{who}: {text}");
        findings.push(match request {
            Some(request) => format!("{complaint}; it was asked {request}"),
            None => complaint.clone(),
        });
        complaints.push(complaint);
    }

    let Some(first) = complaints.first() else {
        let message = "every client gave one answer per request";
        return Check::passed(CheckName::Clients, message);
    };

    let more = match findings.len() {
        1 => String::new(),
        count => format!(" (and {} more)", count - 1),
    };
    let mut check = Check::passed(CheckName::Clients, "");
    check.add_doubts(
        complaints.iter().map(|text| Doubt::suspicious(shorten(text, MESSAGE_LIMIT), REMEDY)),
    );
    check.message = shorten(first, MESSAGE_LIMIT - more.len()) + &more;
    check.figure("findings", findings)
}

/// Shortens a complaint to `room` characters, and quotes only the beginning of the client's output. The facts of the
/// check contain the full text.
fn shorten(complaint: &str, room: usize) -> String {
    let pieces = complaint.split('`').enumerate().map(|(number, piece)| {
        // Every second piece is a quotation.
        if number % 2 == 1 { truncate(piece, QUOTE_LIMIT) } else { piece.to_owned() }
    });
    truncate(&pieces.collect::<Vec<_>>().join("`"), room)
}

fn truncate(text: &str, room: usize) -> String {
    if text.chars().count() <= room {
        return text.to_owned();
    }
    text.chars().take(room.saturating_sub(1)).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;
    use history::{Header, History, Nanos, NodeId, Order};
    use records::Observation;

    #[test]
    fn the_first_finding_is_quoted_and_the_others_are_counted() {
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
        let check = |findings: &[(Option<NodeId>, &str)]| {
            let observation = |(node, text): &(Option<NodeId>, &str)| Observation {
                time: Nanos(1),
                what: Observed::Finding {
                    node: *node,
                    text: text.to_string(),
                    request: Some("`x`".to_owned()),
                },
            };
            let observations: Vec<Observation> = findings.iter().map(observation).collect();
            clients(&Facts {
                nodes: 3,
                own_clients: true,
                observations: &observations,
                ..Facts::of(&history)
            })
        };

        assert_eq!(check(&[]).verdict(), Verdict::Valid);
        let single = check(&[(None, "it wrote `x`")]);
        assert_eq!(single.verdict(), Verdict::Unknown);
        assert_eq!(single.message, "a client: it wrote `x`");

        let two = check(&[(Some(NodeId(2)), "it ended"), (None, "x")]);
        assert_eq!(two.message, "a client of n2: it ended (and 1 more)");
        assert_eq!(serde_json::json!(two)["findings"].as_array().unwrap().len(), 2);

        // A long message is shortened within its quotation, and the facts keep the whole text.
        let long = format!("it wrote `{}`, which is not JSON", "a".repeat(150));
        let cut = check(&[(Some(NodeId(2)), &long), (None, "x")]);
        // With the ellipsis, these are `QUOTE_LIMIT` characters.
        let a = "a".repeat(19);
        let told = format!("a client of n2: it wrote `{a}…`, which is not JSON (and 1 more)");
        assert_eq!(cut.message, told);
        assert_eq!(
            serde_json::json!(cut)["findings"][0],
            format!("a client of n2: {long}; it was asked `x`")
        );

        // Without a quotation, the end is cut.
        let endless = check(&[(None, &"b".repeat(500)), (None, "x")]).message;
        assert!(endless.chars().count() == MESSAGE_LIMIT && endless.ends_with("b… (and 1 more)"));
    }
}
