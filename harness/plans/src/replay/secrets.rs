//! Takes the secrets of the command line out of a plan that is recorded, and puts them back for a replay.

use crate::{Plan, PlanRecord};
use records::values::exit::Failure;
use records::values::secrets::arguments::{self, PREFIX, UPGRADE_PREFIX};
use records::values::secrets::{Secret, Secrets};
use records::{ResultsError, RunFolder, write_json_unmasked};

impl Plan {
    /// Returns the known secrets in the words for the nodes. Each machine that gets the words must mask them.
    pub fn typed_secrets(&self) -> Vec<Secret> {
        let mut words = self.record.arguments.clone();
        if let Some(upgrade) = &self.record.upgrade {
            words.extend(upgrade.words());
        }
        Secrets::known().within(&words.join("\n"))
    }

    /// Writes the plan to a run folder, without its secrets.
    pub fn write_to(&self, folder: &RunFolder) -> Result<(), ResultsError> {
        write_json_unmasked(&folder.plan_json(), &self.without_secrets())
    }

    /// Returns the plan as it is written to the run folder.
    pub fn without_secrets(&self) -> PlanRecord {
        let mut record = self.record.clone();
        // The drawn arguments come first. They are not hidden, because the user could not supply
        // them to a replay.
        let typed =
            record.arguments.split_off(self.drawn_arguments.len().min(self.arguments.len()));
        record.arguments.extend(arguments::hide(&typed, PREFIX));
        if let Some(upgrade) = &mut record.upgrade {
            let words = arguments::hide(&Vec::from_iter(upgrade.words()), UPGRADE_PREFIX);
            let variables = words.iter().filter_map(|word| word.split_once('='));
            upgrade.variables =
                variables.map(|(name, value)| (name.into(), value.into())).collect();
        }
        record
    }

    pub(crate) fn restore_secrets(&mut self) -> Result<(), Failure> {
        let PlanRecord { arguments: words, upgrade, .. } = &mut self.record;
        let variables = upgrade.iter_mut().flat_map(|upgrade| upgrade.variables.values_mut());
        words.iter_mut().chain(variables).try_for_each(arguments::restore)
    }
}
