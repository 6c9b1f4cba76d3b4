//! The table of contents of the manual.

/// Embeds the pages as a [`Manual`](crate::commands::help::Manual): those of `docs/` in the order of `docs/SUMMARY.md`,
/// and then some that stand beside their code.
///
/// A row has the words that show a page after `harness help`, the page's file, and its subject. The list of pages has
/// only the first word. No word may be the name of a command.
///
/// Only the binaries expand this macro, so an edit of a page rebuilds no library. `$root` leads from the folder of the
/// calling crate to the top of the repository.
#[macro_export]
macro_rules! manual {
    ($root:literal) => {
        $crate::manual! {
            $root;
            "Start" {
                "tutorial" | "first-server" in "docs/start/first-server.md":
                    "make Redis lose a write, and fix its settings";
                "your-store" in "docs/start/your-store.md":
                    "test a store with HTTP, gRPC or Redis's protocol";
                "guide" | "trust" | "glossary" in "docs/start/guide.md":
                    "a run, its verdict, the exit codes and the terms";
                "walkthrough" in "docs/start/walkthrough.md":
                    "write a client for a small store, find its bug and fix it";
                "raft" | "raft-rules" in "docs/start/raft.md":
                    "the claims, faults and rules that expose mistakes in a Raft";
                "simulator" in "docs/start/playground.md":
                    "the playground with three Raft nodes, and the simulator";
                "evidence" | "bugs-found" | "results" | "comparison" in "docs/start/evidence.md":
                    "defects found, false alarms, speed, and other tools";
            }
            "Test your system" {
                "system-file" | "system-keys" | "upgrades" in "docs/test/system-file.md":
                    "how your servers start: every key and placeholder; upgrades";
                "claims" in "docs/test/claims.md":
                    "what a system claims: durability, recovery, failover";
                "clients" in "docs/test/clients.md":
                    "the client and the probe of a system of your own";
                "protocols" | "built-in" in "docs/test/protocols.md":
                    "built-in clients, TLS; PostgreSQL, etcd and Maelstrom";
                "own-model" | "api" | "assertions" in "docs/test/own-model.md":
                    "your own operations: models, whole APIs, programs, assertions";
                "platforms" | "rights" | "networks" | "compose" | "hosts" in "docs/test/platforms.md":
                    "rights, networks, compose files and several hosts";
                "rust" | "cargo-test" | "library" in "docs/test/rust.md":
                    "test a server or a data structure from `cargo test`";
                "ci" | "green" | "nights" in "docs/test/ci.md":
                    "GitHub, GitLab and cron; nights; known failures";
            }
            "Understand a failure" {
                "reports" | "trouble" in "docs/debug/report.md":
                    "read a failed or unknown run: proof, report, logs";
                "shrinking" | "fixed" in "docs/debug/shrinking.md":
                    "shrink a failure, replay it, and tell a fix from luck";
            }
            "Reference" {
                "commands" in "docs/reference/commands.md":
                    "the commands and their flags";
                "faults" | "own-faults" in "docs/reference/faults.md":
                    "every class of faults, and faults of your own";
                "support" in "docs/reference/support.md":
                    "which fault works with which kind of system";
                "schedules" in "docs/reference/schedules.md":
                    "write a schedule of faults";
                "disks" | "moments" in "docs/reference/disks.md":
                    "what survives a power loss; moments and crash states";
                "workloads" | "consistency" in "docs/reference/workloads.md":
                    "operations, consistency models and isolation levels";
                "histories" in "docs/reference/histories.md":
                    "the formats that `harness check` reads";
                "output" | "run-folder" | "verdict" in "docs/reference/output.md":
                    "the files of a run, checks, JSON, codes, secrets and limits";
            }
            "Appendix: the bundled Raft store" {
                "design" in "cluster/docs/design.md":
                    "the design and the client protocol";
                "store-commands" in "cluster/docs/commands.md":
                    "the store's commands and their flags";
                "shards" in "cluster/docs/shards.md":
                    "relays, shards and transactions across them";
                "operations" in "cluster/docs/operations.md":
                    "sizes, disks, members, upgrades, recovery";
                "backups" in "cluster/docs/backups.md":
                    "back up and restore the store";
                "metrics" in "cluster/docs/metrics.md":
                    "metrics, readiness and alerts";
                "scripting" in "cluster/docs/scripting.md":
                    "the JSON and the exit codes of `harness client`";
            }
            "Appendix: for contributors" {
                "architecture" in "ARCHITECTURE.md":
                    "crates, data flow, and paths through the code";
                "checker" in "checker/DESIGN.md":
                    "how a history is decided, and why to believe it";
                "rounds" in "faults/DESIGN.md":
                    "how random faults are chosen";
                "failures" in "harness/docs/failures.md":
                    "how failures are named, counted, shrunk and retested";
                "decisions" in "harness/docs/decisions.md":
                    "design decisions and their reasons";
            }
        }
    };
    ($root:literal; $($title:literal { $($topic:literal $(| $synonym:literal)* in $path:literal: $about:literal;)+ })+) => {
        $crate::commands::help::Manual(&[$($($crate::commands::help::ManualPage {
            section: $title,
            path: $path,
            topic: $topic,
            synonyms: &[$($synonym),*],
            about: $about,
            text: include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/", $root, "/", $path)),
        }),+),+])
    };
}
