//! Asks the program of a model for the outcomes of steps, and remembers its first failure.
//!
//! ```text
//! harness  [{"state":0,"f":"add","value":2},{"state":0,"f":"read","value":null}]
//! model    [[[null,2]],[[0,0]]]
//! ```

use history::{parse_value, value_text};
use parking_lot::{Mutex, MutexGuard};
use serde_json::Value;

/// The maximum length of a quoted line, in characters.
pub(super) const QUOTE_LIMIT: usize = 200;

/// Sends a line and returns the answer.
type Ask = Box<dyn FnMut(&str) -> Result<String, String> + Send>;

/// The outcomes of one step: the compact JSON of each result, and of the state after it.
pub(super) type Outcomes = Vec<(String, String)>;

/// A running program, or the reason why it is no longer trusted. Reasons continue the sentence "the model …".
pub(super) struct Program(Mutex<Result<Ask, String>>);

impl Program {
    pub(super) fn new(ask: Ask) -> Self {
        Self(Mutex::new(Ok(ask)))
    }

    fn lock(&self) -> MutexGuard<'_, Result<Ask, String>> {
        self.0.lock()
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.lock().as_ref().err().cloned()
    }

    /// Ends the program, unless it has failed before.
    pub(super) fn fail(&self, why: String) {
        let mut program = self.lock();
        if program.is_ok() {
            *program = Err(why);
        }
    }

    /// Sends a list of `count` steps, and returns the outcomes of each. Returns `None` if the program has failed.
    pub(super) fn ask(&self, request: &str, count: usize) -> Option<Vec<Outcomes>> {
        let mut program = self.lock();
        // The lock holds the function that exchanges a line, until the first failure replaces it.
        let ask = program.as_mut().ok()?;
        let answer = ask(request).and_then(|line| {
            parse(&line, count).map_err(|why| format!("wrote {}, which {why}", quoted(&line)))
        });
        if let Err(why) = &answer {
            *program = Err(format!("{why}; it was asked {}", quoted(request)));
        }
        answer.ok()
    }
}

fn parse(line: &str, count: usize) -> Result<Vec<Outcomes>, String> {
    let value = parse_value(line).map_err(|_| "is not JSON")?;
    let steps = value.as_array().filter(|steps| steps.len() == count);
    let steps =
        steps.ok_or_else(|| format!("is not a list with one entry for each of {count} steps"))?;
    let outcome = |pair: &Value| match pair.as_array()?.as_slice() {
        [result, state] => Some((value_text(result), value_text(state))),
        _ => None,
    };
    let outcomes = |step: &Value| {
        let pairs = step.as_array().and_then(|pairs| pairs.iter().map(outcome).collect());
        pairs.ok_or_else(|| {
            format!("has {} in place of a list of [result, state] pairs", quoted(&value_text(step)))
        })
    };
    steps.iter().map(outcomes).collect()
}

/// Returns the start of a text.
pub(super) fn clipped(text: &str) -> String {
    match text.char_indices().nth(QUOTE_LIMIT) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Returns the start of a line, in backticks.
pub(super) fn quoted(line: &str) -> String {
    format!("`{}`", clipped(line.trim()))
}
