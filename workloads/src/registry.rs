//! The list of workloads. A new workload needs its own file and one line here.

use crate::Workload;

const ALL: &[&dyn Workload] = &[
    &crate::kv::Kv,
    &crate::register::Register,
    &crate::unique_ids::UniqueIds,
    &crate::echo::Echo,
    &crate::growing_set::GrowingSet::Broadcast,
    &crate::growing_set::GrowingSet::Set,
    &crate::eventual_counter::EventualCounter::Growing,
    &crate::eventual_counter::EventualCounter::Signed,
    &crate::set::Sets,
    &crate::counter::Counters,
    &crate::queue::Queues::Ordered,
    &crate::queue::Queues::Unordered,
    &crate::lock::Locks,
    &crate::watch::Watches,
    &crate::kafka::Kafka,
    &crate::transactions::Transactions::Append,
    &crate::transactions::Transactions::RwRegister,
    &crate::transactions::Transactions::LongFork,
    &crate::transactions::Transactions::Causal,
    &crate::bank::Bank::Covered,
    &crate::bank::Bank::Overdraft,
    &crate::porcupine_kv::PorcupineKv,
];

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
        assert_eq!(all().iter().filter(|workload| workload.name() == "kv").count(), 1);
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
