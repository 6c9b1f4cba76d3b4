//! Tests that a short run of `kv` provokes the answers that it needs, and that missing ones are noticed.

use super::*;

/// Returns the codes of the needed answers that a history lacks.
pub(super) fn unseen(history: &History) -> Vec<&'static str> {
    let workload = workloads::by_name(&history.header.workload).expect("listed");
    let needed = workload.properties().needed_answers.iter();
    needed.filter(|answer| !(answer.is_in)(history)).map(|answer| answer.code).collect()
}

/// Lets twenty clients invoke `count` operations in turn, as in a slow run.
fn play(seed: u64, count: u64, answer: fn(&mut Store, &Invocation) -> Completion) -> Vec<Event> {
    let settings = Settings { seed, keys: 5, retire_operations: 300, retire_unknown: 5 };
    let mut generator = runnable()[0].generator(&settings).expect("it can be run");
    let mut store = Store { values: BTreeMap::new(), rng: ChaCha8Rng::seed_from_u64(seed) };
    let mut events = Vec::new();
    for step in 0..count {
        let caller = Caller { worker: step as usize % 20, reads_only: false };
        let flight = store.launch(0, step, generator.next(&caller));
        let completion = answer(&mut store, &flight.invocation);
        generator.complete(&caller, &flight.invocation, &completion);
        events.push(event(events.len(), 2 * step, &flight, None));
        events.push(event(events.len(), 2 * step + 1, &flight, Some(&completion)));
    }
    events
}

fn unseen_in(events: Vec<Event>) -> Vec<&'static str> {
    unseen(&History::from_events(Header::new("kv"), events, Order::Time).expect("well formed"))
}

#[test]
fn a_store_that_ignores_the_condition_is_caught_in_twenty_operations() {
    for seed in 0..20 {
        let events = play(seed, 20, |store, asked| match asked.f {
            "cas" => {
                store.apply(&Invocation {
                    f: "write",
                    value: asked.value[1].clone(),
                    ..asked.clone()
                });
                Completion::Ok(asked.value.clone())
            }
            _ => store.apply(asked),
        });
        assert_eq!(verdict(runnable()[0], events), Verdict::Invalid, "seed {seed}");
    }
}

#[test]
fn the_opening_starts_again_after_an_error() {
    for seed in 0..20 {
        let events = play(seed, 30, |store, asked| match asked.key.as_deref() {
            Some("k900001") => Completion::Info { error: "timeout".to_owned() },
            _ => store.apply(asked),
        });
        assert_eq!(unseen_in(events[..2].to_vec()), ["change-read", "cas-refused", "delete-read"]);
        assert_eq!(unseen_in(events), [""; 0], "seed {seed}");
    }
}

#[test]
fn an_opening_that_cannot_finish_leaves_the_run_to_the_usual_operations() {
    let events = play(1, 1000, |store, asked| match store.apply(asked) {
        Completion::Fail { .. } => Completion::Fail { error: "overloaded".to_owned() },
        other => other,
    });

    let keys = events.iter().filter_map(|event| event.key.as_ref());
    assert!(
        keys.filter(|key| key.starts_with("k9000")).count() < events.len() / 20,
        "the keys of the opening get only a small share of the operations"
    );
    assert_eq!(unseen_in(events), ["cas-refused"]);
}
