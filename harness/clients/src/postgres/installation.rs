//! Finds PostgreSQL's programs, and checks that they can be used before anything starts.

use super::sandbox::Sandbox;
use records::values::exit::Failure;
use records::values::seed::Seed;
use std::path::{Path, PathBuf};
use std::time::Duration;
use systems::{NodeCommand, process};

/// The oldest major version that supports all the settings that the nodes use.
const OLDEST_VERSION: u32 = 12;
/// Debian keeps the programs of each major version below this folder, and not on the PATH.
const DEBIAN_FOLDER: &str = "/usr/lib/postgresql";
const VERSION_LIMIT: Duration = Duration::from_secs(10);

/// The PostgreSQL that the nodes run.
pub(super) struct Installation {
    /// The program `postgres`. The other programs are beside it.
    pub(super) server: PathBuf,
    pub(super) version: String,
    /// A random password for the servers, because every user of this machine can reach their ports.
    pub(super) password: String,
}

impl Installation {
    /// Finds and checks the `postgres` binary, and draws a random password. Uses `bin` if given, or else the PATH, and
    /// then Debian's newest version.
    pub(super) fn find(bin: Option<&Path>) -> Result<Self, Failure> {
        let name = bin.unwrap_or(Path::new("postgres"));
        let server =
            if bin.is_some() { locate(name) } else { locate(name).or_else(newest_of_debian) };
        let missing =
            |path: &Path| unusable(format!("PostgreSQL's program `{}` is missing", path.display()));
        let server = server.ok_or_else(|| missing(name))?;
        let version = read_version(&server)?;
        let tools = ["initdb", "pg_basebackup"].map(|tool| server.with_file_name(tool));
        if let Some(tool) = tools.iter().find(|tool| !tool.is_file()) {
            return Err(missing(tool));
        }
        Sandbox::new().and_then(|sandbox| sandbox.check(&server)).map_err(|error| {
            let server = server.display();
            Failure::usage(format!(
                "PostgreSQL refuses to run as root, and `{server}` cannot be run as the user `nobody`: {error}"
            ))
            .hint("run the harness as an ordinary user, or install PostgreSQL where every user can run it")
        })?;
        Ok(Self { server, version, password: draw_password()? })
    }

    /// Returns the setting that keeps 256 log files, so that a replica can catch up after a fault.
    pub(super) fn log_retention(&self) -> &'static str {
        if major(&self.version) < Some(13) {
            "--wal_keep_segments=256"
        } else {
            "--wal_keep_size=256MB"
        }
    }
}

/// Returns three random seeds in hex digits.
fn draw_password() -> Result<String, Failure> {
    let parts = (0..3).map(|_| Seed::draw().map(|seed| format!("{:x}", seed.0)));
    let password = parts.collect::<Result<String, _>>();
    password.map_err(|error| Failure::environment(format!("no password can be drawn: {error}")))
}

fn unusable(message: String) -> Failure {
    Failure::usage(message)
        .hint("on Debian and Ubuntu: `apt-get install postgresql`")
        .hint("or name the program `postgres` of another installation with `--bin PATH`")
}

/// Returns the real path of a program. A name without a folder is looked up on the PATH.
fn locate(program: &Path) -> Option<PathBuf> {
    if program.components().count() > 1 {
        return program.canonicalize().ok();
    }
    which::which(program).ok()?.canonicalize().ok()
}

fn newest_of_debian() -> Option<PathBuf> {
    let versions = std::fs::read_dir(DEBIAN_FOLDER).ok()?.flatten();
    let servers = versions.map(|folder| {
        (major(&folder.file_name().to_string_lossy()), folder.path().join("bin/postgres"))
    });
    servers.filter(|(_, server)| server.is_file()).max().map(|(_, server)| server)
}

/// Runs `server --version`, and extracts `15.18` from `postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)`. Refuses a
/// version before [`OLDEST_VERSION`].
fn read_version(server: &Path) -> Result<String, Failure> {
    let name = server.display();
    let wrong = |why: &str| {
        unusable(format!("`{name}` is not PostgreSQL's server: with `--version` it {why}"))
    };
    let command = NodeCommand {
        program: server.to_owned(),
        args: vec!["--version".to_owned()],
        env: Vec::new(),
    };
    let printed = process::run(&command.into(), VERSION_LIMIT).map_err(|why| wrong(&why))?;
    let version = printed
        .strip_prefix("postgres (PostgreSQL) ")
        .and_then(|rest| rest.split_whitespace().next());
    match version.ok_or_else(|| wrong("printed something else"))? {
        version if major(version) >= Some(OLDEST_VERSION) => Ok(version.to_owned()),
        version => Err(unusable(format!(
            "`{name}` is PostgreSQL {version}, which is too old: {OLDEST_VERSION} or later is needed"
        ))),
    }
}

fn major(version: &str) -> Option<u32> {
    version.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}
