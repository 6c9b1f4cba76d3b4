//! Records the output of external client programs, other than valid answers. Findings, such as a malformed answer, go
//! to `cluster.jsonl`, where the check `clients` reads them. Standard error goes to a log. Both are capped, because a
//! broken client keeps repeating the same message. A late answer breaks no rule, so it only goes to the log.
//!
//! If no process of the program ever answers an operation, the program is not a client, and the run says nothing
//! about the system. As soon as that is certain, the run ends with the first finding ([`RunNotes::not_a_client`]).
//! It also ends in that way if a built-in client gives up.

use crate::signals::first_failure;
use parking_lot::Mutex;
use recording::recorder::Journal;
use records::values::exit::Failure;
use records::values::secrets::MaskedWriter;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use systems::{ClientNotes, ProtocolBreach, RepeatSchedule};
use tokio::sync::watch;

/// The maximum number of findings to record. One further line notes that there were more.
const MAX_FINDINGS: usize = 100;
/// The maximum size of the log, in bytes.
const LOG_LIMIT_BYTES: usize = 1 << 20;
/// The last line of a log that reached its limit.
const LOG_IS_FULL: &[u8] = b"\n(this log is full; what clients wrote after this is not kept)\n";
/// After this many errors per client and no answer at all, the program is certainly not a client.
const CONCLUSIVE_ERRORS_PER_CLIENT: usize = 2;
/// After this many errors in total and no answer at all, the program is certainly not a client, however many clients
/// there are.
const CONCLUSIVE_ERRORS: usize = 40;
/// Like [`CONCLUSIVE_ERRORS_PER_CLIENT`], but late answers count as errors too. The number is higher, because the
/// system or the machine may cause late answers.
const CONCLUSIVE_FINDINGS_PER_CLIENT: usize = 3;

/// Collects the findings and stderr output of a run's external client programs.
pub(crate) struct RunNotes {
    journal: Arc<Journal>,
    /// The number of concurrent clients.
    clients: usize,
    /// Whether any client ever answered an operation.
    answered: AtomicBool,
    /// Whether any client ever wrote the line `ready`.
    has_ready_line: AtomicBool,
    /// How often a client broke the protocol.
    findings: AtomicUsize,
    /// How often a client was late.
    late: AtomicUsize,
    first: Mutex<Option<ProtocolBreach>>,
    /// The text of the latest finding that is not a late answer.
    last_error: Mutex<Option<String>>,
    not_a_client: watch::Sender<Option<Failure>>,
    log: Mutex<Log>,
    /// Present only during the work, so that no repeat changes the state under the final reads.
    repeats: Mutex<Option<Arc<RepeatSchedule>>>,
}

/// A log file, created lazily on the first write.
struct Log {
    path: PathBuf,
    file: Option<MaskedWriter<File>>,
    left: usize,
}

impl RunNotes {
    pub(crate) fn new(journal: Arc<Journal>, clients: usize, log: PathBuf) -> Self {
        Self {
            journal,
            clients,
            answered: AtomicBool::new(false),
            has_ready_line: AtomicBool::new(false),
            findings: AtomicUsize::new(0),
            late: AtomicUsize::new(0),
            first: Mutex::default(),
            last_error: Mutex::default(),
            not_a_client: watch::channel(None).0,
            repeats: Mutex::default(),
            log: Mutex::new(Log { path: log, file: None, left: LOG_LIMIT_BYTES }),
        }
    }

    /// Lets the clients repeat all functions but these.
    pub(crate) fn begin_repeats(&self, exempt: &'static [&'static str]) {
        *self.repeats.lock() = Some(Arc::new(RepeatSchedule::new(exempt)));
    }

    pub(crate) fn end_repeats(&self) {
        if let Some(schedule) = self.repeats.lock().take() {
            let (counts, late) = (schedule.counts(), schedule.late_sendings());
            self.journal.record(records::Observed::Repeats { counts, late });
        }
    }

    /// Completes when it is certain that the program is not a client, or when a built-in client gives up.
    pub(crate) fn not_a_client(&self) -> impl Future<Output = Failure> + use<> {
        first_failure(self.not_a_client.subscribe())
    }

    /// Returns the failure with which [`Self::not_a_client`] has completed, if it has.
    pub(crate) fn failure(&self) -> Option<Failure> {
        self.not_a_client.borrow().clone()
    }

    /// Returns an error if there were findings and no client ever answered, in which case the run tested nothing.
    pub(crate) fn never_answered(&self) -> Option<Failure> {
        if self.answered.load(Ordering::Relaxed) {
            return None;
        }

        let first = self.first.lock().clone()?;
        let times = match self.findings.load(Ordering::Relaxed) + self.late.load(Ordering::Relaxed)
        {
            1 => "once".to_owned(),
            times => format!("{times} times"),
        };
        let message = format!(
            "the client program never gave an answer, tried {times}; first, {}",
            first.what
        );

        let log = self.log.lock();
        let mut failure = Failure::environment(message).details(first.stderr_lines);
        if first.is_late {
            failure = failure.hint(
                "flush every answer immediately (in Python, print(..., flush=True)), and put a timeout on blocking calls",
            );
        }
        if log.file.is_some() {
            failure = failure.hint(format!(
                "all that clients wrote to standard error is {}",
                log.path.display()
            ));
        }
        Some(failure.hint("`harness help clients` says what a client reads and writes"))
    }

    /// Describes how a client last broke the protocol.
    pub(crate) fn last_error(&self) -> Option<String> {
        self.last_error.lock().clone()
    }

    /// Returns the log, if a client has written to it.
    pub(crate) fn written_log(&self) -> Option<PathBuf> {
        let log = self.log.lock();
        log.file.as_ref().map(|_| log.path.clone())
    }

    /// Returns whether the findings prove that the program is not a client, provided that it has never answered.
    fn are_conclusive(&self) -> bool {
        let wrong = self.findings.load(Ordering::Relaxed);
        let late = self.late.load(Ordering::Relaxed);
        wrong >= (CONCLUSIVE_ERRORS_PER_CLIENT * self.clients).min(CONCLUSIVE_ERRORS)
            || wrong + late >= CONCLUSIVE_FINDINGS_PER_CLIENT * self.clients
    }
}

impl ClientNotes for RunNotes {
    /// Counts a finding, and ends the run if the program has proved not to be a client. A late answer then goes to
    /// the log, and the first [`MAX_FINDINGS`] other findings go to the journal.
    fn finding(&self, finding: ProtocolBreach) {
        let ProtocolBreach { node, is_late, .. } = finding;
        let count = if is_late { &self.late } else { &self.findings };
        let earlier_count = count.fetch_add(1, Ordering::Relaxed);
        self.first.lock().get_or_insert_with(|| finding.clone());
        if self.are_conclusive()
            && let Some(failure) = self.never_answered()
        {
            // Only the first failure wakes the waiters.
            self.not_a_client.send_if_modified(|known| known.replace(failure).is_none());
        }
        if is_late {
            return self.log_output(format!("(a client was late: {finding})\n").as_bytes());
        }
        *self.last_error.lock() = Some(finding.to_string());
        let (text, request) = match earlier_count.cmp(&MAX_FINDINGS) {
            std::cmp::Ordering::Less => (finding.text(), finding.request),
            std::cmp::Ordering::Equal => ("further problems were not recorded".to_owned(), None),
            std::cmp::Ordering::Greater => return,
        };
        self.journal.record(records::Observed::Finding { node, text, request });
    }

    fn answered(&self) {
        self.answered.store(true, Ordering::Relaxed);
    }

    fn repeats(&self) -> Option<Arc<RepeatSchedule>> {
        self.repeats.lock().clone()
    }

    fn give_up(&self, cause: &str) {
        if self.failure().is_none() {
            let hint = "`harness help protocols` says what the built-in clients can do";
            self.not_a_client.send_replace(Some(Failure::environment(cause).hint(hint)));
        }
    }

    fn said_ready(&self) {
        self.has_ready_line.store(true, Ordering::Relaxed);
    }

    fn has_ready_line(&self) -> bool {
        self.has_ready_line.load(Ordering::Relaxed)
    }

    /// Adds the output of a client to the log. Write errors are ignored: the log is for the user, and no check reads
    /// it.
    fn log_output(&self, bytes: &[u8]) {
        let mut log = self.log.lock();
        let bytes = &bytes[..bytes.len().min(log.left)];
        if bytes.is_empty() {
            return;
        }
        if log.file.is_none() {
            let file = File::options().append(true).create(true).open(&log.path).ok();
            log.file = file.map(|file| MaskedWriter::new(file, self.journal.secrets().clone()));
        }
        log.left -= bytes.len();
        let full = log.left == 0;
        if let Some(file) = &mut log.file {
            let _ = file.append(bytes);
            if full {
                let _ = file.end_with(LOG_IS_FULL);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::{Header, NodeId};
    use recording::recorder::Recorder;
    use records::values::exit::Exit;
    use std::assert_matches;
    use std::path::Path;

    fn notes(folder: &Path, clients: usize) -> RunNotes {
        let file = |name: &str| File::create(folder.join(name)).unwrap();
        let recorder = Recorder::start(file("history"), &Header::new("kv")).unwrap();
        let journal = Journal::start(Arc::new(recorder), file("cluster")).unwrap();
        RunNotes::new(Arc::new(journal), clients, folder.join("log"))
    }

    #[tokio::test]
    async fn a_client_that_gives_up_ends_the_run_with_the_first_cause() {
        let folder = tempfile::tempdir().unwrap();
        let notes = notes(folder.path(), 3);
        // Giving up ends the run even after an answer.
        notes.answered();
        notes.give_up("first");
        notes.give_up("second");
        let failure = notes.not_a_client().await;
        assert_eq!((failure.exit, failure.message.as_str()), (Exit::Error, "first"));
    }

    fn finding(text: &str, is_late: bool) -> ProtocolBreach {
        let stderr_lines = vec!["Traceback:".to_owned(), "NameError".to_owned()];
        ProtocolBreach {
            node: Some(NodeId(1)),
            what: format!("it {text}"),
            request: None,
            stderr_lines,
            is_late,
        }
    }

    #[test]
    fn a_client_that_never_stops_talking_fills_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let notes = notes(folder.path(), 3);
        for number in 0..1000 {
            notes.finding(finding(&format!("finding {number}"), false));
            notes.log_output(&[b'x'; 4096]);
        }

        let written = std::fs::read_to_string(folder.path().join("cluster")).unwrap();
        let lines: Vec<&str> = written.lines().skip(1).collect();
        assert_eq!(
            lines.len(),
            MAX_FINDINGS + 1,
            "one further line says that the rest was left out"
        );
        assert!(
            lines[0].contains(r#""type":"finding","node":"n1","text":"it finding 0"#),
            "{}",
            lines[0]
        );
        assert!(
            lines[MAX_FINDINGS].contains("further problems were not recorded"),
            "{}",
            lines[MAX_FINDINGS]
        );

        let said = std::fs::read(folder.path().join("log")).unwrap();
        // If this process knows a secret, the last 16 bytes are dropped, because they may begin it.
        let dropped = (LOG_LIMIT_BYTES + LOG_IS_FULL.len()).checked_sub(said.len());
        assert_matches!(dropped, Some(0 | 16));
        assert!(said.ends_with(LOG_IS_FULL));
    }

    /// Returns the number of findings after which it is certain that the program is not a client.
    fn findings_until_conclusive(clients: usize, is_late: bool) -> (usize, Failure) {
        let folder = tempfile::tempdir().unwrap();
        let notes = notes(folder.path(), clients);
        (1..1000)
            .find_map(|number| {
                notes.finding(finding("ended", is_late));
                let told = notes.not_a_client.borrow().clone();
                told.map(|failure| (number, failure))
            })
            .expect("it is certain some time")
    }

    #[test]
    fn a_program_that_never_answers_ends_the_run_with_its_own_words() {
        let (number, failure) = findings_until_conclusive(4, false);
        assert_eq!(number, 8, "each of the four clients has failed twice");
        assert_eq!(
            failure.message,
            "the client program never gave an answer, tried 8 times; first, it ended"
        );
        assert_eq!(failure.details, ["Traceback:", "NameError"]);
        assert_eq!(failure.exit, Exit::Error);

        // With many clients, the total limit is reached before each has failed twice.
        assert_eq!(findings_until_conclusive(1000, false).0, CONCLUSIVE_ERRORS);

        // Late answers take three findings for each of the 100 clients, and have no total limit.
        let (number, failure) = findings_until_conclusive(100, true);
        assert_eq!(number, 300, "what is late may be somebody else's fault");
        assert!(failure.hints[0].contains("flush=True"), "{failure:?}");
    }

    #[test]
    fn a_late_answer_is_logged_but_not_judged() {
        let folder = tempfile::tempdir().unwrap();
        notes(folder.path(), 3).finding(finding("was slow", true));
        let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
        assert!(!read("cluster").contains("was slow") && read("log").contains("was slow"));
    }

    #[test]
    fn one_answer_makes_it_a_client() {
        let folder = tempfile::tempdir().unwrap();
        let notes = notes(folder.path(), 1);
        assert_eq!(notes.never_answered(), None, "nobody did anything wrong");

        notes.finding(finding("ended", false));
        assert!(notes.never_answered().is_some());

        notes.answered();
        (0..50).for_each(|_| notes.finding(finding("ended", false)));
        assert_eq!(notes.never_answered(), None, "one answer outweighs all later findings");
        assert!(notes.not_a_client.borrow().is_none());
    }
}
