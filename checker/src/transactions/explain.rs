//! Explains an anomaly in sentences about the operations of the history.

use super::anomaly::{Access, Anomaly, AnomalyKind, Names, Proof, Reason, Step};
use super::cases::{Basis, Case, Cases};
use super::history::{DataType, KeyId, TxnId, ValueId};

/// How many elements at the end of a long list are shown.
const SHOWN: usize = 6;
/// How many cases of a proof are shown.
const CASES_SHOWN: usize = 12;
const NO_ORDER: &str = "No order of these transactions fits all of this.";

impl Anomaly {
    /// Explains the anomaly, one fact per sentence. This shows one order of the writes;
    /// [`Cases::explain`] also shows why the other orders do not help.
    pub fn explain(&self, names: &Names<'_>) -> Vec<String> {
        Cases::default().explain(self, names)
    }
}

impl Cases {
    /// Explains an anomaly. A cycle gets one entry for each step, in the order of the steps, then
    /// the conclusion, and then one entry for each other case.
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
        let first_case = self.first(anomaly, steps, names.data_type);
        let mut sentences = names.case(&first_case, /* is_first */ true);

        // A cycle that supposes an order of writes is a proof only together with the other cases.
        if supposes(&first_case) {
            let others = cases.iter().take(CASES_SHOWN).skip(1);
            sentences.extend(others.map(|case| names.case(case, /* is_first */ false).join(" ")));
            sentences.push(String::from(match cases.len() {
                2..=CASES_SHOWN => {
                    "There is no other case: whichever write took effect last, a read contradicts it."
                }
                _ => "Every other order of the writes leads to a cycle, too.",
            }));
        }
        sentences
    }

    /// Returns whether the cycle of an anomaly supposes an order of writes, so that it is only one case of the proof.
    pub fn supposes(&self, anomaly: &Anomaly, data_type: DataType) -> bool {
        matches!(&anomaly.proof, Proof::Cycle(steps) if supposes(&self.first(anomaly, steps, data_type)))
    }

    /// Returns the steps of an anomaly's own cycle, each with its *basis*: how the order of writes
    /// that the step needs is known. A basis that the proof recorded takes precedence.
    fn first(&self, anomaly: &Anomaly, steps: &[Step], data_type: DataType) -> Case {
        let recorded = self.of(anomaly).first().map_or(&[][..], |case| case);
        let mut case = Case::with_capacity(steps.len());
        for step in steps {
            let basis = match recorded.iter().find(|(other, _)| other == step) {
                Some((_, basis)) => basis.clone(),
                None => default_basis(step, anomaly.kind, data_type),
            };
            case.push((step.clone(), basis));
        }
        case
    }
}

/// Returns whether a step supposes an order of writes. Reads of lists show that order, but for a
/// register only the initial value is known to come first.
fn default_basis(step: &Step, kind: AnomalyKind, data_type: DataType) -> Basis {
    let is_register = data_type == DataType::Register;
    let is_supposed = match &step.reason {
        Reason::Write { .. } => is_register || kind == AnomalyKind::CyclicVersions,
        Reason::Overwrite { read, .. } => is_register && !read.is_empty(),
        _ => false,
    };
    if is_supposed { Basis::Supposed } else { Basis::Shown }
}

fn supposes(case: &Case) -> bool {
    case.iter().any(|(_, basis)| matches!(basis, Basis::Supposed))
}

/// Returns whether a step is an `rw` dependency, whose fact already says what follows from it.
fn is_overwrite(step: &Step) -> bool {
    matches!(step.reason, Reason::Overwrite { .. })
}

impl Names<'_> {
    fn verb(&self) -> &'static str {
        match self.data_type {
            DataType::List => "appended",
            DataType::Register => "wrote",
        }
    }

    /// Returns a sentence for each step of a cycle, and the conclusion. Only the first case says after each fact what
    /// follows from it.
    fn case(&self, case: &Case, is_first: bool) -> Vec<String> {
        let missed_writes = case.iter().filter(|(step, _)| is_overwrite(step));
        let end = match &missed_writes.collect::<Vec<_>>()[..] {
            _ if supposes(case) => "In that case, no order of the transactions fits.".to_owned(),
            [(only, _)] => {
                let [reader, writer] = [only.from, only.to].map(self.transaction);
                format!("{NO_ORDER} {reader} should have seen {writer}'s write, but did not.")
            }
            _ => NO_ORDER.to_owned(),
        };
        case.iter().map(|(step, basis)| self.step(step, basis, is_first)).chain([end]).collect()
    }

    /// Words one step of a cycle. `basis` says how the order of writes that the step needs is
    /// known. If `adds_conclusion` is set, the fact is followed by the order that it implies.
    fn step(&self, step: &Step, basis: &Basis, adds_conclusion: bool) -> String {
        let fact = self.fact(step);
        let [from, to] = [step.from, step.to].map(self.transaction);
        // Beside a time axis, "came before" would read as a statement about the clock.
        let order = format!("{from} must be ordered before {to}");
        let conclusion = if adds_conclusion { format!(", so {order}") } else { String::new() };

        match (&step.reason, basis) {
            (Reason::Write { .. }, Basis::Supposed) => format!("If {fact}, {order}."),
            (Reason::Write { key, .. }, Basis::Follows(cause)) => {
                // The fact of an overwrite already states an order.
                let conclusion = if is_overwrite(cause) { "" } else { &conclusion };
                format!("{fact}, because {}{conclusion}.", self.cause(*key, cause))
            }
            (Reason::Write { key, earlier, later }, _) if self.data_type == DataType::List => {
                let [earlier, later] = [*earlier, *later].map(|value| (self.value)(*key, value));
                let key = (self.key)(*key);
                format!(
                    "The list in {key} has {from}'s {earlier} ahead of {to}'s {later}{conclusion}."
                )
            }
            (Reason::Overwrite { key, read, written }, Basis::Supposed) => {
                let read = self.content(*key, read);
                let written = (self.value)(*key, *written);
                format!("If {read} took effect on {} before {written}: {fact}.", (self.key)(*key))
            }
            (Reason::Overwrite { key, read, .. }, Basis::Follows(cause)) => {
                let read = self.content(*key, read);
                let writer = (self.transaction)(cause.from);
                let cause = self.cause(*key, cause);
                format!("{fact}. That is newer than {writer}'s {read}, because {cause}.")
            }
            // The fact of an overwrite already states the order.
            (Reason::Overwrite { .. }, _) => format!("{fact}."),
            _ => format!("{fact}{conclusion}."),
        }
    }

    /// Says why one transaction wrote an earlier version of `key` than another.
    fn cause(&self, key: KeyId, cause: &Step) -> String {
        match cause.reason {
            Reason::Read { key: read, value } if read == key => {
                let reader = (self.transaction)(cause.to);
                let value = (self.value)(key, value);
                format!("{reader} read {value} before its own write")
            }
            _ => self.fact(cause),
        }
    }

    /// Says what the two transactions of a step did, as a clause.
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
                let name = (self.key)(*key);
                let written = (self.value)(*key, *written);
                let read = self.content(*key, read);
                format!(
                    "{from} read {name} as {read}, so it must be ordered before {to}, which {verb} {written}"
                )
            }
            Reason::Process => {
                format!("{from} and {to} were run one after the other by the same client")
            }
            Reason::RealTime => format!("{from} had ended before {to} began"),
        }
    }

    /// Words a [`Proof::Conflict`]: two reads that disagree, or two operations of one transaction.
    fn conflict(
        &self,
        kind: AnomalyKind,
        key: KeyId,
        (first_txn, first): &(TxnId, Access),
        (second_txn, second): &(TxnId, Access),
    ) -> String {
        let name = (self.key)(key);
        let [txn, other] = [*first_txn, *second_txn].map(self.transaction);

        if let (Access::Read(first_list), Access::Read(second_list)) = (first, second)
            && kind == AnomalyKind::IncompatibleOrder
        {
            let first_text = self.up_to_difference(key, first_list, second_list);
            let second_text = self.up_to_difference(key, second_list, first_list);
            let also = if first_txn == second_txn { "it also" } else { &other };
            return format!(
                "{txn} read {name} as {first_text}, but {also} read it as {second_text}."
            );
        }

        let did = |access: &Access| match access {
            Access::Read(read) => format!("read {name} as {}", self.content(key, read)),
            Access::Write(value) => {
                format!("{} {} to {name}", self.verb(), (self.value)(key, *value))
            }
        };
        format!("{txn} {}, and then {}.", did(first), did(second))
    }

    /// Formats `list` up to the first element that differs from `other`.
    fn up_to_difference(&self, key: KeyId, list: &[ValueId], other: &[ValueId]) -> String {
        let same = list.iter().zip(other).take_while(|(a, b)| a == b).count();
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

    /// Words a [`Proof::Access`].
    fn access(
        &self,
        kind: AnomalyKind,
        txn: TxnId,
        key: KeyId,
        value: Option<ValueId>,
        other: Option<TxnId>,
    ) -> String {
        let verb = self.verb();
        let txn = (self.transaction)(txn);
        let other = other.map(self.transaction);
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
