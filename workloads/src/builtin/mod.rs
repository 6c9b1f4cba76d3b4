//! The built-in workloads, one module for each family. `counter` is the shortest example of a workload that is judged by
//! a sequential specification, and `unique_ids` of one that checks its own invariant.
//!
//! A new workload needs its own file and one line here. `CONTRIBUTING.md` names the tests that need a row for it.

pub mod api;

use crate::Workload;

/// Declares each module, and lists its workloads in `ALL`. Only `api` is declared apart, because other crates use it.
macro_rules! register {
    ($($module:ident: $($workload:path),+;)+) => {
        $(pub(crate) mod $module;)+

        static ALL: &[&dyn Workload] = &[$($({ use $module::*; &$workload },)+)+ &api::Api];
    };
}

register! {
    register: Registers::Unique, Registers::Repeated;
    unique_ids: UniqueIds;
    echo: Echo;
    growing_set: GrowingSet::Broadcast, GrowingSet::Set;
    eventual_counter: EventualCounter::Growing, EventualCounter::Signed;
    set: Sets;
    counter: Counters;
    queue: Queues::Ordered, Queues::Unordered;
    lock: Locks;
    watch: Watches;
    ordered_broadcast: OrderedBroadcast;
    kafka: Kafka;
    transactions: Transactions::Append, Transactions::RwRegister, Transactions::LongFork, Transactions::Causal;
    predicate: Predicates;
    bank: Bank::Covered, Bank::Overdraft;
    porcupine_kv: PorcupineKv;
}

/// Returns all workloads, in the order in which they are shown.
#[must_use]
pub fn all() -> &'static [&'static dyn Workload] {
    ALL
}

/// Returns the workload with this name. Maelstrom's names are accepted too.
#[must_use]
pub fn by_name(name: &str) -> Option<&'static dyn Workload> {
    let name = match name {
        "lin-kv" => "register",
        "txn-list-append" => "append",
        "txn-rw-register" => "rw-register",
        name => name,
    };
    ALL.iter().copied().find(|workload| workload.name() == name)
}

/// Says why `workload` cannot be judged by `consistency`, if only other workloads define that model.
#[must_use]
pub fn why_model_does_not_fit(
    workload: &dyn Workload,
    consistency: Option<&str>,
) -> Option<String> {
    let model = consistency?;
    let owns = |workload: &dyn Workload| workload.properties().own_models.contains(&model);
    let owners = Vec::from_iter(
        ALL.iter().filter(|workload| owns(**workload)).map(|workload| workload.name()),
    );
    (!owners.is_empty() && !owns(workload)).then(|| {
        format!(
            "`{model}` is a promise of the workloads `{}`, not of `{}`",
            owners.join("` and `"),
            workload.name()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Caller, Settings};

    #[test]
    fn every_workload_is_found_by_its_name_only() {
        for workload in all() {
            assert_eq!(by_name(workload.name()).map(|found| found.about()), Some(workload.about()));
        }
        assert!(by_name("kw").is_none());
        assert_eq!(
            all().iter().filter(|workload| workload.name() == "kv").count(),
            1,
            "`kv` is listed once"
        );
    }

    /// Returns the keys that an operation names, by itself or in the steps of a transaction.
    fn keys_of(invocation: &crate::Invocation) -> Vec<String> {
        let steps = invocation.value.as_array().filter(|_| invocation.f == "txn");
        let of_steps = steps.into_iter().flatten().map(|step| step[1].to_string());
        of_steps.chain(invocation.key.clone()).collect()
    }

    #[test]
    fn a_generator_keeps_a_bound_on_its_keys_or_says_why_not() {
        use crate::{Completion, Emphasis};
        const NEVER: u64 = Settings::NEVER;
        let settings =
            Settings { seed: 1, keys: 4, retire_operations: NEVER, retire_unknown: NEVER };

        for workload in all().iter().filter(|workload| workload.why_keys_grow().is_none()) {
            let Some(mut generator) = workload.generator(&settings) else { continue };
            generator.preserve_writes();
            let mut keys = std::collections::BTreeSet::new();
            for turn in 0..4_000 {
                let caller = Caller { worker: turn % 5, reads_only: turn % 5 == 0 };
                let invocation = generator.next(&caller);
                let completion = match turn % 7 {
                    0 => Completion::Info { error: "timeout".to_owned() },
                    _ => Completion::Ok(serde_json::json!(3)),
                };
                generator.complete(&caller, &invocation, &completion);
                keys.extend(keys_of(&invocation));

                // Each of these gives a run without a bound further keys.
                match turn {
                    1_000 => generator.note_read_back(),
                    2_000 => generator.emphasize(Emphasis::Growth),
                    3_000 => generator.retire("k1"),
                    _ => {}
                }
            }

            keys.extend(generator.final_reads().iter().flat_map(keys_of));
            assert!(keys.len() <= 4, "{}: {keys:?}", workload.name());
        }
    }

    /// Each generator uses exactly the functions that its workload lists.
    #[test]
    fn generators_issue_the_functions_they_name() {
        let settings = Settings { seed: 1, keys: 3, retire_operations: 300, retire_unknown: 10 };
        for workload in all() {
            let Some(mut generator) = workload.generator(&settings) else { continue };
            let caller = Caller { worker: 1, reads_only: false };
            let mut issued = std::collections::BTreeSet::new();
            for _ in 0..500 {
                let invocation = generator.next(&caller);
                let ok = crate::Completion::Ok(match invocation.f {
                    "poll" => serde_json::json!({"1": [[3, 1]]}),
                    "offer" => serde_json::json!({"key": {"requests": {"touch": {}}}}),
                    _ => serde_json::json!(3),
                });
                generator.complete(&caller, &invocation, &ok);
                issued.insert(invocation.f);
            }
            issued.extend(generator.final_reads().iter().map(|read| read.f));
            assert_eq!(issued, workload.functions().iter().copied().collect());
        }
    }
}
