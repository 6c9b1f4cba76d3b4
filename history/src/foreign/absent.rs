//! Replaces a recorder's word for an absent value, such as `<empty>` or 0, by null.

use crate::{History, Outcome};
use serde_json::Value;

impl History {
    /// Reads `word` as null in the initial value, in the answers of reads and dequeues, and in what a register is
    /// given or compared with. A recorder that writes the word cannot tell it from an absent value either.
    pub fn read_as_absent(&mut self, word: &Value) {
        let replace = |value: &mut Value| {
            if value == word {
                *value = Value::Null;
            }
        };
        // The third item of a step such as `["r", key, value]`.
        let replace_in_step = |step: &mut Value| {
            if step[0] == "r" {
                step.get_mut(2).map(replace);
            }
        };

        replace(&mut self.header.initial);
        let has_model = self.header.workload == "model";
        for operation in &mut self.operations {
            let answer = match &mut operation.outcome {
                Outcome::Ok { value, .. } => Some(value),
                Outcome::Fail { .. } | Outcome::Info { .. } => None,
            };
            let input = &mut operation.input;
            match (operation.f.as_str(), answer) {
                ("write", answer) => answer.into_iter().chain([input]).for_each(replace),
                ("cas", answer) => {
                    let pairs = answer.into_iter().chain([input]).filter_map(Value::as_array_mut);
                    pairs.flatten().for_each(replace);
                }
                ("txn", Some(Value::Array(steps))) => steps.iter_mut().for_each(replace_in_step),
                (f, Some(answer)) if has_model || matches!(f, "read" | "dequeue") => {
                    replace(answer)
                }
                _ => {}
            }
        }
    }
}
