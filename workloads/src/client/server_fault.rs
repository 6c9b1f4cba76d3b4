//! Recognizes the standard codes by which a server says that something is wrong with the server itself.

/// What a server has reported about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerFault {
    /// Its data or an index is corrupt or lost.
    Corruption,
    /// Something happened that its authors did not expect.
    Internal,
}

/// SQLSTATEs and statuses of gRPC, the gravest first. Libraries for Go and Rust write `DataLoss`. They also write
/// `Internal`, but mostly for a broken connection.
const CODES: [(&str, ServerFault); 6] = [
    ("XX001", ServerFault::Corruption),
    ("XX002", ServerFault::Corruption),
    ("DATA_LOSS", ServerFault::Corruption),
    ("DataLoss", ServerFault::Corruption),
    ("XX000", ServerFault::Internal),
    ("INTERNAL", ServerFault::Internal),
];

/// The words after which clients print a code, in lower case.
const LABELS: [&str; 4] = ["sqlstate", "status", "code", "error"];
/// What stands before the output of a failed command, as in `failed (exit status: 1): `.
const BEFORE_OUTPUT: &str = "): ";

impl ServerFault {
    /// Returns the fault whose code stands in `error`, and the text from that code on.
    pub fn find(error: &str) -> Option<(Self, &str)> {
        CODES.into_iter().find_map(|(code, fault)| {
            let mut starts = error.match_indices(code).map(|(start, _)| start);
            let start =
                starts.find(|&start| is_code(&error[..start], &error[start + code.len()..]))?;
            Some((fault, &error[start..]))
        })
    }
}

/// Returns whether the word between `before` and `after` is used as a code. An error may also quote the user's data.
fn is_code(before: &str, after: &str) -> bool {
    let is_of_word = |character: char| character.is_alphanumeric() || character == '_';
    if before.ends_with(is_of_word) || after.starts_with(is_of_word) {
        return false;
    }

    let previous_word = before.trim_end_matches(|character| !is_of_word(character)).to_lowercase();
    let is_labelled = LABELS.iter().any(|label| previous_word.ends_with(label));
    let is_at_start = before.is_empty() || before.ends_with(BEFORE_OUTPUT);
    is_at_start || is_labelled || after.starts_with(": ")
}

#[cfg(test)]
mod tests {
    use super::ServerFault::{self, Corruption, Internal};

    #[test]
    fn a_code_counts_as_clients_print_it_and_not_as_data() {
        for (error, expected, why) in [
            ("XX001", Some(Corruption), "a client program gives only the code"),
            ("ERROR:  XX002: index is corrupt", Some(Corruption), "psql"),
            ("ERROR: invalid page (SQLSTATE XX001)", Some(Corruption), "a driver for Go"),
            ("ERROR:  XX001", Some(Corruption), "psql with `VERBOSITY=sqlstate`"),
            (r#"{"error":"DATA_LOSS"}"#, Some(Corruption), "a body in JSON"),
            ("failed (exit status: 1): XX002 bad index", Some(Corruption), "a command's output"),
            ("status-DATA_LOSS", Some(Corruption), "our client for gRPC"),
            ("rpc error: code = DataLoss desc = gone", Some(Corruption), "gRPC for Go"),
            ("status = StatusCode.DATA_LOSS", Some(Corruption), "gRPC for Python"),
            ("status-INTERNAL: XX001: bad page", Some(Corruption), "the graver code wins"),
            ("XX000: cache lookup failed", Some(Internal), "an internal error of PostgreSQL"),
            ("status-INTERNAL", Some(Internal), "an internal error of gRPC"),
            ("Internal: h2 protocol error", None, "a broken connection"),
            ("no such order: XX001", None, "the user's data"),
            ("code: DATA_LOSS_PREVENTED", None, "a part of a longer word"),
        ] {
            assert_eq!(
                ServerFault::find(error).map(|(fault, _)| fault),
                expected,
                "{error}: {why}"
            );
        }
    }
}
