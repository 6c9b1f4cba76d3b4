//! Decides which crash an id of an earlier release stands for.
//!
//! Such an id may fit several crashes, because it hashed only a last line, or two helper functions. It stands for the
//! crash for which it was listed, as far as the nights show which crash that was:
//!
//! 1. A night of that release shows the crash by the run's folder, or else by the lines in its journal.
//! 2. Of the crashes that agree with this, the id stands for the one that a later release met first. If that night had
//!    several different ones, it stands for none.

use super::groups::Occurrence;
use super::journal::NightJournal;
use history::Nanos;
use reader::verdicts::failures::{FailureKind, Signature};
use reader::verdicts::judging::read_cluster_events;
use records::logs::LogReader;
use records::logs::crash::record;
use records::values::text::without_colours;
use records::{Crash, Observation, Observed, RunFolder};
use std::collections::{BTreeSet, VecDeque};

/// How the proofs of 0.7.0 and 0.8.0 introduce the lines of a crash.
const PROOF_TITLES: [&str; 2] = ["The error of ", "The last lines of "];
const NO_OUTPUT: &str = "(this process logged nothing about its end)";
/// How many lines before a crash are read from a node's log, and how many bytes of each.
const SEARCHED_LINES: usize = 2_000;
const LINE_BYTES: u64 = 2_000;
/// A line gets its time when the harness sees it, which may be so much later than the process's exit.
const STAMP_DELAY_NANOS: u64 = 200_000_000;

/// Says why the former `id` does not accept a crash. The `journals` are sorted oldest first.
pub(super) fn objection(
    id: &str,
    seen: &Occurrence<'_>,
    journals: &[&NightJournal],
) -> Option<&'static str> {
    if seen.failure.signature.kind != FailureKind::Crash {
        return None;
    }
    let with_id = |night| {
        let mut all = Occurrence::all_in(night);
        all.retain(|other| other.failure.has_id(id) && other.run.system == seen.run.system);
        all
    };
    let nights = journals.iter().map(|night| with_id(night)).filter(|night| !night.is_empty());
    // `old` are the nights of earlier releases, whose failures have no `outputs`.
    let (old, new): (Vec<_>, Vec<_>) =
        nights.partition(|night| night[0].failure.outputs.is_empty());

    // An entry is pasted from the last night before the plan has it. Later nights may have hidden other crashes.
    let is_unlisted = |night: &&Vec<Occurrence<'_>>| {
        night[0].night.header.plan.known.keys().all(|entry| !entry.id.starts_with(id))
    };
    let listed = old.iter().rfind(is_unlisted).or(old.first());
    let may_be_listed = |other: &Occurrence<'_>| {
        listed.is_none_or(|listed| listed.iter().any(|old| !other.differs_from_old(old)))
    };
    if !may_be_listed(seen) {
        return Some("was listed for another crash");
    }

    let signatures = |night: &[Occurrence<'_>]| {
        let candidates = night.iter().filter(|other| may_be_listed(other));
        Vec::from_iter(candidates.map(|other| other.failure.signature.clone()))
    };
    // The candidates in the first night of a later release that has any.
    let first = new.iter().map(|night| signatures(night)).find(|found| !found.is_empty())?;
    let own = &seen.failure.signature;
    if !are_one_crash(&first) {
        return Some("fits several different crashes");
    }
    let fits_first = |other: &Signature| first.iter().all(|met| met.may_equal(other));
    if !fits_first(own) {
        return Some("stood for another crash in an earlier night");
    }

    // A crash that gave no reason may equal several crashes that give different ones.
    let mut all = new.iter().flat_map(|night| signatures(night));
    if all.any(|other| fits_first(&other) && !other.may_equal(own)) {
        return Some("fits several different crashes");
    }

    // Other source lines may come from an edit, but not if this night has both.
    let mut alike = signatures(&with_id(seen.night));
    alike.retain(|other| other.may_equal(own));
    let is_certain = first[0].may_equal_in_one_build(own) || are_one_crash(&alike);
    (!is_certain).then_some("fits several different crashes")
}

fn are_one_crash(signatures: &[Signature]) -> bool {
    let distinct = BTreeSet::from_iter(signatures);
    distinct.iter().all(|one| distinct.iter().all(|other| one.may_equal_in_one_build(other)))
}

/// Takes the lines of a crash from its node's log, because earlier releases recorded too few. The node's previous process
/// ended at `start`.
fn recorded_again(
    folder: &RunFolder,
    crash: &Crash<'_>,
    start: Option<Nanos>,
) -> Option<Vec<String>> {
    let log = folder.logs().into_iter().find(|log| log.name == crash.node.to_string())?;
    let mut reader = LogReader::open(&log, LINE_BYTES).ok()?;

    let mut lines = VecDeque::new();
    let end = Nanos(crash.time.0.saturating_add(STAMP_DELAY_NANOS));
    while let Ok(Some(line)) = reader.next_line()
        && line.time.is_none_or(|time| time <= end)
    {
        let is_of_earlier_process = line
            .time
            .zip(start)
            .is_some_and(|(time, start)| time.0 <= start.0.saturating_add(STAMP_DELAY_NANOS));
        let text = without_colours(String::from_utf8_lossy(&line.bytes).trim_end()).into_owned();
        if !text.is_empty() && !is_of_earlier_process {
            lines.push_back(text);
        }
        if lines.len() > SEARCHED_LINES {
            lines.pop_front();
        }
    }

    // The lines that were recorded show where the crash ends.
    let last_recorded = crash.log.last()?;
    let last = lines.iter().rposition(|line| line.starts_with(last_recorded))?;
    let lines = Vec::from_iter(lines.iter().take(last + 1).map(String::as_str));
    // Without all recorded lines, the start of the crash is missing.
    let is_whole = lines.len() >= crash.log.len();
    is_whole.then(|| record(&lines).into_iter().map(str::to_owned).collect())
}

impl Occurrence<'_> {
    /// Returns whether this crash is shown to be another than one that an earlier release has recorded.
    pub(super) fn differs_from_old(&self, old: &Occurrence<'_>) -> bool {
        let log = || {
            old.recorded
                .old_log
                .get_or_init(|| old.log_in_folder().unwrap_or_else(|| old.log_in_proof()))
        };
        self.failure.outputs.iter().any(|output| output.differs_from(log()))
    }

    fn log_in_folder(&self) -> Option<Vec<String>> {
        let folder = self.night.run_folder(self.run);
        let (_, observations) = read_cluster_events(&folder);
        let mut crashes = observations.iter().filter_map(Observation::crash);
        let crash = crashes.find(|crash| Some(crash.time) == self.failure.time)?;

        let is_earlier_exit = |seen: &&Observation| {
            seen.time < crash.time
                && matches!(seen.what, Observed::Exit { node, .. } if node == crash.node)
        };
        let start = observations.iter().rfind(is_earlier_exit).map(|exit| exit.time);
        Some(recorded_again(&folder, &crash, start).unwrap_or_else(|| crash.log.to_vec()))
    }

    fn log_in_proof(&self) -> Vec<String> {
        let is_title = |line: &String| PROOF_TITLES.iter().any(|title| line.starts_with(title));
        let after_title = self.recorded.proof.iter().skip_while(|line| !is_title(line)).skip(1);
        let lines =
            after_title.map_while(|line| line.strip_prefix("  ")).filter(|line| *line != NO_OUTPUT);
        // A line that was cut may end in the middle of a word.
        let whole_words = |line: &str| match line.strip_suffix('…') {
            Some(start) => start.rsplit_once(' ').unwrap_or_default().0.to_owned(),
            None => line.to_owned(),
        };
        lines.map(whole_words).collect()
    }
}
