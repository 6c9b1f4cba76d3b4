//! Explains an anomaly in sentences about the operations of the history.

use super::anomaly::{Access, Anomaly, AnomalyKind, Names, Proof, Reason, Step};
use super::cases::{Basis, Case, Cases};
use super::history::{DataType, KeyId, TxnId, ValueId};

/// How many elements at the end of a long list are shown.
const SHOWN: usize = 6;
/// How many cases of a proof are shown.
const CASES_SHOWN: usize = 12;

impl Anomaly {
    /// Explains the anomaly, one fact per sentence. This shows one order of the writes;
    /// [`Cases::explain`] also shows why the other orders do not help.
    pub fn explain(&self, names: &Names<'_>) -> Vec<String> {
        Cases::default().explain(self, names)
    }
}

impl Cases {
    /// Explains an anomaly. A cycle gets one entry for each step, in the order of the steps, then
    /// the conclusion, and then one entry for each other case. A step that supposes an order of
    /// writes begins with "If".
    pub fn explain(&self, anomaly: &Anomaly, names: &Names<'_>) -> Vec<String> {
        let steps = match &anomaly.proof {
            Proof::Cycle(steps) => steps,
            Proof::Access { txn, key, value, other } => {
                return vec![names.access(anomaly.kind, *txn, *key, *value, *other)];
            }
            Proof::Conflict { key, first, second } => {
                return vec![names.conflict(anomaly.kind, *key, first, second)];
            }
        };
        let cases = self.of(anomaly);
        let basis = |step: &Step| {
            let known = cases.first().and_then(|case| case.iter().find(|(other, _)| other == step));
            known.map_or_else(|| names.basis(anomaly.kind, step), |(_, basis)| basis.clone())
        };
        let first: Case = steps.iter().map(|step| (step.clone(), basis(step))).collect();
        let mut sentences = names.case(&first);
        if supposes(&first) {
            let others = cases.iter().take(CASES_SHOWN).skip(1);
            sentences.extend(others.map(|case| names.case(case).join(" ")));
            sentences.push(match cases.len() {
                1..=CASES_SHOWN => "Every order of the writes is one of these cases.".into(),
                _ => "Every other order of the writes leads to a cycle, too.".into(),
            });
        }
        sentences
    }
}

fn supposes(case: &Case) -> bool {
    case.iter().any(|(_, basis)| matches!(basis, Basis::Supposed))
}

impl Names<'_> {
    fn verb(&self) -> &'static str {
        match self.data_type {
            DataType::List => "appended",
            DataType::Register => "wrote",
        }
    }

    /// Returns the basis of a step whose cases are unknown.
    fn basis(&self, kind: AnomalyKind, step: &Step) -> Basis {
        let is_register = self.data_type == DataType::Register;
        match &step.reason {
            Reason::Write { .. } if is_register || kind == AnomalyKind::CyclicVersions => {
                Basis::Supposed
            }
            Reason::Overwrite { read, .. } if is_register && !read.is_empty() => Basis::Supposed,
            _ => Basis::Shown,
        }
    }

    /// Returns a sentence for each step of a cycle, and the conclusion.
    fn case(&self, case: &Case) -> Vec<String> {
        let mut sentences: Vec<_> =
            case.iter().map(|(step, basis)| self.step(step, basis)).collect();
        if let Some((first, _)) = case.first() {
            let so = if supposes(case) { "In that case," } else { "So" };
            let first = (self.transaction)(first.from);
            sentences.push(format!("{so} {first} would have come before itself."));
        }
        sentences
    }

    fn step(&self, step: &Step, basis: &Basis) -> String {
        let fact = self.fact(step);
        let [from, to] = [step.from, step.to].map(self.transaction);
        match (&step.reason, basis) {
            (Reason::Write { .. }, Basis::Supposed) => {
                format!("If {fact}, {from} came before {to}.")
            }
            (Reason::Write { key, .. }, Basis::Follows(cause)) => {
                format!("{fact}, because {}.", self.cause(*key, cause))
            }
            (Reason::Overwrite { key, read, written }, Basis::Supposed) => {
                let (read, written) = (self.content(*key, read), (self.value)(*key, *written));
                format!("If {read} was written to {} before {written}: {fact}.", (self.key)(*key))
            }
            (Reason::Overwrite { key, read, .. }, Basis::Follows(cause)) => {
                let (read, writer) = (self.content(*key, read), (self.transaction)(cause.from));
                format!(
                    "{fact}. That is newer than {writer}'s {read}, because {}.",
                    self.cause(*key, cause)
                )
            }
            _ => format!("{fact}."),
        }
    }

    /// Says why one transaction wrote an earlier version of `key` than another.
    fn cause(&self, key: KeyId, cause: &Step) -> String {
        match cause.reason {
            Reason::Read { key: read, value } if read == key => {
                let (reader, value) = ((self.transaction)(cause.to), (self.value)(key, value));
                format!("{reader} read {value} before its own write")
            }
            _ => self.fact(cause),
        }
    }

    fn fact(&self, step: &Step) -> String {
        let [from, to] = [step.from, step.to].map(self.transaction);
        let verb = self.verb();
        match &step.reason {
            Reason::Write { key, earlier, later } => {
                let [earlier, later] = [*earlier, *later].map(|value| (self.value)(*key, value));
                let key = (self.key)(*key);
                format!("{from} {verb} {earlier} to {key} before {to} {verb} {later}")
            }
            Reason::Read { key, value } => {
                let (key, value) = ((self.key)(*key), (self.value)(*key, *value));
                format!("{from} {verb} {value} to {key}, and {to} read it")
            }
            Reason::Overwrite { key, read, written } => {
                let (name, written) = ((self.key)(*key), (self.value)(*key, *written));
                let read = self.content(*key, read);
                format!(
                    "{from} read {name} as {read}, so it came before {to}, which {verb} {written}"
                )
            }
            Reason::Process => format!("{from} and {to} ran one after the other in one process"),
            Reason::RealTime => format!("{from} had ended before {to} began"),
        }
    }

    fn conflict(
        &self,
        kind: AnomalyKind,
        key: KeyId,
        first: &(TxnId, Access),
        second: &(TxnId, Access),
    ) -> String {
        let name = (self.key)(key);
        let [txn, other] = [first.0, second.0].map(self.transaction);
        if let (Access::Read(one), Access::Read(two)) = (&first.1, &second.1)
            && kind == AnomalyKind::IncompatibleOrder
        {
            let [one, two] =
                [self.up_to_difference(key, one, two), self.up_to_difference(key, two, one)];
            let also = if first.0 == second.0 { "it also" } else { &other };
            return format!("{txn} read {name} as {one}, but {also} read it as {two}.");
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
