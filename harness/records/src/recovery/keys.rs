//! Finds a key that is stuck while the rest of the system serves, as under a lock that is never released.
//!
//! A key is stuck if it was served earlier, and then all its reads or all its writes failed for the whole limit, through
//! whichever node. A *relapse* is a streak that no fault precedes, or that begins after the key had recovered. The load
//! alone can cause one, so it counts only if it lasts to the end of the run.

use super::{Access, Attempt, CalmPeriod, DECLINED, Delay, Duty, RecoveryClaim, Streak};
use history::Nanos;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// At each multiple of this many streaks, those that clients have left are dropped.
const PRUNE_EVERY: usize = 1024;

/// The keys of an attempt, and whether it reads or writes them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Subject {
    keys: Vec<String>,
    access: Access,
}

#[derive(Debug, Default)]
pub(super) struct KeyDuties {
    /// When the last successful write and the last successful read of each key began.
    successes: BTreeMap<String, [Option<Nanos>; 2]>,
    can_write: bool,
    /// A client that never reads null may report a deleted key as an error.
    reads_null: bool,
    deleted: BTreeSet<String>,
    /// The failures that no success has followed, and whether they are a relapse.
    streaks: BTreeMap<Subject, (Streak, bool)>,
    /// The longest delay of this period that has ended.
    served_late: Option<Delay>,
}

impl KeyDuties {
    /// Ends the streak of the attempt's keys if they were served, and extends it if they should have been.
    ///
    /// `period` is the calm period in which the whole attempt lies.
    pub(super) fn add(
        &mut self,
        attempt: &Attempt<'_>,
        period: Option<CalmPeriod>,
        claim: &RecoveryClaim,
    ) {
        let is_read = attempt.only_reads(claim);
        let subject = Subject { keys: keys_of(attempt), access: Access::new(is_read) };
        // Unless the system reads a missing key as null, a read of a deleted key may rightly fail.
        if attempt.f == "delete" && !self.reads_null {
            self.deleted.extend(subject.keys.iter().cloned());
        }
        if attempt.is_ok() || [workloads::MISMATCH, DECLINED].contains(&attempt.error) {
            return self.succeed(attempt, subject, claim.limit);
        }
        if let Some(period) = period
            && self.must_succeed(attempt, &subject)
            && !attempt.was_redirected()
        {
            self.fail(attempt, subject, period, claim.limit);
        }
    }

    /// Returns whether a healthy system would have served the attempt: it reads or writes a key that was served before.
    fn must_succeed(&self, attempt: &Attempt<'_>, subject: &Subject) -> bool {
        let is_read = subject.access == Access::Read;
        let may_be_deleted = |key| is_read && !self.reads_null && self.deleted.contains(key);
        let has_served_key =
            subject.keys.iter().any(|key| self.successes.contains_key(key) && !may_be_deleted(key));
        // Other functions, such as a compare-and-set or an acquire, may rightly fail for ever.
        let is_plain_write = attempt.f == "write" && self.can_write;
        has_served_key && (is_read || is_plain_write)
    }

    /// Adds a failure to the subject's streak. Begins a new streak if there is none, or if clients had stopped asking.
    fn fail(
        &mut self,
        attempt: &Attempt<'_>,
        subject: Subject,
        period: CalmPeriod,
        limit: Duration,
    ) {
        let has_lapsed = |streak: &Streak| streak.has_lapsed(attempt.invoked, limit);
        let needs_new_streak =
            self.streaks.get(&subject).is_none_or(|(streak, _)| has_lapsed(streak));
        if needs_new_streak {
            if self.streaks.len().is_multiple_of(PRUNE_EVERY) {
                self.streaks.retain(|_, (streak, _)| !has_lapsed(streak));
            }
            // A relapse is a streak that no fault precedes, or whose keys were already served in this period.
            let is_relapse = period.after.is_none() || self.is_served(&subject, period.from);
            self.streaks.insert(subject.clone(), (Streak::new(attempt.invoked), is_relapse));
        }
        if let Some((streak, _)) = self.streaks.get_mut(&subject) {
            let is_success = false;
            streak.add(attempt, is_success);
        }
    }

    /// Notes that the keys were served, and keeps their streak if it is the longest delay of this period.
    fn succeed(&mut self, attempt: &Attempt<'_>, subject: Subject, limit: Duration) {
        self.can_write |= attempt.f == "write";
        self.reads_null |= attempt.f == "read" && attempt.found_nothing;
        let longest = self.served_late.as_ref().map_or(limit, |delay| delay.wait.length());
        if let Some((mut streak, is_relapse)) = self.streaks.remove(&subject)
            && !is_relapse
            && streak.wait().length() >= longest
            && !self.is_served(&subject, streak.from)
        {
            streak.add(attempt, /* is_success */ true);
            self.served_late = Some(streak.delay(Duty::Key(subject.keys.clone(), subject.access)));
        }
        for key in subject.keys {
            let last = &mut self.successes.entry(key).or_default()[subject.access as usize];
            *last = (*last).max(Some(attempt.invoked));
        }
    }

    /// Returns whether each of the subject's keys has been served since this time.
    ///
    /// Transactions on several keys may keep conflicting, while others read each of these keys.
    fn is_served(&self, Subject { keys, access }: &Subject, since: Nanos) -> bool {
        let last = |key| self.successes.get(key).and_then(|last| last[*access as usize]);
        keys.iter().all(|key: &String| last(key) >= Some(since))
    }

    /// Returns the longest delay of a key in this period, whether or not it has ended.
    pub(super) fn longest_delay(&self, limit: Duration, with_relapses: bool) -> Option<Delay> {
        let stuck = self.streaks.iter().filter(|(subject, (streak, is_relapse))| {
            (with_relapses || !is_relapse)
                && streak.wait().length() >= limit
                && !self.is_served(subject, streak.from)
        });
        let delays = stuck.map(|(Subject { keys, access }, (streak, _))| {
            streak.delay(Duty::Key(keys.clone(), *access))
        });
        // A delay needs several failures, because a single attempt may only have hung on its connection.
        let is_repeated = |streak: &Streak| streak.errors.values().sum::<u64>() > 1;
        delays
            .chain(self.served_late.clone())
            .filter(|delay| delay.attempts.as_ref().is_some_and(is_repeated))
            .max_by_key(|delay| delay.wait.length())
    }

    pub(super) fn streaks(&self) -> impl Iterator<Item = &Streak> {
        let open = self
            .streaks
            .iter()
            .filter(|(subject, (streak, _))| !self.is_served(subject, streak.from));
        open.map(|(_, (streak, _))| streak)
    }

    pub(super) fn begin_period(&mut self) {
        self.streaks.clear();
        self.served_late = None;
    }
}

/// Returns the keys of an operation or a transaction. The empty key stands for the data of a workload without keys.
pub(super) fn keys_of(attempt: &Attempt<'_>) -> Vec<String> {
    let Some(steps) = attempt.steps() else {
        return vec![attempt.key.unwrap_or_default().to_owned()];
    };
    let text = |key: &Value| key.as_str().map_or_else(|| key.to_string(), str::to_owned);
    BTreeSet::from_iter(steps.iter().map(|step| text(&step[1]))).into_iter().collect()
}
