//! Tests a cluster that has recovered, and later refuses every change with a conflict.

use super::Run;

#[test]
fn a_cluster_that_only_conflicts_for_the_whole_limit_has_not_passed() {
    // Each conflict has another key than the one before, and each key is served in the end.
    let conflicts = |f: [&'static str; 2], until| {
        let run = Run::new().with(10..until, f[0]).with(10..until, f[1]);
        run.with(40..41, "write c ok").with(40..41, "write d ok")
    };
    let adds = ["add c fail conflict", "add d fail conflict"];
    let acquires = ["acquire c fail conflict", "acquire d fail conflict"];

    // The conflicts begin at 10 s. Until 25 s they outlast the limit of 10 s, and until 15 s they do not.
    for (run, result, why) in [
        (
            conflicts(adds, 25),
            "unknown -",
            "a healthy system may answer so, but hardly for so long",
        ),
        (conflicts(adds, 25).with(17..18, "add e ok"), "valid -", "a change succeeded in between"),
        (conflicts(adds, 15), "valid -", "they ended within the limit"),
        (conflicts(acquires, 25), "valid -", "a lock may be held for any time"),
    ] {
        assert_eq!(run.result(), result, "{why}: {:?}", run.check());
    }
}
