//! The harness's side of the simulated disks: sends commands to the disk process, verifies disk
//! contents independently, and has files damaged.
//!
//! The disks are mounted in the disk process's mount namespace. The kernel shows that namespace to
//! other processes under `/proc/PID/root`, so the harness reads the files there as a node sees
//! them.
//!
//! Each command waits for its answer, with a timeout. After a timeout the connection is not used
//! again, because the late answer would be mistaken for the answer to the next command. Further
//! commands to that disk return an error. Only `DiskSet::release` does not wait for the answers.
//! The next command to a disk discards the outstanding answer.
//!
//! Without simulated disks, a node's files are ordinary files. They can be damaged, and no
//! other disk fault is possible.

use super::NodeDisks;
use super::damage::{self, DamageScope, Place, Undo};
use super::disk_server::{MountRequest, mount};
use crate::settings::NodePaths;
use crate::supervisor::Supervisor;
use faults::disk::{
    Confined, DiskCommand, DiskReply, FlippedBit, Promises, Sightings, TruncatedFile, WatchCommand,
};
use history::NodeId;
use mechanisms::disk::Image;
use parking_lot::Mutex;
use records::confine;
use records::disks::CAPACITY_GIB;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use systems::{FaultProfile, System};

/// The timeout of a command. Discarding unsynced data takes up to two seconds, because the disk
/// waits for files to be closed.
const ORDER_LIMIT: Duration = Duration::from_secs(8);
/// How long a release waits for a disk that is being polled.
const RELEASE_WAIT: Duration = Duration::from_millis(200);

/// The disks of one deployment.
pub(crate) struct DiskSet {
    /// The connections to the disks. Empty without mounts.
    connections: BTreeMap<NodeId, Mutex<DiskConnection>>,
    /// Each node's data folder, as a path that the harness can read.
    folders: BTreeMap<NodeId, Confined>,
    created: SystemTime,
    /// Where each disk is mounted, as the nodes see it.
    mount_points: BTreeMap<NodeId, PathBuf>,
    /// Where the files may be damaged.
    reach: DamageScope,
    /// The damage that has not been undone yet.
    damage: Mutex<BTreeMap<NodeId, Undo>>,
    /// How many syncs of each disk are not the node's work. Replies leave them out.
    other_syncs: Mutex<BTreeMap<NodeId, u64>>,
}

impl DiskSet {
    /// Creates the set for a deployment, with mounts if the supervisor serves disks.
    pub(crate) fn new(
        supervisor: &Supervisor,
        system: &dyn System,
        nodes: &BTreeMap<NodeId, NodePaths>,
    ) -> Result<Self, String> {
        let claims = &system.profile().faults;
        let disks = match (supervisor.disks(), supervisor.disks_pid()) {
            (Some(socket), Some(pid)) => {
                tracing::debug!(promises = ?claims.disk_promises, "mounting simulated disks");
                Self::with_mounts(nodes, claims.disk_promises, (socket, pid))?
            }
            _ => Self::without_mounts(nodes),
        };
        Ok(disks.for_claims(claims))
    }

    /// Makes everything on one node's simulated disk durable.
    pub(super) fn write_back_node(&self, node: NodeId) -> Result<(), String> {
        if let Some(folder) = self.folders.get(&node)
            && self.are_mounted()
        {
            sync_all(&folder.path()).map_err(|error| format!("the disk of {node}: {error}"))?;
            self.ignore_syncs(node, self.request(node, DiskCommand::Look)?.figures.syncs);
        }
        Ok(())
    }

    /// Creates a set without mounts.
    pub(crate) fn without_mounts(nodes: &BTreeMap<NodeId, NodePaths>) -> Self {
        let folders = nodes.iter().map(|(node, paths)| (*node, confine(&paths.data))).collect();
        Self {
            connections: BTreeMap::default(),
            folders,
            created: SystemTime::now(),
            mount_points: BTreeMap::default(),
            reach: DamageScope::AtRest,
            damage: Mutex::default(),
            other_syncs: Mutex::default(),
        }
    }

    /// Returns the path by which this process reaches a node's data, even on a simulated disk.
    pub(super) fn folder(&self, node: NodeId, data: &Path) -> Confined {
        self.folders.get(&node).cloned().unwrap_or_else(|| confine(data))
    }

    pub(super) fn mount_point(&self, node: NodeId) -> Option<PathBuf> {
        self.mount_points.get(&node).cloned()
    }

    /// Lets damage hit any byte, if the system claims to survive that.
    fn for_claims(self, claims: &FaultProfile) -> Self {
        let at_rest = claims.second_log.map_or(DamageScope::AtRest, DamageScope::AtRestBeside);
        let reach = if claims.survives_damage_anywhere { DamageScope::Anywhere } else { at_rest };
        Self { reach, ..self }
    }

    /// Lets `act` damage a place that the seed chooses, and keeps what undoes that.
    fn damage<T>(
        &self,
        node: NodeId,
        seed: u64,
        act: fn(Place) -> std::io::Result<(T, Undo)>,
    ) -> std::io::Result<Option<T>> {
        let Some(folder) = self.folders.get(&node) else { return Ok(None) };
        let Some(place) = Place::choose(folder, self.reach, seed)? else { return Ok(None) };
        let (done, undo) = act(place)?;
        self.damage.lock().insert(node, undo);
        // The damage itself has synced the file once.
        self.ignore_syncs(node, 1);
        Ok(Some(done))
    }

    fn ignore_syncs(&self, node: NodeId, count: u64) {
        *self.other_syncs.lock().entry(node).or_default() += count;
    }

    /// Mounts a disk over the data folder of each node, in the mount namespace of the process `pid`.
    fn with_mounts(
        nodes: &BTreeMap<NodeId, NodePaths>,
        promises: Promises,
        (socket, pid): (&UnixDatagram, i32),
    ) -> Result<Self, String> {
        let mut disks = Self::without_mounts(nodes);
        for (node, paths) in nodes {
            let text = |error: std::io::Error| format!("the disk of {node}: {error}");
            std::fs::create_dir_all(&paths.data).map_err(text)?;
            // Below `/proc/PID/root`, an absolute link would lead back to the root of this process.
            let real = paths.data.canonicalize().map_err(text)?;

            let folder = paths.data.clone();
            let request = MountRequest { folder, promises, capacity: CAPACITY_GIB << 30 };
            let connection = mount(socket, &request).map_err(text)?;
            connection.set_read_timeout(Some(ORDER_LIMIT)).map_err(text)?;
            connection.set_write_timeout(Some(ORDER_LIMIT)).map_err(text)?;
            let mut connection = DiskConnection::new(connection);
            // The first answer confirms the mount.
            connection
                .receive::<IgnoredAny>()
                .map_err(|why| format!("the disk of {node}: {why}"))?;

            disks.connections.insert(*node, Mutex::new(connection));
            disks.mount_points.insert(*node, paths.data.clone());
            let below = real.trim_prefix("/");
            let folder = Path::new("/proc").join(pid.to_string()).join("root").join(below);

            // This makes the kernel ask the disk who owns its root. Until then the kernel assumes
            // user 0, and a user namespace without that user may not write there.
            std::fs::metadata(&folder).map_err(text)?;
            disks.folders.insert(*node, Confined::mounted(&folder).map_err(text)?);
        }

        Ok(disks)
    }

    /// Copies the files of each node to its real data folder, for inspection after the mounts are
    /// gone.
    pub(crate) fn copy_files(&self) -> Result<(), String> {
        self.connections
            .keys()
            .try_for_each(|node| self.request(*node, DiskCommand::Keep).map(drop))
    }
}

impl NodeDisks for DiskSet {
    /// Sends a command to a node's disk, and returns the reply, which counts only the node's own syncs. If the
    /// command simulates data loss, this also reads the files back as an independent check.
    fn request(&self, node: NodeId, command: DiskCommand) -> Result<DiskReply, String> {
        let fail = |why: String| format!("the disk of {node}: {why}");
        let Some(connection) = self.connections.get(&node) else {
            return Err(fail("it is not a simulated disk".to_owned()));
        };
        let mut connection = connection.lock();
        let mut answer: DiskReply = connection.request(command).map_err(fail)?;
        let total_syncs = answer.figures.syncs;
        let ignored_syncs = self.other_syncs.lock().get(&node).copied().unwrap_or(0);
        answer.figures.syncs = total_syncs.saturating_sub(ignored_syncs);
        if answer.lost.is_some()
            && let Some(folder) = &self.folders.get(&node).map(Confined::path)
        {
            // This syncs every file, which must not count as the node's work.
            forget_errors(folder).map_err(|error| fail(error.to_string()))?;
            let after_sync: DiskReply = connection.request(DiskCommand::Look).map_err(fail)?;
            self.ignore_syncs(node, after_sync.figures.syncs.saturating_sub(total_syncs));
            let image = Image::of(folder).map_err(|error| fail(error.to_string()))?;
            answer.read_back = Some(image.digest());
        }
        Ok(answer)
    }

    fn watch(&self, node: NodeId, command: WatchCommand) -> Result<Sightings, String> {
        if command == WatchCommand::EndSetUp {
            self.ignore_syncs(node, self.request(node, DiskCommand::Look)?.figures.syncs);
        }
        self.connections.get(&node).ok_or("it is not a simulated disk")?.lock().request(command)
    }

    fn are_mounted(&self) -> bool {
        !self.connections.is_empty()
    }

    /// Disks with a long command in progress are skipped: that command has a timeout, and the end of the
    /// run removes the disk.
    fn release(&self) {
        for connection in self.connections.values() {
            if let Some(mut connection) = connection.try_lock_for(RELEASE_WAIT) {
                let _ = connection.send(DiskCommand::Heal);
            }
        }
    }

    fn write_back(&self) -> Result<(), String> {
        self.folders.keys().try_for_each(|node| self.write_back_node(*node))
    }

    fn flip(&self, node: NodeId, seed: u64) -> std::io::Result<Option<FlippedBit>> {
        self.damage(node, seed, Place::flip)
    }

    fn truncate(&self, node: NodeId, seed: u64) -> std::io::Result<Option<TruncatedFile>> {
        self.damage(node, seed, Place::truncate)
    }

    /// After an error, the damage stays recorded, so the call can be repeated.
    fn flip_back(&self, node: NodeId) -> std::io::Result<bool> {
        let mut all = self.damage.lock();
        let is_restored = all.get(&node).map_or(Ok(false), Undo::apply)?;
        all.remove(&node);
        self.ignore_syncs(node, is_restored.into());
        Ok(is_restored)
    }

    fn wipe(&self, node: NodeId) -> std::io::Result<bool> {
        let Some(folder) = self.folders.get(&node) else { return Ok(false) };
        let had_files = damage::wipe(folder, self.created)?;
        self.damage.lock().remove(&node);
        Ok(had_files)
    }
}

/// The connection to one disk.
struct DiskConnection {
    stream: BufReader<UnixStream>,
    /// The number of outstanding answers.
    pending: usize,
    /// Whether an answer was late or the connection failed.
    broken: bool,
}

impl DiskConnection {
    fn new(stream: UnixStream) -> Self {
        Self { stream: BufReader::new(stream), pending: 0, broken: false }
    }

    /// Sends a command and waits for its answer.
    fn request<T: DeserializeOwned>(&mut self, order: impl Serialize) -> Result<T, String> {
        if self.broken {
            return Err("it timed out earlier, so it gets no more commands".to_owned());
        }
        self.send(order)?;
        while self.pending > 1 {
            // Discard the answers to earlier commands, including errors that the disk reports.
            let passed = self.receive();
            if self.broken {
                return passed;
            }
        }
        self.receive()
    }

    /// Sends a command without waiting for its answer.
    fn send(&mut self, order: impl Serialize) -> Result<(), String> {
        let mut text = serde_json::to_vec(&order).map_err(|error| error.to_string())?;
        text.push(b'\n');
        let sent = self.stream.get_mut().write_all(&text);
        // A failed write may have sent a partial command, so do not reuse the connection.
        self.broken |= sent.is_err();
        self.pending += 1;
        sent.map_err(|error| error.to_string())
    }

    /// Reads the next answer. The first one only confirms that the disk is mounted.
    fn receive<T: DeserializeOwned>(&mut self) -> Result<T, String> {
        let mut text = String::new();
        let read = self.stream.read_line(&mut text);
        self.pending = self.pending.saturating_sub(1);
        self.broken |= !matches!(read, Ok(length) if length > 0);
        match read {
            Ok(0) => Err("it is gone".to_owned()),
            Ok(_) => serde_json::from_str::<Result<T, String>>(&text)
                .unwrap_or_else(|error| Err(error.to_string())),
            Err(error) => Err(format!("no answer: {error}")),
        }
    }
}

/// Syncs every file and directory of a folder that a running node uses.
fn sync_all(folder: &Path) -> std::io::Result<()> {
    for (path, _) in damage::walk(folder)? {
        match std::fs::File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            file => file?.sync_all()?,
        }
    }
    Ok(())
}

/// Takes the write errors that the kernel still holds for the files of a folder. It would report them to the next process
/// that syncs, which a kernel that has lost power cannot do. All data is durable after a loss, so the syncs change nothing.
fn forget_errors(folder: &Path) -> std::io::Result<()> {
    for (path, _) in damage::walk(folder)?.into_iter().filter(|(_, about)| about.is_file()) {
        let _ = std::fs::File::open(path).and_then(|file| file.sync_all());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(folder: &Path) -> DiskSet {
        let file = |name: &str| folder.join(name);
        let paths = NodePaths { log: file("log"), data: folder.to_owned(), marks: file("marks") };
        DiskSet::without_mounts(&BTreeMap::from([(NodeId(1), paths)]))
    }

    #[test]
    fn a_bit_is_flipped_in_a_file_at_rest_and_turned_back() {
        let folder = tempfile::tempdir().unwrap();
        let old = vec![7_u8; 200_000];
        for (age, name) in ["old", "spare", "log", "newest"].into_iter().enumerate() {
            let path = folder.path().join(name);
            std::fs::write(&path, &old).unwrap();
            let time = std::time::UNIX_EPOCH + Duration::from_secs(1_000_000 + age as u64);
            std::fs::File::options().write(true).open(&path).unwrap().set_modified(time).unwrap();
        }
        let before = Image::of(folder.path()).unwrap();

        for seed in 0..20 {
            let disks = set(folder.path());
            let flipped = disks.flip(NodeId(1), seed).unwrap().unwrap();
            assert_eq!(flipped.file, "old", "the three newest files count as live");
            assert!(flipped.offset < 200_000 - 64 * 1024, "{flipped:?}");

            let bytes = std::fs::read(folder.path().join("old")).unwrap();
            let wrong: Vec<usize> = (0..bytes.len()).filter(|place| bytes[*place] != 7).collect();
            assert_eq!(wrong, [flipped.offset as usize]);

            assert!(disks.flip_back(NodeId(1)).unwrap());
            assert!(!disks.flip_back(NodeId(1)).unwrap(), "only once");
            assert_eq!(Image::of(folder.path()).unwrap(), before);

            // The flip updated the file's modification time, so backdate it again.
            let time = std::time::UNIX_EPOCH + Duration::from_secs(1_000_000);
            let old = std::fs::File::options().write(true).open(folder.path().join("old"));
            old.unwrap().set_modified(time).unwrap();
        }
    }

    /// A test case: what the node writes to the file, whether the bit is restored, and the file's
    /// final content.
    type Rewritten = (Option<&'static [u8]>, bool, Option<&'static [u8]>);

    #[test]
    fn what_was_written_anew_is_not_turned_back() {
        let folder = tempfile::tempdir().unwrap();
        let file = |name: &str| folder.path().join(name);
        let cases: [Rewritten; 4] = [
            // The file is untouched, so the bit is turned back.
            (None, true, Some(&[7; 100])),
            // The node has written the file anew, so the file stays as it is.
            (Some(&[9; 100]), false, Some(&[9; 100])),
            (Some(&[7; 100]), false, Some(&[7; 100])),
            (Some(&[]), false, Some(&[])),
        ];
        for (anew, turned, request) in cases {
            for (age, name) in ["old", "spare", "log", "newest"].into_iter().enumerate() {
                std::fs::write(file(name), [7; 100]).unwrap();
                let time = std::time::UNIX_EPOCH + Duration::from_secs(1_000_000 + age as u64);
                let options = std::fs::File::options().write(true).open(file(name));
                options.unwrap().set_modified(time).unwrap();
            }

            let disks = set(folder.path());
            assert_eq!(disks.flip(NodeId(1), 1).unwrap().unwrap().file, "old");
            if let Some(bytes) = anew {
                std::fs::write(file("old"), bytes).unwrap();
            }

            assert_eq!(disks.flip_back(NodeId(1)).unwrap(), turned, "{anew:?}");
            assert_eq!(std::fs::read(file("old")).ok().as_deref(), request);
        }
    }

    #[test]
    fn wiping_empties_a_folder_keeps_it_and_forgets_the_flip() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["a", "b", "c", "d"] {
            std::fs::write(folder.path().join(name), "x").unwrap();
        }
        std::fs::create_dir(folder.path().join("log")).unwrap();
        std::fs::write(folder.path().join("log/1"), "x").unwrap();

        let disks = set(folder.path());
        let flipped = disks.flip(NodeId(1), 1).unwrap().unwrap();

        disks.wipe(NodeId(1)).unwrap();
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
        let byte = b'x' ^ (1 << flipped.bit);
        std::fs::write(folder.path().join(flipped.file), [byte]).unwrap();
        assert!(!disks.flip_back(NodeId(1)).unwrap(), "the next incarnation's file is its own");
    }

    /// Creates a set with one fake disk. Also returns the disk's end of the connection, for the
    /// test to drive.
    fn played(folder: &Path, limit: Duration) -> (DiskSet, UnixStream) {
        let (ours, theirs) = UnixStream::pair().unwrap();
        ours.set_read_timeout(Some(limit)).unwrap();
        let mut disks = set(folder);
        disks.connections.insert(NodeId(1), Mutex::new(DiskConnection::new(ours)));
        (disks, theirs)
    }

    fn answer(syncs: u64) -> String {
        let mut answer = DiskReply::default();
        answer.figures.syncs = syncs;
        serde_json::to_string(&Ok::<_, String>(answer)).unwrap() + "\n"
    }

    #[test]
    fn a_late_answer_is_nobodys() {
        let folder = tempfile::tempdir().unwrap();
        let (disks, mut theirs) = played(folder.path(), Duration::from_millis(1));
        assert!(disks.request(NodeId(1), DiskCommand::Hang).unwrap_err().contains("no answer"));
        theirs.write_all(answer(1).as_bytes()).unwrap();
        let again = disks.request(NodeId(1), DiskCommand::Look);
        assert!(again.unwrap_err().contains("gets no more commands"));
    }

    #[test]
    fn a_release_waits_for_no_answer_and_leaves_none_to_others() {
        let folder = tempfile::tempdir().unwrap();
        let (disks, mut theirs) = played(folder.path(), Duration::from_secs(10));

        // The disk sends no answer yet. `release` returns anyway, because it does not wait for
        // answers.
        disks.release();
        disks.release();

        let refused = serde_json::to_string(&Err::<DiskReply, _>("no")).unwrap() + "\n";
        theirs.write_all((answer(1) + &refused + &answer(3)).as_bytes()).unwrap();
        assert_eq!(disks.request(NodeId(1), DiskCommand::Look).unwrap().figures.syncs, 3);

        let mut told = String::new();
        drop(disks);
        std::io::Read::read_to_string(&mut theirs, &mut told).unwrap();
        assert_eq!(told.lines().collect::<Vec<_>>(), ["\"heal\"", "\"heal\"", "\"look\""]);
    }

    #[test]
    fn nothing_at_rest_is_nothing_to_flip() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["a", "b", "c"] {
            std::fs::write(folder.path().join(name), "x").unwrap();
        }
        assert_eq!(
            set(folder.path()).flip(NodeId(1), 1).unwrap(),
            None,
            "three files all count as live"
        );
        assert!(
            set(folder.path())
                .request(NodeId(1), DiskCommand::Look)
                .unwrap_err()
                .contains("not a simulated disk")
        );
    }
}
