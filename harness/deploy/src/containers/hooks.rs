//! Does what Compose does around the start and the end of a container: copies files in, and runs the hooks.
//!
//! Contents and variables reach `docker` through its standard input, so they are neither in a file nor in an argument.

use super::docker::Docker;
use records::values::secrets::{MaskedWriter, Secrets};
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};
use systems::call;
use systems::compose::{Hook, InlineFile, Provisions};

/// The longest variable that a file of variables can hold, in bytes.
const MAX_LINE_BYTES: usize = 60_000;

/// The hooks of one container.
#[derive(Debug, Default)]
pub(super) struct Hooks {
    pub(super) docker: Docker,
    /// The engine's ID of the container.
    pub(super) id: String,
    pub(super) provisions: Provisions,
    /// The image of a `pre_start` hook that names none.
    pub(super) image: String,
    /// The options of `docker create` that give a `pre_start` hook the labels of the run and its first network.
    pub(super) options: Vec<String>,
    /// For each further network, the arguments of `docker network connect`.
    pub(super) networks: Vec<Vec<String>>,
    /// The file to which the output of the hooks is appended.
    pub(super) log: PathBuf,
    /// How long the hooks of one start may take.
    pub(super) limit: Duration,
}

/// Hooks that run on a thread of their own, because they may wait for other containers. They end with their container.
#[derive(Clone, Debug, Default)]
pub(super) struct Task(Arc<OnceLock<Result<(), String>>>);

impl Task {
    pub(super) fn spawn(work: impl FnOnce() -> Result<(), String> + Send + 'static) -> Self {
        let task = Self::default();
        let result = Arc::clone(&task.0);
        let thread = std::thread::Builder::new().name("hooks".to_owned());
        if let Err(error) = thread.spawn(move || result.set(work())) {
            let _ = task.0.set(Err(format!("has no thread for its hooks: {error}")));
        }
        task
    }

    /// Returns `None` while the hooks run. The error continues a sentence about the container.
    pub(super) fn result(&self) -> Option<&Result<(), String>> {
        self.0.get()
    }
}

impl Hooks {
    /// Copies the files into the container. That happens once, because a server may rewrite its configuration.
    pub(super) fn copy_files(&self) -> Result<(), String> {
        if self.provisions.files.is_empty() {
            return Ok(());
        }
        let archive = archive(&self.provisions.files).map_err(|error| error.to_string())?;
        self.docker.feed(&["cp", "-", &format!("{}:/", self.id)], archive, &[]).map(drop)
    }

    /// Runs each hook in a container of its own, which has the volumes and the addresses of this one.
    pub(super) fn pre_start(&self) -> Result<(), String> {
        self.each("pre_start", &self.provisions.pre_start, self.limit, |hook, limit| {
            let variables = Variables::of(hook);
            let volumes = format!("--volumes-from={}", self.id);
            let options = options(hook);
            let image = hook.image.as_ref().unwrap_or(&self.image);
            let words =
                self.options.iter().chain(&options).chain([&volumes, image]).chain(&hook.words);
            let words = Vec::from_iter(["create"].into_iter().chain(words.map(String::as_str)));
            let id = self.docker.feed(&words, variables.lines, &variables.others)?;
            let id = id.trim();
            // `create` has joined only the first network.
            for arguments in &self.networks {
                let arguments = Vec::from_iter(arguments.iter().map(String::as_str));
                self.docker.call(&[&["network", "connect"], &arguments[..], &[id]].concat())?;
            }
            let mut start = Command::new(&self.docker.program);
            start.args(["start", "--attach", id]);
            self.run(start, Vec::new(), limit)?;
            self.docker.call(&["rm", "--volumes", id]).map(drop)
        })
    }

    pub(super) fn post_start(&self) -> Result<(), String> {
        let hooks = &self.provisions.post_start;
        self.each("post_start", hooks, self.limit, |hook, limit| self.execute(hook, limit))
    }

    pub(super) fn pre_stop(&self, limit: Duration) -> Result<(), String> {
        self.each("pre_stop", &self.provisions.pre_stop, limit, |hook, limit| {
            self.execute(hook, limit)
        })
    }

    /// Runs hooks in order, until one fails or all together have taken `limit`.
    fn each(
        &self,
        key: &str,
        hooks: &[Hook],
        limit: Duration,
        run: impl Fn(&Hook, Duration) -> Result<(), String>,
    ) -> Result<(), String> {
        let deadline = Instant::now() + limit;
        hooks.iter().zip(1..).try_for_each(|(hook, number)| {
            run(hook, deadline.saturating_duration_since(Instant::now()))
                .map_err(|why| format!("failed in hook {number} of `{key}` ({why})"))
        })
    }

    /// Runs a hook in the container.
    fn execute(&self, hook: &Hook, limit: Duration) -> Result<(), String> {
        let variables = Variables::of(hook);
        let mut command = Command::new(&self.docker.program);
        command.arg("exec").args(options(hook)).arg(&self.id).args(&hook.words);
        command.envs(variables.others);
        self.run(command, variables.lines, limit)
    }

    /// Runs `docker` with its output in the log.
    fn run(&self, mut command: Command, input: Vec<u8>, limit: Duration) -> Result<(), String> {
        let output = std::thread::scope(|scope| {
            let log = File::options().create(true).append(true).open(&self.log)?;
            let mut log = MaskedWriter::new(log, Secrets::known());
            let (mut reader, writer) = io::pipe()?;
            command.stdout(writer.try_clone()?).stderr(writer).process_group(0);

            std::thread::Builder::new().name("output".to_owned()).spawn_scoped(
                scope,
                move || {
                    let mut buffer = [0; 8192];
                    while let Ok(count @ 1..) = reader.read(&mut buffer) {
                        // A full disk must not block the hook.
                        let _ = log.append(&buffer[..count]);
                    }
                },
            )?;

            let output = call::run_with_input(&mut command, Some(input), limit);
            // The command holds the pipe open, and the scope waits for the pipe's end.
            drop(command);
            output
        });

        match output.map_err(|error| error.to_string())?.status.code() {
            Some(0) => Ok(()),
            Some(code) => Err(format!("exit code {code}")),
            None => Err("`docker` was killed".to_owned()),
        }
    }
}

/// The variables of a hook. Most are lines for `--env-file`, because one such as `DOCKER_HOST` would change what `docker`
/// does. Those that fit into no line are variables of `docker`, and have only their name in a line.
struct Variables {
    lines: Vec<u8>,
    others: Vec<(String, String)>,
}

impl Variables {
    /// Formats the variables as `lines` for `--env-file`. A value that fits into no line goes to
    /// `others`, the environment of `docker`, from which a line with only the name takes it.
    fn of(hook: &Hook) -> Self {
        let mut lines = String::new();
        let mut others = Vec::new();
        for (name, value) in &hook.environment {
            if value.contains(['\n', '\r']) || value.len() > MAX_LINE_BYTES {
                lines += &format!("{name}\n");
                others.push((name.clone(), value.clone()));
            } else {
                lines += &format!("{name}={value}\n");
            }
        }
        Self { lines: lines.into_bytes(), others }
    }
}

/// Returns the options that `docker exec` and `docker create` share.
fn options(hook: &Hook) -> Vec<String> {
    let options = [
        Some("--env-file=/dev/stdin".to_owned()),
        hook.user.as_ref().map(|user| format!("--user={user}")),
        hook.folder.as_ref().map(|folder| format!("--workdir={folder}")),
        hook.is_privileged.then(|| "--privileged".to_owned()),
    ];
    options.into_iter().flatten().collect()
}

/// Packs the files for `docker cp`, which creates the missing folders.
fn archive(files: &[InlineFile]) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    for InlineFile { target, content, mode, owner: [user, group] } in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(*mode);
        header.set_uid((*user).into());
        header.set_gid((*group).into());
        header.set_mtime(SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_secs()));
        archive.append_data(&mut header, target.trim_start_matches('/'), &content[..])?;
    }
    archive.into_inner()
}
