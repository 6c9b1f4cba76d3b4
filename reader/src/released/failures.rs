//! How earlier releases told failures apart, by the text of a check or a log. Plans list the resulting ids, so nothing here may
//! change.

use crate::verdicts::fact::FactKey;
use crate::verdicts::failures::crash::{error_words, parts};
use crate::verdicts::failures::signature::{CrashParts, LastWordsDigest};
use crate::verdicts::failures::{
    DistinctFailure, FailureKind, Gravity, Signature, without_details,
};
use crate::verdicts::{Check, CheckName};
use records::fatal_error::is_rust_panic;
use records::logs::crash::Cause;
use records::released::crash;
use records::values::exit_status::ExitStatus;
use records::{Crash, CrashKind, RecordedStatus};

/// The fact of a check that describes its first failure, if no reason does.
const SYMPTOM: FactKey<String> = FactKey::new("symptom");

impl Check {
    /// Records what the first failure was, if there is one.
    pub(crate) fn with_symptom(self, symptom: Option<String>) -> Self {
        let Some(symptom) = symptom else { return self };
        self.with(SYMPTOM, symptom)
    }

    /// Records each different symptom, starting with that of the first failure.
    pub(crate) fn with_symptoms(mut self, symptoms: Vec<String>) -> Self {
        symptoms.into_iter().for_each(|symptom| self.add_distinct(SYMPTOM, symptom));
        self
    }

    pub fn symptom(&self) -> &str {
        self.get_str(SYMPTOM).unwrap_or_else(|| self.released_symptom())
    }

    /// Returns the failure that 0.7.0 made of a symptom. Its signature holds the text.
    pub(crate) fn released_failure(&self, symptom: &str) -> DistinctFailure {
        use Gravity::{Crash, WrongAnswer};
        // That release had another word for a node that has replaced another one.
        let reworded = symptom.replace(", incarnation ", ", life ");
        let (gravity, text) = match self.known_name() {
            Some(CheckName::Crashes | CheckName::States) => (Crash, without_details(symptom)),
            Some(CheckName::Protocol) => (WrongAnswer, "a node broke its protocol".to_owned()),
            Some(CheckName::Revisions) => {
                (WrongAnswer, "the revisions of two answers contradict each other".to_owned())
            }
            // Digits are a part of the name of an assertion or a program.
            Some(CheckName::Assertions | CheckName::Programs) => (WrongAnswer, symptom.to_owned()),
            Some(CheckName::Replicas) => (WrongAnswer, without_details(&reworded)),
            _ => (WrongAnswer, without_details(symptom)),
        };
        let signature = Signature::new(FailureKind::from(self.name.clone()), &text);
        DistinctFailure::new(signature, gravity, text)
    }

    /// Returns whether this check records its failures, unless a release before 0.7.0 wrote it.
    pub(crate) fn predates_failures(&self) -> bool {
        use CheckName::{Assertions, Crashes, Programs, States};
        matches!(self.known_name(), Some(Assertions | Crashes | Programs | States))
    }
}

impl CrashParts {
    /// Splits the detail of a crash that was recorded without its parts.
    pub(crate) fn of_released_detail(detail: &str) -> Self {
        let mut parts = detail.split(" ‖ ");
        let start = parts.next().unwrap_or_default();
        let (error, place) = start.split_once(" ·").unwrap_or((start, ""));

        let last_words = parts.next().map(|words| LastWordsDigest {
            has_reason: false,
            words: words.to_owned(),
            source_lines: parts
                .next()
                .unwrap_or_default()
                .split_terminator(',')
                .map(str::to_owned)
                .collect(),
            context: parts.next().unwrap_or_default().to_owned(),
        });
        Self { error: error.to_owned(), place: place.trim().to_owned(), last_words }
    }
}

impl DistinctFailure {
    /// Adds the ids that 0.7.0 and 0.8.0 gave to a crash of the live run.
    pub(crate) fn with_former_id_of(self, crash: Crash<'_>) -> Self {
        let Crash { kind, mut log, .. } = crash;
        // Of a survived panic of Rust, these releases recorded a backtrace only if the message had one line.
        if let (CrashKind::SurvivedPanic, [heading, _, third, ..]) = (kind, log)
            && is_rust_panic(heading)
            && third != "stack backtrace:"
        {
            log = &log[..2];
        }
        let whole_log = log;

        let is_of_go =
            |line: &String| line.starts_with("panic: ") || line.starts_with("fatal error: ");
        if kind == CrashKind::SurvivedPanic && log.first().is_some_and(is_of_go) {
            log = &log[..1];
        }
        let signal = match kind {
            CrashKind::Exit(RecordedStatus::Signal(signal)) => Some(*signal),
            _ => None,
        };
        self.with_id_of_0_7(log, signal).with_id_of_0_8(whole_log, crash.signal())
    }

    /// Adds the ids that 0.7.0 and 0.8.0 gave to a crash with this log and signal.
    pub(crate) fn with_former_id(self, log: &[String], signal: Option<i32>) -> Self {
        self.with_id_of_0_7(log, signal).with_id_of_0_8(log, signal)
    }

    fn with_id_of_0_8(mut self, log: &[String], signal: Option<i32>) -> Self {
        let log = crash::shortened(log);
        let cause = crash::cause(&log, signal).unwrap_or_else(|| {
            let error = match signal {
                Some(signal) if signal != libc::SIGABRT => ExitStatus::Signal(signal).to_string(),
                _ => log.last().copied().unwrap_or_default().to_owned(),
            };
            Cause { error, ..Cause::default() }
        });

        let error = error_words(&cause.error);
        let is_silent = error.is_empty() && cause.functions.is_empty();
        let detail = if is_silent { String::new() } else { parts(error, &cause).detail() };
        let id = Signature::new(FailureKind::Crash, detail).id();
        if !self.has_id(&id) {
            self.former_ids.push(id);
        }
        self
    }

    fn with_id_of_0_7(mut self, log: &[String], signal: Option<i32>) -> Self {
        let excerpt = crash::excerpt(&crash::shortened(log));
        let mut functions = Vec::new();
        let mut detail = match (crash::message(&excerpt), signal) {
            (Some(message), _) => {
                functions.extend(crash::own_functions(&excerpt).into_iter().take(2));
                without_details(&message)
            }
            (None, Some(signal)) if signal != libc::SIGABRT => {
                ExitStatus::Signal(signal).to_string()
            }
            (None, _) => excerpt.last().map(|line| without_details(line)).unwrap_or_default(),
        };
        if !functions.is_empty() {
            detail += &format!(" · in {}", functions.join(", called by "));
        }
        let detail = if detail.is_empty() { "no output" } else { &detail };
        self.former_ids.push(Signature::new(FailureKind::Crash, detail).id());
        self
    }
}
