//! Reads the assertions of all nodes and programs as they are written, and records them in `assertions.jsonl`.
//!
//! A script may state the same assertion millions of times, so only its first few evaluations are recorded.

use super::sdk::{self, Line};
use super::tail::{LINE_LIMIT_BYTES, Tail};
use crate::records::recorder::{JsonLines, Recorder};
use crate::records::{AssertionKind, Stated, Statement};
use crate::values::text::label;
use history::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// How often the files are read. The recorded time of an assertion is late by up to this much.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How many violations of one assertion are recorded.
const MAX_VIOLATIONS: u32 = 3;
/// How many different assertions and outcomes are recorded.
const MAX_ASSERTIONS: usize = 30_000;
/// How many lines that cannot be read are recorded.
const MAX_GAPS: u32 = 5;

/// Who writes a file of assertions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Source {
    pub(super) name: String,
    pub(super) node: Option<NodeId>,
}

/// The reader of all files of assertions in a run.
pub(in crate::engine) struct Collector {
    state: Mutex<CollectorState>,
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
    has_violation: bool,
    is_set_up: bool,
}

impl Collector {
    /// Starts to read in the background, until the collector is dropped. It records to `path`.
    pub(super) fn start(recorder: Arc<Recorder>, path: PathBuf) -> Arc<Self> {
        let output = Output {
            recorder,
            path,
            lines: None,
            counts: BTreeMap::new(),
            gaps: 0,
            has_violation: false,
            is_set_up: false,
        };
        let collector =
            Arc::new(Self { state: Mutex::new(CollectorState { files: BTreeMap::new(), output }) });
        let weak = Arc::downgrade(&collector);
        tokio::spawn(async move {
            while let Some(collector) = weak.upgrade() {
                // Reading cannot panic, and `finish` reads the rest in any case.
                let _ = tokio::task::spawn_blocking(move || collector.read()).await;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        collector
    }

    /// Reads this file from now on.
    pub(super) fn watch(&self, path: PathBuf, source: Source) {
        self.state.lock().files.insert(path.clone(), (source, Tail::new(path)));
    }

    /// Reads the rest of a program's file, and removes it. `is_whole` says that the program ended by itself.
    pub(super) fn finish_program(&self, path: &PathBuf, is_whole: bool) {
        let CollectorState { files, output } = &mut *self.state.lock();
        if let Some((source, mut tail)) = files.remove(path) {
            output.finish(&source, &mut tail, is_whole);
        }
    }

    /// Reads the rest of a node's file when its process has ended, because its next start may truncate the file.
    pub(in crate::engine) fn finish_node(&self, node: NodeId) {
        let CollectorState { files, output } = &mut *self.state.lock();
        for (source, tail) in files.values_mut().filter(|(source, _)| source.node == Some(node)) {
            output.finish(source, tail, false);
        }
    }

    /// Reads the rest of all files, and removes them.
    pub(in crate::engine) fn finish(&self) {
        let CollectorState { files, output } = &mut *self.state.lock();
        for (source, mut tail) in std::mem::take(files).into_values() {
            output.finish(&source, &mut tail, false);
        }
    }

    pub(super) fn record(&self, source: &Source, what: Stated) {
        self.state.lock().output.record(source, what);
    }

    /// Completes once an assertion has been broken.
    pub(in crate::engine) async fn violation(self: Arc<Self>) {
        while !self.state.try_lock().is_some_and(|state| state.output.has_violation) {
            tokio::time::sleep(POLL_INTERVAL / 3).await;
        }
    }

    /// Completes once something has said that the set-up is complete.
    pub(super) async fn setup_complete(&self) {
        while !self.state.lock().output.is_set_up {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the first write error, if any. Statements after it are missing.
    pub(in crate::engine) fn failure(&self) -> Option<String> {
        match self.state.lock().output.lines.as_ref()? {
            Ok(lines) => lines.failure(),
            Err(why) => Some(why.clone()),
        }
    }

    fn read(&self) {
        let CollectorState { files, output } = &mut *self.state.lock();
        for (source, tail) in files.values_mut() {
            tail.read(&mut |line| output.add_line(source, line));
        }
    }
}

impl Output {
    fn finish(&mut self, source: &Source, tail: &mut Tail, is_whole: bool) {
        tail.read(&mut |line| self.add_line(source, line));
        if let Some(problem) = tail.problem() {
            self.add_gap(source, problem.to_owned());
        }
        tail.finish(is_whole, &mut |line| self.add_line(source, line));
    }

    fn add_line(&mut self, source: &Source, line: &[u8]) {
        if line.len() > LINE_LIMIT_BYTES {
            return self.add_gap(source, "it wrote a line of more than 1 MiB".to_owned());
        }
        let assertion = match sdk::parse(line) {
            Ok(Line::Assertion(assertion)) => assertion,
            Ok(Line::SetupComplete) => return self.is_set_up = true,
            Ok(Line::Other) => return,
            Err(_) if line.trim_ascii().is_empty() => return,
            Err(why) => {
                let line = label(&String::from_utf8_lossy(line), 60);
                return self.add_gap(source, format!("it wrote `{line}`, but {why}"));
            }
        };
        let key = (assertion.id.clone(), assertion.kind, assertion.holds);
        let is_first_violation = assertion.is_broken() && !self.has_violation;
        if self.counts.len() >= MAX_ASSERTIONS
            && !self.counts.contains_key(&key)
            && !is_first_violation
        {
            let text = format!("the run has more than {MAX_ASSERTIONS} different assertions");
            return self.add_gap(source, text);
        }
        let count = self.counts.entry(key).or_default();
        if *count < if assertion.is_broken() { MAX_VIOLATIONS } else { 1 } {
            *count += 1;
            self.has_violation |= assertion.is_broken();
            self.record(source, Stated::Assertion(assertion));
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
            let started = File::create(&self.path).and_then(|file| JsonLines::start(file, &header));
            let started = started.map(|lines| lines.masking(self.recorder.secrets()));
            started.map_err(|error| format!("{}: {error}", self.path.display()))
        });
        let Source { name, node } = source.clone();
        if let Ok(lines) = lines {
            lines.append(&Statement { time: self.recorder.now(), source: name, node, what });
        }
    }
}
