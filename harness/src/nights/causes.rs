//! Groups the runs that did not pass by their cause: one symptom of one system, after one class of faults.
//!
//! Each symptom of an invalid run gets a cause, so that a known symptom cannot hide another one. A run usually has
//! several faults before its failure, so the runs of a symptom are grouped by a greedy set cover. A cause that the plan
//! lists or that an earlier night had is preferred to a new one, which keeps the ids stable.
//!
//! The fault of a cause is only a suspect. `harness shrink` finds out which faults are needed.
//!
//! A night warns if another fault came closer to a known failure than the fault in its id. It is
//! unknown if that holds for every failure, and earlier nights leave a chance of at most 1 % for
//! that.

use super::journal::NightJournal;
use super::record::RunRecord;
use crate::batch::{RunCommand, Symptom};
use reader::verdicts::Verdict;
use serde::Serialize;
use sha2::{Digest, Sha256};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// What several runs of a night have in common.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Cause<'a> {
    /// The hash of the symptom, and the fault: `3fa2c1-partition`.
    pub(super) id: String,
    pub(super) verdict: Verdict,
    pub(super) system: &'a str,
    #[serde(flatten)]
    pub(super) symptom: &'a Symptom,
    /// `None` if the symptom needs no fault, or if the runs are not invalid.
    pub(super) fault: Option<&'a str>,
    /// The kinds of the other symptoms of these runs.
    pub(super) also: BTreeSet<&'a str>,
    /// The runs, never empty. The first is the best example.
    pub(super) runs: Vec<&'a RunRecord>,
}

/// The causes of a night, by their ids.
pub(super) type Causes<'a> = BTreeMap<String, Cause<'a>>;

impl<'a> Cause<'a> {
    fn new(
        id: String,
        symptom: &'a Symptom,
        fault: Option<&'a str>,
        mut runs: Vec<&'a RunRecord>,
    ) -> Self {
        // A short run that failed directly after the fault is the easiest to read.
        // It comes first, as the example. The sorts are stable, so the first sort breaks the ties of the second.
        runs.sort_by(|a, b| a.seconds.total_cmp(&b.seconds).then(a.id.cmp(&b.id)));
        runs.sort_by_key(|run| distance(run, fault));
        let symptoms = runs.iter().flat_map(|run| &run.symptoms);
        let others = symptoms.filter(|other| !other.is_same(symptom));
        let also = others.map(|other| other.kind.as_str()).collect();
        Self { id, verdict: runs[0].verdict, system: &runs[0].system, symptom, fault, also, runs }
    }

    /// Returns a line such as `etcd: a node did not catch up · fault: kill`.
    pub(super) fn title(&self) -> String {
        let mut title = format!("{}: {}", self.system, self.symptom.kind);
        title.extend(self.symptom.file.iter().map(|file| format!(" · in {file}")));
        match self.verdict {
            Verdict::Invalid => format!("{title} · fault: {}", self.fault.unwrap_or("none needed")),
            _ => title,
        }
    }

    /// Counts the runs in which another fault came closer to the failure.
    pub(super) fn doubtful_runs(&self) -> usize {
        self.runs.iter().filter(|run| distance(run, self.fault) != Some(0)).count()
    }
}

/// Returns how many other classes came between a fault and the failure, or `None` if the run did not have the fault.
fn distance(run: &RunRecord, fault: Option<&str>) -> Option<usize> {
    match fault {
        Some(fault) => run.suspects.iter().position(|class| class == fault),
        None => Some(run.suspects.len()),
    }
}

/// Returns the first part of an id. Plans list these ids, so what is hashed must never change.
fn hash(run: &RunRecord, symptom: &Symptom, command: &RunCommand) -> String {
    let verdict = run.verdict.to_string();
    let mut parts: Vec<&str> = vec![&verdict, &run.system, &symptom.check, symptom.identity()];
    parts.extend(symptom.file.as_deref());
    // A crash is the same under every workload, but a wrong answer is not.
    let workload = command.value("workload").unwrap_or("kv");
    if workloads::all().iter().any(|workload| workload.check() == symptom.check) {
        parts.push(workload);
        parts.extend(["model", "consistency"].iter().filter_map(|flag| command.value(flag)));
    }
    let digest = Sha256::digest(parts.join("\n"));
    format!("{:02x}{:02x}{:02x}", digest[0], digest[1], digest[2])
}

/// Groups the runs of a night. `earlier` has the causes of the nights before it. A symptom without a reason, as old
/// journals have them, is replaced by the same symptom in `current`.
pub(super) fn group<'a>(
    night: &'a NightJournal,
    earlier: &[Causes<'a>],
    current: &BTreeSet<&'a Symptom>,
) -> Causes<'a> {
    let mut causes = Causes::new();
    for (hash, (symptom, mut ungrouped)) in runs_by_symptom(night, current) {
        let id = |fault: Option<&str>| format!("{hash}-{}", fault.unwrap_or("none"));
        let familiarity = |fault: &str| match id(Some(fault)) {
            id if night.header.plan.known.contains_key(&id) => Familiarity::Listed,
            id if earlier.iter().any(|causes| causes.contains_key(&id)) => Familiarity::Earlier,
            _ => Familiarity::New,
        };
        while !ungrouped.is_empty() {
            let fault = next_fault(&ungrouped, familiarity);
            // The cause takes all runs that had this fault, or all that are left if it has no fault.
            let runs = ungrouped.extract_if(.., |run| distance(run, fault).is_some()).collect();
            causes.insert(id(fault), Cause::new(id(fault), symptom, fault, runs));
        }
    }
    causes
}

/// Returns each symptom of a night with the runs that show it, keyed by its hash.
fn runs_by_symptom<'a>(
    night: &'a NightJournal,
    current: &BTreeSet<&'a Symptom>,
) -> BTreeMap<String, (&'a Symptom, Vec<&'a RunRecord>)> {
    let mut by_symptom: BTreeMap<String, (&Symptom, Vec<&RunRecord>)> = BTreeMap::new();
    for run in &night.runs {
        // A run that is not invalid counts only under its first symptom.
        let limit = if run.verdict == Verdict::Invalid { usize::MAX } else { 1 };
        for mut symptom in run.symptoms.iter().take(limit) {
            if symptom.reason.is_none() && !current.contains(symptom) {
                symptom =
                    current.iter().copied().find(|new| new.is_same(symptom)).unwrap_or(symptom);
            }
            let hash = hash(run, symptom, night.command(run));
            let (_, runs) = by_symptom.entry(hash).or_insert((symptom, Vec::new()));
            runs.push(run);
        }
    }
    by_symptom
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Familiarity {
    New,
    Earlier,
    Listed,
}

/// Chooses the fault of the next cause, or `None` if a run failed without any fault.
///
/// Each run proposes its most familiar faults. A new cause that is needed anyway goes first, so that it keeps the runs
/// that had the fault of an old cause by chance. Ties go to the commonest fault, then to the closest.
fn next_fault<'a>(
    runs: &[&'a RunRecord],
    familiarity: impl Fn(&str) -> Familiarity,
) -> Option<&'a str> {
    let mut proposed = BTreeSet::new();
    for run in runs {
        let faults = run.suspects.iter().map(String::as_str);
        let best = faults.clone().map(&familiarity).max()?;
        proposed.extend(faults.filter(|fault| familiarity(fault) == best));
    }
    proposed.into_iter().min_by_key(|&fault| {
        let distances = runs.iter().filter_map(|run| distance(run, Some(fault)));
        (familiarity(fault), Reverse(distances.clone().count()), distances.sum::<usize>())
    })
}
