//! Tests a workload that is not built in, written with public items only.

use crate::options;
use checker::{CheckResult, Verdict};
use history::{Event, Header, History, Kind, Nanos, NodeId, Order, Process};
use serde_json::{Value, json};
use std::collections::HashMap;
use workloads::{
    AnswerSource, Argument, Caller, Invocation, Linearizable, PlantedViolation, Properties,
    SequentialSpec, Settings, Spec, Workload,
};

/// A register that keeps the largest number.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Maximum(u64);

impl SequentialSpec for Maximum {
    /// The number to offer, or `None` for a read.
    type Op = Option<u64>;
    type Ret = u64;

    fn invoke(&mut self, offer: &Option<u64>) -> u64 {
        self.0 = self.0.max(offer.unwrap_or(0));
        offer.unwrap_or(self.0)
    }
}

impl Spec for Maximum {
    fn describe(offer: &Option<u64>, answer: Option<&u64>) -> String {
        offer.map_or(format!("peek → {answer:?}"), |number| format!("offer {number}"))
    }

    fn describe_state(&self) -> String {
        self.0.to_string()
    }
}

static MAXIMUM: Linearizable<Maximum> = Linearizable::new(
    "maximum",
    &[("offer", 1, Argument::With(|unique| json!(unique * 7 % 100))), ("peek", 1, Argument::None)],
    || Maximum(0),
    |f, argument| if f == "peek" { Some(None) } else { argument.as_u64().map(Some) },
    |_, answer| answer.as_u64(),
)
.with_properties({
    let mut properties = Properties::DEFAULT;
    properties.blind_writes = &["offer"];
    properties.answers = AnswerSource::Whole("peek");
    properties.violations = &[PlantedViolation::StaleRead];
    properties
});

/// Runs the workload with one client, on a system that combines the stored and the offered number with `keep`.
fn run(keep: fn(u64, u64) -> u64) -> History {
    let settings = Settings { seed: 1, keys: 2, retire_operations: 30, retire_unknown: 5 };
    let mut generator = MAXIMUM.generator(&settings).expect("it can be run");
    let caller = Caller { worker: 0, reads_only: false };
    let mut invocations: Vec<Invocation> = (0..100).map(|_| generator.next(&caller)).collect();
    invocations.extend(MAXIMUM.recovery(NodeId(1), 1));
    invocations.extend(generator.final_reads());
    let mut stored = HashMap::new();
    history(invocations.into_iter().map(|invocation| {
        let number = stored.entry(invocation.key.clone()).or_insert(0);
        let offer = invocation.value.as_u64();
        *number = offer.map_or(*number, |offer| keep(*number, offer));
        (invocation, json!(offer.unwrap_or(*number)))
    }))
}

/// Returns a sequential history of invocations with their answers.
fn history(operations: impl IntoIterator<Item = (Invocation, Value)>) -> History {
    let mut events = Vec::new();
    for (Invocation { f, key, value }, answer) in operations {
        for (kind, value) in [(Kind::Invoke, value), (Kind::Ok, answer)] {
            let index = events.len() as u64;
            let process = Process::Client(0);
            let time = Nanos(index);
            let f = f.to_owned();
            let key = key.clone();
            events.push(Event {
                index,
                time,
                process,
                kind,
                f,
                key,
                value,
                node: None,
                error: None,
            });
        }
    }
    History::from_events(Header::new("maximum"), events, Order::Time).expect("well formed")
}

fn single_call(f: &'static str, argument: Value, answer: Value) -> History {
    history([(Invocation::on_key(f, "k", argument), answer)])
}

fn judge(history: &History) -> CheckResult {
    workloads::judge(&MAXIMUM, history, &options()).expect("operations of the workload")
}

#[test]
fn a_violation_of_its_own_specification_is_found_and_explained() {
    assert!(workloads::by_name("maximum").is_none());
    assert_eq!(judge(&run(u64::max)).ruling, Verdict::Valid);

    let history = run(|_, offer| offer);
    let mut judged = judge(&history);
    assert_eq!(judged.ruling, Verdict::Invalid);
    assert_eq!(
        workloads::alternatives(&MAXIMUM, &history, &judged, &options()),
        None,
        "no other assumption excuses the violation"
    );
    workloads::explain(&MAXIMUM, &history, &mut judged, &options());
    assert!(judged.violations[0].blocked[0].text.starts_with("peek"), "{judged:?}");
}

#[test]
fn a_run_ends_with_the_function_that_has_no_argument() {
    assert_eq!(MAXIMUM.functions(), ["offer", "peek"]);
    let history = run(u64::max);
    let last: Vec<&str> =
        history.operations[100..].iter().map(|operation| operation.f.as_str()).collect();
    assert!(last.len() > 3 && last[0] == "offer" && last[1..].iter().all(|f| *f == "peek"));
}

#[test]
fn a_malformed_answer_is_a_violation_and_a_malformed_invocation_an_error() {
    assert_eq!(judge(&single_call("peek", Value::Null, json!("x"))).ruling, Verdict::Invalid);
    let refused = |history| MAXIMUM.judge(&history, &options()).expect_err("refused").to_string();
    assert!(
        refused(single_call("offer", json!("x"), json!(1))).ends_with("take the argument \"x\"")
    );
    assert!(
        refused(single_call("read", json!(1), json!(1))).ends_with("there are `offer`, `peek`")
    );
    let mut history = single_call("peek", Value::Null, json!(5));
    history.header.initial = json!(5);
    assert!(refused(history).ends_with("takes no initial value"));
}

#[test]
fn its_own_properties_are_used() {
    let offered = single_call("offer", json!(1), json!(1));
    assert!(
        workloads::why_nothing_observed(&MAXIMUM.properties(), &offered).is_some(),
        "an offer alone observes nothing"
    );

    let counts = workloads::plant_violations(&MAXIMUM, &run(u64::max), &options());
    assert_eq!((counts.len(), counts[0].kind), (1, "stale read"));
    assert!(counts[0].planted > 0 && counts[0].caught == counts[0].planted, "{counts:?}");
}
