//! What each kind of anomaly means, for a reader who does not know its name.

use checker::transactions::{Anomaly, AnomalyKind};

/// A few words for each anomaly, by its name without a suffix.
const PHRASES: [(AnomalyKind, &str); 15] = [
    (AnomalyKind::DuplicateElements, "an element twice"),
    (AnomalyKind::UnwrittenValue, "a value that its key never held"),
    (AnomalyKind::G0, "writes out of order"),
    (AnomalyKind::G1a, "a failed write was read"),
    (AnomalyKind::G1b, "unfinished work was read"),
    (AnomalyKind::G1c, "a write was read too early"),
    (AnomalyKind::DirtyUpdate, "a failed write was kept"),
    (AnomalyKind::IncompatibleOrder, "a list in two orders"),
    (AnomalyKind::FutureRead, "a read of its own later write"),
    (AnomalyKind::Internal, "a read does not fit the earlier steps of its transaction"),
    (AnomalyKind::LostUpdate, "two updates of one version"),
    (AnomalyKind::GSingleItem, "an earlier write was missed"),
    (AnomalyKind::GNonadjacentItem, "reads disagree on the order of writes"),
    (AnomalyKind::G2Item, "transactions missed each other's writes"),
    (AnomalyKind::CyclicVersions, "no order of the writes fits"),
];

/// Returns a few plain words for the name of an anomaly, such as `G1a` or `G-single-item-realtime`. `None` if no
/// anomaly has that name.
#[must_use]
pub(crate) fn anomaly_phrase(name: &str) -> Option<&'static str> {
    let name = name.trim_end_matches("-realtime").trim_end_matches("-process");
    PHRASES.iter().find(|(kind, _)| kind.name() == name).map(|(_, phrase)| *phrase)
}

/// Puts plain words before the name of an anomaly: `a failed write was read (G1a)`. Any other text stays as it is.
#[must_use]
pub fn anomaly_in_words(name: &str) -> String {
    anomaly_phrase(name).map_or(name.to_owned(), |phrase| format!("{phrase} ({name})"))
}

/// Says which step of the system was at fault, if that is not the marked read.
pub(super) fn blame(kind: AnomalyKind) -> Option<&'static str> {
    Some(match kind {
        AnomalyKind::G0 => {
            "The fault lies in how the system applied the writes; the reads only show it."
        }
        AnomalyKind::DirtyUpdate => {
            "The marked read shows the failed element, followed by a committed one."
        }
        AnomalyKind::Internal => "The system gave this answer; the transaction did nothing wrong.",
        AnomalyKind::LostUpdate | AnomalyKind::G2Item => {
            "The system should have refused one of these transactions."
        }
        AnomalyKind::GNonadjacentItem => {
            "Even writes to unrelated keys must have one order for all readers."
        }
        _ => return None,
    })
}

/// Says what an anomaly means, and which step of the system was at fault if that is not the marked read.
pub(super) fn conclusion(anomaly: &Anomaly) -> String {
    let blame = blame(anomaly.kind).map_or(String::new(), |blame| format!(" {blame}"));
    // The name then has the suffix `-realtime` or `-process`.
    let needs_times = anomaly.name() != anomaly.kind.name();
    format!("In short: {}.{blame}", meaning(anomaly.kind, needs_times))
}

/// `needs_times` says whether the proof relies on when the transactions ran.
fn meaning(kind: AnomalyKind, needs_times: bool) -> &'static str {
    match kind {
        AnomalyKind::DuplicateElements => "one append took effect twice",
        AnomalyKind::UnwrittenValue => "a read returned a value that was never stored in its key",
        AnomalyKind::G0 if needs_times => {
            "writes took effect in another order than the one in which their transactions ran"
        }
        AnomalyKind::G0 => {
            "the writes of transactions were interleaved, instead of taking effect one transaction at a time"
        }
        AnomalyKind::G1a => "a failed transaction must leave no trace, but its write was read",
        AnomalyKind::G1b => {
            "others may see only the last write of a transaction to a key, but an earlier one was read"
        }
        AnomalyKind::G1c if needs_times => {
            "a write was read although, by the order in which the transactions ran, it came later"
        }
        AnomalyKind::G1c => {
            "transactions used each other's writes in a circle, so one write was used before it was committed"
        }
        AnomalyKind::DirtyUpdate => {
            "a failed transaction must leave no trace, but a committed one built on its write"
        }
        AnomalyKind::IncompatibleOrder => {
            "a list only grows at its end, so everyone must see its elements in the order in which they were appended"
        }
        AnomalyKind::FutureRead => "a transaction saw its own write before it had made it",
        AnomalyKind::Internal => {
            "within a transaction, a key must change by the transaction's own writes, and by nothing else"
        }
        AnomalyKind::LostUpdate => {
            "two transactions updated a key without seeing each other's update, and both committed"
        }
        AnomalyKind::GSingleItem => {
            "a transaction read an outdated version of a key, from before a transaction that it must have come after"
        }
        AnomalyKind::GNonadjacentItem => {
            "each reader saw one write but missed another, so the readers disagree on which write came first"
        }
        AnomalyKind::G2Item => {
            "transactions missed each other's writes, which cannot happen if they run one at a time"
        }
        AnomalyKind::CyclicVersions => {
            "in whichever order the writes took effect, some read contradicts that order"
        }
    }
}
