//! What a recorded plan needs in order to run again: its files (`checkout`), its images (`containers`), the
//! `secrets` that were left out of it, and no fault beyond the system's present `claims`.

mod checkout;
mod claims;
pub(super) mod containers;
mod secrets;
