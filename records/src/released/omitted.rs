//! Up to 0.8.0, only a sentence said why a plan omits a class. The phrases here are theirs, and never change.

use crate::plan::{Omission, OmissionCause};
use serde::{Deserialize, Serialize};

/// A class of faults that a plan leaves out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Omitted {
    /// The name of the class.
    pub fault: String,
    /// The reason.
    pub reason: String,
}

/// An omission as any version has written it to `plan.json`.
#[derive(Deserialize)]
pub(crate) struct RecordedOmission {
    fault: String,
    reason: String,
    cause: Option<OmissionCause>,
}

impl From<RecordedOmission> for Omission {
    fn from(RecordedOmission { fault, reason, cause }: RecordedOmission) -> Self {
        let cause = cause.unwrap_or_else(|| cause_in(&reason));
        Self { fault, reason, cause }
    }
}

impl From<Omitted> for Omission {
    fn from(Omitted { fault, reason }: Omitted) -> Self {
        Self { fault, cause: cause_in(&reason), reason }
    }
}

impl From<Omission> for Omitted {
    fn from(Omission { fault, reason, .. }: Omission) -> Self {
        Self { fault, reason }
    }
}

fn cause_in(reason: &str) -> OmissionCause {
    if let Some(why) = reason.strip_prefix("unavailable here, because ") {
        OmissionCause::Unavailable(why.to_owned())
    } else if reason.ends_with("other seeds play these") {
        OmissionCause::LeftToOtherSeeds
    } else if reason == "excluded by `--faults`" {
        OmissionCause::ExcludedByFlag
    } else {
        OmissionCause::Unfit
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use OmissionCause::{ExcludedByFlag, LeftToOtherSeeds, Unavailable, Unfit};
    use serde_json::json;

    #[test]
    fn only_a_plan_without_causes_is_read_by_its_sentences() {
        for (reason, recorded, expected) in [
            ("30s allows at most 9 classes; other seeds play these", None, LeftToOtherSeeds),
            ("excluded by `--faults`", None, ExcludedByFlag),
            ("unavailable here, because of FUSE", None, Unavailable("of FUSE".to_owned())),
            ("there is only one node", None, Unfit),
            // A recorded cause is used, whatever the sentence says.
            ("a reworded sentence", Some("left-to-other-seeds"), LeftToOtherSeeds),
        ] {
            let entry = json!({"fault": "kill", "reason": reason, "cause": recorded});
            assert_eq!(Omission::deserialize(entry).unwrap().cause, expected, "{reason}");
        }
    }
}
