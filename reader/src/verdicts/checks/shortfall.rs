//! What a run in progress lacks, and what would mend that.

/// A reason why the verdict would be unknown if the work ended now, or a pass incomplete.
pub struct Shortfall {
    pub remedy: Remedy,
    pub text: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remedy {
    /// The nemesis must end what it has planned.
    Patience,
    /// A further round of faults, with this class or with any.
    Round(Option<String>),
    Operations,
    /// A further round with this class, without which the run is valid too.
    OptionalRound(String),
}
