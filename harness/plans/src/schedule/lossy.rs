//! Makes partitions lose messages, for systems whose network is not TCP.
//!
//! The proxies never drop bytes from a stream: they hold them. If the connections are reset when the link is released,
//! everything that was sent over the held link is lost. The plan says so in each entry, and the receipts repeat it.

use crate::Plan;
use faults::Heal;
use systems::System;

impl Plan {
    /// Changes every written fault that holds links between nodes, so that the held messages are never delivered. Does nothing
    /// unless the system expects that.
    pub(crate) fn lose_held_messages(&mut self, system: &dyn System) {
        if !system.profile().faults.loses_messages {
            return;
        }
        let rounds = self.record.rounds.iter_mut().map(|round| &mut round.schedule);
        let entries =
            rounds.chain([&mut self.record.schedule]).flat_map(|schedule| &mut schedule.entries);
        let holds_links = |class: &str| {
            faults::registry::by_name(class).is_some_and(|fault| fault.class().has_shapes)
        };
        for entry in entries.filter(|entry| holds_links(&entry.fault)) {
            entry.heal = Some(Heal::Cut);
            // A sender that cannot connect would keep its messages until after the heal.
            faults::Partition::reset_accept_policy(&mut entry.how);
        }
    }
}
