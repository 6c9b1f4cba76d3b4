//! Decides the outcome of an operation from the results of its attempts.
//!
//! If there is a single attempt, its result is the outcome. If there are several, an attempt that
//! timed out may still be executed later, so an error from the next attempt does not prove that the
//! operation failed. The following rules assume an idempotent operation: a read, or a write with a
//! fixed session and sequence number. The system executes such a write at most once and always
//! gives the same answer. The client sends no other operations.
//!
//! * An answer ends the operation as `ok`, or as a mismatch, whatever the earlier attempts
//!   returned.
//! * Without an answer, the operation is `fail` if all errors were definite, and `info` otherwise.

use super::answer::{AttemptError, Next, PROTOCOL, Row};
use workloads::{ClientError, ErrorClass, KvAnswer};

/// The errors of an operation's attempts so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct AttemptLog {
    indefinite: Option<AttemptError>,
    definite: Option<AttemptError>,
}

/// The state of an operation after an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OperationState<T = KvAnswer> {
    /// The operation has ended.
    Over(Result<T, ClientError>),
    /// Another attempt may still succeed.
    Open,
}

impl AttemptLog {
    /// Adds the result of an attempt.
    pub(crate) fn record<T>(&mut self, attempt: Result<T, AttemptError>) -> OperationState<T> {
        let error = match attempt {
            Ok(answer) => return OperationState::Over(Ok(answer)),
            Err(error) => error,
        };
        let next = error.row.next;
        match error.row.class {
            ErrorClass::Definite => self.definite = Some(error),
            ErrorClass::Indefinite => self.indefinite = Some(error),
        }
        match next {
            Next::Retry => OperationState::Open,
            Next::Stop => OperationState::Over(Err(self.final_error())),
        }
    }

    /// Returns the outcome of the operation if there is no further attempt. Without any attempt
    /// nothing was sent, so the operation certainly did not happen.
    #[must_use]
    pub(crate) fn final_error(&self) -> ClientError {
        let (class, error) = match (&self.indefinite, &self.definite) {
            (Some(error), _) => (ErrorClass::Indefinite, error),
            (None, Some(error)) => (ErrorClass::Definite, error),
            (None, None) => {
                return ClientError {
                    class: ErrorClass::Definite,
                    code: "not-sent",
                    message: "the deadline passed before the first attempt".to_owned(),
                };
            }
        };
        let Row { code, about, .. } = error.row;
        let message = match error.row {
            // The history quotes this message, so no explanation is added to it.
            PROTOCOL => error.message.clone(),
            _ => format!("{about} ({})", error.message),
        };
        ClientError { class, code, message }
    }
}

#[cfg(test)]
mod tests {
    use super::super::answer::{self, TABLE};
    use super::*;

    fn error(row: Row) -> Result<KvAnswer, AttemptError> {
        Err(AttemptError::new(row, "x"))
    }

    /// Adds the results of all attempts, and gives up if the operation has not ended by then.
    fn play(attempts: &[Result<KvAnswer, AttemptError>]) -> Result<KvAnswer, String> {
        let mut attempt_log = AttemptLog::default();
        let mut end = None;
        for attempt in attempts {
            assert_eq!(end, None, "an attempt after the end");
            if let OperationState::Over(result) = attempt_log.record(attempt.clone()) {
                end = Some(result);
            }
        }
        end.unwrap_or_else(|| Err(attempt_log.final_error())).map_err(|error| {
            let kind = match error.class {
                ErrorClass::Definite => "fail",
                ErrorClass::Indefinite => "info",
            };
            format!("{kind} {}", error.code)
        })
    }

    #[test]
    fn one_attempt_ends_as_its_row_says() {
        for row in TABLE {
            let kind = match row.class {
                ErrorClass::Definite => "fail",
                ErrorClass::Indefinite => "info",
            };
            assert_eq!(play(&[error(*row)]), Err(format!("{kind} {}", row.code)));
        }
    }

    #[test]
    fn a_refusal_after_a_timeout_is_not_a_failure() {
        for row in TABLE.iter().filter(|row| row.class == ErrorClass::Definite) {
            let end = play(&[error(answer::TIMEOUT), error(*row)]);
            assert_eq!(end, Err("info timeout".to_owned()), "{}", row.code);
        }
    }

    #[test]
    fn a_timeout_after_a_refusal_is_not_a_failure() {
        let end = play(&[error(answer::NOT_LEADER), error(answer::TIMEOUT)]);
        assert_eq!(end, Err("info timeout".to_owned()));
    }

    #[test]
    fn refusals_alone_are_a_failure() {
        let end = play(&[error(answer::NO_LEADER), error(answer::NOT_LEADER)]);
        assert_eq!(end, Err("fail not-leader".to_owned()));
    }

    #[test]
    fn a_deduplicated_answer_ends_it_whatever_came_before() {
        for answer in [KvAnswer::Done, KvAnswer::Swapped, KvAnswer::Mismatch] {
            let attempts = [error(answer::TIMEOUT), error(answer::NOT_LEADER), Ok(answer)];
            assert_eq!(play(&attempts), Ok(answer));
        }
    }

    #[test]
    fn an_expired_session_is_definite_only_for_a_first_attempt() {
        assert_eq!(play(&[error(answer::SESSION_EXPIRED)]), Err("fail session-expired".to_owned()));
        assert_eq!(
            play(&[error(answer::STATUS), error(answer::SESSION_EXPIRED)]),
            Err("info connection".to_owned())
        );
    }

    #[test]
    fn nothing_sent_is_definite() {
        assert_eq!(play(&[]), Err("fail not-sent".to_owned()));
    }
}
