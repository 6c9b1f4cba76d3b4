//! The system and the workload of a plan as values. `plan.json` has only their names.

use super::{Plan, Request, choice, programs};
use crate::shards_and_relays;
use records::plan::OwnWorkload;
use records::values::exit::Failure;
use records::values::secrets::arguments::restore;
use records::values::seed::Seed;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use systems::described::ClientKind;
use systems::{Profile, Selection, SharedSystem, System};
use workloads::Workload;

/// The values behind the names of a plan.
#[derive(Clone, Default)]
pub struct TestSubject {
    /// The system that a test brings along.
    pub system: Option<SharedSystem>,
    /// The workload, if it is not a built-in one.
    pub own: OwnWorkload,
    /// The system that was loaded for the plan's names. A later plan with the same names takes it over.
    pub loaded: Option<(Selection, ClientKind, SharedSystem)>,
    /// The system as it behaves with the plan's shards. Set once the plan is resolved or checked.
    pub under_test: Option<SharedSystem>,
    /// Whether the nodes run in an emulated machine, which has the rights that this one may lack.
    pub is_emulated: bool,
    /// Present if the timers of the plan are provisional. A run that cannot keep a leader with them stores how long
    /// its clients have worked, and ends.
    pub needs_slower_timers: Option<Arc<OnceLock<Duration>>>,
}

impl TestSubject {
    fn names(&self) -> (Option<&str>, Option<&str>) {
        (self.system.as_ref().map(|system| system.name()), self.own.of_test.map(Workload::name))
    }

    /// Lets the seed choose the open settings, as words `NAME=VALUE`. Returns the request with these
    /// words before its arguments, and the words alone. A system that a test has provided in
    /// `self.system` gets no words, because it cannot be loaded again.
    pub(super) fn draw_settings(
        &mut self,
        request: &Request,
        seed: Seed,
        has_thresholds: bool,
    ) -> Result<(Request, Vec<String>), Failure> {
        let request = &mut request.clone();
        // A word that stands for a hidden secret gets that secret from the environment.
        request.arguments.iter_mut().try_for_each(restore)?;
        let system = self.load(request.selection(), programs::workload_name(request))?;
        let drawn = match self.system {
            Some(_) => Vec::new(),
            None => choice::settings::draw(request, &*system, seed, has_thresholds),
        };
        let arguments = [&drawn[..], &request.arguments[..]].concat();
        Ok((Request { arguments, ..request.clone() }, drawn))
    }

    /// Returns the system that a test has provided, or else loads the selected one. The last loaded system is reused if
    /// it fits. A workload that consists of programs needs no client.
    pub(super) fn load(
        &mut self,
        selection: Selection,
        workload: Option<&str>,
    ) -> Result<SharedSystem, Failure> {
        let client =
            if self.own.is_programs(workload) { ClientKind::Unused } else { ClientKind::Program };
        if let Some(system) = &self.system {
            return Ok(system.clone());
        }
        if let Some((loaded_selection, loaded_client, system)) = &self.loaded {
            let has_needed_client = *loaded_client == client || client == ClientKind::Unused;
            // A plan spells out the default isolation level, which the command line may have left out.
            let isolation = system.profile().clients.isolation;
            let is_same_system = *loaded_selection == selection
                || Selection { isolation, ..loaded_selection.clone() } == selection;
            if has_needed_client && is_same_system {
                return Ok(system.clone());
            }
        }
        let system = crate::catalog::load(&selection, client)?;
        self.loaded = Some((selection, client, system.clone()));
        Ok(system)
    }
}

impl Plan {
    /// Returns the system under test.
    ///
    /// # Panics
    /// The plan was read from a file, and neither checked nor loaded.
    pub fn system(&self) -> &SharedSystem {
        self.subject.under_test.as_ref().expect("the plan has been resolved or checked")
    }

    /// Returns the profile of the system, if that is known without reading a file.
    pub(super) fn known_profile(&self) -> Option<&Profile> {
        self.subject
            .under_test
            .as_deref()
            .or(crate::catalog::built_in(&self.system))
            .map(System::profile)
    }

    /// Loads the system that the plan names, unless the plan has it already.
    pub fn load_system(&mut self) -> Result<SharedSystem, Failure> {
        let system = self.subject.load(self.selection(), Some(&self.record.workload))?;
        let system = shards_and_relays::with_layers(system, self.layers())?;
        Ok(self.subject.under_test.insert(system).clone())
    }
}

impl PartialEq for TestSubject {
    fn eq(&self, other: &Self) -> bool {
        self.names() == other.names()
    }
}

impl fmt::Debug for TestSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.names().fmt(f)
    }
}
