//! Takes the classes of faults out of a recorded plan that its system no longer claims to survive.

use crate::Plan;
use faults::Schedule;
use records::plan::ClaimPlan;
use records::values::exit::Failure;
use std::collections::BTreeSet;

impl Plan {
    /// Returns the classes of the plan that the system's file excludes today.
    pub fn excluded_classes(&self) -> Result<Vec<String>, Failure> {
        let mut plan = self.clone();
        plan.restore_secrets()?;
        let system = plan.load_system()?;

        let mut classes = BTreeSet::from_iter(self.classes());
        classes.extend(self.faults.iter().map(String::as_str));
        classes.retain(|class| system.profile().faults.why_not_survived(class).is_some());
        Ok(classes.into_iter().map(str::to_owned).collect())
    }

    /// Removes all faults of these classes. The others keep their times.
    pub fn remove_classes(&mut self, classes: &[String]) {
        let record = &mut self.record;
        record.faults.retain(|class| !classes.contains(class));
        classes.iter().for_each(|class| ClaimPlan::leave_out(&mut record.claims, class));
        record.intensities.retain(|class, _| !classes.contains(class));

        let of_rounds =
            record.rounds.iter_mut().chain(&mut record.replayed).map(|round| &mut round.schedule);
        for schedule in of_rounds.chain([&mut record.schedule]) {
            remove_entries(schedule, classes);
        }
        record.rounds.retain(|round| !round.schedule.entries.is_empty());
        record.replayed.retain(|round| !round.schedule.entries.is_empty());
    }
}

fn remove_entries(schedule: &mut Schedule, classes: &[String]) {
    schedule.entries.retain(|entry| !classes.contains(&entry.fault));

    // Ids count from 1, and `same_as` is dropped if its fault is gone.
    let old_ids = Vec::from_iter(schedule.entries.iter().map(|entry| entry.id));
    let new_id = |old: u64| Some(old_ids.iter().position(|id| *id == old)? as u64 + 1);
    for (id, entry) in (1..).zip(&mut schedule.entries) {
        entry.id = id;
        entry.same_as = entry.same_as.and_then(new_id);
    }
}

#[cfg(test)]
mod tests {
    use crate::{Plan, Request};
    use records::values::seed::Seed;

    #[test]
    fn a_plan_without_a_class_is_still_sound() {
        for (faults, seed) in [("kill,pause,partition", 1), ("all", 2), ("all", 3)] {
            let request = Request { faults: Some(faults.to_owned()), ..Request::default() };
            let mut plan = Plan::resolve(&request, Seed(seed)).unwrap();
            plan.remove_classes(&["pause".to_owned()]);
            plan.check().unwrap();

            let classes = Vec::from_iter(plan.classes());
            assert!(classes.contains(&"kill") && !classes.contains(&"pause"), "{classes:?}");
        }
    }
}
