//! The settings that the seed of a failed run chose, and the values that control runs get instead.

use super::trial::CONTROL_RUNS;
use plans::Plan;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct DrawnSetting {
    /// The word `NAME=VALUE` after `--`.
    pub(super) word: String,
    /// The word with another value, or `None` for the server's default.
    pub(super) other: Option<String>,
}

impl DrawnSetting {
    pub(super) fn all_of(plan: &Plan) -> Vec<Self> {
        let words = plan.drawn_arguments.iter();
        words.map(|word| Self { word: word.clone(), other: plan.other_setting(word) }).collect()
    }

    pub(super) fn change_in(&self, arguments: &mut Vec<String>) {
        if let Some(place) = arguments.iter().position(|word| *word == self.word) {
            arguments.splice(place..=place, self.other.clone());
        }
    }

    pub(super) fn describe_change(&self) -> String {
        match &self.other {
            Some(other) => format!("with {other}"),
            None => format!("without {}", self.word),
        }
    }

    /// Says that the control runs have passed.
    pub(super) fn describe_need(&self) -> String {
        let change = self.describe_change();
        format!("needs {}: failed in 0 of {CONTROL_RUNS} runs {change}", self.word)
    }
}
