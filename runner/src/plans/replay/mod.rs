//! What a recorded plan needs in order to run again: its files (`checkout`), its images (`containers`), and the
//! `secrets` that were left out of it.

mod checkout;
pub(super) mod containers;
mod secrets;
