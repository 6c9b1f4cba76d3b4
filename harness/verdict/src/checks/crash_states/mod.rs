//! The check `states`: a server must recover from every crash state that the run has tried.
//!
//! `story` explains the first state on which the server failed.

mod story;

use crate::evidence::RunEvidence;
use crate::evidence::facts::Injection;
use crate::explanation::effects;
use crate::failures::Finding;
use crate::{Check, CheckName, Doubt, Reason};
use faults::Moment;
use records::crash_states::{
    CrashState, StateFailure, StateFailureKind, StateFolder, StateRecord, TrialResult,
};
use records::values::exit_status::ExitStatus;
use records::values::text::and_more;
use std::collections::BTreeSet;

/// Returns the check, if some crash state was judged.
pub(super) fn check(evidence: &RunEvidence<'_>) -> Option<Check> {
    let has_own_model = evidence.plan?.consistency == evidence.facts.history.header.consistency;
    let states = evidence.further.states.as_deref()?;
    let effects = effects(evidence.facts.injections, evidence.facts.observations);
    judge(states, has_own_model, &effects).ok()
}

/// Returns the warnings of `coverage` for a run that meant to try crash states, and has judged none.
pub(super) fn unjudged(evidence: &RunEvidence<'_>) -> Vec<String> {
    let Some(states) = &evidence.further.states else { return Vec::new() };
    judge(states, true, &[]).err().unwrap_or_default()
}

/// The results of starting a server on each crash state.
#[derive(Default)]
struct TrialTally<'a> {
    /// On how many states the server started and showed nothing wrong.
    started: u64,
    /// How many of those states also had their data judged.
    read: u64,
    /// The moments at which those states were taken.
    moments: BTreeSet<&'a Moment>,
    failed: Vec<FailedTrial<'a>>,
    /// Why each undecided trial proves nothing.
    unknown: Vec<&'a str>,
    /// The first failure that could not be confirmed.
    unconfirmed: Option<&'a str>,
    /// Why the run stopped trying states.
    given_up: Option<&'a str>,
    /// The warning about a state of the first start. These states count nowhere else.
    first_start: Option<String>,
}

struct FailedTrial<'a> {
    /// The folder that keeps the files of the state.
    folder: String,
    state: &'a CrashState,
    failure: &'a StateFailure,
}

impl FailedTrial<'_> {
    /// Returns the failure, with the signature that the same crash has in a live run.
    fn distinct(&self, violation: Option<usize>) -> Finding {
        let StateFailure { kind, what, details, .. } = self.failure;
        let failure = match kind {
            StateFailureKind::WrongAnswer => Finding::of_reason(Reason::WrongData),
            StateFailureKind::NotServed => Finding::not_ready(),
            StateFailureKind::Exit => {
                // The record has the exit status only in words.
                let is_named =
                    |signal: &i32| what.contains(&format!("({})", ExitStatus::Signal(*signal)));
                let signal = (1..32).find(is_named);
                // A shell reports the signal that ended its child as the exit code 128 + signal.
                let is_of_shell = |signal: &i32| {
                    let status = ExitStatus::Code(128 + signal);
                    status.is_crash_signal() && what.contains(&format!("({status})"))
                };
                Finding::of_crash(details, signal.or((1..32).find(is_of_shell)), None)
            }
        };

        let start = if self.failure.killed.is_some() { "at the second start " } else { "" };
        Finding {
            headline: format!(
                "{start}on the files in {}/, {}",
                self.folder,
                story::as_clause(what)
            ),
            time: Some(self.state.time),
            violation,
            faults_before: BTreeSet::from([faults::class_name::POWER_LOSS.to_owned()]),
            ..failure
        }
    }
}

impl<'a> TrialTally<'a> {
    fn new(records: &'a [StateRecord]) -> Self {
        let mut trials = Self::default();
        for record in records {
            match record {
                StateRecord::GivenUp { why } => {
                    trials.given_up.get_or_insert(why.as_str());
                }
                // A server need not survive a crash in its first start, so such a state gives at most a warning.
                StateRecord::Trial { state, result } if state.is_first_start => {
                    if let TrialResult::Unknown(what) = result {
                        trials.first_start.get_or_insert_with(|| first_start_warning(state, what));
                    }
                }
                StateRecord::Trial { state, result } => trials.add(state, result),
            }
        }
        trials
    }

    /// Counts the result of a trial. An unconfirmed failure counts as undecided.
    fn add(&mut self, state: &'a CrashState, result: &'a TrialResult) {
        match result {
            TrialResult::Unknown(why) => self.unknown.push(why),
            TrialResult::Unconfirmed(why) => {
                self.unconfirmed.get_or_insert(why.as_str());
                self.unknown.push(why);
            }
            TrialResult::Invalid(failure) => {
                let folder = StateFolder::name(self.failed.len());
                self.failed.push(FailedTrial { folder, state, failure });
            }
            TrialResult::Started | TrialResult::Valid => {
                self.started += 1;
                self.read += u64::from(*result == TrialResult::Valid);
                self.moments.insert(&state.moment);
            }
        }
    }
}

fn first_start_warning(state: &CrashState, what: &str) -> String {
    format!(
        "on the files of a crash in its first start ({}), {what}; this is a bug only if the server should start unattended after such a crash",
        state.moment.describe()
    )
}

/// Returns the check, or the reasons why no state was judged.
/// `has_own_model` says that the history is judged by the consistency model of the run's plan. `effects` are the
/// faults of the run.
pub fn judge(
    records: &[StateRecord],
    has_own_model: bool,
    effects: &[Injection],
) -> Result<Check, Vec<String>> {
    let TrialTally {
        started,
        read,
        moments,
        mut failed,
        unknown,
        unconfirmed,
        given_up,
        first_start,
    } = TrialTally::new(records);

    let doubts = unknown
        .first()
        .map(|why| and_more(&format!("a crash state proves nothing: {why}"), unknown.len() - 1));

    if started == 0 && failed.is_empty() && unconfirmed.is_none() {
        let why = given_up.unwrap_or("the run ended before any had a result");
        let mut warnings = vec![format!(
            "no crash states (copies of a disk as a power loss would leave it) were judged: {why}"
        )];
        warnings.extend(doubts);
        return Err(warnings);
    }

    let data = match read {
        0 => "their data was not judged".to_owned(),
        _ => format!("the data of {read} was read and is right"),
    };
    let message =
        format!("a server started on {started} crash states of {} moments; {data}", moments.len());
    let mut check = Check::passed(CheckName::States, message).figure("read", read);
    check.details.started = Some(started);
    check.details.undecided = Some(unknown.len() as u64);
    check.details.has_news = read == 0;

    // Wrong answers are the gravest, but only a doubt if the model that judged them is not available here.
    let is_wrong_answer =
        |trial: &FailedTrial<'_>| trial.failure.kind == StateFailureKind::WrongAnswer;
    failed.sort_by_key(|trial| !is_wrong_answer(trial));
    let (doubted, proven): (Vec<_>, Vec<_>) =
        failed.iter().partition(|trial| is_wrong_answer(trial) && !has_own_model);
    if let [first, further @ ..] = &proven[..] {
        let further = further.iter().map(|trial| trial.distinct(None));
        check.set_findings([first.distinct(Some(0))].into_iter().chain(further));
        check.message.clone_from(&check.findings[0].headline);
        check.set_reason(is_wrong_answer(first).then_some(Reason::WrongData));
        check = check.at_nodes(&[first.state.node]);
        story::explain(&mut check, first, effects);
    }
    for trial in doubted {
        let remedy =
            format!("the run judged that by its own model; check {}/trial.jsonl too", trial.folder);
        check.add_doubt(Doubt::suspicious(trial.distinct(None).headline, remedy));
    }
    if let Some(why) = unconfirmed {
        let remedy = "a longer `--time` tries more crash states";
        check.add_doubt(Doubt::suspicious(format!("on a crash state, {why}"), remedy));
    } else if failed.is_empty() {
        check.warnings.extend(doubts);
    }

    check.warnings.extend(first_start);
    check.warnings.extend(given_up.map(|why| format!("crash states were given up: {why}")));
    Ok(check)
}

#[cfg(test)]
mod tests {
    use crate::checks::crash_states::*;
    use crate::explanation::Origin;
    use crate::{Verdict, can_fail_from_missing_file};
    use history::{Nanos, NodeId};

    /// `form` says which unsynced data survives: none in form 0 (`SYNCED`), and all in form 1 (`WHOLE`).
    fn crash_state(moment: Moment, form: usize) -> CrashState {
        let node = NodeId(1);
        let survived = String::new();
        CrashState { node, time: Nanos(1), moment, form, survived, is_first_start: false }
    }

    fn failed(kind: StateFailureKind) -> TrialResult {
        TrialResult::Invalid(StateFailure {
            kind,
            what: String::new(),
            details: Vec::new(),
            check: None,
            killed: None,
        })
    }

    /// Returns the check `states`. If no state was judged, returns a check `coverage` with the reasons as warnings.
    fn last_check(results: Vec<TrialResult>, has_own_model: bool) -> Check {
        let moment = Moment::DuringWrite("a".to_owned());
        let state = crash_state(moment, 0);
        let records =
            results.into_iter().map(|result| StateRecord::Trial { state: state.clone(), result });
        let coverage =
            |warnings| Check { warnings, ..Check::of(CheckName::Coverage, Verdict::Valid, "") };
        judge(&Vec::from_iter(records), has_own_model, &[]).unwrap_or_else(coverage)
    }

    #[test]
    fn states_that_prove_nothing_neither_pass_nor_accuse() {
        let unknown = || TrialResult::Unknown("no peers".to_owned());
        let check = last_check(vec![unknown()], true);
        // The first warning says that no state was judged, and the second says why.
        assert!(
            check.is(CheckName::Coverage) && check.warnings[1].ends_with("no peers"),
            "{check:?}"
        );

        let check = last_check(vec![unknown(), TrialResult::Started], true);
        assert_eq!(
            (check.verdict(), check.warnings.len()),
            (Verdict::Valid, 1),
            "one start is enough, and the doubt remains as a warning"
        );
        assert!(
            serde_json::json!(check)["started"] == 1 && serde_json::json!(check)["read"] == 0,
            "{check:?}"
        );
        assert!(check.details.has_news, "a pass that has read no state gets a row");

        // A failure that could not be confirmed prevents a pass, whatever the other states showed.
        for other in [TrialResult::Valid, unknown()] {
            let results = vec![other, TrialResult::Unconfirmed(String::new())];
            assert_eq!(last_check(results, true).verdict(), Verdict::Unknown);
        }
    }

    #[test]
    fn an_exit_on_a_state_of_the_first_start_only_warns() {
        let trial = |is_first_start, result| {
            let moment = Moment::Between(None, "create id".to_owned());
            let state = CrashState { is_first_start, ..crash_state(moment, 1) };
            StateRecord::Trial { state, result }
        };
        let records = [
            trial(false, TrialResult::Valid),
            trial(true, TrialResult::Started),
            trial(true, TrialResult::Unknown("n1 crashed: no id".to_owned())),
        ];
        let check = judge(&records, true, &[]).unwrap();
        assert_eq!(check.verdict(), Verdict::Valid);
        // States of the first start count neither as started nor as undecided.
        assert!(
            serde_json::json!(check)["started"] == 1 && serde_json::json!(check)["undecided"] == 0,
            "{check:?}"
        );
        let warning = "on the files of a crash in its first start (before the creation of `id`), n1 crashed: no id; \
                       this is a bug only if the server should start unattended after such a crash";
        assert_eq!(check.warnings, [warning]);
    }

    #[test]
    fn a_wrong_answer_accuses_only_under_the_model_that_judged_it() {
        let verdict = |kind, has_own_model| last_check(vec![failed(kind)], has_own_model).verdict();
        assert_eq!(verdict(StateFailureKind::WrongAnswer, true), Verdict::Invalid);
        assert_eq!(verdict(StateFailureKind::WrongAnswer, false), Verdict::Unknown);
        // An exit is wrong under every consistency model.
        assert_eq!(verdict(StateFailureKind::Exit, false), Verdict::Invalid);
    }

    #[test]
    fn a_kill_is_suspected_only_if_no_write_was_lost_or_torn() {
        let suspects_kill = |moment: &str, form| {
            let moment = moment.to_owned().try_into().unwrap();
            let state = crash_state(moment, form);
            let result = failed(StateFailureKind::Exit);
            let check = judge(&[StateRecord::Trial { state, result }], true, &[]).unwrap();
            Origin::lines(&[check])[0].1.contains("a plain kill")
        };

        assert!(suspects_kill("before sync a", CrashState::WHOLE));
        assert!(
            !suspects_kill("before sync a", 0),
            "this state lacks unsynced writes, which a kill would keep"
        );
        assert!(!suspects_kill("during write a", CrashState::WHOLE), "this state has a torn write");
    }

    #[test]
    fn a_missing_file_can_explain_an_exit_but_no_wrong_data() {
        let kinds = [StateFailureKind::Exit, StateFailureKind::WrongAnswer];
        let excused =
            kinds.map(|kind| can_fail_from_missing_file(&last_check(vec![failed(kind)], true)));
        assert_eq!(
            excused,
            [true, false],
            "a missing file excuses the exit, but not the wrong answer"
        );
    }
}
