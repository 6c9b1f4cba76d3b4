//! The commands of a system's own classes of faults.

use super::super::command::Command;
use super::super::file::own_faults::{INJECTED, OwnFault, PEER};
use super::super::template;
use super::{Lifecycle, RetriedCommand};
use crate::NodeSpec;
use faults::{CommandCall, Fault, OwnClass, OwnClasses};
use std::net::IpAddr;
use std::time::Duration;

impl Lifecycle {
    /// Returns the classes of faults that the file defines.
    pub(crate) fn own_classes(&self) -> OwnClasses {
        self.description.own_faults.iter().map(|fault| fault.class).collect()
    }

    /// Returns the classes of the file that delete the data of nodes.
    pub(crate) fn deleting_classes(&self) -> impl Iterator<Item = &'static OwnClass> {
        self.description
            .own_faults
            .iter()
            .map(|fault| fault.class)
            .filter(|class| class.deletes_data())
    }

    /// Returns the name of a class that deletes the data folder of nodes that never use it, if the file has one.
    pub(crate) fn class_deleting_nothing(&self) -> Option<&'static str> {
        let uses_data = |kind: Option<&str>| match kind {
            Some(kind) if self.description.kinds.len() > 1 => self.kind_uses(kind, "data"),
            _ => self.uses("data"),
        };
        self.deleting_classes()
            .find(|class| !uses_data(class.class().only_kind))
            .map(|fault| fault.class().name)
    }

    /// Returns whether the nodes of a kind get a value in a command, a configuration file or their environment.
    pub fn kind_uses(&self, kind: &str, name: &str) -> bool {
        let kinds = &self.description.kinds;
        kinds.iter().filter(|candidate| candidate.name == kind).any(|kind| {
            let environment =
                kind.environment.values().chain(self.description.main().environment.values());
            let mut texts = kind.files.iter().map(|file| &file.text).chain(environment);
            texts.any(|text| template::names(text).contains(&name))
                || kind.node_commands().any(|command| command.uses(name))
        })
    }

    /// Returns how long the commands and the new preparation of one fault may take for one node.
    pub fn longest_fault_commands(&self) -> Duration {
        let longest_time = |fault: &OwnFault| {
            let prepare =
                if fault.class.deletes_data() { self.start_limit() } else { Duration::ZERO };
            fault.commands.iter().map(|_| fault.limit).sum::<Duration>() + prepare
        };
        self.description.own_faults.iter().map(longest_time).max().unwrap_or_default()
    }

    /// Returns how long a command of a fault may take. `None` if there is nothing to do. Even without a command, a heal
    /// ends what `inject` has left.
    pub fn limit_of(&self, call: &CommandCall) -> Option<Duration> {
        let is_needed = call.step == faults::CommandStep::Heal || self.find_command(call).is_some();
        if is_needed { self.find_fault(call).map(|fault| fault.limit) } else { None }
    }

    /// Returns a command of a fault, which runs beside its node. `peer` is the address of another node.
    pub fn fault_command(
        &self,
        spec: &NodeSpec,
        call: &CommandCall,
        peer: Option<IpAddr>,
    ) -> Option<RetriedCommand> {
        let peer = peer.map(|address| address.to_string()).unwrap_or_default();
        let values = self.node_values(spec).with([(PEER, &peer), (INJECTED, &call.injected)]);
        Some(RetriedCommand(self.beside(spec, self.find_command(call)?, &values)))
    }

    fn find_fault(&self, call: &CommandCall) -> Option<&OwnFault> {
        self.description.own_faults.iter().find(|fault| fault.class.class().name == call.class)
    }

    fn find_command(&self, call: &CommandCall) -> Option<&Command> {
        let mut commands = self.find_fault(call)?.commands.iter();
        commands.find(|(step, _)| *step == call.step).map(|(_, command)| command)
    }
}
