//! Runs every workload that has a store program against the in-memory store. New workloads are included
//! automatically.

use super::store::{Defect, MemoryClient, StoreState};
use crate::options;
use checker::{CheckResult, Limits, Verdict};
use history::{Event, Header, History, Kind, Nanos, NodeId, Order, Process};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use std::cell::RefCell;
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};
use std::time::Duration;
use workloads::{Caller, Completion, Generator, Invocation, Settings, Workload};

const WORKERS: usize = 6;
const OPERATIONS_PER_WORKER: usize = 150;
/// The simulated duration of one round, in which every client takes a step.
const STEP_MS: u64 = 20;

struct SimulatedRun {
    workload: &'static dyn Workload,
    seed: u64,
    state: Arc<Mutex<StoreState>>,
    generator: RefCell<Box<dyn Generator>>,
    events: RefCell<Vec<Event>>,
}

impl SimulatedRun {
    fn new(workload: &'static dyn Workload, seed: u64) -> Self {
        let settings = Settings { seed, keys: 3, retire_operations: 60, retire_unknown: 5 };
        let generator = RefCell::new(workload.generator(&settings).expect("it can be run"));
        Self { workload, seed, state: Arc::default(), generator, events: RefCell::default() }
    }

    fn play(workload: &'static dyn Workload, seed: u64, defect: Option<Defect>) -> Self {
        let run = Self::new(workload, seed);
        run.state.lock().expect("no panic").defect = defect;
        run.drive((0..WORKERS).map(|worker| run.work(worker, OPERATIONS_PER_WORKER)));
        run.drive([run.finish()]);
        run
    }

    fn drive(&self, tasks: impl IntoIterator<Item = impl Future>) {
        let mut tasks: Vec<_> = tasks.into_iter().map(Box::pin).collect();
        while !tasks.is_empty() {
            self.state.lock().expect("no panic").now_ms += STEP_MS;
            tasks.retain_mut(|task| {
                task.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending()
            });
        }
    }

    fn client(&self, worker: usize) -> MemoryClient {
        MemoryClient {
            state: Arc::clone(&self.state),
            rng: ChaCha8Rng::seed_from_u64(self.seed * 100 + worker as u64),
            has_append: self.seed.is_multiple_of(2),
            loses_messages: worker < WORKERS,
        }
    }

    async fn work(&self, worker: usize, operations: usize) {
        let caller = Caller { worker, reads_only: worker == WORKERS - 1 };
        let mut client = self.client(worker);
        let mut process = worker + 1;
        for _ in 0..operations {
            let invocation = self.generator.borrow_mut().next(&caller);
            let completion = self.perform(&mut client, process, &invocation).await;
            self.generator.borrow_mut().complete(&caller, &invocation, &completion);
            if matches!(completion, Completion::Info { .. }) {
                process += WORKERS;
            }
        }
    }

    async fn finish(&self) {
        let reads = self.generator.borrow().final_reads();
        for invocation in self.workload.recovery(NodeId(1), 1).iter().chain(&reads) {
            self.perform(&mut self.client(WORKERS), 0, invocation).await;
        }
    }

    async fn perform(
        &self,
        client: &mut MemoryClient,
        process: usize,
        invocation: &Invocation,
    ) -> Completion {
        let record = |kind, value, error| {
            let mut events = self.events.borrow_mut();
            let index = events.len() as u64;
            let time = Nanos(self.state.lock().expect("no panic").now_ms * 1_000_000 + index);
            let process = Process::Client(process as u64);
            let node = Some(NodeId(1));
            let f = invocation.f.to_owned();
            let key = invocation.key.clone();
            events.push(Event { index, time, process, kind, f, key, value, node, error });
        };

        record(Kind::Invoke, invocation.value.clone(), None);
        let completion = workloads::perform(self.workload, client, invocation, Duration::MAX).await;
        match completion.clone() {
            Completion::Ok(value) => record(Kind::Ok, value, None),
            Completion::Fail { error } => record(Kind::Fail, invocation.value.clone(), Some(error)),
            Completion::Info { error } => record(Kind::Info, invocation.value.clone(), Some(error)),
        }
        completion
    }

    fn header(&self) -> Header {
        Header { initial: self.workload.initial(), ..Header::new(self.workload.name()) }
    }

    fn history(&self) -> History {
        History::from_events(self.header(), self.events.borrow().clone(), Order::Time)
            .expect("well formed")
    }

    fn judge(&self) -> CheckResult {
        self.workload.judge(&self.history(), &options()).expect("operations of the workload")
    }

    fn fails_fast(&self) -> bool {
        let mut judge = workloads::online_judge(self.workload, &self.header(), Limits::default());
        judge.is_violated_after(self.events.borrow().clone()).expect("events of the workload")
    }
}

#[test]
fn every_workload_is_valid_on_a_correct_store() {
    for workload in workloads::all().iter().filter(|workload| workload.on_store().is_some()) {
        for seed in 0..6 {
            let run = SimulatedRun::play(*workload, seed, None);
            let name = workload.name();
            let judgement = run.judge();
            assert_eq!(
                judgement.ruling,
                Verdict::Valid,
                "{name}, seed {seed}: {}",
                judgement.message
            );
            assert_eq!(
                workloads::unsuccessful_functions(&run.history()),
                [],
                "{name}, seed {seed}"
            );
            assert!(!run.fails_fast(), "{name}, seed {seed}");
        }
    }
}

#[test]
fn one_client_provokes_the_needed_answers_in_a_dozen_operations() {
    for (name, seed) in
        ["set", "lock"].into_iter().flat_map(|name| (0..5).map(move |seed| (name, seed)))
    {
        let run = SimulatedRun::new(workloads::by_name(name).expect("listed"), seed);
        run.drive([run.work(WORKERS, 12)]);
        let mut history = run.history();
        assert_eq!(run.judge().ruling, Verdict::Valid);
        assert_eq!(super::evidence::unseen(&history), [""; 0], "{name}, seed {seed}");
        // The last step of the opening that is kept here is the first `contains`, or the accepted write.
        history.operations.retain(|operation| operation.key.as_deref() == Some("k900001"));
        history.operations.truncate(if name == "set" { 2 } else { 3 });
        let unseen = super::evidence::unseen(&history).join(" ");
        assert_eq!(
            unseen,
            if name == "set" { "change-read contains-false" } else { "token-refused change-read" }
        );
    }
}

#[test]
fn each_defect_is_found_before_the_end_by_the_workloads_for_it() {
    for (defect, names) in [
        (
            Defect::IgnoresGuards,
            "counter queue unordered-queue lock append rw-register bank kafka ordered-broadcast",
        ),
        (
            Defect::LosesWrite,
            "set counter queue lock watch append rw-register causal bank-overdraft",
        ),
        (Defect::ReusesRevision, "unique-ids watch"),
        (Defect::ShortensLease, "lock"),
    ] {
        for name in names.split(' ') {
            let run =
                SimulatedRun::play(workloads::by_name(name).expect("listed"), 2, Some(defect));
            assert_eq!(run.judge().ruling, Verdict::Invalid, "{name} with {defect:?}");
            assert!(run.fails_fast(), "{name} with {defect:?}");
        }
    }
}

#[test]
fn most_planted_violations_are_caught_in_every_workload() {
    for workload in workloads::all().iter().filter(|workload| workload.on_store().is_some()) {
        let history = SimulatedRun::play(*workload, 1, None).history();
        let counts = workloads::plant_violations(*workload, &history, &options());
        let planted: u64 = counts.iter().map(|kind| kind.planted).sum();
        let caught: u64 = counts.iter().map(|kind| kind.caught).sum();
        // The sum of these counters is only read at the end, where unknown adds explain any small difference.
        let is_weak = matches!(workload.name(), "g-counter" | "pn-counter");
        assert!(
            planted > 0 && (is_weak || caught * 2 >= planted),
            "{}: {counts:?}",
            workload.name()
        );
    }
}
