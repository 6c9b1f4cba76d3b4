//! Explains an anomaly in sentences about the operations of the history.

use super::anomaly::{Access, Anomaly, AnomalyKind, Names, Proof, Reason, Step};
use super::history::{DataType, KeyId, TxnId, ValueId};

/// How many elements at the end of a long list are shown.
const SHOWN: usize = 6;

impl Anomaly {
    /// Explains the anomaly, one fact per sentence.
    pub fn explain(&self, names: &Names<'_>) -> Vec<String> {
        match &self.proof {
            Proof::Cycle(steps) => {
                let mut sentences: Vec<_> = steps.iter().map(|step| names.step(step)).collect();
                if let Some(first) = steps.first() {
                    let first = (names.transaction)(first.from);
                    sentences.push(format!("So {first} would have come before itself."));
                }
                if self.kind == AnomalyKind::CyclicVersions {
                    sentences.push("Every other order of the versions ends the same way.".into());
                }
                sentences
            }
            Proof::Access { txn, key, value, other } => {
                vec![names.access(self.kind, *txn, *key, *value, *other)]
            }
            Proof::Conflict { key, first, second } => vec![names.conflict(*key, first, second)],
        }
    }
}

impl Names<'_> {
    fn verb(&self) -> &'static str {
        match self.data_type {
            DataType::List => "appended",
            DataType::Register => "wrote",
        }
    }

    fn step(&self, step: &Step) -> String {
        let [from, to] = [step.from, step.to].map(self.transaction);
        let verb = self.verb();
        match &step.reason {
            Reason::Write { key, earlier, later } => {
                let [earlier, later] = [*earlier, *later].map(|value| (self.value)(*key, value));
                let key = (self.key)(*key);
                format!("{from} {verb} {earlier} to {key} before {to} {verb} {later}.")
            }
            Reason::Read { key, value } => {
                let (key, value) = ((self.key)(*key), (self.value)(*key, *value));
                format!("{from} {verb} {value} to {key}, and {to} read it.")
            }
            Reason::Overwrite { key, read, written } => {
                let (name, written) = ((self.key)(*key), (self.value)(*key, *written));
                let read = self.content(*key, read);
                format!(
                    "{from} read {name} as {read}, so it came before {to}, which {verb} {written}."
                )
            }
            Reason::Process => format!("{from} and {to} ran one after the other in one process."),
            Reason::RealTime => format!("{from} had ended before {to} began."),
        }
    }

    fn conflict(&self, key: KeyId, first: &(TxnId, Access), second: &(TxnId, Access)) -> String {
        let name = (self.key)(key);
        let [txn, other] = [first.0, second.0].map(self.transaction);
        if let (Access::Read(one), Access::Read(two)) = (&first.1, &second.1)
            && first.0 != second.0
        {
            let [one, two] =
                [self.up_to_difference(key, one, two), self.up_to_difference(key, two, one)];
            return format!("{txn} read {name} as {one}, but {other} read it as {two}.");
        }
        let did = |access: &Access| match access {
            Access::Read(read) => format!("read {name} as {}", self.content(key, read)),
            Access::Write(value) => {
                format!("{} {} to {name}", self.verb(), (self.value)(key, *value))
            }
        };
        format!("{txn} {}, and then {}.", did(&first.1), did(&second.1))
    }

    /// Formats `list` up to the first element that differs from `other`.
    fn up_to_difference(&self, key: KeyId, list: &[ValueId], other: &[ValueId]) -> String {
        let same = list.iter().zip(other).take_while(|(one, other)| one == other).count();
        let end = list.len().min(same + 1);
        let text = self.content(key, &list[..end]);
        match text.strip_suffix(']') {
            Some(text) if end < list.len() => format!("{text}, …]"),
            _ => text,
        }
    }

    /// Formats the contents of a key.
    fn content(&self, key: KeyId, values: &[ValueId]) -> String {
        let hidden = values.len().saturating_sub(SHOWN);
        let shown: Vec<_> =
            values[hidden..].iter().map(|value| (self.value)(key, *value)).collect();
        match (self.data_type, &shown[..]) {
            (DataType::Register, []) => "its initial value".into(),
            (DataType::Register, _) => shown.join(", "),
            (DataType::List, _) if hidden > 0 => format!("[…, {}]", shown.join(", ")),
            (DataType::List, _) => format!("[{}]", shown.join(", ")),
        }
    }

    fn access(
        &self,
        kind: AnomalyKind,
        txn: TxnId,
        key: KeyId,
        value: Option<ValueId>,
        other: Option<TxnId>,
    ) -> String {
        let verb = self.verb();
        let (txn, other) = ((self.transaction)(txn), other.map(self.transaction));
        let other = other.unwrap_or_else(|| "another transaction".into());
        let value = value.map_or("a value".into(), |value| (self.value)(key, value));
        let key = (self.key)(key);
        match kind {
            AnomalyKind::DuplicateElements => format!("{txn} read {key} with {value} in it twice."),
            AnomalyKind::UnwrittenValue => {
                format!("{txn} read {value} from {key}, but no transaction {verb} it.")
            }
            AnomalyKind::G1a => {
                format!("{txn} read {value} from {key}, which {other} {verb}, but {other} failed.")
            }
            AnomalyKind::G1b => {
                format!(
                    "{txn} read {key} after {other} {verb} {value}, but before {other} wrote to it again."
                )
            }
            AnomalyKind::DirtyUpdate => {
                format!(
                    "{txn} appended to {key} after {value}, which {other} appended, but {other} failed."
                )
            }
            AnomalyKind::IncompatibleOrder => {
                format!(
                    "{txn} appended {value} to {key} after other elements, but {other} read it before \
                     them."
                )
            }
            AnomalyKind::FutureRead => {
                format!("{txn} read {value} from {key} before it {verb} it.")
            }
            AnomalyKind::LostUpdate => {
                format!("{txn} and {other} read the same version of {key}, and both wrote to it.")
            }
            _ => format!("{txn} contradicts {other} on {key}."),
        }
    }
}
