//! Tests which answers show that the other nodes have served without n1.

use super::super::absences::Finder;
use super::{Run, claim, fault};
use crate::evidence::RunEvidence;
use crate::evidence::facts::{Facts, Injection};
use faults::Link;
use history::NodeId;
use records::plan::PlanRecord;
use workloads::Properties;

/// Judges a run of three nodes, in which `write` is acknowledged while `fault` keeps n1 away.
fn is_served(fault: Injection, write: &'static str) -> bool {
    let stored =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../testdata/runs/valid/plan.json"));
    let plan = PlanRecord { nodes: 3, ..serde_json::from_str(stored).unwrap() };
    // The 12 earlier writes make n1 the leader.
    let led_by_n1 = (0..3).fold(Run::new(), |run, _| run.with(1..5, "write a ok"));
    let run = Run { injections: vec![fault], ..led_by_n1.with(6..7, write) };
    run.judge(|facts| {
        let evidence = RunEvidence::of(Facts { nodes: 3, ..*facts });
        let claim = claim(&evidence.facts, &Properties::DEFAULT, &[]);
        Finder::new(&evidence, &plan, &claim).absences()[0].served_after.is_some()
    })
}

#[test]
fn an_answer_without_a_node_counts_only_if_the_absent_node_cannot_have_given_it() {
    let n1 = NodeId(1);
    let kill = Injection { nodes: vec![n1], ..fault("kill", 5, Some(9)) };
    let both_ways = |other| [Link::new(n1, NodeId(other)), Link::new(NodeId(other), n1)];
    let cut = [2, 3].into_iter().flat_map(both_ways).collect();
    let partition = Injection { nodes: vec![n1], cut, ..fault("partition", 5, Some(9)) };

    for (fault, write, expected, why) in [
        (&partition, "write c ok - n2", true, "n2 has answered"),
        (&partition, "write c ok - n1", false, "the absent node has answered"),
        (&partition, "write c ok - -", false, "clients still reach n1"),
        (&kill, "write c ok - -", true, "n1 does not run"),
    ] {
        assert_eq!(is_served(fault.clone(), write), expected, "{why}");
    }
}
