//! The first released input and output of the checks, which contain the first released plan.

use super::parts::judging::declare_judging;
use super::plan::Plan;
pub use reader::verdicts::judging::{
    CheckOptions, STDIN, certificate, error_document, is_finished, original_directory, read_verdict,
};

pub mod verb {
    pub use reader::commands::check::execute;
}

const KEEPS_DAMAGE: bool = false;

declare_judging! { {} { statements: Vec::new(), waits: None, model: None, further: Default::default(), } }
