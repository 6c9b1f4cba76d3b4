//! The sentences of the page. They use the same words as the terminal, state only observed facts and do not guess
//! causes.

use crate::exhibits;
use crate::page::content::{Fact, Page};
use crate::page::load::PageInputs;
use crate::terminal::status::thousands;
use records::plan::{PROGRAMS, PlanRecord};
use records::values::text::counted;
use verdict::{Check, OutcomeCounts, Verdict};

pub(super) fn fact(name: &str, value: impl ToString) -> Fact {
    Fact { name: name.to_owned(), value: value.to_string() }
}

/// Returns the settings of the run.
pub(super) fn facts(inputs: &PageInputs, workload: &str) -> Vec<Fact> {
    let mut facts = Vec::new();
    if !workload.is_empty() {
        facts.push(fact("workload", workload));
    }
    let header = inputs.history.as_ref().map(|history| &history.header);
    if let Some(plan) = &inputs.plan {
        facts.extend(cluster_facts(inputs, plan));
        facts.extend(test_facts(inputs, plan));
    } else if let Some(seed) = header.and_then(|header| header.seed.as_ref()) {
        facts.push(fact("seed", seed));
    }
    let start = header.and_then(|header| header.start.as_ref()?.parse::<jiff::Timestamp>().ok());
    facts.extend(start.map(|at| fact("started", at.strftime("%F %T UTC"))));
    facts
}

/// Returns which system ran, on how many nodes, and where.
fn cluster_facts(inputs: &PageInputs, plan: &PlanRecord) -> Vec<Fact> {
    let mut facts = Vec::new();
    let mut system = match inputs.system.as_ref().filter(|name| **name != plan.system) {
        Some(name) => format!("{name} ({})", plan.system),
        None => plan.system.clone(),
    };
    if let Some(version) = &plan.version
        && version != "unknown"
    {
        system += &format!(" {version}");
    }
    facts.push(fact("system", system));
    facts.extend(plan.upgrade.iter().map(|upgrade| fact("upgraded to", &upgrade.versions[1])));

    facts.push(fact("nodes", plan.nodes));
    facts.extend(plan.placement().into_iter().map(|nodes| fact("host", nodes)));
    facts.extend(plan.layers().counts().map(|(noun, count)| fact(&format!("{noun}s"), count)));
    facts.extend(plan.names_note().map(|how| fact("names", how)));

    let images = plan.containers.iter().flat_map(|containers| &containers.images);
    facts.extend(images.map(|(name, image)| fact("image", format!("{name} ({})", image.id))));
    if let Some(why) = &plan.shared_network {
        facts.push(fact("network", format!("shared by the nodes: {why}; nothing was confined")));
    }
    facts
}

/// Returns the load, the faults, the seed and the settings of the nodes.
fn test_facts(inputs: &PageInputs, plan: &PlanRecord) -> Vec<Fact> {
    let mut facts = super::work::facts(inputs, plan);
    let faults = if plan.faults.is_empty() { "none".to_owned() } else { plan.faults.join(", ") };
    facts.push(fact("faults", faults));
    facts.push(fact("seed", plan.seed));
    let drawn = plan.drawn_arguments.join(" ");
    if !drawn.is_empty() {
        facts.push(fact("chosen by the seed", drawn));
    }
    facts.extend(plan.bug.iter().map(|bug| fact("seeded bug", bug)));
    facts.extend(plan.slow_node.iter().map(|node| fact("slow node", node)));
    if let Some(entries) = plan.snapshot_every {
        let varied = if plan.varies_snapshots { ", varied at each start of a node" } else { "" };
        facts.push(fact("snapshots", format!("every {entries} entries{varied}")));
    }
    facts.extend(plan.pre_vote.iter().map(|pre_vote| fact("pre-vote", pre_vote)));
    facts
}

/// Returns the summary paragraph: what the verdict means, what was recorded, and what to do next.
pub(super) fn paragraph(page: &Page) -> Vec<String> {
    let meaning = match page.verdict {
        _ if page.checks.is_empty() => "`harness report` on this folder judges what was recorded.",
        Verdict::Valid => {
            "Every check passed. This shows that nothing went wrong here, not that nothing can."
        }
        Verdict::Unknown => {
            "No violation was found, but this is not a pass: too little was tested or decided."
        }
        Verdict::Error => {
            "The harness or its environment failed, so this says nothing about the system."
        }
        Verdict::Invalid => "No correct system behaves like this.",
    };

    let deciding = page.checks.iter().filter(|check| check.verdict() == page.verdict);
    let hints = deciding.flat_map(Check::remedies).map(|hint| format!("Hint: {hint}"));
    // Beside the exhibits of a failure, only the hints are shown. The figures would distract from the evidence.
    if !exhibits::stored(&page.checks).is_empty() {
        return hints.collect();
    }

    let mut sentences = vec![meaning.to_owned()];
    // A run in which only the user's programs worked has no operations to count.
    if page.workload != PROGRAMS {
        sentences.push(recorded(page));
    }
    sentences.extend(hints);
    sentences
}

fn recorded(page: &Page) -> String {
    let sum = |of: fn(&OutcomeCounts) -> u64| page.counts.values().map(of).sum::<u64>();
    format!(
        "Clients recorded {}: {} succeeded, {} failed, and {} may or may not have happened.",
        counted(sum(OutcomeCounts::total), "operation"),
        thousands(sum(|counts| counts.ok)),
        thousands(sum(|counts| counts.fail)),
        thousands(sum(|counts| counts.info)),
    )
}
