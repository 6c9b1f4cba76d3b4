//! Tests the weaker models of registers. `ORACLE_HISTORIES` sets the number of random histories.

mod oracle;
#[path = "../../../examples/replicas/store.rs"]
mod store;

use super::draw::Draw;
use crate::registers::{Anomaly, AnomalyKind, Link, Model, Operation, check, stale_reads};
use crate::{Halt, Limits};
use oracle::{World, worlds};
use std::collections::{BTreeMap, BTreeSet};
use store::{DESIGNS, Design};

fn anomaly(history: &[Operation], model: Model) -> Option<Anomaly> {
    let steps = 1_000_000 + 1000 * history.len() as u64;
    check(history, model, Limits { steps, ..Limits::default() }, &|| false).unwrap()
}

/// Draws up to nine operations, with equal times, unknown outcomes and sometimes repeated values.
fn random_history(seed: u64) -> Vec<Operation> {
    let draw = &mut Draw::new(seed);
    let count = 3 + draw.below(7) as u32;
    let keys = 1 + draw.below(2);
    let repeats = draw.percent(25);
    let mut clients = Vec::from_iter((0..2 + draw.below(3) as u32).map(|session| (session, 0)));
    let mut history = Vec::<Operation>::new();
    let mut time = 0;

    for number in 1..=count {
        let client = draw.below(clients.len() as u64) as usize;
        let (session, free) = clients[client];
        time = (time + draw.below(3)).max(free);
        let is_write = draw.percent(if number <= count / 2 { 65 } else { 25 });
        let duration = draw.below(4);
        let is_answered = !is_write || draw.percent(85);
        let end = is_answered.then_some(time + duration);
        clients[client] = end.map_or((4 + number, time), |end| (session, end));

        let mut operation = Operation::new(session, draw.below(keys) as u32, time, end);
        operation.write = is_write.then(|| if repeats { draw.below(3) as u32 } else { number });
        operation.is_final = !is_write && number + 3 > count && draw.percent(25);
        history.push(operation);
    }

    // Most reads return an earlier write or the initial value. A few return a later or unwritten value.
    for at in 0..history.len() {
        let known = if draw.percent(7) { &history[..] } else { &history[..at] };
        let on_key = known.iter().filter(|operation| operation.key == history[at].key);
        let mut values = Vec::from_iter(on_key.filter_map(|operation| operation.write));
        values.extend((values.is_empty() || draw.percent(50)).then_some(Operation::INITIAL));
        values.extend(draw.percent(1).then_some(99));
        let reads = history[at].write.is_none() || draw.percent(15);
        history[at].read = reads.then(|| values[draw.below(values.len() as u64) as usize]);
    }

    // Some histories get refusals, and others end in several final reads.
    for (number, operation) in
        (1..).zip(&mut history).filter(|(_, operation)| operation.write.is_none())
    {
        operation.is_final |= seed % 5 == 1 && number + 2 > count;
        operation.refused =
            operation.read.take_if(|_| seed % 5 == 2 && !operation.is_final && draw.percent(40));
    }
    history
}

/// Asserts that each step is a fact of the history, and that the counterexample stands alone.
fn assert_is_proof(history: &[Operation], model: Model, proof: &Anomaly) {
    for case in &proof.cases {
        assert!(case.array_windows().all(|[earlier, later]| earlier.to == later.from), "{proof:?}");
        assert!(proof.kind != AnomalyKind::NoOrder || case[0].from == case[case.len() - 1].to);
        for step in case {
            let from = history[step.from as usize];
            let to = history[step.to as usize];
            let is_true = match step.link {
                Link::Session => from.session == to.session && step.from < step.to,
                Link::RealTime => from.end < to.start,
                Link::ReadFrom if to.refused.is_some() => {
                    from.key == to.key && from.write != to.refused
                }
                Link::ReadFrom => (from.key, from.write) == (to.key, to.read),
                Link::Assumed => from.key == to.key && from.write.and(to.write).is_some(),
                _ => from.key == to.key && from.read.or(from.refused).and(to.write).is_some(),
            };
            assert!(is_true, "{step:?} in {proof:?}");
        }
    }

    let alone = Vec::from_iter(proof.operations.iter().map(|index| history[*index as usize]));
    let again = anomaly(&alone, model).unwrap_or_else(|| panic!("{model:?} {proof:?} {alone:#?}"));
    let is_unwritten = |anomaly: &Anomaly| anomaly.kind == AnomalyKind::Unwritten;
    let lacks_write = || anomaly(history, Model::Eventual).is_some();
    assert!(
        !is_unwritten(&again) || proof.has_other_sources || lacks_write(),
        "{proof:?} {history:#?}"
    );
}

#[test]
fn every_model_agrees_with_its_definition() {
    let count = std::env::var("ORACLE_HISTORIES").map_or(6000, |count| count.parse().unwrap());
    let mut separated = BTreeSet::new();

    for seed in 0..count {
        let history = random_history(seed);
        let worlds = worlds(&history);
        let holds = |model: &Model| {
            let found = anomaly(&history, *model);
            let expected = worlds.iter().any(|world| world.keeps(*model));
            assert_eq!(found.is_none(), expected, "{seed} {model:?} {found:?} {history:#?}");
            found.inspect(|proof| assert_is_proof(&history, *model, proof)).is_none()
        };
        let (kept, broken): (Vec<Model>, Vec<Model>) = Model::ALL.iter().copied().partition(holds);
        separated.extend(kept.iter().flat_map(|kept| broken.iter().map(|broken| (*kept, *broken))));

        let is_causal = |world: &World| {
            !world.has_lost_write(Model::Causal)
                && (world.is_causal_memory() || world.is_causally_convergent())
        };
        assert!(kept.contains(&Model::Causal) || !worlds.iter().any(is_causal), "{seed}");
        assert!(kept.contains(&Model::Pram) || !worlds.iter().any(World::is_pipelined), "{seed}");
        assert!(broken.is_empty() || !worlds.iter().any(World::is_linearizable), "{seed}");
    }

    // A model implies another exactly if no history kept the first and broke the second.
    for pair in Model::ALL.iter().flat_map(|model| Model::ALL.iter().map(|other| (*model, *other)))
    {
        assert_ne!(pair.0.implies(pair.1), separated.contains(&pair), "{pair:?}");
    }
}

#[test]
fn staleness_counts_the_writes_between_the_freshest_source_and_the_read() {
    let mut most = 0;
    for mut history in (0..3000).map(random_history) {
        for operation in &mut history {
            if operation.write.is_some() {
                operation.read = None;
            }
        }

        let expected = (0..).zip(&history).filter_map(|(at, read)| {
            let writes = history
                .iter()
                .filter(|operation| operation.key == read.key && operation.write.is_some());
            let sources =
                writes.clone().filter(|write| write.write == read.read && write.start <= read.end);
            let since = sources.map(|write| write.end).max();
            since.or((read.read == Some(Operation::INITIAL)).then_some(0))?;
            // `since` is `None` if only the initial value fits the read.
            let missed = writes.filter(|write| {
                since.is_none_or(|since| since < write.start) && write.end < read.start
            });
            Some((at, missed.clone().map(|write| write.end).min()?, missed.count() as u32))
        });

        let stale = stale_reads(&history);
        let found = stale
            .iter()
            .map(|stale| (stale.read, history[stale.missed as usize].end, stale.versions));
        assert_eq!(Vec::from_iter(found), Vec::from_iter(expected), "{history:#?}");
        most = stale.iter().map(|stale| stale.versions).fold(most, u32::max);
    }

    assert!(most > 2, "some read missed at least three writes");
}

fn simulated(
    design: Design,
    count: usize,
    clients: usize,
    keys: usize,
    seed: u64,
) -> Vec<Operation> {
    let convert = |record: store::Record| {
        let new = Operation::new(
            record.process,
            record.key,
            record.start,
            (!record.is_unknown).then_some(record.end),
        );
        if record.is_write { new.writing(record.value) } else { new.reading(record.value) }
    };
    store::simulate(design, count, clients, keys, seed).into_iter().map(convert).collect()
}

#[test]
fn each_simulated_store_keeps_its_model_and_no_stronger_one() {
    use Model::*;
    // For each design: a model that it breaks, and the number of keys.
    let broken = [
        (ReadAfterWrite, 5),
        (OrderedSequential, 200),
        (Sequential, 3),
        (Sequential, 5),
        (Causal, 30),
    ];

    for ((design, name), (broken, keys)) in DESIGNS.into_iter().zip(broken) {
        for seed in 0..3 {
            let history = simulated(design, 20_000, 9, keys, seed);
            let own = Model::from_name(name).unwrap();
            for model in Model::ALL.iter().filter(|model| own.implies(**model)) {
                assert_eq!(anomaly(&history, *model), None, "{design:?} {model:?} {seed}");
            }

            let proof = anomaly(&history, broken).unwrap_or_else(|| panic!("{design:?} {seed}"));
            assert_is_proof(&history, broken, &proof);
            assert!(proof.operations.len() <= 12, "{design:?} {seed} {proof:?}");
        }
    }
}

#[test]
fn every_model_obeys_the_limits() {
    let history = simulated(Design::Log, 2000, 9, 4, 1);
    for model in Model::ALL {
        let ended = |steps, bytes, stop| check(&history, *model, Limits { steps, bytes }, &|| stop);
        assert_eq!(ended(100, u64::MAX, false), Err(Halt::Steps));
        assert_eq!(ended(u64::MAX, 1000, false), Err(Halt::Bytes));
        assert_eq!(ended(u64::MAX, u64::MAX, true), Err(Halt::Stopped));
    }
}

#[test]
fn an_early_wrong_guess_does_not_stall_the_search_for_a_sequential_order() {
    let history = simulated(Design::Buffer, 70_000, 50, 1000, 2);
    let limits = Limits { steps: 10_000_000, ..Limits::default() };
    assert_eq!(check(&history, Model::Sequential, limits, &|| false), Ok(None));
}

/// Returns a history in three ambiguous forms: with deletes, with refusals, and with twenty values.
fn ambiguous_forms(history: &[Operation]) -> [Vec<Operation>; 3] {
    let mapped = |new: fn(u32) -> u32| {
        let mut all = history.to_vec();
        let values = all
            .iter_mut()
            .flat_map(|operation| [&mut operation.read, &mut operation.write])
            .flatten();
        values.for_each(|value| *value = new(*value));
        all
    };
    let mut refusals = history.to_vec();
    let mut written = BTreeMap::new();
    for operation in &mut refusals {
        written.extend(operation.write.map(|value| (operation.key, value)));
        let last = written.get(&operation.key).copied().unwrap_or(Operation::INITIAL);
        operation.refused =
            operation.read.take_if(|read| *read != last && operation.start % 2 == 0).map(|_| last);
    }
    [mapped(|value| if value % 5 == 0 { 0 } else { value }), refusals, mapped(|value| value % 20)]
}

#[test]
fn ambiguous_reads_need_a_bounded_number_of_steps_each() {
    // The last column says how many of the ambiguous forms are checked.
    for (design, model, forms) in [
        (Design::Log, Model::Causal, 3),
        (Design::Log, Model::OrderedSequential, 3),
        (Design::Quorum, Model::ReadAfterWrite, 3),
        (Design::Gossip, Model::Causal, 2),
        (Design::Fifo, Model::Pram, 2),
    ] {
        let all = ambiguous_forms(&simulated(design, 10_000, 5, 2, 1));
        let limits = Limits { steps: 10_000_000, ..Limits::default() };
        for (form, history) in all.iter().enumerate().take(forms) {
            assert_eq!(
                check(history, model, limits, &|| false),
                Ok(None),
                "{design:?} {model:?} {form}"
            );
        }
    }
}

#[test]
fn one_wrong_read_is_found_among_thousands_of_candidates() {
    let at = |time: u32| Operation::new(0, 0, time.into(), Some(time.into()));
    let pair = |n: u32| [at(2 * n).writing(n % 3), at(2 * n + 1).reading(n % 3)];
    let mut history = Vec::from_iter((0..5000).flat_map(pair));

    // The read follows a write of 0. So it can neither return 1, nor be refused because it expected 0.
    for (read, refused) in [(Some(1), None), (None, Some(0))] {
        history[9001].read = read;
        history[9001].refused = refused;
        for model in Model::ALL.iter().filter(|model| model.implies(Model::ReadYourWrites)) {
            let proof = anomaly(&history, *model).unwrap();
            assert!(proof.operations.contains(&9001) && proof.operations.len() < 9, "{proof:?}");
            assert_is_proof(&history, *model, &proof);
        }
    }
}
