//! The accounts under which nodes run.

use super::super::command::Command;
use super::super::file::kinds::KindKeys;
use super::super::values::Values;
use super::Lifecycle;
use crate::{Account, NodeCommand};
use history::NodeId;
use records::values::exit::Failure;

impl Lifecycle {
    /// Returns the users that nodes run as, other than that of the harness.
    pub fn accounts(&self) -> impl Iterator<Item = &Account> {
        self.accounts.values()
    }

    /// Checks that the nodes can run as the user that the file names. Returns a warning if they run as another.
    ///
    /// # Errors
    /// There is no such user, or it cannot reach the files that the nodes use.
    pub(crate) fn check_user(&self) -> Result<Option<String>, Failure> {
        let mut kinds = self.description.kinds.iter();
        kinds.try_fold(None, |warning, kind| Ok(warning.or(self.check_user_of(kind)?)))
    }

    /// Checks that the nodes of `kind` can run as its `user`. Returns a warning if they will run as the current user
    /// instead, because the harness is not root.
    fn check_user_of(&self, kind: &KindKeys) -> Result<Option<String>, Failure> {
        let Some(user) = &kind.user else { return Ok(None) };
        let system = &self.description.name;
        let here = &self.description.here;
        let found = Account::find(user);
        // The harness already runs as that user, so there is nothing to switch.
        if found.as_ref().is_some_and(|account| account.uid == nix::unistd::geteuid().as_raw()) {
            return Ok(None);
        }

        if !is_root() {
            return Ok(Some(format!(
                "the nodes run as you, because only root can run them as `{user}`"
            )));
        }

        let account = found.ok_or_else(|| {
            Failure::usage(format!(
                "system `{system}` runs as the user `{user}`, which does not exist"
            ))
            .hint("install the package that creates this user, or write `user = \"nobody\"`")
        })?;

        let mut commands = self.description.lifecycle.node_commands().chain(kind.node_commands());
        let uses_here = self.texts_use("here") || commands.any(|command| command.uses("here"));
        if uses_here && account.is_locked_out_of(here) {
            let here = here.display();
            return Err(Failure::usage(format!(
                "the nodes of system `{system}` use `{{here}}`, but the user `{user}` may not enter {here}"
            ))
            .hint(format!("move the file to a subfolder, or allow it: `chmod o+x {here}`")));
        }
        Ok(None)
    }

    /// Returns a command that runs as the node's user. That user's own home may not exist, and all nodes would share
    /// it.
    pub(super) fn as_node(
        &self,
        command: &Command,
        values: &Values,
        more: &[String],
    ) -> NodeCommand {
        let mut command = self.fill_with(command, values, more);
        if let Some(Account { name, .. }) = values.node().and_then(|node| self.account(node)) {
            let own = [
                ("HOME", values.fill("{folder}")),
                ("USER", name.clone()),
                ("LOGNAME", name.clone()),
            ];
            // They come first, so that the file's `environment` overrides them.
            command.env.splice(..0, own.map(|(name, value)| (name.to_owned(), value)));
        }
        command
    }

    pub(super) fn account(&self, node: NodeId) -> Option<&Account> {
        self.accounts.get(self.description.kind_of(node).user.as_ref()?)
    }
}

pub(super) fn is_root() -> bool {
    nix::unistd::geteuid().is_root()
}
