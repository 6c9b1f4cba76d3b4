//! The names of consistency models that a header, a flag or a system file may use.

use super::{CONSISTENCY_MODELS, Header};

/// Elle's further models of transactions.
const FURTHER_MODELS: [&str; 12] = [
    "session-serializable",
    "view-serializable",
    "1SR",
    "update-serializable",
    "forward-consistent-view",
    "consistent-view",
    "parallel-snapshot-isolation",
    "prefix",
    "update-atomic",
    "causal-cerone",
    "monotonic-snapshot-read",
    "monotonic-view",
];

/// The models that are defined only for registers.
const REGISTER_MODELS: [&str; 2] = ["ordered-sequential", "read-after-write"];

/// How often a queue may deliver a message.
const DELIVERY_MODELS: [&str; 3] = ["exactly-once", "at-least-once", "at-most-once"];

/// Other names that Lamport, Elle and Adya use, each with the usual name.
const SYNONYMS: [(&str, &str); 20] = [
    ("regular", "read-after-write"),
    ("strong-serializable", "strict-serializable"),
    ("PL-SS", "strict-serializable"),
    ("conflict-serializable", "serializable"),
    ("PL-3", "serializable"),
    ("PL-3U", "update-serializable"),
    ("PL-2.99", "repeatable-read"),
    ("PL-SI", "snapshot-isolation"),
    ("PL-FCV", "forward-consistent-view"),
    ("PL-2+", "consistent-view"),
    ("PL-CS", "cursor-stability"),
    ("PL-MSR", "monotonic-snapshot-read"),
    ("PL-2L", "monotonic-view"),
    ("ROLA", "update-atomic"),
    ("PL-2", "read-committed"),
    ("strong-session-PL-2", "strong-session-read-committed"),
    ("strong-PL-2", "strong-read-committed"),
    ("PL-1", "read-uncommitted"),
    ("strong-session-PL-1", "strong-session-read-uncommitted"),
    ("strong-PL-1", "strong-read-uncommitted"),
];

impl Header {
    /// Returns the usual name of each model: [`CONSISTENCY_MODELS`], and further models of
    /// transactions, registers and queues.
    pub fn consistency_models() -> impl Iterator<Item = &'static str> {
        let transactions = CONSISTENCY_MODELS.into_iter().chain(FURTHER_MODELS);
        transactions.chain(REGISTER_MODELS).chain(DELIVERY_MODELS)
    }

    /// Returns the usual name of a model, such as `strict-serializable` for `strong-serializable` or
    /// `:PL-SS`. Capitals and the colon of a keyword do not matter.
    #[must_use]
    pub fn consistency_model(name: &str) -> Option<&'static str> {
        let name = name.trim_prefix(':');
        let mut known = Self::consistency_models().map(|usual| (usual, usual)).chain(SYNONYMS);
        known.find(|(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, usual)| usual)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_synonym_stands_for_a_model() {
        for (synonym, usual) in SYNONYMS {
            assert_eq!(Header::consistency_model(synonym), Some(usual));
            assert!(Header::consistency_models().any(|name| name == usual), "{usual}");
        }
        assert_eq!(Header::consistency_model(":PRAM"), Some("pram"));
        assert_eq!(Header::consistency_model("PL-4"), None);
    }

    #[test]
    fn a_header_keeps_the_usual_name() {
        let line = r#"{"history":2,"workload":"kv","consistency":"strong-serializable"}"#;
        let header = crate::read_jsonl(line.as_bytes()).unwrap().header;
        assert_eq!(header.consistency.as_deref(), Some("strict-serializable"));
    }
}
