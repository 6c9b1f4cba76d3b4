//! Damages each file of a stored run in turn, and judges the run again.

use crate::simulation::{Reply, SimulatedRun, Simulation};
use faults::Random;
use faults::message::calls::{CallEvent, CallRecord, Position, RaftAnswer, RaftCall, RaftRequest};
use history::{Nanos, NodeId};
use records::RunFolder;
use records::values::exit::Exit;
use std::fs;
use verdict::Verdict;
use verdict::judging::{self, CheckOptions};

const FLAGS: &str = "--time 4s --rate 20";
const KILL: &str = "[[entry]]\nat = '2s'\nfault = 'kill'\ntarget = 'all'\nfor = '100ms'\n";
/// How often each file is cut at a random place.
const CUTS: usize = 3;

fn store() -> Simulation {
    Simulation::of_file("durable = true\nrecovery_limit = '3s'").schedule(KILL)
}

/// Returns the damaged forms of a file, each with its name. `None` is a missing file.
fn damaged_forms(text: &str, random: &mut Random) -> Vec<(String, Option<Vec<u8>>)> {
    let line_start = |place: usize| {
        text.as_bytes()[..place].iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1)
    };

    // Cut everything, the last line, and at random places both inside a line and at its start.
    let mut lengths = vec![0, line_start(text.len().saturating_sub(1))];
    for _ in 0..CUTS {
        let place = random.below(text.len().max(1) as u64) as usize;
        lengths.extend([place, line_start(place)]);
    }

    let mut forms = vec![("missing".to_owned(), None)];
    forms.extend(
        lengths
            .into_iter()
            .map(|length| (format!("cut at {length}"), Some(text.as_bytes()[..length].to_vec()))),
    );

    for _ in 0..CUTS.min(text.len()) {
        let place = random.below(text.len() as u64) as usize;
        let mut bytes = text.as_bytes().to_vec();
        bytes[place] = 0;
        forms.push((format!("with a zero at {place}"), Some(bytes)));
    }

    // The first number in a record is its version.
    if let Some(version) = text.find(|character: char| character.is_ascii_digit()) {
        let later = format!("{}9{}", &text[..version], &text[version..]);
        forms.push(("of a later version".to_owned(), Some(later.into_bytes())));
    }
    forms
}

/// Returns the verdict, and all that is said about it.
fn judge(folder: &RunFolder) -> (Verdict, String) {
    match judging::judge_folder(folder, &CheckOptions::default()) {
        Ok(output) => {
            let messages = output.document.checks.into_iter().map(|check| check.message + "\n");
            (output.document.verdict, messages.collect())
        }
        Err(failure) => (Verdict::Error, failure.message),
    }
}

/// Asserts that damage leaves the verdict as it is, or makes it undecided and is named.
fn damage_each_file(folder: &RunFolder, whole: Verdict) {
    assert_eq!(judge(folder).0, whole);
    let mut paths =
        Vec::from_iter(fs::read_dir(folder.root()).unwrap().map(|entry| entry.unwrap().path()));
    paths.retain(|path| path.is_file());
    paths.sort();
    let mut random = Random::new(1, 0);
    for path in paths {
        let name = path.file_name().unwrap().to_str().unwrap();
        let text = fs::read_to_string(&path).unwrap();
        for (form, content) in damaged_forms(&text, &mut random) {
            content
                .map_or_else(|| fs::remove_file(&path), |bytes| fs::write(&path, bytes))
                .unwrap();
            let (verdict, said) = judge(folder);
            let is_named =
                matches!(verdict, Verdict::Unknown | Verdict::Error) && said.contains(name);
            assert!(verdict == whole || is_named, "{name} {form}: {verdict}\n{said}");
        }
        fs::write(&path, text).unwrap();
    }
}

fn with_and_without_inventory(run: &SimulatedRun) {
    damage_each_file(&run.folder, run.verdict().verdict);
    fs::remove_file(run.folder.inventory()).unwrap();
    damage_each_file(&run.folder, run.verdict().verdict);
}

#[test]
fn damage_never_accuses_a_valid_run() {
    with_and_without_inventory(&store().run(FLAGS).expect(Exit::Valid));
}

#[test]
fn damage_never_hides_a_lost_write() {
    with_and_without_inventory(&store().losing_writes().run(FLAGS).expect(Exit::Invalid));
}

#[test]
fn damage_never_hides_a_stall() {
    let stuck =
        store().replying(|call| if call.heals > 0 { Reply::Refuse("down") } else { Reply::Serve });
    with_and_without_inventory(&stuck.run(FLAGS).expect(Exit::Invalid));
}

#[test]
fn damage_never_loses_an_excuse() {
    let run = store().losing_writes().run(FLAGS).expect(Exit::Invalid);

    // This record of a full disk excuses the lost writes: the verdict becomes unknown. Damage must not make it invalid.
    let full_disk = r#"{"disks":1,"limitations":[{"node":"n2","limitation":"no-space","time":7}]}"#;
    fs::write(run.folder.disks(), full_disk).unwrap();
    let excused = judging::judge_folder(&run.folder, &CheckOptions::default()).unwrap();
    judging::save(&run.folder, &excused.recorded, &excused.document).unwrap();

    damage_each_file(&run.folder, Verdict::Unknown);
}

#[test]
fn a_violation_stands_if_it_does_not_depend_on_the_damaged_file() {
    let run = store().losing_writes().run(FLAGS).expect(Exit::Invalid);
    fs::write(run.folder.waits(), "{\"waits\":2}\n").unwrap();
    let (verdict, said) = judge(&run.folder);
    assert_eq!(verdict, Verdict::Invalid);
    assert!(said.contains("waits.jsonl cannot be read: its format version is 2"), "{said}");
}

#[test]
fn a_damaged_line_is_named_and_a_tail_of_zeros_costs_nothing() {
    let run = store().run(FLAGS).expect(Exit::Valid);
    let whole = fs::read_to_string(run.folder.cluster()).unwrap();

    // Extend the file with zeros to 3 GiB.
    let file = fs::File::options().write(true).open(run.folder.cluster()).unwrap();
    file.set_len(3 << 30).unwrap();
    let output = judging::judge_folder(&run.folder, &CheckOptions::default()).unwrap();
    assert_eq!(
        output.document.verdict,
        Verdict::Valid,
        "the inventory shows that no entry is lost"
    );
    let warning = format!("cluster.jsonl is cut short in line {}", whole.lines().count() + 1);
    let notes = output.recorded.notes;
    assert!(notes.iter().any(|note| note.starts_with(&warning)), "{notes:?}");

    fs::write(run.folder.cluster(), whole.replacen('\n', "\nnonsense\n", 1)).unwrap();
    let (verdict, said) = judge(&run.folder);
    assert_eq!(verdict, Verdict::Unknown, "the line may have been a crash");
    assert!(said.contains("cluster.jsonl is damaged in line 2"), "{said}");
}

/// Returns the lines of `calls.jsonl` in which n3 grants `candidate` its vote in term 1.
fn vote_for(candidate: u16) -> String {
    let time = Nanos(candidate.into());
    let request = RaftRequest::Vote { last: Position { term: 0, index: 0 } };
    let call = RaftCall { sent: time, from: NodeId(candidate), to: NodeId(3), term: 1, request };
    let answer = RaftAnswer { term: 1, is_accepted: true, matched: None, is_withheld: false };
    let events = [
        CallEvent::Request { call, entries: Vec::new(), leader: None },
        CallEvent::Answer { call, answer },
    ];
    events.map(|event| serde_json::to_string(&CallRecord { time, event }).unwrap() + "\n").concat()
}

#[test]
fn the_rules_of_raft_are_judged_up_to_a_damaged_line() {
    let run = store().run(FLAGS).expect(Exit::Valid);
    let (first, second) = (vote_for(1), vote_for(2));
    for (lines, expected, why) in [
        (format!("{first}{second}x\n"), Verdict::Invalid, "no later line excuses two votes"),
        (format!("{first}x\n{second}"), Verdict::Unknown, "the line may say that n3 was wiped"),
    ] {
        fs::write(run.folder.calls(), format!("{{\"calls\":1,\"raft\":true}}\n{lines}")).unwrap();
        let (verdict, said) = judge(&run.folder);
        assert_eq!(verdict, expected, "{why}: {said}");
        assert!(said.contains("calls.jsonl is damaged in line"), "{said}");
    }
}

#[test]
fn a_damaged_line_withdraws_an_assertion_that_held_but_not_one_that_broke() {
    let run = store().run(FLAGS).expect(Exit::Valid);
    for (holds, expected) in [(true, Verdict::Unknown), (false, Verdict::Invalid)] {
        let line = serde_json::json!({"time": 1, "source": "n1", "event": "assertion", "id": "a",
            "message": "the sum is 100", "kind": "always", "holds": holds});
        // `x` is the damaged line. It may have said that the assertion broke, but cannot undo that it did.
        fs::write(run.folder.assertions(), format!("{{\"assertions\":1}}\nx\n{line}\n")).unwrap();
        assert_eq!(judge(&run.folder).0, expected, "holds: {holds}");
    }
}
