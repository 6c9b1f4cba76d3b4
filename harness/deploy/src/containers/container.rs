//! A container of a run, and how programs are run in it.

use crate::launcher::Location;
use faults::disk::Confined;
use history::NodeId;
use records::ASSERTIONS_VARIABLE;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use systems::{NodeCommand, RetriedCommand};

/// How long a command of the harness may take in a container.
const SHELL_LIMIT: Duration = Duration::from_secs(20);

/// A container of the run, which may or may not be a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Container {
    /// The service and the number of the replica, such as `db-1`.
    pub(super) name: String,
    pub service: String,
    pub(super) node: Option<NodeId>,
    /// Whether its name or its command says that it is a workload.
    pub(super) is_driver: bool,
    /// The folder of the run that the container sees as `/run/harness`.
    pub(super) folder: PathBuf,
    /// The file to which the container's output is appended.
    pub(super) log: PathBuf,
    /// The engine's ID.
    pub(super) id: String,
}

impl Container {
    /// Where a container sees its [`folder`](Self::folder).
    pub(super) const FOLDER: &str = "/run/harness";

    /// Returns the command that runs `words` in this container, with further variables. The values are not arguments,
    /// so other users cannot see them. Killing the command does not end the program in the container.
    fn command(&self, words: &[String], env: Vec<(String, String)>) -> RetriedCommand {
        let variables = env.iter().map(|(name, _)| format!("--env={name}"));
        let options = ["exec".to_owned()].into_iter().chain(variables).chain([self.id.clone()]);
        let args = options.chain(words.to_vec()).collect();
        RetriedCommand::on(None, NodeCommand { program: "docker".into(), args, env })
    }

    /// Runs a shell line in this container, and returns its output if it succeeds.
    pub(super) fn shell(&self, line: &str) -> Option<String> {
        let command = self.command(&["sh", "-c", line].map(str::to_owned), Vec::new());
        let deadline = Instant::now() + SHELL_LIMIT;
        let output = command.attempt(&|| Instant::now() >= deadline);
        output.is_success().then(|| output.text())
    }
}

/// The engine cannot end what it has executed in a container, so a shell first leaves the process ID in its folder.
impl Location for Container {
    fn node(&self) -> Option<NodeId> {
        self.node
    }

    /// Returns the command that runs a program in the container, and the file of its assertions.
    /// `execution` numbers this run of the program. The container sees `self.folder` as `FOLDER`.
    fn prepare(
        &self,
        command: NodeCommand,
        execution: u64,
    ) -> io::Result<(RetriedCommand, Vec<PathBuf>)> {
        let NodeCommand { program, args, mut env } = command;
        let folder = Self::FOLDER;
        let file = format!("{execution}.jsonl");
        env.push((ASSERTIONS_VARIABLE.to_owned(), format!("{folder}/{file}")));
        // The shell writes down its process ID for `finish`, and then becomes the program.
        let line = format!(r#"echo $$ >{folder}/{execution}.pid && exec "$@""#);
        let words = ["sh", "-c", &line, "sh", &program.to_string_lossy()].map(str::to_owned);
        let words: Vec<String> = words.into_iter().chain(args).collect();
        Ok((self.command(&words, env), vec![self.folder.join(file)]))
    }

    /// Kills a cancelled program, with its process group if it leads a group. Returns whether the
    /// program had started, which the file with its process ID shows.
    fn finish(&self, execution: u64, is_cancelled: bool) -> bool {
        let folder = Self::FOLDER;
        let file = format!("{execution}.pid");
        if is_cancelled {
            let kill = "{ kill -KILL -$id || kill -KILL $id; }";
            // This fails if the container is down, and then the program has ended with it.
            let _ = self.shell(&format!("read id <{folder}/{file} && {kill}"));
        }
        let file = Confined::entry(&self.folder).join(file);
        file.path().exists() && file.remove().is_ok()
    }
}
