//! `harness maelstrom`: runs an unmodified Maelstrom node as a node of a run. Only a deployment
//! starts this command.
//!
//! A Maelstrom node reads messages from standard input and writes them to standard output;
//! Maelstrom itself is the network. Here each node has its own bridge: a process that starts the
//! node's program and carries its messages over TCP, to other bridges and to the harness's clients.
//! Connections to other bridges pass through the proxies of the run, with a separate address for
//! each pair of nodes. Everything that the proxies do, such as one-way partitions and slow links,
//! therefore affects Maelstrom's messages.
//!
//! Node names start at n0 in messages, as in Maelstrom. They start at n1 everywhere else in the
//! harness, including the bridge's command line.
//!
//! | module | contents |
//! |---|---|
//! | `message` | parsing messages, checking answers, node and client names |
//! | `router` | routes each message |
//! | `topology` | tells a node its neighbours |
//! | `queue` | bounded queues of messages |
//! | `connections` | connections |
//! | `program` | the node's process |
//! | `log` | the bridge's lines in the node's log |
//!
//! The bridge ends on SIGTERM (exit code 0) or when the program ends (exit code 255 and an error
//! message). The end of the program is therefore visible as the end of the bridge. The bridge does
//! not judge the node, stores only its record of the messages between nodes, and does not restart the
//! program.

mod connections;
mod log;
mod message;
mod program;
mod queue;
mod router;
mod topology;

pub(super) use log::marks;
pub(super) use topology::REQUEST as TOPOLOGY_REQUEST;

use history::NodeId;
use log::Log;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use program::{Process, Program};
use recording::ring;
use records::values::exit::{Exit, Failure};
use router::Router;
use std::fs::File;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{BorrowedFd, FromRawFd, OwnedFd};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use systems::NodeAddresses;
use tokio::net::TcpListener;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// How long to wait for the node's answer to `init`. The deployment waits slightly longer for the
/// bridge, so the bridge can still report the reason.
const INIT_LIMIT: Duration = Duration::from_secs(9);
/// How long the bridge waits for SIGTERM after its program has ended. The signal is sent to the
/// program and to the bridge, and the program may end before the bridge receives it.
const SIGNAL_GRACE: Duration = Duration::from_millis(200);

/// The flags of the hidden `harness maelstrom`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// This node
    #[arg(long, value_name = "NODE")]
    pub id: NodeId,
    /// How many nodes there are
    #[arg(long, value_name = "N")]
    pub nodes: u16,
    /// Another node and the address at which to dial it; once for each other node
    #[arg(long = "peer", value_name = "NODE=ADDRESS", value_parser = parse_peer)]
    pub peers: Vec<(NodeId, SocketAddr)>,
    /// The address of Maelstrom's services; without it, requests to them get no answer
    #[arg(long, value_name = "ADDRESS")]
    pub services: Option<SocketAddr>,
    /// A secret that marks the bridge's own lines in the log, so that the node cannot forge them
    #[arg(long, value_name = "TEXT")]
    pub token: String,
    /// The folder in which the program runs; made if missing
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// An open descriptor that gets one JSON line with both addresses once the node serves
    #[arg(long, value_name = "FD")]
    pub ready_fd: Option<i32>,
    /// The node's program
    #[arg(long, value_name = "PATH")]
    pub bin: PathBuf,
    /// The arguments of the node's program
    #[arg(last = true, value_name = "ARGS")]
    pub arguments: Vec<String>,
}

fn parse_peer(text: &str) -> Result<(NodeId, SocketAddr), String> {
    let wrong = || format!("`{text}` is not like `n2=127.0.0.1:7002`");
    let (node, address) = text.split_once('=').ok_or_else(wrong)?;
    Ok((node.parse().map_err(|_| wrong())?, address.parse().map_err(|_| wrong())?))
}

/// Runs a node until it ends.
///
/// # Errors
/// Says why the node could not start or continue.
pub fn execute(args: &Args) -> Result<Exit, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| bridge_failure("start", &error))?;
    // The program is killed when the thread that started it ends, so it is started on the main
    // thread.
    runtime.block_on(run(args))
}

fn bridge_failure(what: &str, error: &std::io::Error) -> Failure {
    Failure::environment(format!("the bridge cannot {what}: {error}"))
}

/// Starts the program and carries its messages, until SIGTERM arrives or the program ends.
async fn run(args: &Args) -> Result<Exit, Failure> {
    let ready_pipe = args.ready_fd.map(take_descriptor).transpose()?;
    let mut terminate =
        signal(SignalKind::terminate()).map_err(|e| bridge_failure("handle signals", &e))?;

    std::fs::create_dir_all(&args.data)
        .map_err(|e| bridge_failure("make the node's folder", &e))?;
    let peers = listen().await?;
    let clients = listen().await?;
    let address =
        |listener: &TcpListener| listener.local_addr().map_err(|e| bridge_failure("listen", &e));
    let addresses = NodeAddresses { peer: address(&peers)?, client: address(&clients)? };

    records::values::secrets::arguments::find(&args.arguments).make_known();
    ring::open();
    let router = Router::new(args.id.0, args.nodes, Log::to_stderr(&args.token));
    let Program { mut process, input, output } =
        Program::start(&args.bin, &args.arguments, &args.data)?;

    // `init` must be the first message to the node, so it is queued before any connection is
    // accepted.
    router.send_init();
    let mut tasks = JoinSet::new();
    tasks.spawn(program::write(Arc::clone(&router), input));
    tasks.spawn(connections::receive_from_peers(peers, Arc::clone(&router)));
    tasks.spawn(connections::serve_clients(clients, Arc::clone(&router)));
    for (peer, address) in &args.peers {
        let queue = router.to_peer(peer.0).ok_or_else(|| {
            Failure::usage(format!(
                "`--peer {peer}`: the other nodes are among n1 to n{}",
                args.nodes
            ))
        })?;
        tasks.spawn(connections::send_to_peer(queue, *address));
    }
    if let Some(services) = args.services {
        tasks.spawn(connections::connect_services(Arc::clone(&router), services));
    }

    router.log().begun();
    let mut reading = tokio::spawn(program::read(Arc::clone(&router), output));
    let serving = async {
        await_init(&router).await?;
        router.mark_initialized();
        if let Some(pipe) = ready_pipe {
            announce(pipe, addresses)?;
        }
        // Never complete, so that the `select!` below keeps waiting on its other branches.
        std::future::pending::<Result<(), Failure>>().await
    };

    let ended = tokio::select! {
        _ = terminate.recv() => None,
        own_exit = process.ended() => Some(own_exit),
        Err(failure) = serving => return Err(failure),
    };
    let own_exit = await_end(ended, process, &mut terminate).await;

    // A child process of the program may keep the pipe open. Then it is unknown whether all output
    // was read.
    if let Ok(Ok(unfinished_line)) = timeout(SIGNAL_GRACE, &mut reading).await {
        // An unfinished last line is logged only if the program ended by itself, because SIGTERM
        // may interrupt the program in the middle of a line.
        if own_exit.is_some()
            && let Some(line) = &unfinished_line
        {
            router.log_unfinished_line(line);
        }
        router.log().ended();
    }

    match own_exit {
        Some(own_exit) => {
            Err(Failure::environment(format!("the node's program ended by itself ({own_exit})")))
        }
        None => Ok(Exit::Valid),
    }
}

/// Returns how the program ended if it ended by itself, and `None` if SIGTERM ended it.
///
/// `ended` describes the program's exit. It is `None` if SIGTERM came first, and the program is then ended here.
async fn await_end(
    ended: Option<String>,
    process: Process,
    terminate: &mut Signal,
) -> Option<String> {
    let Some(how) = ended else {
        process.end().await;
        return None;
    };
    // A SIGTERM that arrives now means that the program was ended by SIGTERM too, because the
    // signal is sent to both.
    timeout(SIGNAL_GRACE, terminate.recv()).await.is_err().then_some(how)
}

async fn listen() -> Result<TcpListener, Failure> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
        .await
        .map_err(|error| bridge_failure("listen", &error))
}

/// Waits for the node's answer to `init`.
async fn await_init(router: &Router) -> Result<(), Failure> {
    let answers = router.to_initiator();
    let answer = async {
        loop {
            if let Some(answer) = router::parse_init_answer(&answers.take().await) {
                return answer;
            }
        }
    };
    match timeout(INIT_LIMIT, answer).await {
        Ok(answer) => {
            answer.map_err(|why| Failure::environment(format!("the node did not start: {why}")))
        }
        Err(_) => Err(Failure::environment(format!(
            "the node did not start: no answer to `init` within {} s",
            INIT_LIMIT.as_secs()
        ))
        .hint("it reads messages from its standard input and must flush each line that it writes")),
    }
}

/// Takes ownership of the descriptor, and sets close-on-exec so that the program does not inherit
/// it.
fn take_descriptor(fd: i32) -> Result<File, Failure> {
    let unopened = || Failure::usage(format!("descriptor {fd} in `--ready-fd` is not open"));
    if std::fs::symlink_metadata(format!("/proc/self/fd/{fd}")).is_err() {
        return Err(unopened());
    }
    // SAFETY: the descriptor is open, as just checked, and nothing in this process closes it
    // meanwhile.
    let borrowed = unsafe { BorrowedFd::borrow_raw(fd) };
    fcntl(borrowed, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC)).map_err(|_| unopened())?;
    // SAFETY: the parent process opened the descriptor for the ready line and passed its number.
    // Nothing else in this process uses it.
    Ok(File::from(unsafe { OwnedFd::from_raw_fd(fd) }))
}

fn announce(mut pipe: File, addresses: NodeAddresses) -> Result<(), Failure> {
    let line = serde_json::to_string(&addresses)
        .map_err(|error| bridge_failure("be ready", &error.into()))?;
    pipe.write_all(format!("{line}\n").as_bytes())
        .map_err(|error| bridge_failure("be ready", &error))
}
