//! `harness postgres`: one node, which runs PostgreSQL's server as its child and ends when the server does.
//!
//! At the first start, n1 creates the database and the other nodes copy it. Nodes reach each other only through the
//! proxies. The deployment limits the time until a node is ready.

mod failover;
mod folder;

use super::connection::{Connection, Login, USER, within};
use super::probe::StatusProbe;
use super::sandbox::{PASSWORD_VARIABLE, Sandbox};
use super::{FIRST_PRIMARY, schemas, statements};
use failover::RoleChange;
use faults::disk::Confined;
use folder::DataFolder;
use history::NodeId;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use records::values::exit::{Exit, Failure};
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::time::Duration;
use systems::Probe;
use tokio::io::AsyncWriteExt;
use tokio::process::Child;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

/// The pause between two status requests to a server.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A server that does not answer within this time counts as unreachable.
const STATUS_LIMIT: Duration = Duration::from_millis(400);
/// How many consecutive polls must find no primary before a replica takes over.
const POLLS_BEFORE_PROMOTION: u32 = 3;
/// The timeout for a promotion, for the database copy that follows it, and for a shutdown.
const STEP_LIMIT: Duration = Duration::from_secs(30);

/// Drops the template databases. They hold two thirds of all files, and a server syncs every file after a crash.
const DROP_TEMPLATES: &str = "update pg_database set datistemplate = false\n\
    drop database template0\n\
    drop database template1\n";

/// The settings of every server. None of them weakens isolation or durability.
const SETTINGS: [&str; 9] = [
    "--unix_socket_directories=",
    "--shared_buffers=16MB",
    // A crash of any process must end the node, so that the run notices it.
    "--restart_after_crash=off",
    // Conflicts are frequent. They are resolved quickly, and not logged.
    "--deadlock_timeout=20ms",
    "--log_min_messages=log",
    // A client that is cut off must not block the others for long.
    "--idle_in_transaction_session_timeout=1s",
    "--lock_timeout=1500ms",
    // A replica must be able to catch up soon after a fault.
    "--wal_retrieve_retry_interval=200ms",
    "--wal_receiver_timeout=20s",
];

/// The arguments of `harness postgres`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// This node
    #[arg(long)]
    id: NodeId,
    /// The address of each other node, in the order of the nodes
    #[arg(long)]
    peer: Vec<SocketAddr>,
    /// The program `postgres`
    #[arg(long)]
    bin: PathBuf,
    /// The node's data folder
    #[arg(long)]
    data: PathBuf,
    /// Replace a primary that cannot be reached
    #[arg(long)]
    failover: bool,
    /// An open descriptor that gets the server's address once it serves
    #[arg(long)]
    ready_fd: i32,
    /// More arguments for the server
    #[arg(last = true)]
    arguments: Vec<String>,
}

/// Runs the node until SIGTERM.
///
/// # Errors
/// Says why the server could not start, or how it ended.
pub fn execute(args: &Args) -> Result<Exit, Failure> {
    let serve = async {
        let mut terminate = signal(SignalKind::terminate())?;
        let node = PostgresNode::new(args)?;
        let mut server = None;
        tokio::select! {
            biased;
            _ = terminate.recv() => {}
            ended = node.run(&mut server) => ended?,
        }
        stop(&mut server).await
    };
    // Programs are killed when the thread that started them ends, so everything runs on the main thread.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let served = runtime.and_then(|runtime| runtime.block_on(serve));
    served
        .map(|()| Exit::Valid)
        .map_err(|error| Failure::environment(format!("PostgreSQL: {error}")))
}

struct PostgresNode<'a> {
    args: &'a Args,
    sandbox: Sandbox,
    folder: DataFolder,
    password: String,
    /// The address of each server, including this node's own.
    addresses: BTreeMap<NodeId, SocketAddr>,
}

impl<'a> PostgresNode<'a> {
    fn new(args: &'a Args) -> io::Result<Self> {
        let password = std::env::var(PASSWORD_VARIABLE).map_err(io::Error::other)?;
        let sandbox = Sandbox::new()?;
        // `--peer` lists the addresses of the other nodes in the order of their IDs.
        let peers =
            (1..).map(NodeId).filter(|node| *node != args.id).zip(args.peer.iter().copied());
        let addresses = peers.chain([(args.id, free_address()?)]).collect();
        Ok(Self {
            args,
            sandbox,
            folder: DataFolder::lock(&args.data, sandbox)?,
            password,
            addresses,
        })
    }

    /// Runs the server, and restarts it on a new copy whenever it must follow another primary. The process is kept in
    /// `server`, so that the caller can stop it after cancelling this future.
    async fn run(&self, server: &mut Option<Child>) -> io::Result<()> {
        match self.folder.current()? {
            Some(_) => {}
            None if self.args.id == FIRST_PRIMARY => self.create_database().await?,
            None => {
                self.await_server(FIRST_PRIMARY).await;
                self.copy_database(FIRST_PRIMARY).await?;
            }
        }

        let address = self.addresses[&self.args.id];
        let mut ready_pipe = Some(format!("/proc/self/fd/{}", self.args.ready_fd));
        loop {
            // `source` is the node from which the database was copied, or this node if it created the database.
            let (path, source) = self.folder.database()?;
            let mut args = words(&format!(
                "-D {path} -h {} -p {} {}",
                address.ip(),
                address.port(),
                SETTINGS.join(" ")
            ));
            args.extend(self.args.arguments.iter().cloned());
            let process = server.insert(self.sandbox.spawn(&self.args.bin, &args)?);

            let serve = async {
                self.await_server(self.args.id).await;
                if let Some(pipe) = ready_pipe.take() {
                    #[expect(clippy::disallowed_methods, reason = "a pipe has no content to lose")]
                    std::fs::write(pipe, format!("{address}\n"))?;
                }
                io::Result::Ok(self.await_new_primary(source).await)
            };
            let new_primary = tokio::select! {
                ended = succeeds("the server", process) => return ended,
                new_primary = serve => new_primary?,
            };

            stop(server).await?;
            // A fault may break the copy. The old database then starts again, and the next poll repeats the attempt.
            let _ = timeout(STEP_LIMIT, self.copy_database(new_primary)).await;
        }
    }

    /// Creates the database in a staging folder, adds the tables in single-user mode, syncs it, and moves it into place.
    async fn create_database(&self) -> io::Result<()> {
        let path = self.folder.staging()?;
        let password = self.folder.password_file(&self.password)?;
        // Clients connect often, and MD5 costs much less than SCRAM. Small log files are quicker to create and copy.
        let args = format!(
            "-D {path} -U {USER} -A md5 --pwfile={password} --no-locale --no-sync --wal-segsize=1"
        );
        self.run_program("initdb", &args, "").await?;
        Confined::entry(password.as_ref()).remove()?;
        let args = format!("--single -D {path} --exit_on_error=on --log_checkpoints=off {USER}");
        let schema = schemas::schema_lines(&self.args.arguments, &statements::keyed_tables());
        let tables = statements::schema() + &schema.map_err(io::Error::other)?;
        let set_up = tables + &statements::ballast_table() + DROP_TEMPLATES;
        self.run_program("postgres", &args, &set_up).await?;
        self.run_program("initdb", &format!("-D {path} --sync-only"), "").await?;
        self.folder.install(self.args.id)
    }

    async fn copy_database(&self, primary: NodeId) -> io::Result<()> {
        let path = self.folder.staging()?;
        let address = self.addresses[&primary];
        let host = address.ip();
        let port = address.port();
        let args = format!(
            "-D {path} -h {host} -p {port} -U {USER} -w --checkpoint=fast --wal-method=fetch --write-recovery-conf"
        );
        self.run_program("pg_basebackup", &args, "").await?;
        self.folder.install(primary)
    }

    async fn run_program(&self, name: &str, args: &str, input: &str) -> io::Result<()> {
        let mut child = self.sandbox.spawn(&self.args.bin.with_file_name(name), &words(args))?;
        if let Some(mut pipe) = child.stdin.take() {
            pipe.write_all(input.as_bytes()).await?;
        }
        succeeds(name, &mut child).await
    }

    fn probe(&self, node: NodeId) -> StatusProbe {
        StatusProbe::new(self.addresses[&node], Login::superuser(&self.password))
    }

    async fn await_server(&self, node: NodeId) {
        while self.probe(node).status(STEP_LIMIT).await.is_err() {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Polls all servers until this node must follow another primary than `source`, from which its data was copied.
    /// Promotes this node's server when that is due. Without failover, never returns.
    async fn await_new_primary(&self, source: NodeId) -> NodeId {
        if !self.args.failover {
            return std::future::pending().await;
        }

        let mut probes: Vec<_> =
            self.addresses.keys().map(|node| (*node, self.probe(*node))).collect();
        let mut polls_without_primary = 0;
        loop {
            sleep(POLL_INTERVAL).await;
            let mut seen = BTreeMap::new();
            for (node, probe) in &mut probes {
                if let Ok(status) = probe.status(STATUS_LIMIT).await {
                    seen.insert(*node, status);
                }
            }

            match failover::decide(self.args.id, source, &seen, probes.len()) {
                Some(RoleChange::Follow(primary)) => return primary,
                Some(RoleChange::Promote) => polls_without_primary += 1,
                None => polls_without_primary = 0,
            }

            if polls_without_primary >= POLLS_BEFORE_PROMOTION {
                let login = Login::superuser(&self.password);
                let open = Connection::open(self.addresses[&self.args.id], &login);
                // If the promotion fails, the next poll retries it.
                let _ =
                    within(STEP_LIMIT, async { open.await?.query("select pg_promote()").await })
                        .await;
            }
        }
    }
}

/// Chooses an address for the server, which cannot listen on port 0. The loopback address contains the ID of this
/// process, so no other node can take the port before the server does.
fn free_address() -> io::Result<SocketAddr> {
    let host = Ipv4Addr::from_bits(Ipv4Addr::new(127, 64, 0, 0).to_bits() + std::process::id());
    TcpListener::bind((host, 0))?.local_addr()
}

/// Splits a line into arguments. The line must not contain user input.
fn words(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

async fn succeeds(name: &str, child: &mut Child) -> io::Result<()> {
    match child.wait().await? {
        status if status.success() => Ok(()),
        status => Err(io::Error::other(format!(
            "{name} ended ({status}); the lines before this one in the node's log say why"
        ))),
    }
}

/// Shuts the server down without waiting for clients or replicas.
async fn stop(server: &mut Option<Child>) -> io::Result<()> {
    let Some(server) = server else { return Ok(()) };
    if let Some(pid) = server.id() {
        kill(Pid::from_raw(pid.cast_signed()), Signal::SIGQUIT)?;
    }
    timeout(STEP_LIMIT, server.wait()).await?.map(drop)
}
