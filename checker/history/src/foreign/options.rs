//! What the caller knows about a history that its file does not say.

use super::{FieldName, Format};
use crate::{Header, History};
use serde_json::Value;

/// Options for reading a history that another tool recorded.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ForeignOptions {
    /// The format of the history. [`Format::detect`] can find it.
    pub format: Format,
    /// The workload of the history. If `None`, the workload is inferred from the functions, which
    /// must fit exactly one workload.
    pub workload: Option<String>,
    /// Whether each value is a pair of a key and a value, as Jepsen's independent tests print it.
    pub independent: bool,
    /// The initial value of every key. The default is the initial value that the format defines, or
    /// else null.
    pub initial: Option<Value>,
    /// The meanings of fields that do not have their usual names.
    pub fields: Vec<FieldName>,
    /// The answers, and the errors of reads, that stand for an absent value. Null says that no other error does.
    pub absent: Vec<Value>,
    /// Whether the history is in several files, whose times come from one clock.
    pub is_joined: bool,
    /// Whether a read that the file marks as final gets the argument `"final"`, whatever the workload is.
    pub needs_final_reads: bool,
    /// Whether the promise is about the order within each client, so that this order must be known.
    pub needs_sessions: bool,
    /// How many threads may parse. 0 counts as 1.
    pub threads: usize,
}

impl ForeignOptions {
    /// Creates options for a format. Everything else is inferred from the history.
    #[must_use]
    pub fn new(format: Format) -> Self {
        Self { format, ..Self::default() }
    }

    /// Returns whether a user's model will judge the history.
    pub(super) fn has_model(&self) -> bool {
        self.workload.as_deref() == Some("model")
    }

    /// Fails if an option makes no sense for a file of this format.
    pub(super) fn check(&self, format: Format) -> Result<(), &'static str> {
        use Format::{Awdit, Csv, IsoVista, Jsonl, Log, Records, Txt};
        match format {
            Csv | Records if self.independent => Err(
                "this file has a record for each operation, so its keys belong in a field `key`; \
                 leave out --independent",
            ),
            Jsonl if self.is_joined => Err("this is a whole history; leave out --join"),
            Txt | Log if self.is_joined => Err(
                "this format has no times by which --join could merge files; if one file follows \
                 the other, pipe them through `cat`",
            ),
            Jsonl | Txt | Log | Awdit | IsoVista if !self.fields.is_empty() => {
                Err("this format has no fields to rename; leave out --field")
            }
            _ => Ok(()),
        }
    }

    /// Gives a history the header that its format implies, and then what the options state.
    pub(super) fn set_header(&self, history: &mut History, workload: String, is_porcupine: bool) {
        history.header = Header::new(workload);
        history.workload_assumed = true;
        // Porcupine's keys start as the empty string, so that value is no assumption.
        history.initial_assumed = !is_porcupine;
        if is_porcupine {
            history.header.initial = Value::from("");
        }
        self.override_header(history);
    }

    /// Replaces the workload and the initial value that a file states with those in the options.
    pub(super) fn override_header(&self, history: &mut History) {
        if let Some(workload) = &self.workload {
            history.header.workload.clone_from(workload);
            history.workload_assumed = false;
        }
        if let Some(initial) = &self.initial {
            history.header.initial.clone_from(initial);
            history.initial_assumed = false;
        }
    }
}
