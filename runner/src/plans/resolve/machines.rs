//! Chooses the machines of a run, and the deadline that suits them.

use crate::plans::hosts::Machines;
use crate::plans::{Request, Subject};
use crate::systems::System;
use records::values::exit::Failure;
use std::time::Duration;

/// The deadline of an operation, in multiples of the default of `--attempt`.
pub(super) const DEADLINE_ATTEMPTS: u32 = 4;

pub(super) fn find_deadline(request: &Request, machines: &Machines) -> Duration {
    request.attempt.unwrap_or_default().max(machines.attempt() * DEADLINE_ATTEMPTS)
}

pub(super) fn find_machines(
    request: &Request,
    system: &dyn System,
    nodes: u16,
    subject: &Subject,
) -> Result<Machines, Failure> {
    if subject.is_emulated {
        Ok(Machines::emulated())
    } else {
        Machines::of(request, system, nodes)
    }
}
