//! Merges synthetic shards.

use super::*;

/// Writes an attempt at the first of two shards, which began on this `day`. Its run is valid without a `failure`.
///
/// `files` stands for the hash of the tested code. An empty `failure` means none.
fn attempt(shards: &Path, day: u8, files: &str, failure: &str, has_ended: bool) {
    let header = header(day, NightShard { number: 1, count: 2 });
    let header = NightHeader { files: files.to_owned(), commit: None, ..header };
    let mut writer = JournalWriter::create(shards, header).unwrap();
    let run = if failure.is_empty() { record(Verdict::Valid, "") } else { failed(failure) };
    writer.append(JournalLine::Run(Box::new(run))).unwrap();
    if has_ended {
        writer.append(JournalLine::End).unwrap();
    }
}

#[test]
fn the_failures_of_all_attempts_count_and_the_passes_of_one() {
    // The files, the failure and the end of both attempts; the merged runs; whether the shard is finished.
    // The files "a" and "b" are two versions of the code. The failure "" is a run that passed.
    for (first, second, expected, is_finished, why) in [
        (("a", "", false), ("a", "", true), &[""][..], true, "the replacement has finished"),
        (("a", "lost", false), ("a", "", true), &["lost"], true, "a retry hides no failure"),
        (("a", "lost", true), ("a", "lost", true), &["lost"], true, "the run counts once"),
        (("a", "lost", true), ("a", "stuck", true), &["stuck", "lost"], true, "both are kept"),
        (("a", "", true), ("a", "", false), &[""], true, "the second pod was needless"),
        (("a", "", true), ("b", "", false), &[""], false, "only the old code has passed"),
    ] {
        let [shards, results] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        for (day, (files, failure, has_ended)) in [(1, first), (2, second)] {
            attempt(shards.path(), day, files, failure, has_ended);
        }

        let merged = merge(&[shards.path().to_owned()], results.path(), true).unwrap();
        let title = |run: &RunRecord| run.failures.first().map(|it| it.failure.title.clone());
        let runs = Vec::from_iter(merged.runs.iter().map(|run| title(run).unwrap_or_default()));
        assert_eq!(runs, expected, "{why}");
        assert_eq!(!merged.gaps.contains("shard 1/2 did not finish"), is_finished, "{why}");
    }
}

#[test]
fn a_merge_after_a_retry_replaces_the_first_merge_and_keeps_its_failure() {
    let [first, retried, other, results] = [(); 4].map(|()| tempfile::tempdir().unwrap());
    // Shard 1 fails on day 1, and passes its retry on day 3. Both merges share the attempt at shard 2.
    attempt(first.path(), 1, "", "lost", true);
    JournalWriter::create(other.path(), header(2, NightShard { number: 2, count: 2 })).unwrap();
    attempt(retried.path(), 3, "", "", true);

    let merged = |shard: &Path| merge(&[shard.into(), other.path().into()], results.path(), true);
    let before = merged(first.path()).unwrap();
    let after = merged(retried.path()).unwrap();

    // The second merge was not given the failed attempt, so it has the failure from the first merge.
    assert_eq!((&after.folder, after.runs[0].verdict), (&before.folder, Verdict::Invalid));
}

#[test]
fn a_retry_does_not_make_up_for_an_unreadable_attempt() {
    let [shards, results] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let first = JournalWriter::create(shards.path(), header(1, NightShard { number: 1, count: 2 }));
    std::fs::write(first.unwrap().journal.path(), "damaged\n").unwrap();
    attempt(shards.path(), 2, "", "", true);

    let merged = merge(&[shards.path().to_owned()], results.path(), true).unwrap();
    // The other gap is the damaged attempt, which may have had a failure.
    assert_eq!(merged.gaps.len(), 2, "one is the missing second shard: {:?}", merged.gaps);
}

#[test]
fn a_merge_does_not_replace_one_with_more_runs() {
    let [shards, other, results] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    attempt(shards.path(), 1, "", "", true);
    JournalWriter::create(other.path(), header(2, NightShard { number: 2, count: 2 })).unwrap();

    merge(&[shards.path().into(), other.path().into()], results.path(), true).unwrap();
    // This merge would replace the first, but lacks the run of shard 1.
    let refusal = merge(&[other.path().into()], results.path(), true).unwrap_err();
    assert!(refusal.message.ends_with("already has more runs of this night"));
}

#[test]
fn merging_names_missing_shards_and_refuses_other_nights() {
    let shards = tempfile::tempdir().unwrap();
    let results = tempfile::tempdir().unwrap();
    let shard = |number| header(1, NightShard { number, count: 3 });
    let merged = || merge(&[shards.path().to_owned()], results.path(), true);

    // Shard 1 ends, and shard 2 does not. Shard 3 has an empty journal, which counts as no attempt at all.
    JournalWriter::create(shards.path(), shard(1)).unwrap().append(JournalLine::End).unwrap();
    JournalWriter::create(shards.path(), shard(2)).unwrap();
    let damaged =
        JournalWriter::create(shards.path(), header(2, shard(3).shard)).unwrap().journal.folder;
    std::fs::write(damaged.join("journal.jsonl"), "").unwrap();
    assert_eq!(
        Vec::from_iter(merged().unwrap().gaps),
        ["shard 2/3 did not finish", "shard 3/3 is missing"]
    );

    // The other shards have seed 1, so this one belongs to another night.
    JournalWriter::create(shards.path(), NightHeader { seed: Seed(9), ..shard(3) }).unwrap();
    assert!(merged().unwrap_err().message.ends_with("their `--seed` differs"));
}

#[test]
fn shards_of_different_commits_are_no_whole_night() {
    for (commit, gaps, why) in [
        (Some("c1"), 0, "both shards have one commit"),
        (Some("c0"), 1, "the second shard is left over from an earlier night"),
        (None, 0, "the second machine does not know its commit"),
    ] {
        let shards = tempfile::tempdir().unwrap();
        let results = tempfile::tempdir().unwrap();
        // The first shard has the commit `c1`.
        let [first, second] = [1, 2].map(|number| header(1, NightShard { number, count: 2 }));
        for header in [first, NightHeader { commit: commit.map(str::to_owned), ..second }] {
            JournalWriter::create(shards.path(), header).unwrap().append(JournalLine::End).unwrap();
        }
        let merged = merge(&[shards.path().to_owned()], results.path(), true).unwrap();
        assert_eq!(merged.gaps.len(), gaps, "{why}");
    }
}

#[test]
fn merging_joins_what_the_shards_have_learned() {
    use records::moments::{read_shared, update_shared, usual_shared_file};
    let shards = tempfile::tempdir().unwrap();
    let results = tempfile::tempdir().unwrap();
    for (number, moment) in [(1, faults::Moment::Accept), (2, faults::Moment::Connect)] {
        let writer =
            JournalWriter::create(shards.path(), header(1, NightShard { number, count: 2 }));
        let file = usual_shared_file(&writer.unwrap().journal.folder);
        update_shared(&file, "store", |catalog| catalog.count_state(&moment)).unwrap();
    }

    merge(&[shards.path().to_owned()], results.path(), true).unwrap();
    let catalog = read_shared(&usual_shared_file(results.path()), "store").unwrap();
    // Each shard has struck one moment, and not the same one.
    assert_eq!(catalog.size(0).struck, 2);
}

#[test]
fn merging_drops_no_failure_silently() {
    let shards = tempfile::tempdir().unwrap();
    let results = tempfile::tempdir().unwrap();
    // Two shards and a whole night, each with one failed run.
    let folders = [
        NightShard { number: 1, count: 2 },
        NightShard { number: 2, count: 2 },
        NightShard::SINGLE,
    ]
    .map(|shard| {
        let mut writer = JournalWriter::create(shards.path(), header(1, shard)).unwrap();
        let id = RunId { repetition: shard.number as u64, combination: 0 };
        writer.append(JournalLine::Run(Box::new(RunRecord { id, ..failed("") }))).unwrap();
        writer.journal.folder
    });

    // Merges the first `count` of these folders into the same results.
    let merged = |count| merge(&folders[..count], results.path(), true);
    assert_eq!(merged(2).unwrap().runs.len(), 2);
    assert_eq!(merged(1).unwrap().runs.len(), 2, "the first merge has kept the other failure");
    assert!(merged(3).unwrap_err().message.ends_with("is a whole night, not a shard"));
}
