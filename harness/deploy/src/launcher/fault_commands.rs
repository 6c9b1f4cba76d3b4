//! Runs the commands of a system's own faults, and keeps what `inject` leaves in the background until the heal.

use faults::{CommandCall, CommandStep};
use history::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use systems::{Background, RetriedCommand};

/// The background processes of the current faults, by node and class.
#[derive(Default)]
pub struct FaultCommands(Mutex<BTreeMap<(NodeId, String), Background>>);

impl FaultCommands {
    /// Makes one attempt at a step of a fault. Returns the last line that the command printed, or `None` if `is_over`
    /// cancelled it. A step without a command succeeds with an empty line.
    pub(super) fn run(
        &self,
        node: NodeId,
        call: &CommandCall,
        command: Option<RetriedCommand>,
        is_over: &dyn Fn() -> bool,
    ) -> Result<Option<String>, String> {
        let key = || (node, call.class.clone());
        let mut last_line = String::new();
        if let Some(command) = command {
            let output = if call.step == CommandStep::Inject {
                let begun = command.attempt_lasting(is_over);
                let begun = begun.map_err(|error| format!("cannot be started: {error}"))?;
                let Some((output, background)) = begun else { return Ok(None) };
                self.0.lock().insert(key(), background);
                output
            } else {
                command.attempt(is_over)
            };

            if output.is_cancelled() {
                return Ok(None);
            }
            if !output.is_success() {
                return Err(output.failure());
            }
            last_line = output.last_line();
        }

        if call.step == CommandStep::Heal {
            // Dropping the entry ends what `inject` has left in the background.
            self.0.lock().remove(&key());
        }

        Ok(Some(last_line))
    }

    /// Kills the background processes beside a node, or beside all nodes.
    pub(crate) fn end(&self, node: Option<NodeId>) {
        self.0.lock().retain(|(beside, _), _| node.is_some_and(|node| node != *beside));
    }
}
