//! Says in one line what went wrong in an anomaly, and finds the reads that show it.

use super::super::decode::key_words;
use super::Explainer;
use super::focus::{Focus, Which, WrongRead};
use checker::transactions::{
    Access, Anomaly, AnomalyKind, DataType, KeyId, Proof, Reason, Step, StoredAccess, TxnId,
    ValueId,
};

/// The headline of an anomaly, with what its transactions must show.
#[derive(Default)]
pub(super) struct Summary {
    pub(super) headline: String,
    /// What is wrong with the last marked read. Empty if no single read is to blame.
    pub(super) objection: String,
    /// A transaction that had ended before the wrong read began, and that the read contradicts.
    pub(super) contradicted: Option<TxnId>,
    pub(super) focus: Focus,
    /// A shorter proof than that of the anomaly. Empty if there is none.
    pub(super) reasons: Vec<String>,
}

/// Builds the [`Summary`] of one anomaly.
pub(super) struct Summarizer<'a, 'h> {
    explainer: &'a Explainer<'h>,
    anomaly: &'a Anomaly,
    summary: Summary,
}

impl<'a, 'h> Summarizer<'a, 'h> {
    /// Summarizes an anomaly by a headline and an objection, which is a short remark on the wrong read.
    /// `supposes` says whether the cycle of the anomaly is only one case of its proof.
    pub(super) fn run(
        explainer: &'a Explainer<'h>,
        anomaly: &'a Anomaly,
        supposes: bool,
    ) -> Summary {
        let mut summarizer = Self { explainer, anomaly, summary: Summary::default() };
        let keys = explainer.cases.keys(anomaly).into_iter();
        summarizer.summary.focus.keys =
            keys.map(|key| explainer.names.key_text(key).to_owned()).collect();

        let (headline, objection) = match &anomaly.proof {
            // None of the reads is known to be the wrong one.
            Proof::Cycle(_) if supposes => {
                let count = anomaly.transactions.len();
                (
                    format!("No order of the writes explains what these {count} transactions read"),
                    String::new(),
                )
            }
            Proof::Cycle(steps) => summarizer.cycle(steps),
            Proof::Access { txn, key, value: Some(value), other } => {
                summarizer.access(*txn, *key, *value, *other)
            }
            Proof::Access { txn, key, other, .. } => {
                summarizer.lost_update(*txn, *key, other.unwrap_or(*txn))
            }
            Proof::Conflict { key, first, second } => summarizer.conflict(*key, first, second),
        };
        Summary { headline, objection, ..summarizer.summary }
    }

    fn name(&self, txn: TxnId) -> String {
        super::number(self.anomaly, txn)
    }

    fn key(&self, key: KeyId) -> String {
        key_words(self.explainer.names.key_text(key))
    }

    fn is_list(&self) -> bool {
        self.explainer.data_type == DataType::List
    }

    /// Returns the text of a value, and keeps the value in sight in the transactions.
    fn focus_value(&mut self, key: KeyId, value: ValueId) -> String {
        let names = self.explainer.names;
        self.summary.focus.values.push((names.key_text(key).to_owned(), names.value_text(value)));
        names.value_text(value)
    }

    /// Returns words such as `append of 1 to key x`.
    fn write(&mut self, key: KeyId, value: ValueId) -> String {
        self.focus_value(key, value);
        self.explainer.write_words(key, value)
    }

    fn texts(&self, values: &[ValueId]) -> Vec<String> {
        values.iter().map(|value| self.explainer.names.value_text(*value)).collect()
    }

    fn mark(&mut self, txn: Option<TxnId>, key: KeyId, which: Which) {
        let key = self.explainer.names.key_text(key).to_owned();
        self.summary.focus.wrong.push(WrongRead { txn, key, which });
    }

    /// Returns the headline and the objection for an anomaly about one value, and marks the read that shows it.
    ///
    /// Usually `txn` read the value `id`, and `other` wrote it. In a dirty update, `txn` appended after that
    /// value. In an incompatible order, `txn` appended it and `other` read it.
    fn access(
        &mut self,
        txn: TxnId,
        key: KeyId,
        id: ValueId,
        other: Option<TxnId>,
    ) -> (String, String) {
        let value = self.focus_value(key, id);
        let reader = match self.anomaly.kind {
            AnomalyKind::DirtyUpdate => None,
            AnomalyKind::IncompatibleOrder => other,
            _ => Some(txn),
        };
        self.mark(reader, key, Which::With(value.clone()));

        let own = self.name(txn);
        let key_name = self.key(key);
        let other = other.map_or("another transaction".to_owned(), |other| self.name(other));
        let (wrote, written) =
            if self.is_list() { ("appended", "appended") } else { ("wrote", "written") };
        let read = format!("Transaction {own} read {value} from {key_name}");

        match self.anomaly.kind {
            AnomalyKind::DuplicateElements => (
                format!("Transaction {own} found element {value} twice in {key_name}"),
                format!("{value} appears twice"),
            ),
            AnomalyKind::G1a => (
                format!("{read}, although {other}, which {wrote} it, failed"),
                format!("{value} was never committed"),
            ),
            AnomalyKind::G1b => (
                format!(
                    "Transaction {own} saw {other} half done: it read {value} from {key_name}, but not what {other} {wrote} to that key next"
                ),
                format!("{other} had not finished with {key_name}"),
            ),
            AnomalyKind::DirtyUpdate => (
                format!(
                    "Transaction {own} appended to {key_name} and kept {value} in it, although {other}, which appended {value}, failed"
                ),
                format!("{value} was never committed"),
            ),
            AnomalyKind::IncompatibleOrder => (
                format!(
                    "The elements of {key_name} were read in another order than transaction {own} appended them"
                ),
                format!("{value} comes too early"),
            ),
            AnomalyKind::FutureRead => (
                format!("{read} before it {wrote} that value itself"),
                format!("{value} had not been {written} yet"),
            ),
            // The remaining kind is a value that was never written to this key.
            _ => {
                match self.only_key_of(id).filter(|other| *other != key).map(|key| self.key(key)) {
                    Some(written_key) => (
                        format!("{read}, a value that was {written} only to {written_key}"),
                        format!("{value} belongs to {written_key}"),
                    ),
                    None => (
                        format!("{read}, although no transaction {wrote} it there"),
                        format!("{value} was never {written} to {key_name}"),
                    ),
                }
            }
        }
    }

    /// Returns the key to which a value was written, if there is exactly one.
    fn only_key_of(&self, value: ValueId) -> Option<KeyId> {
        let history = self.explainer.transactions;
        let accesses = (0..history.len() as TxnId).flat_map(|txn| history.accesses(txn));
        let mut keys = accesses
            .filter(
                |(_, access)| matches!(access, StoredAccess::Write(written) if *written == value),
            )
            .map(|(key, _)| key);
        keys.next().filter(|first| keys.all(|key| key == *first))
    }

    /// Returns the headline and the objection for two updates of one version, and marks the reads of both.
    fn lost_update(&mut self, a: TxnId, key: KeyId, b: TxnId) -> (String, String) {
        let both = [a.min(b), a.max(b)];
        for txn in both {
            self.mark(Some(txn), key, Which::First(Vec::new()));
        }
        let [first, second] = both.map(|txn| self.name(txn));
        let key = self.key(key);
        (
            format!(
                "Transactions {first} and {second} both updated the same version of {key}, so one update ignored the other"
            ),
            format!("either this read or {first}'s had to show the other's write"),
        )
    }

    /// Returns the headline and the objection for a read that contradicts another access to its key.
    fn conflict(
        &mut self,
        key: KeyId,
        (first_txn, first_access): &(TxnId, Access),
        (second_txn, second_access): &(TxnId, Access),
    ) -> (String, String) {
        let first_name = self.name(*first_txn);
        let second_name = self.name(*second_txn);
        let key_name = self.key(key);
        let read: &[ValueId] = if let Access::Read(read) = second_access { read } else { &[] };
        self.mark(Some(*second_txn), key, Which::Last(self.texts(read)));

        let changed_headline =
            format!("The value of {key_name} changed in the middle of transaction {first_name}");
        match first_access {
            Access::Write(value) if !read.contains(value) => {
                let write = self.write(key, *value);
                let objection = format!("its own {} is missing", self.focus_value(key, *value));
                (format!("Transaction {first_name} did not see its own {write}"), objection)
            }
            Access::Write(value) => (
                changed_headline,
                format!("this does not follow from its own {}", self.write(key, *value)),
            ),
            Access::Read(earlier) => {
                let common_length = earlier.iter().zip(read).take_while(|(a, b)| a == b).count();
                // The first elements in which the two reads differ.
                let [a, b] = [&earlier[..], read]
                    .map(|list| list.get(common_length).map(|id| self.focus_value(key, *id)));
                let (AnomalyKind::IncompatibleOrder, Some(a), Some(b)) = (self.anomaly.kind, a, b)
                else {
                    return (
                        changed_headline,
                        "this does not agree with its earlier read".to_owned(),
                    );
                };

                self.mark(Some(*first_txn), key, Which::First(self.texts(earlier)));
                let position = common_length + 1;
                (
                    format!(
                        "Two reads disagree on the order of the list in {key_name}: position {position} holds {a} for transaction {first_name}, but {b} for {second_name}"
                    ),
                    format!("only one of {a} and {b} can be at position {position}"),
                )
            }
        }
    }

    /// Returns the headline and the objection for a cycle. The objection is empty unless one step is to blame.
    fn cycle(&mut self, steps: &[Step]) -> (String, String) {
        let is_miss = |step: &&Step| matches!(step.reason, Reason::Overwrite { .. });
        let missed: Vec<&Step> = steps.iter().filter(is_miss).collect();
        for step in steps {
            self.focus_on(step, missed.is_empty());
        }
        let reverse_of =
            |step: &Step| steps.iter().find(|other| (other.from, other.to) == (step.to, step.from));
        let blamed = match missed[..] {
            [step] => self.missed_write(step, reverse_of(step)),
            [] => steps.iter().find_map(|step| self.too_early(step, reverse_of(step)?)),
            _ => None,
        };
        blamed.unwrap_or_else(|| (self.cycle_headline(steps, missed.len()), String::new()))
    }

    /// Returns the headline of a cycle in which no single step is to blame.
    fn cycle_headline(&self, steps: &[Step], missed_writes: usize) -> String {
        let count = steps.len();
        match (missed_writes, self.anomaly.kind) {
            (2, _) if count == 2 => {
                let [first, second] = [steps[0].from, steps[0].to].map(|txn| self.name(txn));
                format!(
                    "Transactions {first} and {second} each missed the other's write, although one of them must have come first"
                )
            }
            (0, AnomalyKind::G0) => {
                format!("The writes of {count} transactions took effect in contradictory orders")
            }
            (0, _) => format!(
                "{count} transactions depend on each other in a circle, so none of them can have been first"
            ),
            _ => format!(
                "No order of {count} transactions explains which writes they saw and which they missed"
            ),
        }
    }

    /// Keeps the values of a step in sight, and marks its read. If no read missed a write, the reads that show an
    /// order are the wrong ones.
    fn focus_on(&mut self, step: &Step, has_no_miss: bool) {
        match &step.reason {
            Reason::Overwrite { key, read, written } => {
                self.focus_value(*key, *written);
                self.mark(Some(step.from), *key, Which::First(self.texts(read)));
            }
            Reason::Read { key, value } => {
                let value = self.focus_value(*key, *value);
                if has_no_miss {
                    self.mark(Some(step.to), *key, Which::With(value));
                }
            }
            Reason::Write { key, earlier, later } => {
                let [earlier, _] = [*earlier, *later].map(|value| self.focus_value(*key, value));
                if self.anomaly.kind == AnomalyKind::G0 {
                    self.mark(None, *key, Which::With(earlier));
                }
            }
            Reason::Process | Reason::RealTime => {}
        }
    }

    /// Describes the only missed write of a cycle. `back` is the step from the writer straight to the reader.
    fn missed_write(&mut self, step: &Step, back: Option<&Step>) -> Option<(String, String)> {
        let Reason::Overwrite { key, written, .. } = step.reason else { return None };
        let reader = self.name(step.from);
        let writer = self.name(step.to);
        let although = match back.map(|back| &back.reason) {
            Some(Reason::Read { key, value }) => {
                format!("it saw {writer}'s {}", self.write(*key, *value))
            }
            Some(Reason::Write { key, later, .. }) => {
                format!("its own {} came after {writer}'s", self.write(*key, *later))
            }
            Some(Reason::RealTime) => {
                self.summary.contradicted = Some(step.to);
                format!("{writer} had ended before {reader} began")
            }
            Some(Reason::Process) => format!("the same client had run {writer} before"),
            _ => format!("{writer} came first"),
        };

        let write = self.write(key, written);
        let value = self.focus_value(key, written);
        let objection = match self.is_list() {
            true => format!("{writer}'s {value} is missing"),
            false => format!("this is older than {writer}'s {value}"),
        };
        Some((
            format!("Transaction {reader} missed {writer}'s {write}, although {although}"),
            objection,
        ))
    }

    /// Describes a write that took effect before a transaction that, according to `back`, ran earlier.
    fn too_early(&mut self, step: &Step, back: &Step) -> Option<(String, String)> {
        let late = self.name(step.from);
        let early = self.name(step.to);
        let although = match back.reason {
            Reason::RealTime => format!("although {early} had ended before {late} began"),
            Reason::Process => format!("although the same client ran {early} before {late}"),
            _ => return None,
        };

        match step.reason {
            Reason::Read { key, value } => Some((
                format!("Transaction {early} saw {late}'s {}, {although}", self.write(key, value)),
                format!("{late} had not begun yet"),
            )),
            Reason::Write { key, earlier, later } => {
                let write = self.write(key, earlier);
                let first = self.focus_value(key, earlier);
                let second = self.focus_value(key, later);
                Some((
                    format!(
                        "Transaction {late}'s {write} did not come after {early}'s {second}, {although}"
                    ),
                    format!("{second} must come before {first}"),
                ))
            }
            _ => None,
        }
    }
}
