//! The two phases of every check: [`decide`] the keys, and then [`Decisions::prove`] those that
//! are illegal.
//!
//! The keys are decided on a few threads, in rounds with growing step limits, so that a hard key
//! does not delay the violation of an easier one. The first illegal key ends this phase, because
//! it settles the verdict. A key that uses up its budget, or whose check panics, is unknown, and
//! the other keys keep their verdicts.
//!
//! To confirm a long counterexample may take a thousand times as long as to decide its key, and a
//! user reads only one. So the remaining keys get one limited attempt, and each long counterexample
//! gets a brief second search. The smallest confirmed counterexample is shown. Only if there is none does
//! the smallest get the full second search.

use crate::budget::{Budget, Halt, Limits, MemoryPool, Reservation};
use crate::key::{DynCalls, KeyHistory};
use crate::proof::{self, CONFIRMING_STEPS, Conflict, Proof};
use crate::route::{self, Decision};
use crate::threads::map_on_threads;
use crate::{CheckResult, Options, Order, Part, UnknownKey};
use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The step limit of the first full attempt at a key. It amounts to about 10 ms.
const FIRST_STEPS: u64 = 300_000;
/// The extra steps per call in the first attempt. They are enough for the fast algorithms, but not
/// always for a search.
const STEPS_PER_CALL: u64 = 60;
/// The step limit of a brief second search. It amounts to less than 1 ms.
const BRIEF_STEPS: u64 = 5_000;
/// How many conflicts are tried if only one counterexample is wanted.
const MOST_CANDIDATES: usize = 10;

/// How many steps an attempt at a key may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effort {
    /// Too short for most searches.
    Linear,
    /// Enough for an easy search, so that an easy violation ends the check within milliseconds.
    Quick,
    First,
    Second,
    /// Only the limit of the whole check applies.
    Last,
}

impl Effort {
    fn steps(self, size: usize) -> u64 {
        let linear = STEPS_PER_CALL * size as u64;
        let first = FIRST_STEPS + linear;
        match self {
            Self::Linear => linear,
            Self::Quick => FIRST_STEPS / 10 + linear,
            Self::First => first,
            Self::Second => 16 * first,
            Self::Last => u64::MAX,
        }
    }
}

/// Builds the calls of the key with this name.
pub(crate) type Load<'k> = Box<dyn FnOnce(Option<&str>) -> Box<dyn DynCalls + 'k> + Send + 'k>;

/// What is known about the keys of a history.
#[derive(Default)]
pub(crate) struct Decisions<'k> {
    /// The valid and the unknown keys, and the violations that are proved.
    pub(crate) result: CheckResult,
    /// The illegal keys that have no proof yet.
    illegal: Vec<IllegalKey<'k>>,
    /// The keys that need another attempt.
    pending: Vec<Part<Load<'k>>>,
    /// The memory of the calls that are kept between attempts counts against the limit.
    pool: Arc<MemoryPool>,
}

struct IllegalKey<'k> {
    key: Option<String>,
    calls: Box<dyn DynCalls + 'k>,
    conflict: Conflict,
}

/// A proof, with all calls of its key.
pub(crate) struct ProvedKey<'k> {
    pub(crate) proof: Proof,
    pub(crate) calls: Box<dyn DynCalls + 'k>,
    conflict: Conflict,
}

/// The end of one attempt at a key.
enum Attempt<'k> {
    Valid { key: Option<String>, by: &'static str, order: Option<Vec<u64>> },
    Illegal(IllegalKey<'k>),
    Unknown(UnknownKey),
    Postponed(Part<Load<'k>>),
}

/// The phase of the check in which an attempt is made.
#[derive(Clone, Copy)]
enum Phase<'a> {
    /// No key is illegal yet. The attempt is postponed as soon as this flag says that one is.
    Deciding(&'a AtomicBool),
    /// Some key is illegal, so this attempt is the last.
    Proving,
}

/// Decides keys until one is illegal. This function is not generic, so it is compiled once for all
/// specs.
pub(crate) fn decide<'k>(mut keys: Vec<Part<Load<'k>>>, options: &Options<'_>) -> Decisions<'k> {
    keys.sort_by(|a, b| b.size.cmp(&a.size).then_with(|| a.key.cmp(&b.key)));
    let result = CheckResult { partitions: keys.len(), ..CheckResult::default() };
    let mut decisions = Decisions { result, pending: keys, ..Decisions::default() };

    let has_failed = AtomicBool::new(false);
    for effort in [Effort::Quick, Effort::First, Effort::Second, Effort::Last] {
        // A key delays no other if each has a thread.
        let has_own_thread = decisions.pending.len() <= options.threads.max(1);
        let effort = if has_own_thread { Effort::Last } else { effort };
        decisions.attempt_pending(effort, Phase::Deciding(&has_failed), options);
        if decisions.has_illegal_key() {
            break;
        }
    }
    decisions
}

impl<'k> Decisions<'k> {
    pub(crate) fn has_illegal_key(&self) -> bool {
        !self.illegal.is_empty()
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.result.valid == self.result.partitions
    }

    /// Decides the keys that need little effort, and proves every illegal key.
    pub(crate) fn prove(mut self, options: &Options<'_>) -> CheckResult {
        // The known conflicts come first, because the other keys may use up the caller's time.
        let mut proofs = self.prove_briefly(options);
        self.attempt_pending(Effort::Second, Phase::Proving, options);
        proofs.extend(self.prove_briefly(options));

        for ProvedKey { proof, .. } in self.best_first(proofs, options) {
            *self.result.algorithms.entry(proof.violation.by).or_default() += 1;
            self.result.violations.push(proof.violation);
        }
        self.result.conclude();
        self.result
    }

    /// Proves the smallest conflicts until one has a good counterexample. Returns the best.
    pub(crate) fn prove_one(&mut self, options: &Options<'_>) -> Option<ProvedKey<'k>> {
        self.attempt_pending(Effort::Linear, Phase::Proving, options);
        let mut illegal = std::mem::take(&mut self.illegal);
        illegal.sort_by(|a, b| (a.conflict.size(), &a.key).cmp(&(b.conflict.size(), &b.key)));

        let mut proofs = Vec::new();
        for key in illegal.into_iter().take(MOST_CANDIDATES) {
            let proved = key.prove(BRIEF_STEPS, options);
            let is_final = proved.as_ref().is_ok_and(|proved| proved.proof.is_final());
            proofs.push(proved);
            if is_final {
                break;
            }
        }
        self.best_first(proofs, options).into_iter().next()
    }

    /// Proves the keys that are known to be illegal, each with a brief second search.
    fn prove_briefly(&mut self, options: &Options<'_>) -> Vec<Result<ProvedKey<'k>, UnknownKey>> {
        let illegal = std::mem::take(&mut self.illegal);
        map_on_threads(illegal, options.threads, &|key| key.prove(BRIEF_STEPS, options))
    }

    /// Sorts `proofs`, with the smallest confirmed one first. If none is confirmed, the smallest
    /// gets the full second search. A key whose proof is refuted becomes unknown.
    fn best_first(
        &mut self,
        proofs: Vec<Result<ProvedKey<'k>, UnknownKey>>,
        options: &Options<'_>,
    ) -> Vec<ProvedKey<'k>> {
        let mut proved = Vec::new();
        for proof in proofs {
            match proof {
                Ok(key) => proved.push(key),
                Err(unknown) => self.result.unknown.push(unknown),
            }
        }
        proved.sort_by(|a, b| a.proof.violation.rank().cmp(&b.proof.violation.rank()));

        let is_unconfirmed = |key: &ProvedKey<'_>| key.proof.violation.is_unconfirmed;
        // The next proof takes the place of one that is refuted.
        while proved.first().is_some_and(is_unconfirmed) {
            let ProvedKey { proof, calls, conflict } = proved.remove(0);
            let key = IllegalKey { key: proof.violation.key, calls, conflict };
            match key.prove(CONFIRMING_STEPS, options) {
                Ok(smallest) => {
                    proved.insert(0, smallest);
                    break;
                }
                Err(unknown) => self.result.unknown.push(unknown),
            }
        }
        proved
    }

    /// Makes one attempt at each pending key.
    fn attempt_pending(&mut self, effort: Effort, phase: Phase<'_>, options: &Options<'_>) {
        let pending = std::mem::take(&mut self.pending);
        let work = |key| attempt(key, effort, phase, &self.pool, options);
        for attempt in map_on_threads(pending, options.threads, &work) {
            match attempt {
                Attempt::Valid { key, by, order } => {
                    self.result.valid += 1;
                    *self.result.algorithms.entry(by).or_default() += 1;
                    self.result.orders.extend(order.map(|operations| Order { key, operations }));
                }
                Attempt::Illegal(key) => self.illegal.push(key),
                Attempt::Unknown(unknown) => self.result.unknown.push(unknown),
                Attempt::Postponed(key) => self.pending.push(key),
            }
        }
    }
}

/// Tries to decide one key with this `effort`.
fn attempt<'k>(
    part: Part<Load<'k>>,
    effort: Effort,
    phase: Phase<'_>,
    pool: &Arc<MemoryPool>,
    options: &Options<'_>,
) -> Attempt<'k> {
    let has_other_failed =
        || matches!(phase, Phase::Deciding(flag) if flag.load(Ordering::Relaxed));
    if has_other_failed() {
        return Attempt::Postponed(part);
    }

    let Part { key, size, calls: load } = part;
    let limits = Limits { steps: effort.steps(size).min(options.limits.steps), ..options.limits };
    let stop = || has_other_failed() || (options.stop)();
    let mut budget = Budget::with_pool(limits, &stop, pool);
    let decided = catching_panics(key.as_deref(), || {
        let mut calls = load(key.as_deref());
        calls.sort();
        let reservation = Reservation::new(pool, calls.bytes());
        let mut history = KeyHistory::new(key.clone(), calls);
        let decision = route::decide(&mut history, options, &mut budget);
        Ok((decision, history.into_calls(), reservation))
    });
    let (decision, calls, reservation) = match decided {
        Ok(decided) => decided,
        Err(unknown) => return Attempt::Unknown(unknown),
    };

    let unknown = match decision {
        Decision::Valid { by, order } => return Attempt::Valid { key, by, order },
        Decision::Illegal(conflict) => {
            if let Phase::Deciding(flag) = phase {
                flag.store(true, Ordering::Relaxed);
            }
            return Attempt::Illegal(IllegalKey { key, calls, conflict });
        }
        Decision::Unknown(unknown) => unknown,
    };

    let has_more_steps = limits.steps < options.limits.steps;
    match phase {
        // Each cause may be gone in the next attempt, also a lack of memory.
        Phase::Deciding(_) if has_more_steps || has_other_failed() => {
            let load: Load<'k> = Box::new(move |_| {
                drop(reservation);
                calls
            });
            Attempt::Postponed(Part { key, size, calls: load })
        }
        Phase::Proving if has_more_steps && unknown.halt == Some(Halt::Steps) => {
            let reason = budget.explain(Halt::Violated);
            Attempt::Unknown(UnknownKey { halt: Some(Halt::Violated), reason, ..unknown })
        }
        Phase::Deciding(_) | Phase::Proving => Attempt::Unknown(unknown),
    }
}

impl<'k> IllegalKey<'k> {
    fn prove(self, steps: u64, options: &Options<'_>) -> Result<ProvedKey<'k>, UnknownKey> {
        let Self { key, calls, mut conflict } = self;
        catching_panics(key.as_deref(), || {
            let mut history = KeyHistory::new(key.clone(), calls);
            let proof = proof::prove(&mut history, &mut conflict, steps, options)?;
            Ok(ProvedKey { proof, calls: history.into_calls(), conflict })
        })
    }
}

/// The payload of a panic that says by itself what has panicked.
pub(crate) struct ExplainedPanic(pub(crate) String);

/// Runs `work`. If it panics, the key is unknown.
fn catching_panics<T>(
    key: Option<&str>,
    work: impl FnOnce() -> Result<T, UnknownKey>,
) -> Result<T, UnknownKey> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let reason = match panic.downcast::<ExplainedPanic>() {
            Ok(explained) => explained.0,
            Err(panic) => format!("the check panicked: {}", panic_message(&*panic)),
        };
        Err(UnknownKey::after_bug(key.map(str::to_owned), reason))
    })
}

pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message")
}
