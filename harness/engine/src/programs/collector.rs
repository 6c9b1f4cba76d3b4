//! Reads the assertions of all nodes and programs as they are written, and records them in `assertions.jsonl`.
//!
//! A script may state the same assertion millions of times, so only its first few evaluations are recorded.

use super::quiet::QuietPeriods;
use super::sdk::{self, Line};
use deploy::assertions::{LINE_LIMIT_BYTES, LibraryWatch, Tail};
use faults::disk::Confined;
use history::NodeId;
use parking_lot::Mutex;
use recording::logs::{FileWatch, WatchThread};
use recording::recorder::{JsonLines, Recorder};
use records::values::text::label;
use records::{Assertion, AssertionKind, Stated, Statement};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The least time between two reads of the files. The recorded time of an assertion is late by up to this much.
const PAUSE: Duration = Duration::from_millis(20);
/// How many violations of one assertion are recorded.
const MAX_VIOLATIONS: u32 = 3;
/// How many different assertions and outcomes are recorded.
const MAX_ASSERTIONS: usize = 30_000;
/// How many lines that cannot be read are recorded.
const MAX_GAPS: u32 = 5;
/// How many requests for quiet periods are recorded.
const MAX_QUIET_PERIODS: u32 = 10_000;

/// Who writes a file of assertions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Source {
    pub(super) name: String,
    pub(super) node: Option<NodeId>,
}

/// The reader of all files of assertions in a run.
pub(crate) struct AssertionCollector {
    state: Arc<Mutex<CollectorState>>,
    pub(crate) quiet: Arc<QuietPeriods>,
    library: Option<LibraryWatch>,
    /// `None` in simulated time, where no process writes.
    reader: Option<WatchThread>,
}

struct CollectorState {
    files: BTreeMap<PathBuf, (Source, Tail)>,
    output: Output,
}

struct Output {
    recorder: Arc<Recorder>,
    path: PathBuf,
    /// The file is created with its first line.
    lines: Option<Result<JsonLines, String>>,
    counts: BTreeMap<(String, AssertionKind, Option<bool>), u32>,
    gaps: u32,
    quiet: Arc<QuietPeriods>,
    quiet_periods: u32,
    /// The names of the sources that have evaluated an assertion.
    evaluators: BTreeSet<String>,
    has_violation: watch::Sender<bool>,
    is_set_up: watch::Sender<bool>,
}

impl AssertionCollector {
    /// Starts to read in the background, until the collector is dropped. It records to `path`.
    pub(super) fn start(recorder: Arc<Recorder>, path: PathBuf) -> std::io::Result<Arc<Self>> {
        let quiet = Arc::<QuietPeriods>::default();
        let is_real = !recorder.clock().is_simulated();
        let output = Output {
            recorder,
            path,
            lines: None,
            counts: BTreeMap::new(),
            gaps: 0,
            quiet: Arc::clone(&quiet),
            quiet_periods: 0,
            evaluators: BTreeSet::new(),
            has_violation: watch::Sender::new(false),
            is_set_up: watch::Sender::new(false),
        };

        let state = Arc::new(Mutex::new(CollectorState { files: BTreeMap::new(), output }));
        let followed = Arc::clone(&state);
        let follow = move |mut watch: FileWatch| {
            let has_work_left = false;
            while watch.wait(has_work_left, || followed.lock().files.keys().cloned().collect()) {
                followed.lock().read();
            }
        };

        // In simulated time, no thread reads in the background.
        let reader =
            if is_real { Some(FileWatch::new(PAUSE).spawn("assertions", follow)?) } else { None };
        Ok(Arc::new(Self { state, quiet, library: LibraryWatch::start(), reader }))
    }

    /// Reads this file from now on.
    pub(super) fn watch(&self, path: PathBuf, source: Source) {
        self.state.lock().files.insert(path.clone(), (source, Tail::new(path)));
        self.reader.iter().for_each(WatchThread::search_again);
    }

    /// Reads the rest of a program's file, and removes it. `is_whole` says that the program ended by itself.
    pub(super) fn finish_program(&self, path: &PathBuf, is_whole: bool) {
        let CollectorState { files, output } = &mut *self.state.lock();
        if let Some((source, mut tail)) = files.remove(path) {
            tail.finish(is_whole, &mut |line| output.add_line(&source, path, line));
        }
    }

    /// Reads the rest of a node's files when its process has ended, because its next start may truncate them.
    pub(crate) fn finish_node(&self, node: NodeId) {
        self.finish_where(|source| source.node == Some(node), false);
    }

    /// Does the same for a container that is no node.
    pub(super) fn finish_source(&self, ended: &Source, is_whole: bool) {
        self.finish_where(|source| source == ended, is_whole);
    }

    /// Reads the rest of all files, and removes them.
    pub(crate) fn finish(&self) {
        self.finish_where(|_| true, false);
        let CollectorState { files, output } = &mut *self.state.lock();
        files.clear();
        if let Some(line) = self.library.as_ref().and_then(LibraryWatch::gap) {
            let source = Source { name: "the run".to_owned(), node: None };
            output.add_line(&source, Path::new(""), &line);
        }
    }

    fn finish_where(&self, has_ended: impl Fn(&Source) -> bool, is_whole: bool) {
        let CollectorState { files, output } = &mut *self.state.lock();
        for (path, (source, tail)) in files.iter_mut().filter(|(_, (source, _))| has_ended(source))
        {
            tail.finish(is_whole, &mut |line| output.add_line(source, path, line));
        }
    }

    /// Returns whether the source with this name has evaluated an assertion.
    pub(super) fn has_evaluated(&self, name: &str) -> bool {
        self.state.lock().output.evaluators.contains(name)
    }

    pub(super) fn record(&self, source: &Source, what: Stated) {
        self.state.lock().output.record(source, what);
    }

    /// Completes once an assertion has been broken.
    pub(crate) async fn violation(self: Arc<Self>) {
        let mut flag = self.state.lock().output.has_violation.subscribe();
        // This cannot fail, because `self` keeps the sender alive.
        drop(flag.wait_for(|is_set| *is_set).await);
    }

    /// Completes once something has said that the set-up is complete.
    pub(super) async fn setup_complete(&self) {
        let mut flag = self.state.lock().output.is_set_up.subscribe();
        // This cannot fail, because `self` keeps the sender alive.
        drop(flag.wait_for(|is_set| *is_set).await);
    }

    /// Returns the first write error, if any. Statements after it are missing.
    pub(crate) fn failure(&self) -> Option<String> {
        match self.state.lock().output.lines.as_ref()? {
            Ok(lines) => lines.failure(),
            Err(why) => Some(why.clone()),
        }
    }
}

impl CollectorState {
    fn read(&mut self) {
        let Self { files, output } = self;
        for (path, (source, tail)) in files {
            tail.read(&mut |line| output.add_line(source, path, line));
        }
    }
}

impl Output {
    /// Takes a line that `source` has written to the file at `path`.
    fn add_line(&mut self, source: &Source, path: &Path, line: &[u8]) {
        if line.len() > LINE_LIMIT_BYTES {
            return self.add_gap(source, "it wrote a line of more than 1 MiB".to_owned());
        }

        let assertion = match sdk::parse(line, self.recorder.secrets()) {
            Ok(Line::Assertion(assertion)) => assertion,
            Ok(Line::SetupComplete) => return self.is_set_up.send_modify(|is_set| *is_set = true),
            Ok(Line::Quiet { length, ticket, execution }) => {
                self.quiet.request(
                    path.with_file_name(format!("quiet-{ticket}")),
                    length,
                    execution,
                );
                return self.add_quiet_period(source, length);
            }
            Ok(Line::Gap(why)) => return self.add_gap(source, why),
            Ok(Line::Other) => return,
            // A blank line is not JSON, but hides no assertion either.
            Err(_) if line.trim_ascii().is_empty() => return,
            Err(why) => {
                let mut line = String::from_utf8_lossy(line).into_owned();
                self.recorder.secrets().mask(&mut line);
                let line = label(&line, 60);
                return self.add_gap(source, format!("it wrote `{line}`, but {why}"));
            }
        };
        self.add_assertion(source, assertion);
    }

    /// Records the first evaluation of an assertion with each result, or the first few that break it. The first violation
    /// of the run is recorded even if there are too many different assertions.
    fn add_assertion(&mut self, source: &Source, assertion: Assertion) {
        if assertion.holds.is_some() && !self.evaluators.contains(&source.name) {
            self.evaluators.insert(source.name.clone());
        }
        let key = (assertion.id.clone(), assertion.kind, assertion.holds);
        let is_first_violation = assertion.is_broken() && !*self.has_violation.borrow();
        let exceeds_limit = self.counts.len() >= MAX_ASSERTIONS && !self.counts.contains_key(&key);
        if exceeds_limit && !is_first_violation {
            let text = format!("the run has more than {MAX_ASSERTIONS} different assertions");
            return self.add_gap(source, text);
        }
        let count = self.counts.entry(key).or_default();
        let max_records = if assertion.is_broken() { MAX_VIOLATIONS } else { 1 };
        if *count < max_records {
            *count += 1;
            if is_first_violation {
                self.has_violation.send_replace(true);
            }
            self.record(source, Stated::Assertion(assertion));
        }
    }

    fn add_quiet_period(&mut self, source: &Source, length: Duration) {
        if self.quiet_periods < MAX_QUIET_PERIODS {
            self.quiet_periods += 1;
            self.record(source, Stated::Quiet { seconds: length.as_secs_f64() });
        }
    }

    fn add_gap(&mut self, source: &Source, text: String) {
        if self.gaps < MAX_GAPS {
            self.gaps += 1;
            self.record(source, Stated::Gap { text });
        }
    }

    fn record(&mut self, source: &Source, what: Stated) {
        let lines = self.lines.get_or_insert_with(|| {
            let header = serde_json::json!({"assertions": 1});
            let started = Confined::entry(&self.path)
                .create()
                .and_then(|file| JsonLines::start(file, &header));
            started.map_err(|error| format!("{}: {error}", self.path.display()))
        });
        let Source { name, node } = source.clone();
        if let Ok(lines) = lines {
            lines.append(&Statement { time: self.recorder.now(), source: name, node, what });
        }
    }
}
