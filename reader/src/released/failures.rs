//! How earlier releases told failures apart by the text of a check. Plans list the resulting ids, so nothing here may
//! change.

use crate::verdicts::fact::FactKey;
use crate::verdicts::failures::{
    DistinctFailure, FailureKind, Gravity, Signature, without_details,
};
use crate::verdicts::{Check, CheckName};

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

    #[doc(hidden)]
    pub fn symptom(&self) -> &str {
        self.get_str(SYMPTOM).unwrap_or_else(|| self.released_symptom())
    }

    /// Returns the failure that 0.7.0 made of a symptom. Its signature holds the text.
    pub(crate) fn released_failure(&self, symptom: &str) -> DistinctFailure {
        use Gravity::{Crash, WrongAnswer};
        let (gravity, text) = match self.known_name() {
            Some(CheckName::Crashes | CheckName::States) => (Crash, without_details(symptom)),
            Some(CheckName::Protocol) => (WrongAnswer, "a node broke its protocol".to_owned()),
            Some(CheckName::Revisions) => {
                (WrongAnswer, "the revisions of two answers contradict each other".to_owned())
            }
            // Digits are a part of the name of an assertion or a program.
            Some(CheckName::Assertions | CheckName::Programs) => (WrongAnswer, symptom.to_owned()),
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

impl Signature {
    /// Returns the other ids that earlier releases gave to a crash with this signature.
    pub(crate) fn former_crash_ids(&self) -> Vec<String> {
        let silent =
            self.detail.is_empty().then(|| Self::new(FailureKind::Crash, "no output").id());
        Vec::from_iter(silent)
    }
}
