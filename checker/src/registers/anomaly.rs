//! The proof that a model is violated. Operations are named by their positions in the history.

/// What is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AnomalyKind {
    /// No operation wrote the value that the read returned.
    Unwritten,
    /// The read had ended before the other operation, its source, began.
    Premature,
    /// The read had to see the other operation, which found or stored a newer value. The only case
    /// is a path from the source of the read through the other operation to the read.
    Stale,
    /// The final reads miss the other operation, an acknowledged write. Each case is a path from
    /// the source of a final read to that write, or to a read of it.
    Lost,
    /// The read and the other operation are final reads with different values.
    Diverged,
    /// Each case is a cycle, and every order of the writes has one of these cycles.
    NoOrder,
}

/// Why one operation comes before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Link {
    /// One session performed both, in this order.
    Session,
    /// The second read what the first wrote.
    ReadFrom,
    /// The first had ended before the second began.
    RealTime,
    /// The first read a value that is certainly older than what the second wrote.
    Overwrite,
    /// Like `Overwrite`, but only this case assumes that the value is older.
    AssumedOverwrite,
    /// This case assumes that these two writes took effect in this order.
    Assumed,
}

/// One edge of a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Step {
    /// The earlier operation.
    pub from: u32,
    /// The later operation.
    pub to: u32,
    /// The reason for this order.
    pub link: Link,
}

/// A violation of a model.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Anomaly {
    /// What is wrong.
    pub kind: AnomalyKind,
    /// The read with the wrong answer, if one read is to blame.
    pub read: Option<u32>,
    /// The operation that the read contradicts.
    pub other: Option<u32>,
    /// The paths or cycles of the proof.
    pub cases: Vec<Vec<Step>>,
    /// The counterexample, in ascending order. These operations violate the model on their own.
    pub operations: Vec<u32>,
    /// Whether reads had several possible sources. Every choice then violates the model, and the
    /// proof is that of the likeliest choice.
    pub has_other_sources: bool,
}

impl Anomaly {
    /// Creates an anomaly of `read`, with `path` as the only case of its proof.
    pub(super) fn of_read(
        kind: AnomalyKind,
        read: u32,
        other: Option<u32>,
        path: Vec<Step>,
    ) -> Self {
        let mut anomaly = Self { kind, read: Some(read), other, ..Self::of_cycles(vec![path]) };
        anomaly.operations.extend(other.into_iter().chain([read]));
        anomaly
    }

    pub(super) fn of_cycles(cases: Vec<Vec<Step>>) -> Self {
        let operations = cases.iter().flatten().flat_map(|step| [step.from, step.to]).collect();
        let kind = AnomalyKind::NoOrder;
        Self { kind, read: None, other: None, cases, operations, has_other_sources: false }
    }

    pub(super) fn renumbered(mut self, number: impl Fn(u32) -> u32) -> Self {
        let ends = self.cases.iter_mut().flatten().flat_map(|step| [&mut step.from, &mut step.to]);
        for index in ends.chain(&mut self.operations).chain(&mut self.read).chain(&mut self.other) {
            *index = number(*index);
        }
        self
    }
}

/// Collects a path, in which consecutive steps within a session become one step.
pub(super) fn shortened(path: impl IntoIterator<Item = Step>) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for step in path {
        match (steps.last_mut(), step.link) {
            (_, Link::Session) if step.from == step.to => {}
            (Some(last), Link::Session) if last.link == Link::Session => last.to = step.to,
            _ => steps.push(step),
        }
    }
    steps
}
