//! The modules of systems and of the deployment, as earlier releases had them. `harness` exports them.

pub mod deploy;
pub mod system;

pub use systems::predecessor;
