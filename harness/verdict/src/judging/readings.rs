//! The rule that a guess never decides a history: if another reading that we know of changes the verdict, the verdict
//! is unknown, and a hint names the flag that settles it.
//!
//! The reader of a file lists its [`Guess`]es. This module tries the other reading of each, by reading the file again
//! with the very flag that the hint names. What a file does not state at all, such as its initial value, is the matter
//! of `workloads::alternatives`.

use super::limited::ReadLimits;
use super::{CheckInput, CheckOptions, check_workload, find_workload, input};
use crate::evidence::facts::Facts;
use crate::{Check, Doubt, Verdict};
use history::{Guess, History, Meaning, Operation, Order, Outcome, shell_word};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;

/// Up to this many guesses, an invalid history is tried with every combination of them.
const COMBINED_GUESSES: usize = 4;
/// A longer history is not valid by chance with its keys mixed up or its answers dropped.
const SHORT_HISTORY: usize = 1000;

/// What the other reading of some guesses gives.
enum Trial {
    /// The verdict stays, or the file cannot be read in that way.
    Same,
    Changed(Verdict),
    /// The reading could not be tried, for this reason.
    Untried(String),
}

/// Makes the check of the workload unknown if its verdict rests on a guess. All readings together get the time limit
/// once more.
pub(super) fn review(check: &mut Check, recorded: &CheckInput, options: &CheckOptions) {
    let verdict = check.verdict();
    let history = &recorded.history;
    // An undecided run gets no further doubt, because a suspicious one would prevent its restart.
    let may_hide_violation =
        verdict == Verdict::Valid || verdict == Verdict::Unknown && recorded.plan.is_none();
    if history.left_out && may_hide_violation {
        let text = match verdict {
            Verdict::Valid => format!("{}, but the last line was not judged", check.message),
            _ => "the last line was not judged".to_owned(),
        };
        let remedy = "if that line is complete, end it with a newline";
        return check.add_doubt(Doubt::suspicious(text, remedy));
    }
    if verdict == Verdict::Unknown {
        return explain_missing_answers(check, recorded);
    }

    let limits = ReadLimits::new(options);
    for guesses in candidates(history, verdict) {
        let outcome = match try_reading(&guesses, verdict, recorded, &limits) {
            Trial::Same => continue,
            Trial::Changed(Verdict::Unknown) => "undecided".to_owned(),
            Trial::Changed(other) => other.to_string(),
            Trial::Untried(why) => format!("not judged ({why})"),
        };
        *check = undecided(check, &guesses, &outcome, &history.guesses);
        return;
    }
}

/// Returns whether the other reading of a guess can make a valid history of so many operations invalid.
pub(super) fn can_accuse(guess: &Guess, operations: usize) -> bool {
    match guess {
        _ if regroups(guess) => operations <= SHORT_HISTORY,
        Guess::IgnoredField { only_excuses, .. } => !only_excuses,
        Guess::ReadErrors(_) => true,
        Guess::LastLine(_) | Guess::LostOperation => false,
    }
}

/// Returns whether the other reading changes which writes a read is compared with.
fn regroups(guess: &Guess) -> bool {
    matches!(guess, Guess::IgnoredField { meaning: Meaning::Key | Meaning::Answer, .. })
}

/// Returns the sets of guesses whose other reading may change the verdict, the smallest first.
fn candidates(history: &History, verdict: Verdict) -> Vec<Vec<&Guess>> {
    let guesses = &history.guesses;
    if verdict == Verdict::Valid {
        let accusing = guesses.iter().filter(|guess| can_accuse(guess, history.operations.len()));
        return accusing.map(|guess| vec![guess]).collect();
    }
    if guesses.len() > COMBINED_GUESSES {
        let keys = Vec::from_iter(guesses.iter().filter(|guess| regroups(guess)));
        let all_keys = (keys.len() > 1).then_some(keys);
        return guesses.iter().map(|guess| vec![guess]).chain(all_keys).collect();
    }

    let mut sets = vec![Vec::new()];
    for guess in guesses {
        let extended = sets.iter().map(|set| [&set[..], &[guess]].concat());
        sets.extend(Vec::from_iter(extended));
    }
    sets.sort_by_key(Vec::len);
    sets.split_off(1)
}

/// Judges the file under the other reading of these guesses.
fn try_reading(
    guesses: &[&Guess],
    verdict: Verdict,
    recorded: &CheckInput,
    limits: &ReadLimits<'_>,
) -> Trial {
    let options = with_flags(limits.options, guesses);
    let mut history = match read_again(guesses, verdict, recorded, &limits.with_options(&options)) {
        Ok(history) => history,
        Err(trial) => return trial,
    };

    // With the name of a server as its key, every history is illegal, or legal only from odd initial values.
    if guesses.iter().any(|guess| regroups(guess)) && !reads_own_writes(&history) {
        if verdict == Verdict::Valid {
            return Trial::Same;
        }
        history.initial_assumed = false;
        history.absent_assumed = false;
    }

    // What every success of a function has, such as the revision of a write, is no error.
    let excuses = |guess: &&Guess| matches!(guess, Guess::IgnoredField { only_excuses: true, .. });
    let withdraws_answers = guesses.iter().any(excuses);
    // Every compare-and-set may fail, though.
    let silenced = silenced_functions(&recorded.history, &history);
    let has_status = guesses
        .iter()
        .any(|guess| matches!(guess, Guess::IgnoredField { meaning: Meaning::Status, .. }));
    if withdraws_answers && silenced.iter().any(|f| *f != "cas" || !has_status) {
        return Trial::Same;
    }

    let other = CheckInput::of_history(String::new(), history).with_model(recorded.model);
    let judged = find_workload(&other, &options).and_then(|workload| {
        let workload =
            workloads::under_model(workload, other.history.header.consistency.as_deref());
        let facts = Facts { functions: workload.functions(), ..Facts::of(&other.history) };
        check_workload(workload, &facts, &options, limits.started, "")
    });
    let Ok((check, _)) = judged else { return Trial::Same };

    let lacks_evidence = check.doubts.iter().any(|doubt| doubt.subject().is_some());
    // Only a violation casts doubt on a valid history, unless the time ran out before one could be found.
    let accuses_nobody =
        verdict == Verdict::Valid && check.verdict() == Verdict::Unknown && limits.halt().is_none();
    if check.verdict() == verdict || accuses_nobody || withdraws_answers && lacks_evidence {
        return Trial::Same;
    }
    Trial::Changed(check.verdict())
}

/// Returns the options with the flags that choose the other reading of these guesses.
fn with_flags(options: &CheckOptions, guesses: &[&Guess]) -> CheckOptions {
    let mut options = CheckOptions { certify: false, ..options.clone() };
    for guess in guesses {
        match guess {
            Guess::IgnoredField { name, meaning, .. } => {
                options.fields.extend(format!("{}={name}", meaning.name()).parse());
            }
            Guess::ReadErrors(errors) => {
                let word = |error: &String| {
                    history::parse_value(error).unwrap_or_else(|_| error.as_str().into())
                };
                options.absent.extend(errors.iter().map(word));
            }
            Guess::LastLine(_) | Guess::LostOperation => {}
        }
    }
    options
}

/// Returns the history under the other reading, or else the result of the trial. `limits` have the flags of that reading.
fn read_again(
    guesses: &[&Guess],
    verdict: Verdict,
    recorded: &CheckInput,
    limits: &ReadLimits<'_>,
) -> Result<History, Trial> {
    if guesses.contains(&&Guess::LostOperation) {
        return Err(Trial::Changed(Verdict::Unknown));
    }
    let has_flags = guesses.iter().any(|guess| !matches!(guess, Guess::LastLine(_)));
    let mut history = if has_flags {
        read_with_flags(guesses, verdict, recorded, limits)?
    } else {
        recorded.history.clone()
    };

    // Other flags may have changed the indexes.
    for guess in history.guesses.clone() {
        if let Guess::LastLine(index) = guess
            && guesses.iter().any(|guess| matches!(guess, Guess::LastLine(_)))
        {
            forget_outcomes(&mut history, index);
        }
    }
    Ok(history)
}

fn read_with_flags(
    guesses: &[&Guess],
    verdict: Verdict,
    recorded: &CheckInput,
    limits: &ReadLimits<'_>,
) -> Result<History, Trial> {
    let Some(origin) = recorded.origin.as_ref().filter(|origin| origin.pipes.are_whole()) else {
        return Err(Trial::Untried("the input cannot be read again".to_owned()));
    };
    let limits = limits.with_pipes(&origin.pipes);
    input::read(&origin.path, &limits).map_err(|failure| {
        let may_hold = match guesses {
            // A word such as `aborted` is an outcome, even if other words of its field are not understood.
            [Guess::IgnoredField { meaning: Meaning::Status, .. }] => true,
            [Guess::IgnoredField { meaning: Meaning::Key, .. }] => verdict == Verdict::Invalid,
            // The file contradicts the reading, as with an end before its start, or an error beside the status `ok`.
            _ => false,
        };
        match limits.halt() {
            Some(halt) => Trial::Untried(super::why_unread(limits.options, halt, "").0),
            None if may_hold => Trial::Untried(failure.message),
            None => Trial::Same,
        }
    })
}

/// Makes the outcome of an operation unknown. If it is a record of an update, then its argument may be what is cut, so
/// the same goes for every operation that can have seen the update.
fn forget_outcomes(history: &mut History, index: u64) {
    let Some(cut) = history.operations.iter().find(|operation| operation.index == index) else {
        return;
    };
    if ends_in_whole_number(cut, history) {
        return;
    }

    let may_be_seen = history.order == Order::Time && cut.f != "read";
    let start = cut.start;
    for operation in &mut history.operations {
        if operation.index == index || may_be_seen && operation.end.is_some_and(|end| end >= start)
        {
            operation.end = None;
            operation.outcome = Outcome::Info { index: None, time: None, error: None };
        }
    }
}

/// Returns whether `last` is a transaction without times, whose last value is the start of no other value. AWDIT's
/// files end in such a value without a newline, and a longer one could not explain any read.
fn ends_in_whole_number(last: &Operation, history: &History) -> bool {
    let values = |operation: &Operation| {
        let steps = answer(operation).map_or(&[][..], items);
        Vec::from_iter(steps.iter().map(|step| step[2].to_string()))
    };
    let has_no_times = last.f == "txn" && last.end == Some(0);
    let Some(digits) = values(last).pop().filter(|_| has_no_times) else { return false };
    let mut all = history.operations.iter().flat_map(values);
    !all.any(|value| value != digits && value.starts_with(&digits))
}

fn answer(operation: &Operation) -> Option<&Value> {
    match &operation.outcome {
        Outcome::Ok { value, .. } => Some(value),
        Outcome::Fail { .. } | Outcome::Info { .. } => None,
    }
}

/// Returns the functions that succeeded several times, and never succeed in the `other` reading.
fn silenced_functions(history: &History, other: &History) -> Vec<String> {
    let successes = |history: &History| {
        let mut counts = BTreeMap::new();
        for operation in history.operations.iter().filter(|operation| answer(operation).is_some()) {
            *counts.entry(operation.f.clone()).or_insert(0) += 1;
        }
        counts
    };
    let remaining = successes(other);
    let mut silenced = successes(history);
    silenced.retain(|f, count| *count > 1 && !remaining.contains_key(f));
    silenced.keys().map(|f| f.as_str().to_owned()).collect()
}

/// Returns the items of a list, or else the value alone.
fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

/// Returns whether the history has answered reads, and each returns nothing but what was written to its own key before
/// it ended. A key may also hold its initial value, or 0.
fn reads_own_writes(history: &History) -> bool {
    let mut first_writes = HashMap::new();
    for operation in &history.operations {
        let written = match operation.f.as_str() {
            "cas" => &operation.input[1],
            _ => &operation.input,
        };
        for item in items(written) {
            first_writes.entry((&operation.key, item)).or_insert(operation.start);
        }
    }

    let is_read = |operation: &&Operation| matches!(operation.f.as_str(), "read" | "dequeue");
    let reads = history.operations.iter().filter(is_read);
    let mut answered = reads.filter_map(|read| Some((read, answer(read)?))).peekable();
    let is_initial = |item: &Value| {
        item.is_null() || *item == 0 || *item == "" || *item == history.header.initial
    };
    answered.peek().is_some()
        && answered.all(|(read, answer)| {
            let is_written = |item| {
                first_writes.get(&(&read.key, item)).is_some_and(|start| Some(*start) <= read.end)
            };
            items(answer).iter().all(|item| is_initial(item) || is_written(item))
        })
}

/// Returns the unknown check that replaces `check`. The other reading of the `deciding` guesses gave this `outcome`.
fn undecided(check: &Check, deciding: &[&Guess], outcome: &str, all: &[Guess]) -> Check {
    let verdict = check.verdict();
    let condition = Vec::from_iter(deciding.iter().map(|guess| condition(guess))).join(" and ");
    let text =
        format!("{outcome} if {condition}, and {verdict} if not; the file does not say which");

    let mut hints = Vec::new();
    let flags = Vec::from_iter(deciding.iter().flat_map(|guess| choosing_flags(guess)));
    if !flags.is_empty() {
        hints.push(format!("`{}` if {condition}", flags.join(" ")));
    }
    if deciding.iter().any(|guess| matches!(guess, Guess::LastLine(_) | Guess::LostOperation)) {
        hints.push(
            "delete the last line if it was cut, and otherwise end it with a newline".to_owned(),
        );
    }
    // One command settles all guesses, and not only those that were tried first.
    let denials = BTreeSet::from_iter(all.iter().filter_map(denying_flag));
    if !flags.is_empty() {
        hints
            .push(format!("`{}` if not (then it is {verdict})", Vec::from_iter(denials).join(" ")));
    }

    let mut unknown = Check::new(&check.name, Verdict::Valid, "");
    unknown.add_doubt(Doubt::suspicious(text, &hints[0]));
    let warnings = vec![format!("as the file was read: {}", check.message)];
    Check { hints, warnings, ..unknown }
}

/// Returns the other reading as a clause that can follow "if".
fn condition(guess: &Guess) -> String {
    match guess {
        Guess::IgnoredField { name, meaning, .. } => {
            let what = match meaning {
                Meaning::Key => "belongs to the key",
                Meaning::Answer => "holds the answers",
                Meaning::Time => "is the time",
                Meaning::Status => "is the outcome",
                Meaning::Error => "holds errors",
            };
            format!("the field `{name}` {what}")
        }
        Guess::ReadErrors(errors) => match &errors[..] {
            [error] => format!("the error `{error}` means that a read found nothing"),
            _ => format!(
                "the {} errors that only reads get mean that they found nothing",
                errors.len()
            ),
        },
        Guess::LastLine(_) => "the last line, which has no newline, was cut".to_owned(),
        Guess::LostOperation => "the cut last line held an operation that others saw".to_owned(),
    }
}

/// Returns the flags that choose the other reading.
fn choosing_flags(guess: &Guess) -> Vec<String> {
    match guess {
        Guess::IgnoredField { name, meaning, .. } => vec![field_flag(meaning.name(), name)],
        Guess::ReadErrors(errors) => {
            // Without the equals sign, an error such as `-ERR` would be taken for a flag.
            let flag = |error: &String| {
                let separator = if error.starts_with('-') { '=' } else { ' ' };
                format!("--absent{separator}{}", shell_word(error))
            };
            errors.iter().map(flag).collect()
        }
        Guess::LastLine(_) | Guess::LostOperation => Vec::new(),
    }
}

/// Returns the flag that rules the other reading out.
fn denying_flag(guess: &Guess) -> Option<String> {
    match guess {
        Guess::IgnoredField { name, .. } => Some(field_flag("ignore", name)),
        Guess::ReadErrors(_) => Some("--absent null".to_owned()),
        Guess::LastLine(_) | Guess::LostOperation => None,
    }
}

fn field_flag(meaning: &str, name: &str) -> String {
    format!("--field {}", shell_word(&format!("{meaning}={name}")))
}

/// Says why a file is undecided if its polls are ok and have no answer, as in Maelstrom's `history.edn`.
fn explain_missing_answers(check: &mut Check, recorded: &CheckInput) {
    let Some(origin) = &recorded.origin else { return };
    let is_bare_poll = |step: &Value| step[0] == "poll" && step.get(1).is_none();
    let answers = recorded.history.operations.iter().filter_map(answer);
    let count = answers.filter(|answer| items(answer).iter().any(is_bare_poll)).count();
    if count == 0 {
        return;
    }

    let other = origin.path.with_file_name("history.txt");
    let remedy = match other.is_file() && other != origin.path {
        true => format!(
            "the other history of the run may have them: `harness check {}`",
            shell_path(&other)
        ),
        false => {
            "record the messages of each poll, as in [:poll {log [[offset message]]}]".to_owned()
        }
    };
    let text = format!("{count} of the polls are ok, but have no answer in this file");
    check.withdraw(Doubt::suspicious(text, remedy));
}

fn shell_path(path: &Path) -> String {
    records::values::text::shell_path(&path.to_string_lossy())
}
