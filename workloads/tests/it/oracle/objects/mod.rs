//! The simple objects from which random histories are recorded.

pub(crate) mod bag;
pub(crate) mod counter;
pub(crate) mod lists;
pub(crate) mod lock;
pub(crate) mod queue;
pub(crate) mod registers;
pub(crate) mod set;
pub(crate) mod text;

/// The input or answer of an operation that has none.
const NULL: &str = "null";

/// Formats a JSON list.
fn list(items: &[String]) -> String {
    format!("[{}]", items.join(","))
}

/// Draws a few values in random order.
fn some_values(draw: &mut crate::oracle::random::Random) -> Vec<String> {
    (0..draw.below(4)).map(|_| draw.value()).collect()
}
