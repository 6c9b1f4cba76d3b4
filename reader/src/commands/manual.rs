//! The table of contents of the manual.

/// Embeds the pages of `docs/` as a [`Manual`](crate::commands::help::Manual), in the order of `docs/SUMMARY.md`.
///
/// Only the binaries expand this macro, so an edit of a page rebuilds no library. A page has a second name if a command
/// has the name of its file.
#[macro_export]
macro_rules! manual {
    () => {
        $crate::manual! {
            "Start" in "docs/start" {
                "first-server": "a tutorial: make Redis lose a write, and fix its settings";
                "guide": "a run, its verdict, and the ways to test your system";
                "walkthrough": "write a small store, find its bug, shrink the failure and fix it";
                "raft": "test your Raft store, from its .proto file to a fixed bug";
                "playground" or "tutorial": "three Raft nodes to play with";
                "bugs-found": "defects that the harness found in real servers";
                "comparison": "when to use Jepsen, Elle, Porcupine or another tool";
            }
            "Test your system" in "docs/test" {
                "system-file": "describe how your servers start; several kinds of node";
                "compose": "test what a compose file starts, unedited";
                "claims": "what a system claims to survive, and which faults follow from that";
                "clients": "the client and the probe of a system of your own";
                "protocols": "built-in clients for Redis, PostgreSQL, etcd and HTTP; TLS";
                "own-model": "operations of your own, checked by a small program in any language";
                "api": "many requests without a model: an object at rest must stay the same";
                "assertions": "your own programs and assertions as the workload";
                "upgrades": "restart the nodes as another version, under load and faults";
                "own-faults": "commands as faults, changes of members, a lost data folder";
                "moments": "faults at a disk operation, a log line or a message; crash states";
                "raft-rules": "Raft's rules, checked on the messages between nodes";
                "ci": "GitHub, GitLab and cron; nights of many runs; known failures";
                "green": "the rules by which a run and a night pass";
                "cargo-test": "start a run from `cargo test`";
                "library": "check a concurrent data structure in a Rust test, without a cluster";
                "hosts": "nodes on several hosts, through ssh";
                "built-in": "test PostgreSQL, etcd, or programs written for Maelstrom";
            }
            "Understand a failure" in "docs/debug" {
                "report" or "reports": "the report, the logs and the messages of a run";
                "trust": "what a verdict proves, and how to check it";
                "shrinking": "reduce a failure to a few faults, or replay it exactly";
                "retest" or "fixed": "how `harness retest` tells a fix from luck";
                "trouble": "why a run is unknown or refused";
            }
            "Reference" in "docs/reference" {
                "commands": "every command and flag";
                "glossary": "the terms of these pages and of the output";
                "support": "which fault works with which kind of system";
                "rights": "what needs root, user namespaces or Docker";
                "faults": "every class of faults, with its options and evidence";
                "schedules": "write a schedule of faults";
                "disks": "what a power loss keeps and loses; what the harness may delete";
                "histories": "the format of a history, and the operations of each workload";
                "consistency": "consistency models, isolation levels and delivery guarantees";
                "system-keys": "every key and placeholder of a system file";
                "run-folder": "the files of a run; limits of the simulation and on input";
                "verdict": "the checks, and the fields of verdict.json and of `--json`";
            }
            "Appendix: the bundled Raft store" in "cluster/docs" {
                "design": "the reference cluster: Raft, client protocol, disk";
                "shards": "relays, shards and transactions across them";
                "operations": "sizes, disks, members, upgrades, recovery";
                "backups": "back up and restore the store";
                "metrics": "metrics, readiness and alerts";
                "scripting": "the JSON and the exit codes of `harness client`";
            }
            "Appendix: internals, for contributors" in "docs/internals" {
                "results": "speed, bugs found, false alarms";
                "networks": "how packets and proxies connect the nodes";
                "nights": "how a night counts failures";
                "failures": "how failures get their ids, and how shrink and retest decide";
            }
        }
    };
    ($($title:literal in $folder:literal { $($file:literal $(or $topic:literal)?: $about:literal;)+ })+) => {
        $crate::commands::help::Manual(&[$($($crate::commands::help::Page {
            section: $title,
            path: concat!($folder, "/", $file),
            topic: [$($topic,)? $file][0],
            about: $about,
            text: include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../", $folder, "/", $file, ".md")),
        }),+),+])
    };
}
