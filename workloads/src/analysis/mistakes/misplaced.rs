//! Explains a value that was written, but not in the form, at the time or under the key that an answer needs.

use super::{BlockedOperation, Explainer, MANY_OPERATIONS, WrittenValue, are_alike};
use crate::promise::{failed, precedes, shortened, truncated};
use history::{Operation, value_text};

impl Explainer<'_> {
    /// Explains an unexpected value in an answer: it was written as another type, too late, or
    /// under another key.
    ///
    /// Returns the advice and the index of the writer. In a transaction, `item` also names the list of the value.
    pub(super) fn explain_misplaced(
        &self,
        case: &BlockedOperation<'_>,
        item: WrittenValue<'_>,
    ) -> Option<(Vec<String>, Vec<u64>)> {
        let (list, value) = item;
        let value_shown = shortened(value);
        let what = self.describe(case, case.operation);
        let peers = || case.peers.iter().copied();

        let looks_alike =
            |(other_list, other): &WrittenValue<'_>| *other_list == list && are_alike(other, value);
        if let Some(writer) = peers().find(|peer| self.writes_any(peer, looks_alike)) {
            let written_values = self.written_values(writer);
            let (_, written) =
                written_values.into_iter().find(|(_, other)| are_alike(other, value))?;
            let advice = format!(
                "{what} shows {value_shown} where {} was written, by {}: these are different values. Does the client record \
                 what it reads as it records what it writes?",
                shortened(written),
                self.describe(case, writer)
            );
            return Some((vec![advice], vec![writer.index]));
        }

        // The value is unexpected although it has a writer, so that writer began too late.
        if let Some(writer) = peers().find(|peer| self.writes_any(peer, |other| *other == item)) {
            let advice = format!(
                "{what} shows {value_shown} before {} began, which wrote it. If the system is right, the clocks of the \
                 clients differ, or the events are not in the order in which they happened.",
                self.describe(case, writer)
            );
            return Some((vec![advice], vec![writer.index]));
        }

        self.explain_other_key(case, item, &what)
    }

    /// Explains a value that was written under another key, or to another list. `what` describes the reader.
    fn explain_other_key(
        &self,
        case: &BlockedOperation<'_>,
        (list, value): WrittenValue<'_>,
        what: &str,
    ) -> Option<(Vec<String>, Vec<u64>)> {
        let value_shown = shortened(value);
        if case.history.operations.len() > MANY_OPERATIONS {
            // The search below scans the whole history, so a large history gets only a few.
            let searches_left = self.searches.get().checked_sub(1)?;
            self.searches.set(searches_left);
        }

        let may_write_elsewhere = |operation: &&Operation| {
            if operation.key == case.operation.key {
                // Under the same key, only a transaction can have written to another list.
                list.is_some()
            } else {
                !precedes(case.operation, operation)
            }
        };
        let has_value = |(_, other): &WrittenValue<'_>| *other == value;
        let mut others = case.history.operations.iter().filter(may_write_elsewhere);
        let writer = others.find(|other| self.writes_any(other, has_value))?;
        let (written_list, _) = self.written_values(writer).into_iter().find(has_value)?;

        let written_key = match written_list {
            Some(name) => value_text(name),
            None => writer.key.as_deref()?.to_owned(),
        };
        let advice = format!(
            "{what} shows {value_shown}, which only {} wrote, under key {}: are keys mixed up?",
            self.describe(case, writer),
            truncated(written_key)
        );
        Some((vec![advice], vec![writer.index]))
    }

    /// Returns whether `operation` writes a wanted value. Failures and compare-and-sets do not count.
    fn writes_any(
        &self,
        operation: &Operation,
        is_wanted: impl Fn(&WrittenValue<'_>) -> bool,
    ) -> bool {
        !failed(operation)
            && operation.f != "cas"
            && self.written_values(operation).iter().any(is_wanted)
    }
}
