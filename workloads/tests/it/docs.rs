//! Tests that the examples in `docs/reference/histories.md` can be read and are valid.

use crate::options;
use checker::Verdict;
use history::read_jsonl;
use workloads::by_name;

#[test]
fn the_histories_of_the_docs_are_legal() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/histories.md");
    let page = std::fs::read_to_string(path).expect("the page is there");
    let blocks = page.split("```json\n").skip(1).filter_map(|rest| rest.split("```").next());
    let mut judged = Vec::new();
    // A block without a header has one record for each operation, which is another format.
    for block in blocks.filter(|block| block.starts_with("{\"history\"")) {
        let history = read_jsonl(block.as_bytes()).expect("a history");
        assert!(history.warnings.is_empty(), "{:?}", history.warnings);
        let workload = by_name(&history.header.workload).expect("a workload");
        let judgement = workload.judge(&history, &options()).expect("operations of the workload");
        assert_eq!(judgement.ruling, Verdict::Valid, "{}: {}", workload.name(), judgement.message);
        judged.push(workload.name());
    }
    assert_eq!(judged, ["kv", "append", "lock"]);
}
