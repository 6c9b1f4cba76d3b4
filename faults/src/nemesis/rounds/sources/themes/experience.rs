//! What the bursts of a run have shown about each class, for the choice of later themes and bursts.

use super::RoundOutcome;
use super::pairs::remember_pair;
use crate::classes::SmallForm;
use crate::environment::Receipt;
use crate::fault::Fault;
use crate::moments::PlayMemory;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// After so many faults without any effect, a class gets no further themes. Its pairs would stay new for ever.
const FUTILE_FAULTS: u32 = 5;

/// What earlier bursts have shown.
#[derive(Default)]
pub(super) struct Experience {
    /// The faults of the theme's last burst, in the order of their ends.
    pub(super) previous: Vec<Receipt>,
    /// The steps that nodes have made during each class, in bursts without a restart.
    pub(super) steps: BTreeMap<String, BTreeSet<String>>,
    /// The shortest time that a fault of each class has taken, with its heal.
    quickest: BTreeMap<String, Duration>,
    /// How many faults of each class had no effect.
    misses: BTreeMap<String, u32>,
    pub(super) has_stopped_orderly: bool,
}

impl Experience {
    /// Returns the time that a class is known to need.
    pub(super) fn cost(&self, class: &dyn Fault) -> Duration {
        self.quickest.get(class.name()).copied().unwrap_or_default()
    }

    pub(super) fn is_futile(&self, class: &dyn Fault) -> bool {
        !self.quickest.contains_key(class.name())
            && self.misses.get(class.name()).is_some_and(|misses| *misses >= FUTILE_FAULTS)
    }

    /// Takes note of a burst, and adds the pairs that its effective faults have formed to `played`.
    pub(super) fn add(&mut self, outcome: &RoundOutcome, played: &mut PlayMemory) {
        let mut receipts = outcome.receipts.clone();
        // Only the background begins with the burst itself. Its length says nothing about its class.
        let is_background =
            |receipt: &Receipt| receipt.planned.is_some_and(|due| due.earliest().is_zero());
        receipts.retain(|receipt| !receipt.nodes.is_empty() && !is_background(receipt));
        receipts.sort_by_key(|receipt| receipt.healed);

        for receipt in receipts.iter().filter(|receipt| !receipt.effective) {
            *self.misses.entry(receipt.fault.clone()).or_default() += 1;
        }

        for receipt in receipts.iter().filter(|receipt| receipt.effective) {
            for earlier in self.previous.iter().chain(&receipts).filter(|other| other.effective) {
                remember_pair(played, earlier, receipt);
            }
            self.has_stopped_orderly |=
                SmallForm::of(&receipt.fault, &receipt.how) == Some(SmallForm::OrderlyStop);

            // The quickest time so far serves as the cost of the class.
            let Some(healed) = receipt.healed else { continue };
            let took = Duration::from_nanos(healed.0.saturating_sub(receipt.injected.0));
            let quickest = self.quickest.entry(receipt.fault.clone()).or_insert(took);
            *quickest = took.min(*quickest);
        }

        self.previous = receipts;
        // A restart brings steps of its own, so only a burst without restarts shows the steps of
        // its classes.
        if outcome.restarted().is_empty() {
            for receipt in &self.previous {
                self.steps.insert(
                    receipt.fault.clone(),
                    outcome.steps.values().flatten().cloned().collect(),
                );
            }
        }
    }
}
