//! Names the first wrong answer of a failure, if the proof shows a later one.

use super::window::Window;
use crate::Violation;
use crate::evidence::facts::completed;
use history::{History, Nanos};
use records::values::text::{duration, label};
use serde::{Deserialize, Serialize};

/// The maximum length of the description of an operation, in characters.
const DESCRIPTION_LIMIT: usize = 60;

/// A wrong answer that came before the one in the proof.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FirstSign {
    /// Names the node, the client and the operation.
    pub answer: String,
    pub time: Nanos,
    /// When the wrong answer of the proof came.
    pub proved: Nanos,
}

impl FirstSign {
    /// Returns the answer that ends the `window`. `None` if it is unknown, or if the `proof` marks it.
    pub(super) fn find(window: &Window, proof: &Violation, history: &History) -> Option<Self> {
        let index = window.first_wrong?;
        let row_of = |index: u64| proof.operations.iter().find(|row| row.operation == index);
        let culprit = proof.explanation.as_ref().and_then(|text| row_of(text.culprit?));
        let marked = culprit.or(proof.contradicting_row())?;
        // Without a culprit, any answer of the proof may be the wrong one.
        let is_marked = culprit.map_or(row_of(index).is_some(), |row| row.operation == index);

        let operation = history.operations.iter().find(|operation| operation.index == index)?;
        let time = completed(operation)?;
        let proved = marked.completed?;
        if is_marked || proved <= time {
            return None;
        }

        let what = match workloads::by_name(&history.header.workload) {
            Some(workload) => workload.describe(operation),
            None => operation.f.to_string(),
        };
        let what = label(&what, DESCRIPTION_LIMIT);
        let node = operation.node.map_or("the system".to_owned(), |node| node.to_string());
        let answer = format!("{node} answered {} (#{index}, {what})", operation.process);
        Some(Self { answer, time, proved })
    }

    pub(super) fn sentence(&self) -> String {
        let seconds = self.time.as_seconds();
        let earlier = duration(self.proved.0.saturating_sub(self.time.0));
        format!("{} at {seconds:.3} s, {earlier} before the answer in the proof.", self.answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::facts::Facts;
    use crate::judging::{CheckOptions, judge};
    use crate::samples::input;

    #[test]
    fn only_an_answer_before_that_of_the_proof_is_named() {
        // Both reads miss the write. An operation is named by the index of its invocation, so the reads are #2, which
        // n2 answers at 15 ms, and #4, which n3 answers at 25 ms.
        let input = input("kv", "write 41; read null; n3:read null", &[]);
        let document = judge(&input, &CheckOptions::default()).unwrap().0;
        let check = &document.checks[0];
        let window =
            Window::of_failure(check.failures()[0], check, &Facts::of(&input.history)).unwrap();

        // The window ends with the first wrong answer, #2. The proof marks the same read, so there is nothing to add.
        let mut proof = check.violations[0].clone();
        assert!(
            FirstSign::find(&window, &proof, &input.history).is_none(),
            "the proof has the first read"
        );

        // Make the proof mark #4 in place of #2, as the proof of a loss marks a later read. #2 is then an earlier sign.
        let marked = proof.operations.iter_mut().find(|row| row.operation == 2).unwrap();
        marked.operation = 4;
        marked.completed = Some(Nanos(25_000_000));
        proof.explanation.as_mut().unwrap().culprit = Some(4);

        assert_eq!(
            FirstSign::find(&window, &proof, &input.history).unwrap().sentence(),
            "n2 answered c1 (#2, read → null) at 0.015 s, 10.0 ms before the answer in the proof."
        );
    }
}
