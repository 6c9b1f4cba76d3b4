//! A simulated store with planted bugs, and the edits that its author makes.

use engine::simulation::{Call, Reply};
use history::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;
use verdict::failures::Finding;
use workloads::{KvAnswer, KvOperation};

/// The slow store is overloaded if its queue takes this long.
const LONG_QUEUE: Duration = Duration::from_millis(500);
/// The store claims to recover within 4 s, so a briefer silence does no harm.
const LONG_ABSENCE: Duration = Duration::from_millis(4_500);
/// How long after its first request a delayed bug does no harm.
const DELAY: Duration = Duration::from_secs(5);
/// How many writes a bug drops in one run.
const DROPPED_WRITES: u32 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Bug {
    ReadsWhileCutOff,
    DropsWritesWhileCutOff,
    /// The first node that restarts never gets its earlier keys again.
    OneNodeForgets,
    /// The first write of a key is acknowledged and dropped if the queue is long.
    DropsWritesUnderLoad,
    CrashesAfterRestart,
    CrashesWhileCutOff,
    StallsAfterHeal,
    ReportsCorruption,
    /// No node serves while any other is away.
    NeverFailsOver,
    /// A node logs a panic that no parser knows, and goes on. That gives only a doubt.
    SurvivesPanic,
}

impl Bug {
    /// The bugs that cause a failure.
    pub(super) const FAILING: [Self; 9] = [
        Self::ReadsWhileCutOff,
        Self::DropsWritesWhileCutOff,
        Self::OneNodeForgets,
        Self::DropsWritesUnderLoad,
        Self::CrashesAfterRestart,
        Self::CrashesWhileCutOff,
        Self::StallsAfterHeal,
        Self::ReportsCorruption,
        Self::NeverFailsOver,
    ];

    /// Returns the kind of the failure by which a user knows this bug.
    pub(super) fn kind(self) -> &'static str {
        match self {
            Self::ReadsWhileCutOff => "stale-read",
            Self::DropsWritesWhileCutOff | Self::OneNodeForgets | Self::DropsWritesUnderLoad => {
                "lost-write"
            }
            Self::CrashesAfterRestart | Self::CrashesWhileCutOff => "crash",
            Self::StallsAfterHeal => "not-served",
            Self::ReportsCorruption => "reported-corruption",
            Self::NeverFailsOver => "no-failover",
            Self::SurvivesPanic => "none",
        }
    }

    /// Returns whether an entry for this bug can tell it from `other`. Only the first loss of a run has a window, and
    /// the load does its harm before any fault.
    pub(super) fn differs_from(self, other: Self) -> bool {
        let is_earlier_loss =
            (self, other) == (Self::DropsWritesWhileCutOff, Self::DropsWritesUnderLoad);
        self != other && (self.kind() == "crash" || self.kind() != other.kind() || is_earlier_loss)
    }

    /// Returns whether this bug causes failures of that kind.
    pub(super) fn is_known_by(self, failure: &Finding) -> bool {
        failure.signature.kind.to_string() == self.kind()
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Edit {
    Comment,
    /// Crashes and errors get other words.
    NewMessages,
    /// The first bug meets an assertion before it does its harm.
    Assertion,
    FixOfSecond,
    FixOfAll,
    /// The first bug spares the beginning of a run.
    Delay,
}

impl Edit {
    /// The edits that are drawn first. Some comments then become delays.
    pub(super) const DRAWN: [Self; 5] =
        [Self::Comment, Self::NewMessages, Self::Assertion, Self::FixOfSecond, Self::FixOfAll];
}

/// How the store bears the load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Speed {
    Fast,
    /// Writes wait in a queue, but mostly succeed.
    Slow,
    /// Writes time out, so that each run starts again with a lower rate.
    Overloaded,
}

/// One version of the store.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Code {
    pub(super) bugs: BTreeSet<Bug>,
    pub(super) speed: Speed,
    has_new_messages: bool,
    /// The bug that an assertion turns into a crash.
    asserted: Option<Bug>,
    pub(super) delayed: Option<Bug>,
}

impl Code {
    pub(super) fn new(bugs: impl IntoIterator<Item = Bug>, speed: Speed) -> Self {
        let bugs = bugs.into_iter().collect();
        Self { bugs, speed, has_new_messages: false, asserted: None, delayed: None }
    }

    pub(super) fn edited(mut self, edit: Edit, first: Bug) -> Self {
        match edit {
            Edit::Comment => {}
            Edit::NewMessages => self.has_new_messages = true,
            Edit::Assertion => self.asserted = Some(first),
            Edit::FixOfSecond => self.bugs.retain(|bug| *bug == first),
            Edit::FixOfAll => self.bugs.clear(),
            Edit::Delay => self.delayed = Some(first),
        }
        self
    }

    /// Returns whether an edit has given the failures of `bug` another form.
    pub(super) fn changes_form_of(&self, bug: Bug) -> bool {
        self.asserted == Some(bug) || (self.has_new_messages && bug.kind() == "crash")
    }
}

/// The state of the store during one run.
pub(super) struct Store {
    code: Code,
    /// How often each bug has done harm.
    pub(super) harm: BTreeMap<Bug, u32>,
    first_request: Option<Instant>,
    busy_until: Option<Instant>,
    /// Since when some node is away.
    absent_since: Option<Instant>,
    /// The first node that restarted, and the keys that were written since.
    forgetful: Option<(NodeId, BTreeSet<String>)>,
}

impl Store {
    pub(super) fn new(code: Code) -> Self {
        Self {
            code,
            harm: BTreeMap::new(),
            first_request: None,
            busy_until: None,
            absent_since: None,
            forgetful: None,
        }
    }

    pub(super) fn reply(&mut self, call: &Call) -> Reply {
        let is_read = matches!(call.operation, KvOperation::Read { .. });
        self.absent_since =
            call.has_absent_node.then(|| self.absent_since.unwrap_or(Instant::now()));
        if call.has_restarted {
            self.forgetful.get_or_insert((call.node, BTreeSet::new()));
        }
        if let Some((_, written)) = self.forgetful.as_mut().filter(|_| !is_read) {
            written.insert(call.operation.key().to_owned());
        }

        let is_early = self.first_request.get_or_insert_with(Instant::now).elapsed() < DELAY;
        let bugs =
            self.code.bugs.iter().filter(|bug| !is_early || self.code.delayed != Some(**bug));
        let mut acting = bugs.filter_map(|bug| Some((*bug, self.misdeed(*bug, call)?)));
        if let Some((bug, reply)) = acting.next() {
            let is_long = self.absent_since.is_some_and(|since| since.elapsed() > LONG_ABSENCE);
            let is_harmful = bug != Bug::NeverFailsOver || is_long;
            *self.harm.entry(bug).or_default() += u32::from(is_harmful);
            let is_asserted = self.code.asserted == Some(bug);
            return if is_asserted { self.crash("an invariant does not hold") } else { reply };
        }

        let write_time = match self.code.speed {
            Speed::Slow if !is_read => Duration::from_millis(100),
            Speed::Overloaded if !is_read => Duration::from_millis(250),
            _ => return Reply::Serve,
        };
        let wait = self.queue() + write_time;
        self.busy_until = Some(Instant::now() + wait);
        Reply::Slow(wait)
    }

    /// Returns what `bug` makes of a call, or `None` if it does no harm to this one.
    fn misdeed(&self, bug: Bug, call: &Call) -> Option<Reply> {
        let is_read = matches!(call.operation, KvOperation::Read { .. });
        let harm = self.harm.get(&bug).copied().unwrap_or(0);
        let is_write = matches!(call.operation, KvOperation::Write { .. });
        let can_drop = is_write && harm < DROPPED_WRITES;
        let dropped = Reply::Answer(KvAnswer::Done);

        match bug {
            Bug::ReadsWhileCutOff => {
                (is_read && call.is_cut_off && call.is_behind).then_some(Reply::Stale)
            }
            Bug::DropsWritesWhileCutOff => (can_drop && call.is_cut_off).then_some(dropped),
            Bug::DropsWritesUnderLoad => {
                (can_drop && !call.has_value && self.queue() > LONG_QUEUE).then_some(dropped)
            }
            Bug::OneNodeForgets => {
                let (node, written) = self.forgetful.as_ref()?;
                let is_forgotten = *node == call.node && !written.contains(call.operation.key());
                (is_read && call.has_value && is_forgotten)
                    .then_some(Reply::Answer(KvAnswer::Value(None)))
            }
            Bug::CrashesAfterRestart => {
                (call.has_restarted && harm == 0).then(|| self.crash("the journal has a gap"))
            }
            Bug::CrashesWhileCutOff => {
                (call.is_cut_off && harm == 0).then(|| self.crash("the lease table is locked"))
            }
            Bug::StallsAfterHeal => (!is_read && call.heals >= 2).then_some(Reply::Refuse("busy")),
            Bug::NeverFailsOver => call.has_absent_node.then_some(Reply::Refuse("no-leader")),
            Bug::SurvivesPanic => (call.has_absent_node && !call.is_cut_off && harm == 0)
                .then_some(Reply::Log("worker 7 hit a panic: the queue is closed")),
            Bug::ReportsCorruption => {
                let error =
                    if self.code.has_new_messages { "XX001: bad page" } else { "XX001: bad row" };
                (is_read && call.has_restarted && harm == 0).then_some(Reply::Refuse(error))
            }
        }
    }

    fn queue(&self) -> Duration {
        self.busy_until.map_or(Duration::ZERO, |end| end.saturating_duration_since(Instant::now()))
    }

    /// All crashes end with the same line, and no parser knows their words.
    fn crash(&self, words: &str) -> Reply {
        let details = if self.code.has_new_messages { ", so the node gives up" } else { "" };
        Reply::Crash(format!("listening\n{words}{details}\nShutting down\n"))
    }
}
