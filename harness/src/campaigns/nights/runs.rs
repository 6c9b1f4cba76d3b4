//! Gives each run of a night or a series its command, and records how it has ended.

use super::journal::{JournalLine, JournalWriter, NightJournal};
use super::plan::{NightPlan, RunId};
use super::record::RunRecord;
use crate::campaigns::batch::{RunCommand, RunOrder, Steering, suspect_classes};
use records::RunFolder;
use records::values::exit::Failure;
use report::terminal::announce;
use std::collections::BTreeMap;
use std::path::PathBuf;
use verdict::VerdictDocument;

/// A run in progress.
pub(crate) struct StartedRun {
    id: RunId,
    /// The value of `--faults`, if the run leaves out classes.
    faults: Option<String>,
    /// The command as it may be shown.
    pub(super) command: RunCommand,
}

/// The runs of a night so far.
pub(crate) struct NightRuns {
    /// The journal has the same plan without its secrets.
    plan: NightPlan,
    pub(crate) writer: JournalWriter,
    /// The steering of each combination, by its index.
    steering: BTreeMap<usize, Steering>,
    /// The classes that the last steered run has left out.
    left_out: Vec<String>,
    /// The file through which the runs share the moments that they learn.
    moments: Option<PathBuf>,
}

impl NightRuns {
    pub(crate) fn new(
        plan: NightPlan,
        writer: JournalWriter,
        mut steering: BTreeMap<usize, Steering>,
        moments: Option<PathBuf>,
    ) -> Self {
        for class in plan.known.keys().filter_map(|entry| entry.fault.as_ref()) {
            steering.values_mut().for_each(|steering| steering.suspect(class));
        }
        Self { plan, writer, steering, left_out: Vec::new(), moments }
    }

    pub(crate) fn journal(&self) -> &NightJournal {
        &self.writer.journal
    }

    /// Returns the order for a run. Announces it under its `label`, if it is the first to leave out certain classes.
    pub(crate) fn order(&mut self, id: RunId, label: &str, is_quiet: bool) -> RunOrder<StartedRun> {
        let combination = &self.plan.combinations[id.combination];
        let mut command = combination.command.clone();
        // A replay has the seed of its original.
        if command.value("replay").is_none() {
            command = command.with("seed", self.journal().header.seed.nth(id.repetition));
        }
        // A known failure must not end a run early.
        if !self.plan.known.is_empty() {
            command = command.with_switch("fail-fast", false);
        }

        let steering = self.steering.get(&id.combination);
        let detour = steering.and_then(|steering| steering.detour(id.repetition));
        if let Some(detour) = &detour {
            command = command.with("faults", &detour.faults);
            if self.left_out != detour.left_out {
                self.left_out.clone_from(&detour.left_out);
                let text = format!(
                    "run {label} leaves out {} (`--faults {}`), to find other failures",
                    detour.left_out.join(", "),
                    detour.faults
                );
                announce(is_quiet, "Steering", &text);
            }
        }

        let faults = detour.map(|detour| detour.faults);
        let tag = StartedRun { id, faults, command: command.without_secrets() };
        if let Some(moments) = &self.moments
            && command.value("moments").is_none()
        {
            // The runs of a night with a seeded bug measure how fast one run finds it, so they share nothing.
            if self.journal().is_series || command.value("bug").is_none() {
                command = command.with("moments", moments.display());
            }
        }
        let results = self.journal().runs_folder();
        RunOrder { tag, command, time: combination.time, results, directory: None }
    }

    /// Appends a run to the journal, and returns its record.
    pub(crate) fn add(
        &mut self,
        run: &StartedRun,
        document: &VerdictDocument,
    ) -> Result<RunRecord, Failure> {
        let runs = self.journal().runs_folder();
        let mut record = RunRecord::new(run.id, &run.command, document, &runs);
        record.faults.clone_from(&run.faults);
        let folder = RunFolder::at(&runs.join(&record.folder));
        record.search_logs(&self.plan.known, &folder);

        if let Some(steering) = self.steering.get_mut(&run.id.combination) {
            for failure in &document.failures {
                let likeliest = suspect_classes(&folder, failure).into_iter().next();
                likeliest.iter().for_each(|class| steering.suspect(class));
            }
        }

        self.writer.append(JournalLine::Run(Box::new(record.clone())))?;
        Ok(record)
    }
}
