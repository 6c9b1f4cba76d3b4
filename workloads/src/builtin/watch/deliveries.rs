//! Judges the changes that watches delivered.
//!
//! The answer to `{"from": 5}` is `{"through": 9, "changes": [[revision, key, value], …]}`. It claims to be the complete
//! list of the changes in revisions 5 to 9. A watch may lag by any amount. The rules:
//!
//! 1. The revisions in an answer increase, and lie within its range.
//! 2. All writers and watchers agree on the revision of each write, and no two writes share a revision.
//! 3. An answer contains every change in its range that is known to a writer or another watcher.
//! 4. A write that began after a revision was known has a greater revision.
//! 5. Every change comes from a write that may have happened.
//!
//! A final watch, which has `until`, may answer with a later `from` if the node has compacted the earlier revisions.
//! The answer then claims nothing about those. The verdict says how many acknowledged writes no watch delivered, and is
//! unknown if that is most of them.
//!
//! A broken rule is reported unless another explains it: the revisions that it concerns are taken away, and the other
//! rules judge what is left.
#![expect(clippy::result_large_err, reason = "a check returns its violation once")]

use crate::decode::{answer, unknown_function};
use crate::promise::{
    FinalReadNodes, ImpossibleAnswers, PromiseViolation, WorkloadVerdict, explain_failure, failed,
    pluralized, process_and_node, truncated,
};
use crate::{DecodeError, FailureEvidence, Rule};
use history::{Operation, value_text};
use serde_json::Value;
use std::collections::{BTreeMap, HashMap, HashSet};

pub(super) const FUNCTIONS: &[&str] = &["write", "watch"];

/// A key and the text of a value, which identify a write.
type WriteId<'a> = (&'a str, String);

/// A write's revision, as reported by the writer or a watcher.
struct Sighting<'a> {
    revision: u64,
    write: WriteId<'a>,
    by: &'a Operation,
}

impl Sighting<'_> {
    /// Describes the sighting: `c1 on n2 wrote k1 = 7 at revision 5`.
    fn text(&self) -> String {
        let verb = if self.by.f == "write" { "wrote" } else { "was sent" };
        let (key, value) = &self.write;
        let write = truncated(format!("{key} = {value}"));
        format!("{} {verb} {write} at revision {}", process_and_node(self.by), self.revision)
    }

    fn objects(&self) -> Vec<String> {
        let (key, _) = self.write;
        vec![format!("revision {}", self.revision), format!("key {}", truncated(key.to_owned()))]
    }
}

/// The answer of a watch.
struct Delivery<'a> {
    watch: &'a Operation,
    from: u64,
    through: u64,
    changes: Vec<Sighting<'a>>,
    /// Whether `from` is later than requested, because of a compaction.
    is_shortened: bool,
}

impl<'a> Delivery<'a> {
    /// Parses the answer to a watch from revision `asked`. Returns `None` if it is malformed or ends before `until`.
    fn decode(watch: &'a Operation, asked: u64, answer: &'a Value) -> Option<Self> {
        let mut changes = Vec::new();
        for change in answer["changes"].as_array()? {
            let [revision, key, value, ..] = change.as_array()?.as_slice() else { return None };
            let write = (key.as_str()?, value_text(value));
            changes.push(Sighting { revision: revision.as_u64()?, write, by: watch });
        }
        let until = watch.input["until"].as_u64();
        let through = answer["through"].as_u64()?;
        if until.is_some_and(|until| through < until) {
            return None;
        }
        // After a compaction, a watch with `until` may begin later than it asked, and its answer says where.
        let from = match answer.get("from") {
            Some(oldest) if until.is_some() => oldest.as_u64()?.max(asked),
            _ => asked,
        };
        Some(Self { watch, from, through, changes, is_shortened: from > asked })
    }

    /// Checks rule 1: the revisions increase, and lie within the range of the answer.
    fn check_order(&self) -> Result<(), PromiseViolation> {
        let from = self.from;
        let through = self.through;
        let outside =
            self.changes.iter().find(|change| !(from..=through).contains(&change.revision));
        let swapped = self.changes.windows(2).find(|pair| pair[0].revision >= pair[1].revision);
        let sentence = match (outside, swapped) {
            (Some(change), _) => {
                format!("{}, in an answer for revisions {from} to {through}.", change.text())
            }
            (None, Some(pair)) => {
                format!("{}, after revision {}.", pair[1].text(), pair[0].revision)
            }
            (None, None) => return Ok(()),
        };
        Err(PromiseViolation::of_answer(Rule::ChangeRepeated, self.watch, sentence))
    }

    /// Checks rule 3: the answer has every change of `log` in its range.
    fn check_complete(&self, log: &BTreeMap<u64, &Sighting<'_>>) -> Result<(), PromiseViolation> {
        // Both sequences ascend, so their first difference is a skipped change.
        let mut due = log.range(self.from..).take_while(|(revision, _)| **revision <= self.through);
        let mut delivered = self.changes.iter().map(|change| change.revision);
        let Some((_, missed)) = due.find(|(revision, _)| delivered.next() != Some(**revision))
        else {
            return Ok(());
        };

        let watcher = process_and_node(self.watch);
        let from = self.from;
        let through = self.through;
        let sentence = format!(
            "{}, but {watcher} was sent revisions {from} to {through} without it.",
            missed.text()
        );
        let evidence =
            FailureEvidence::of_change(Some(missed.by), None, self.watch, missed.objects());
        let found = PromiseViolation::new(
            Rule::ChangeSkipped,
            &[missed.by, self.watch],
            sentence,
            evidence,
        );
        let revision = missed.revision;
        Err(found
            .with_headline(format!("A watch skipped the change at revision {revision}"))
            .with_culprit(self.watch, format!("revision {revision} is missing")))
    }
}

#[derive(Default)]
struct WatchHistory<'a> {
    writes: HashMap<WriteId<'a>, &'a Operation>,
    acknowledged: Vec<Sighting<'a>>,
    deliveries: Vec<Delivery<'a>>,
    final_watches: FinalReadNodes,
    impossible: ImpossibleAnswers,
}

impl<'a> WatchHistory<'a> {
    fn add_write(&mut self, by: &'a Operation) -> Result<(), String> {
        let write = (by.key.as_deref().unwrap_or_default(), value_text(&by.input));
        if self.writes.insert(write.clone(), by).is_some() {
            return Err(
                "this value was written to the key before; `watch` needs unique values".to_owned()
            );
        }
        match answer(by).map(Value::as_u64) {
            Some(Some(revision)) => self.acknowledged.push(Sighting { revision, write, by }),
            Some(None) => self.impossible.record(by, "is not a revision"),
            None => {}
        }
        Ok(())
    }

    fn add_watch(&mut self, watch: &'a Operation) -> Result<(), String> {
        let from = watch.input["from"].as_u64().ok_or("`watch` needs {\"from\": revision}")?;
        // Only final watches have `until`.
        if watch.input.get("until").is_some() {
            self.final_watches.record(watch);
        }
        match answer(watch).map(|answer| Delivery::decode(watch, from, answer)) {
            Some(Some(delivery)) => self.deliveries.push(delivery),
            Some(None) => self
                .impossible
                .record(watch, "is not a list of changes up to the requested revision"),
            None => {}
        }
        Ok(())
    }

    fn sightings(&self) -> impl Iterator<Item = &Sighting<'a>> {
        self.acknowledged
            .iter()
            .chain(self.deliveries.iter().flat_map(|delivery| &delivery.changes))
    }

    /// Returns the broken rules. An excerpt omits most writes, so rule 5 comes last there, and only the first counts.
    fn violations(&mut self, is_excerpt: bool) -> Vec<PromiseViolation> {
        // After each broken rule, its cause is removed from the history, so that later rules do not report it again.
        let mut found = Vec::new();
        let invented =
            self.deliveries.iter().find_map(|delivery| self.check_sources(delivery).err());
        if !is_excerpt && let Some(invented) = &invented {
            found.push(invented.clone());
            let has_no_write =
                |change: &&Sighting<'_>| self.writes.get(&change.write).copied().is_none_or(failed);
            self.remove(
                &self.sightings().filter(has_no_write).map(|change| change.revision).collect(),
            );
        }

        if let Err(dispute) = self.agreed_log() {
            found.push(dispute);
            self.remove(&self.truncated_revisions());
        }

        if let Err(repeated) = self.deliveries.iter().try_for_each(Delivery::check_order) {
            found.push(repeated);
            for Delivery { from, through, changes, .. } in &mut self.deliveries {
                changes.retain(|change| (*from..=*through).contains(&change.revision));
                changes.sort_by_key(|change| change.revision);
                changes.dedup_by_key(|change| change.revision);
            }
        }

        if let Ok(log) = self.agreed_log() {
            found.extend(
                self.deliveries.iter().find_map(|delivery| delivery.check_complete(&log).err()),
            );
            found.extend(self.check_real_time(&log).err());
        }
        if is_excerpt {
            found.extend(invented);
            found.truncate(1);
        }
        found
    }

    /// Returns the revisions that a log may have lost with its end: those in dispute, and those that no watch delivered.
    fn truncated_revisions(&self) -> HashSet<u64> {
        let mut writes: HashMap<u64, HashSet<&WriteId<'_>>> = HashMap::new();
        let mut revisions: HashMap<&WriteId<'_>, HashSet<u64>> = HashMap::new();
        for Sighting { revision, write, .. } in self.sightings() {
            writes.entry(*revision).or_default().insert(write);
            revisions.entry(write).or_default().insert(*revision);
        }

        let changes = self.deliveries.iter().flat_map(|delivery| &delivery.changes);
        let delivered: HashSet<u64> = changes.map(|change| change.revision).collect();
        let may_be_lost = |Sighting { revision, write, .. }: &&Sighting<'_>| {
            writes[revision].len() > 1
                || revisions[write].len() > 1
                || !delivered.contains(revision)
        };
        self.sightings().filter(may_be_lost).map(|sighting| sighting.revision).collect()
    }

    /// Removes revisions from all answers. That keeps a legal history legal, because revisions may have gaps.
    fn remove(&mut self, revisions: &HashSet<u64>) {
        let delivered = self.deliveries.iter_mut().map(|delivery| &mut delivery.changes);
        for sightings in delivered.chain([&mut self.acknowledged]) {
            sightings.retain(|sighting| !revisions.contains(&sighting.revision));
        }
    }

    /// Returns the verdict of a history that breaks no rule. It is unknown if nothing was delivered, if a node
    /// did not deliver the last changes, or if most writes were compacted before a watch saw them.
    fn verdict(&self) -> WorkloadVerdict {
        let delivered: usize = self.deliveries.iter().map(|delivery| delivery.changes.len()).sum();
        if delivered == 0 {
            let why = "no watch delivered a change, so nothing was shown";
            return WorkloadVerdict::Untested(why.to_owned());
        }

        let cut_by_compaction = || self.deliveries.iter().filter(|delivery| delivery.is_shortened);
        let empty = cut_by_compaction().find(|delivery| delivery.changes.is_empty());
        let empty = empty.map(|delivery| process_and_node(delivery.watch));
        if let Some(nodes) = self.final_watches.unanswered().or(empty) {
            return WorkloadVerdict::Unknown(format!("{nodes} did not deliver the last changes"));
        }

        let valid =
            format!("{} delivered in order, without a gap", pluralized(delivered, "change"));
        let Some(oldest) = cut_by_compaction().map(|delivery| delivery.from).min() else {
            return WorkloadVerdict::Valid(valid);
        };

        let unseen = self.count_unseen_before(oldest);
        let write_count = self.acknowledged.len();
        let compacted =
            format!("{unseen} of {write_count} writes were compacted before a watch saw them");
        match unseen {
            0 => WorkloadVerdict::Valid(valid),
            _ if unseen * 2 > write_count => WorkloadVerdict::Untested(compacted),
            _ => WorkloadVerdict::Valid(format!("{valid}; {compacted}")),
        }
    }

    /// Counts the acknowledged writes before the revision `oldest` that no watch delivered.
    fn count_unseen_before(&self, oldest: u64) -> usize {
        let changes = self.deliveries.iter().flat_map(|delivery| &delivery.changes);
        let seen: HashSet<u64> = changes.map(|change| change.revision).collect();
        let is_unseen = |revision: &u64| *revision < oldest && !seen.contains(revision);
        self.acknowledged.iter().map(|write| write.revision).filter(is_unseen).count()
    }

    /// Checks rule 2, and returns the change of each revision.
    fn agreed_log(&self) -> Result<BTreeMap<u64, &Sighting<'a>>, PromiseViolation> {
        let mut log = BTreeMap::new();
        let mut by_write = HashMap::new();

        // In the order of the answers, the first dispute that is found is the earliest.
        let mut sightings = Vec::from_iter(self.sightings());
        sightings.sort_by_key(|sighting| sighting.by.end);
        for sighting in sightings {
            // The first sighting of this revision, and the first of this write. Both must agree with this one.
            let known = [
                *log.entry(sighting.revision).or_insert(sighting),
                *by_write.entry(&sighting.write).or_insert(sighting),
            ];
            let differs = |other: &&Sighting<'_>| {
                other.revision != sighting.revision || other.write != sighting.write
            };
            if let Some(other) = known.into_iter().find(differs) {
                let sentence = format!("{}, but {}.", other.text(), sighting.text());
                return Err(PromiseViolation::new(
                    Rule::RevisionDisputed,
                    &[other.by, sighting.by],
                    sentence,
                    FailureEvidence::of_change(Some(other.by), None, sighting.by, other.objects()),
                ));
            }
        }

        Ok(log)
    }

    /// Checks rule 4: a write that began after a revision was known has a greater revision.
    fn check_real_time(&self, log: &BTreeMap<u64, &Sighting<'a>>) -> Result<(), PromiseViolation> {
        // For each revision, the latest-starting write at or below that revision.
        let mut latest_up_to = HashMap::new();
        let mut latest: Option<(&Operation, &Sighting<'a>)> = None;
        for (revision, change) in log {
            if let Some(&write) = self.writes.get(&change.write)
                && latest.is_none_or(|(other, _)| write.start >= other.start)
            {
                latest = Some((write, *change));
            }
            if let Some(latest) = latest {
                latest_up_to.insert(*revision, latest);
            }
        }

        for known in self.sightings() {
            if let Some((write, change)) = latest_up_to.get(&known.revision)
                && known.by.end.is_some_and(|end| end < write.start)
            {
                let sentence =
                    format!("{}, although that write began after {}.", change.text(), known.text());
                return Err(PromiseViolation::new(
                    Rule::RevisionWentBack,
                    &[known.by, write, change.by],
                    sentence,
                    FailureEvidence::of_change(Some(known.by), None, change.by, change.objects()),
                ));
            }
        }
        Ok(())
    }

    /// Checks rule 5: every change comes from a write that may have happened.
    fn check_sources(&self, delivery: &Delivery<'a>) -> Result<(), PromiseViolation> {
        let mut proof = vec![delivery.watch];
        for change in &delivery.changes {
            let write = self.writes.get(&change.write).copied();
            proof.extend(write);
            if write.is_none_or(failed) {
                let why = write
                    .and_then(explain_failure)
                    .unwrap_or_else(|| "No client wrote that.".to_owned());
                let sentence = format!("{}. {why}", change.text());
                let evidence =
                    FailureEvidence::of_change(write, None, delivery.watch, change.objects());
                let headline = format!(
                    "A watch sent a change at revision {} that did not happen",
                    change.revision
                );
                let found = PromiseViolation::new(Rule::ChangeInvented, &proof, sentence, evidence);
                return Err(found.with_headline(headline));
            }
        }
        Ok(())
    }
}

/// Judges the operations by the rules of this module.
pub(super) fn judge(
    operations: &[Operation],
    is_excerpt: bool,
) -> Result<WorkloadVerdict, DecodeError> {
    let mut history = WatchHistory::default();
    for operation in operations {
        let added = match operation.f.as_str() {
            "write" => history.add_write(operation),
            "watch" => history.add_watch(operation),
            _ => Err(unknown_function(operation, FUNCTIONS)),
        };
        added.map_err(|problem| DecodeError::new(operation, problem))?;
    }
    let found = history.violations(is_excerpt);
    let verdict =
        if found.is_empty() { history.verdict() } else { WorkloadVerdict::Invalid(found) };
    Ok(history.impossible.and(verdict))
}
