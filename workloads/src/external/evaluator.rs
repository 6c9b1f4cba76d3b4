//! Evaluates steps for one check: numbers states and results, asks each step once, and asks several at a time.
//!
//! A round trip to the program costs more than several steps. The search tries all operations that are open in a state,
//! so a request also holds the steps of the neighbouring operations in that state, and of earlier ones that are
//! still open.

use super::program::{Outcomes, Program, clipped};
use checker::{CheckResult, Halt, Verdict};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// How many operations before and after a missing step are asked with it.
const NEIGHBOURS: usize = 3;
/// In how many requests an operation is asked in advance after the search has needed it far from its position.
const LINGERING_REQUESTS: u32 = 32;
/// A request takes no further step once it has this many bytes.
const REQUEST_BYTES: usize = 16 << 10;
/// How many steps are asked again before a valid verdict.
const REPEATED_STEPS: usize = 2_000;
/// How many steps are asked again at a time. With more, a slow program could miss its deadline.
const REPEATED_STEPS_PER_REQUEST: usize = 8 * NEIGHBOURS;
/// The approximate memory of an entry in a table, without its text.
const ENTRY_BYTES: u64 = 120;
/// How often the caller's `stop` is polled.
const STOP_INTERVAL: Duration = Duration::from_millis(20);

/// The number of a state or a result.
pub(super) type TextId = u32;
/// The outcomes of a step, as sorted pairs of a result and a state.
pub(super) type OutcomeIds = Arc<[(TextId, TextId)]>;
/// A state, and the number of an [`Input`].
type StateAndInput = (TextId, u32);

/// A function with its argument.
#[derive(Debug)]
pub(super) struct Input {
    pub(super) id: u32,
    /// The fields of a step besides `state`, as JSON.
    fields: String,
    /// The description for reports.
    pub(super) text: String,
    pub(super) is_read: bool,
}

/// Evaluates the steps of a model. A method returns `None` if the program has failed or a limit is reached.
pub(super) struct Evaluator {
    program: Arc<Program>,
    limit_bytes: u64,
    is_stopped: AtomicBool,
    /// The limit that kept a step from being asked.
    halt: OnceLock<Halt>,
    tables: Mutex<Tables>,
}

#[derive(Default)]
struct Tables {
    texts: Vec<Arc<str>>,
    text_ids: HashMap<Arc<str>, TextId>,
    inputs: Vec<Arc<Input>>,
    input_ids: HashMap<String, u32>,
    /// The input of each decoded operation. The operations of one key are decoded together and in order.
    sequence: Vec<u32>,
    /// The inputs of operations that have stayed open for long, and in how many more requests they are asked.
    lingering: Vec<(u32, u32)>,
    /// The position that the search has probably reached.
    last_position: usize,
    outcomes: HashMap<StateAndInput, OutcomeIds>,
    /// The keys of `outcomes`, in the order in which they were asked.
    asked: Vec<StateAndInput>,
    /// Whether some step may leave several states with the same result.
    is_ambiguous: bool,
    bytes: u64,
}

impl Tables {
    fn intern(&mut self, text: &str) -> TextId {
        if let Some(id) = self.text_ids.get(text) {
            return *id;
        }
        let id = self.texts.len() as TextId;
        let text = Arc::<str>::from(text);
        self.bytes += ENTRY_BYTES + text.len() as u64;
        self.texts.push(Arc::clone(&text));
        self.text_ids.insert(text, id);
        id
    }

    /// Numbers and sorts the outcomes of a step, and notes whether one result leads to several states.
    fn intern_outcomes(&mut self, outcomes: &Outcomes) -> OutcomeIds {
        let mut ids = Vec::with_capacity(outcomes.len());
        for (result, state) in outcomes {
            ids.push((self.intern(result), self.intern(state)));
        }
        if ids.len() > 1 {
            ids.sort_unstable();
            ids.dedup();
            self.is_ambiguous |= ids.array_windows().any(|[earlier, later]| earlier.0 == later.0);
        }
        ids.into()
    }

    /// Returns a missing step, followed by those that the search will probably need in the same state.
    ///
    /// Those are the inputs near `position`, and those of operations that have stayed open for long.
    fn batch(&mut self, state: TextId, input: u32, position: usize) -> Vec<StateAndInput> {
        self.update_lingering(state, input, position);
        let end = self.sequence.len().min(position + NEIGHBOURS + 1);
        let neighbours = &self.sequence[position.saturating_sub(NEIGHBOURS)..end];
        let mut steps = vec![(state, input)];
        for other in neighbours.iter().chain(self.lingering.iter().map(|(other, _)| other)) {
            let step = (state, *other);
            if !steps.contains(&step) && !self.outcomes.contains_key(&step) {
                steps.push(step);
            }
        }
        steps
    }

    /// Counts a request against the lingering inputs. The missing `input` starts to linger if the previous request was
    /// for the same state, and its `position` lies far behind the search. Otherwise the search has moved there.
    ///
    /// An input *lingers* if it is added to every batch, for a limited number of requests.
    fn update_lingering(&mut self, state: TextId, input: u32, position: usize) {
        self.lingering.retain_mut(|(_, requests_left)| {
            *requests_left -= 1;
            *requests_left > 0
        });
        let is_second_miss = self.asked.last().is_some_and(|(last_state, _)| *last_state == state);
        if is_second_miss && position + NEIGHBOURS < self.last_position {
            self.lingering.push((input, LINGERING_REQUESTS));
        } else {
            self.last_position = position;
        }
    }

    /// Writes `steps` as a JSON list, until the text reaches [`REQUEST_BYTES`]. Returns the text
    /// and the number of steps in it.
    fn request(&self, steps: &[StateAndInput]) -> (String, usize) {
        let mut request = String::with_capacity(1024);
        let mut count = 0;
        while count < steps.len() && request.len() < REQUEST_BYTES {
            let (state, input) = steps[count];
            request += if count == 0 { "[{\"state\":" } else { ",{\"state\":" };
            request += &self.texts[state as usize];
            // `fields` is the rest of the object, with its closing brace.
            request += &self.inputs[input as usize].fields;
            count += 1;
        }
        (request + "]", count)
    }

    fn describe(&self, (state, input): StateAndInput) -> String {
        let state = &self.texts[state as usize];
        let input = &self.inputs[input as usize];
        format!("{} in the state {}", input.text, clipped(state))
    }

    fn describe_outcomes(&self, outcomes: &OutcomeIds) -> String {
        let text = |id: &TextId| &self.texts[*id as usize];
        let pairs =
            outcomes.iter().map(|(result, state)| format!("[{},{}]", text(result), text(state)));
        clipped(&format!("[{}]", Vec::from_iter(pairs).join(",")))
    }
}

impl Evaluator {
    pub(super) fn new(program: &Arc<Program>, limit_bytes: u64) -> Arc<Self> {
        Arc::new(Self {
            program: Arc::clone(program),
            limit_bytes,
            is_stopped: AtomicBool::new(false),
            halt: OnceLock::new(),
            tables: Mutex::default(),
        })
    }

    /// Runs `work`, and asks no further step once `stop` returns true. The search polls `stop` only after many steps,
    /// which a slow program makes too rare.
    pub(super) fn watching<T>(
        &self,
        stop: &(dyn Fn() -> bool + Sync),
        work: impl FnOnce() -> T,
    ) -> T {
        std::thread::scope(|scope| {
            // Dropping `_working` after the work ends the polling thread.
            let (_working, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                while ended.recv_timeout(STOP_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    self.is_stopped.fetch_or(stop(), Ordering::Relaxed);
                }
            });
            work()
        })
    }

    /// Returns the number of a state or a result, given as compact JSON.
    pub(super) fn intern(&self, text: &str) -> TextId {
        self.tables.lock().intern(text)
    }

    pub(super) fn text(&self, id: TextId) -> Arc<str> {
        Arc::clone(&self.tables.lock().texts[id as usize])
    }

    pub(super) fn is_ambiguous(&self) -> bool {
        self.tables.lock().is_ambiguous
    }

    /// Returns the input with these `fields`, and the position of its operation among the decoded ones. Only the inputs
    /// of operations that `may_happen` are asked in advance.
    ///
    /// For a new input, `describe` gives its text and whether it is a read.
    pub(super) fn input(
        &self,
        fields: String,
        may_happen: bool,
        describe: impl FnOnce() -> (String, bool),
    ) -> (Arc<Input>, usize) {
        let Tables { inputs, input_ids, sequence, bytes, .. } = &mut *self.tables.lock();
        let id = *input_ids.entry(fields).or_insert_with_key(|fields| {
            let id = inputs.len() as u32;
            let (text, is_read) = describe();
            // The fields are stored twice: in the input, and as the key of its number.
            *bytes += 2 * (ENTRY_BYTES + fields.len() as u64) + text.len() as u64;
            inputs.push(Arc::new(Input { id, fields: fields.clone(), text, is_read }));
            id
        });
        let position = sequence.len();
        if may_happen {
            sequence.push(id);
        }
        (Arc::clone(&inputs[id as usize]), position)
    }

    /// Returns the outcomes of `input` in `state`. `position` is that of [`Self::input`].
    ///
    /// If they are not cached, asks the program for a batch of steps and caches all answers. Returns `None` if
    /// the memory limit is reached, the check is stopped, or the program fails.
    pub(super) fn outcomes(
        &self,
        state: TextId,
        input: u32,
        position: usize,
    ) -> Option<OutcomeIds> {
        let tables = &mut *self.tables.lock();
        if let Some(known) = tables.outcomes.get(&(state, input)) {
            return Some(Arc::clone(known));
        }

        let is_full = tables.bytes > self.limit_bytes;
        if is_full || self.is_stopped.load(Ordering::Relaxed) {
            self.halt.get_or_init(|| if is_full { Halt::Bytes } else { Halt::Stopped });
            return None;
        }

        let steps = tables.batch(state, input, position);
        let (request, count) = tables.request(&steps);
        for (step, outcomes) in steps.into_iter().zip(self.program.ask(&request, count)?) {
            let outcomes = tables.intern_outcomes(&outcomes);
            let (_, asked_input) = step;
            let is_read = tables.inputs[asked_input as usize].is_read;
            if is_read && outcomes.iter().any(|(_, next)| *next != state) {
                let step = tables.describe(step);
                let outcomes = tables.describe_outcomes(&outcomes);
                self.program.fail(format!(
                    "changes the state in one of its `reads`: {step} gave {outcomes}"
                ));
                return None;
            }
            tables.bytes += ENTRY_BYTES + size_of_val(&*outcomes) as u64;
            tables.asked.push(step);
            tables.outcomes.insert(step, outcomes);
        }
        tables.outcomes.get(&(state, input)).cloned()
    }

    /// Asks steps a second time and in reverse order, and fails the program if an answer differs. A violation rests on
    /// every step that was asked. For a valid history, a sample is asked.
    pub(super) fn ask_again(&self, verdict: Verdict) {
        let tables = &mut *self.tables.lock();
        let stride = match verdict {
            Verdict::Valid => tables.asked.len() / REPEATED_STEPS + 1,
            Verdict::Invalid => 1,
            Verdict::Unknown => return,
        };

        let steps = Vec::from_iter(tables.asked.iter().rev().step_by(stride).copied());
        let mut rest = &steps[..];
        while !rest.is_empty() {
            let batch = &rest[..rest.len().min(REPEATED_STEPS_PER_REQUEST)];
            let (request, count) = tables.request(batch);
            let Some(answers) = self.program.ask(&request, count) else { return };
            for (step, outcomes) in rest.iter().zip(answers) {
                let second = tables.intern_outcomes(&outcomes);
                let first = &tables.outcomes[step];
                if second != *first {
                    return self.program.fail(format!(
                        "answers differently to the same step: {} gave {} and then {}",
                        tables.describe(*step),
                        tables.describe_outcomes(first),
                        tables.describe_outcomes(&second)
                    ));
                }
            }
            // A request may hold fewer steps than the batch.
            rest = &rest[count..];
        }
    }

    /// If a limit has interrupted the search, names it as the reason for each undecided key.
    pub(super) fn explain_interruption(&self, result: &mut CheckResult) {
        let Some(halt) = self.halt.get().copied() else { return };
        let reason = match halt {
            Halt::Bytes => format!(
                "the {} states and results of the model need more than {} MiB, so its states may grow without bound",
                self.tables.lock().texts.len(),
                self.limit_bytes >> 20
            ),
            _ => "the check was stopped before this key was decided".to_owned(),
        };
        for key in result.unknown.iter_mut().filter(|key| key.halt.is_none()) {
            key.halt = Some(halt);
            key.reason = reason.clone();
        }
        // This adds nothing, but derives the message again.
        result.include(Vec::new());
    }
}
