//! What the harness and an agent say to each other. Both are the same build, so the protocol has no version.
//!
//! ```text
//! frame = message_length:u32 bytes_length:u32 message:JSON bytes
//! ```

use crate::launcher::{ExitStatus, FileKind, LaunchStep, NodeSignal};
use crate::leak::Leak;
use faults::CpuShare;
use faults::clock::Skew;
use faults::disk::{DiskCommand, WatchCommand};
use history::NodeId;
use mechanisms::packets::{Layout, PartRequest};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use recording::stall::Stalls;
use records::values::secrets::Secret;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{self, BufWriter, Read, Write};
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;
use std::time::Duration;
use systems::{FixedAddresses, Isolation, Layers, NodeFile, NodeSettings, NodeSpec};

/// After how long a silence the harness gives a host up.
pub(super) const HOST_SILENCE_LIMIT: Duration = Duration::from_secs(8);
/// After how long a silence an agent gives the harness up. It is longer, so that nodes never end under a run that goes on.
pub(super) const HARNESS_SILENCE_LIMIT: Duration = Duration::from_secs(10);
/// Begins each line that the shell or the agent prints before the first frame.
pub(super) const MARK: &str = "@harness ";
/// How many bytes of a log or an archive travel in one frame.
pub(super) const CHUNK_BYTES: usize = 64 << 10;
const FRAME_LIMIT_BYTES: usize = 16 << 20;

#[derive(Serialize, Deserialize)]
pub(super) enum ToAgent {
    Call(u64, Request),
    /// The harness has stopped waiting for this call.
    Cancel(u64),
    /// The frame's bytes continue the archive for the next [`Request::Store`].
    Archive,
}

#[derive(Serialize, Deserialize)]
pub(super) enum FromAgent {
    Reply(u64, Result<Value, Refusal>),
    /// Comes every second, with how busy the host has been since the last one.
    Heartbeat(Stalls, Duration),
    Exited {
        node: NodeId,
        pid: i32,
        status: ExitStatus,
    },
    /// The frame's bytes continue a file of a node. They were there at `time`, on the host's steady clock.
    Output {
        node: NodeId,
        file: OutputFile,
        time: u64,
    },
    /// The frame's bytes continue the archive that [`NodeRequest::SendFiles`] has asked for.
    Archive,
}

/// A file that comes back while a node writes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum OutputFile {
    Log,
    Assertions,
}

/// Why a request has no result.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Refusal {
    Refused(String),
    /// What the request waits for has not happened in time.
    Late(String, Duration),
    /// The agent can no longer run its nodes.
    Broken(String),
}

/// The comment of a request names the type of its result, if it has one.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// The steady clock and the wall clock in nanoseconds: `(u64, i64)`.
    Time,
    /// Whether the cache has the copy with this name: `bool`.
    Has(String),
    /// Unpacks the archive that was just sent as the copy with this name.
    Store(String),
    /// Reads the system and checks the host: `Result<HostFacts, Unfit>`.
    Survey(SystemCopy),
    /// Opens the UDP port: `SocketAddr`.
    Listen,
    Deploy(Box<Orders>),
    /// `PartReply`.
    Network(PartRequest),
    Node(NodeId, Box<NodeRequest>),
    /// `Audited`.
    Audit,
    WriteBackDisks,
    ReleaseDisks,
    /// Ends all nodes, and leaves their files.
    Close,
}

/// A request about one node. Most stand for the method of a launcher with the same name, and have its result.
#[derive(Serialize, Deserialize)]
pub(super) enum NodeRequest {
    WriteFiles {
        spec: PortableSpec,
        in_data: bool,
    },
    WriteCertificates(PortableSpec, Vec<NodeFile>),
    Start(PortableSpec, LaunchStep),
    AwaitReady(i32, Duration),
    RunReadyCommand(PortableSpec),
    RunFaultCommand(PortableSpec, faults::CommandCall, Option<std::net::IpAddr>),
    IsListening(SocketAddr),
    Status(PortableSpec),
    ReplicaState(PortableSpec),
    PrepareStop(PortableSpec, i32, Duration),
    Signal(NodeSignal),
    State(i32),
    AwaitPaused(i32, bool, Duration),
    Throttle(CpuShare),
    Usage(i32),
    Disk(DiskCommand),
    WatchDisk(WatchCommand),
    Flip(u64),
    Truncate(u64),
    FlipBack,
    Wipe,
    SetClock(Skew),
    ReadClock,
    HasFixedTimers,
    /// Sends an archive of these files of the node.
    SendFiles(FileKind),
}

/// The part of a [`NodeSpec`] that is the same on every machine.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct PortableSpec {
    pub(super) incarnation: u32,
    pub(super) addresses: Option<FixedAddresses>,
    pub(super) peers: BTreeMap<NodeId, SocketAddr>,
    pub(super) settings: NodeSettings,
}

impl From<&NodeSpec> for PortableSpec {
    fn from(spec: &NodeSpec) -> Self {
        let NodeSpec { incarnation, addresses, peers, settings, .. } = spec.clone();
        Self { incarnation, addresses, peers, settings }
    }
}

/// The system, as an agent finds it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SystemCopy {
    pub(super) system: Place,
    pub(super) program: Option<Place>,
    pub(super) arguments: Vec<String>,
    pub(super) isolation: Option<Isolation>,
    pub(super) layers: Layers,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Place {
    /// The name of a built-in system, or of a program on the PATH.
    Named(PathBuf),
    /// A file in one of the cache's copies.
    Copied { copy: String, file: PathBuf },
}

/// What a host offers to the nodes of a system.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct HostFacts {
    /// The version of the system on the host.
    pub version: Option<String>,
    pub warning: Option<String>,
    /// The classes of faults that the host does not allow, each with the reason.
    pub obstacles: BTreeMap<String, String>,
    /// The folder that stays on the host.
    pub cache: PathBuf,
    /// The shortest round trip to the host. The harness measures it.
    pub round_trip: Duration,
}

/// Why a host cannot run the nodes of a system, and hints on what to do.
pub(super) type Unfit = (String, Vec<String>);

/// What an agent needs to know before its first node starts.
#[derive(Serialize, Deserialize)]
pub(super) struct Orders {
    pub(super) layout: Layout,
    pub(super) part: u16,
    pub(super) has_disks: bool,
    /// The host's environment lacks those that come from variables.
    pub(super) secrets: Vec<Secret>,
}

/// How many sockets the nodes hold, or else their leaks.
pub(super) type Audited = Result<usize, Vec<Leak>>;

pub(super) fn send(out: &mut impl Write, message: &impl Serialize, bytes: &[u8]) -> io::Result<()> {
    let message = serde_json::to_vec(message)?;
    let lengths = [message.len(), bytes.len()].map(|length| (length as u32).to_le_bytes());
    out.write_all(&[lengths.as_flattened(), &message, bytes].concat())
}

pub(super) fn receive<T: DeserializeOwned>(input: &mut impl Read) -> io::Result<(T, Vec<u8>)> {
    let mut lengths = [[0; 4]; 2];
    input.read_exact(lengths.as_flattened_mut())?;
    let [message, bytes] = lengths.map(|length| u32::from_le_bytes(length) as usize);
    if message + bytes > FRAME_LIMIT_BYTES {
        return Err(io::Error::other("it has sent something other than a frame"));
    }
    let mut frame = vec![0; message + bytes];
    input.read_exact(&mut frame)?;
    let bytes = frame.split_off(message);
    Ok((serde_json::from_slice(&frame)?, bytes))
}

/// Returns a writer that passes its bytes to `send` in chunks. It must be flushed.
pub(super) fn chunks(send: impl FnMut(&[u8]) -> io::Result<()>) -> impl Write {
    struct Chunks<F>(F);
    impl<F: FnMut(&[u8]) -> io::Result<()>> Write for Chunks<F> {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let chunk = &bytes[..bytes.len().min(CHUNK_BYTES)];
            self.0(chunk).map(|()| chunk.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    BufWriter::with_capacity(CHUNK_BYTES, Chunks(send))
}

/// One end of a pipe. A read or a write fails if it makes no progress for `limit`.
pub(super) struct Pipe {
    pub(super) end: OwnedFd,
    pub(super) limit: Duration,
}

impl Pipe {
    fn wait(&self, event: PollFlags) -> io::Result<()> {
        let limit = PollTimeout::try_from(self.limit).unwrap_or(PollTimeout::MAX);
        if poll(&mut [PollFd::new(self.end.as_fd(), event)], limit)? > 0 {
            return Ok(());
        }
        let why = format!("it has not answered for {} s", self.limit.as_secs());
        Err(io::Error::new(io::ErrorKind::TimedOut, why))
    }
}

impl Read for Pipe {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.wait(PollFlags::POLLIN)?;
        Ok(nix::unistd::read(&self.end, buffer)?)
    }
}

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.wait(PollFlags::POLLOUT)?;
        // A pipe that has room takes this much without blocking.
        Ok(nix::unistd::write(&self.end, &bytes[..bytes.len().min(libc::PIPE_BUF)])?)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
