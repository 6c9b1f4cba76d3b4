//! Keeps a round within what the system claims to survive.

use crate::entry::Entry;
use crate::schedule::budget::Counting;
use crate::schedule::settings::Settings;

/// Removes the last faults of a round until the cluster is large enough for its shapes, and the system claims to
/// survive it. A system that survives an outage may be left without a majority.
pub(super) fn trim(entries: &mut Vec<Entry>, settings: &Settings) {
    let is_allowed = |entries: &[Entry]| {
        let mut shapes = entries.iter().filter_map(|entry| entry.shape);
        shapes.all(|shape| settings.nodes >= shape.least_nodes())
            && (settings.budget.survives_outage(settings.nodes)
                || is_within_budget(entries, settings))
    };
    while !is_allowed(entries) {
        entries.pop();
    }
}

/// Returns whether these faults never disable more nodes than the budget allows. A node that restarts counts until the
/// end of the round.
pub(crate) fn is_within_budget(entries: &[Entry], settings: &Settings) -> bool {
    settings.budget.check(entries, settings.nodes, Counting::Cautious).is_ok()
}
