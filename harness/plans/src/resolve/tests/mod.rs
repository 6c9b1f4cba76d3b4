//! Tests how command lines resolve to plans.

#[cfg(all(feature = "reference", feature = "postgres"))]
mod support;

use crate::{Plan, Request};
use clap::Parser;
use records::values::seed::Seed;
use serde_json::json;
use std::io::Write;

#[derive(Parser)]
struct Words {
    #[command(flatten)]
    run: Request,
}

fn resolve(words: &str) -> Result<Plan, String> {
    let all = std::iter::once("run").chain(words.split_whitespace());
    let args = Words::try_parse_from(all).unwrap().run;
    let seed = args.seed.unwrap_or(Seed(7));
    Plan::resolve(&args, seed).map_err(|failure| {
        std::iter::once(failure.message).chain(failure.hints).collect::<Vec<_>>().join(" | ")
    })
}

/// Returns a recorded round of one second. Its only entry has these fields.
fn round_of(mut entry: serde_json::Value) -> faults::Round {
    entry["id"] = json!(1);
    entry["seed"] = json!(1);
    entry["trigger"] = json!({"at": {"ms": 0}});
    entry["duration_ms"] = json!(1000);
    serde_json::from_value(json!({"name": "recorded", "schedule": {"entries": [entry]}})).unwrap()
}

#[test]
fn one_seed_gives_one_plan() {
    let words = "--faults partition,kill,pause --time 60s --seed 5eed-a0b3-9d44";
    let first = resolve(words).unwrap();
    let second = resolve(words).unwrap();
    let text = serde_json::to_string_pretty(&first).unwrap();
    assert_eq!(text, serde_json::to_string_pretty(&second).unwrap());
    assert_eq!(serde_json::from_str::<Plan>(&text).unwrap(), first);
    assert_ne!(
        first.schedule_settings(),
        resolve(&words.replace("9d44", "9d45")).unwrap().schedule_settings()
    );
}

#[test]
fn the_order_of_names_does_not_matter() {
    let plan = resolve("--faults pause,kill").unwrap();
    assert_eq!(plan, resolve("--faults kill,pause,kill").unwrap());
    assert_eq!(plan.faults, ["kill", "pause"]);
}

/// A system file that claims to survive two failures needs at least five nodes.
#[test]
fn the_size_of_the_cluster_fits_the_budget_of_the_system() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("two.toml");
    let text = r#"name = "two"
about = "survives two failures"
start = ["sh"]
client = ["sh"]
ports = { peers = [1], client = 2 }
shared_network = true
survives = 2
"#;
    std::fs::write(&path, text).unwrap();
    for seed in 0..24 {
        let words = format!("--faults all --system {} --seed {seed}", path.display());
        let plan = resolve(&words).unwrap();
        assert!((5..=6).contains(&plan.nodes) && plan.fault_budget.down == 2, "{}", plan.nodes);
    }
}

#[test]
fn a_short_run_of_all_leaves_out_what_does_not_fit() {
    for (seconds, seed) in [4, 8].into_iter().flat_map(|time| (0..12).map(move |seed| (time, seed)))
    {
        let plan = resolve(&format!("--faults all --time {seconds}s --seed {seed}")).unwrap();
        assert!(plan.pacing.may_omit && plan.draws_rounds() && !plan.omitted.is_empty());
    }
}

#[test]
fn none_and_all() {
    let none = resolve("--faults none --nodes 1 --clients 1").unwrap();
    assert!(!none.has_rounds() && none.faults.is_empty());

    let single = resolve("--faults all --nodes 1").unwrap();
    let has = |class: &str| single.faults.iter().any(|planned| planned == class);
    assert!(has("kill") && !has("partition"), "one node keeps its data, but has no link");
}

#[test]
fn a_run_of_all_with_time_for_many_elections_has_fast_rounds() {
    let mut leases = Vec::new();
    for seed in 0..12 {
        let mut plan = resolve(&format!("--faults all --seed {seed}")).unwrap();
        assert!(plan.schedule.entries.is_empty() && plan.draws_rounds());
        // 45 ms is the fastest election timeout of the reference cluster.
        assert!(plan.election.as_millis() == 45 && plan.varies_snapshots);
        assert!(plan.faults.iter().any(|class| class == "message"));
        leases.push(plan.lease_drift_ppm);

        let text = serde_json::to_string(&plan).unwrap();
        assert_eq!(serde_json::from_str::<Plan>(&text).unwrap(), plan);
        plan.check().unwrap();

        plan.replayed = vec![round_of(json!({"fault": "kill", "target": "one"}))];
        plan.replayed[0].schedule.entries[0].duration = plan.time * 2;
        plan.check().expect("a round after the planned time may be longer than that");

        plan.replayed[0].schedule.entries[0].same_as = Some(99);
        assert!(plan.check().is_err(), "no entry has the id 99");
    }

    leases.sort_unstable();
    assert_eq!(
        leases,
        [&[None; 4][..], &[Some(50_000); 8]].concat(),
        "two of three seeds use lease reads"
    );
    assert!(
        !resolve("--faults all --election 300ms").unwrap().varies_snapshots,
        "with a given election timeout, the rounds are not fast"
    );
}

/// Some disk faults need small log segments. With large ones, a node needs no new space while its
/// disk is full, and a bit flip finds no finished segment to damage.
#[test]
fn nodes_turn_to_new_files_every_second_or_so_under_faults_of_the_disk() {
    let segment = |words: &str| resolve(words).unwrap().segment_bytes;
    assert_eq!(segment("--faults kill"), 4 << 20, "without disk faults, the segments stay large");
    if let Err(why) = mechanisms::disk::namespace::probe() {
        return writeln!(std::io::stderr(), "skipped [root]: {why}").unwrap();
    }
    for class in ["disk-full", "disk-error", "bit-flip", "kill,power-loss"] {
        assert_eq!(segment(&format!("--faults {class}")), 8 << 10, "{class}");
    }
}

/// Lease bugs only show under lease reads, so seeding such a bug enables lease reads.
#[test]
fn leases_are_declared_by_a_flag_or_by_a_bug_that_needs_them() {
    let drift = |words: &str| {
        let plan = resolve(words).unwrap();
        (plan.lease_drift_ppm, plan.fault_budget.drift_ppm)
    };
    assert_eq!(
        drift("--faults clock"),
        (None, 50_000),
        "without leases, the budget keeps its usual drift"
    );
    assert_eq!(
        drift("--faults clock --lease-drift 200"),
        (Some(200), 200),
        "a declared drift lowers the budget"
    );
    assert_eq!(drift("--lease-drift 400000"), (Some(400_000), 50_000), "it claims no more");
    assert_eq!(drift("--bug lease-wall-clock"), (Some(50_000), 50_000));
    assert_eq!(drift("--bug lease-wall-clock --lease-drift 300"), (Some(300), 300));
    assert_eq!(drift("--bug local-read"), (None, 50_000), "this bug needs no leases");
}

#[test]
fn a_clock_that_drifts_more_than_was_declared_is_refused() {
    let written = |rate_ppm: i32| {
        let entry = serde_json::json!({"id": 1, "fault": "clock", "trigger": {"at": {"ms": 1000}},
            "duration_ms": 2000, "target": "leader", "how": {"rate_ppm": rate_ppm}, "seed": 1});
        let file = tempfile::NamedTempFile::new().unwrap();
        serde_json::to_writer(file.as_file(), &serde_json::json!({"entries": [entry]})).unwrap();
        let path = file.path().display();
        resolve(&format!("--time 20s --lease-drift 200 --schedule {path}"))
    };

    let plan = written(-200).unwrap();
    assert!(plan.has_clock_faults());
    assert!(!resolve("--faults kill").unwrap().has_clock_faults());

    let error = written(201).unwrap_err();
    assert!(error.contains("a `rate_ppm` of 201; the system claims to survive 200"), "{error}");
}

#[test]
fn clients_ask_only_for_operations_that_the_system_has() {
    let folder = tempfile::tempdir().unwrap();
    let with = |operations: &str| {
        let path = folder.path().join(format!("{}.toml", operations.len()));
        let text = format!(
            "name = \"one\"\nabout = \"a store\"\nstart = [\"sh\"]\nclient = [\"sh\"]\n\
            ports = {{ peers = [1], client = 2 }}\nshared_network = true\n{operations}"
        );
        std::fs::write(&path, text).unwrap();
        format!("--faults none --system {}", path.display())
    };

    let words = with("operations = [\"write\", \"read\"]");
    let mut plan = resolve(&words).unwrap();
    assert_eq!(plan.operations, ["read", "write"]);
    let workload = workloads::by_name("kv").unwrap();
    assert_eq!(plan.functions(workload), ["read", "write"]);

    // Simulate an older plan, written before the system file listed its operations.
    plan.operations.clear();
    plan.check().unwrap();
    assert_eq!(plan.operations, ["read", "write"]);

    let words = with("operations = [\"read\", \"write\", \"cas\"]");
    assert_eq!(resolve(&words).unwrap().operations, ["read", "write", "cas"]);

    for all in [format!("{words} --workload register"), with(""), "--faults none".to_owned()] {
        let plan = resolve(&all).unwrap();
        assert!(plan.operations.is_empty(), "{all}");
        let text = serde_json::to_string(&plan).unwrap();
        assert!(
            !text.contains("operations\":["),
            "it is written only if it says something: {text}"
        );
    }
}

#[test]
fn what_is_wrong_is_said() {
    for (words, said) in [
        ("--nodes 0", "`--nodes 0` is out of range: 1 to 25"),
        ("--nodes 26", "`--nodes 26` is out of range: 1 to 25"),
        ("--clients 0", "`--clients 0` is out of range: 1 to 1000"),
        ("--rate 0", "`--rate 0` is out of range"),
        ("--keys 0", "`--keys 0` is out of range"),
        ("--time 0s", "`--time 0s` is out of range: 1s to 24h"),
        ("--timeout 0s", "`--timeout 0s` is out of range"),
        ("--lease-drift 400001", "`--lease-drift 400001` is out of range: 0 to 400000"),
        (
            "--slow-node n2 --timeout 100ms",
            "`--timeout` is too short for `--slow-node`: that node could never answer in time",
        ),
        ("--slow-node n6", "`--slow-node n6`: the nodes are n1 to n5"),
        (
            "--system etdc",
            "unknown system `etdc` in `--system` | did you mean `etcd`? | known: reference, etcd",
        ),
        ("--workload kw", "unknown workload `kw` in `--workload` | did you mean `kv`?"),
        (
            "--faults kill,partitoin",
            "unknown fault `partitoin` in `--faults` | did you mean `partition`?",
        ),
        ("--faults none,kill", "`none` in `--faults` cannot be combined with other names"),
        ("--bug local-raed", "unknown bug `local-raed` in `--bug` | did you mean `local-read`?"),
        ("--nodes 1 --faults partition", "`--faults partition` would have no effect: "),
        ("--schedule /nowhere", "cannot use the schedule /nowhere: "),
    ] {
        let error = resolve(words).unwrap_err();
        assert!(error.starts_with(said), "{words}: {error}");
    }
}

#[test]
fn a_schedule_comes_back_from_a_file() {
    let mut drawn = resolve("--faults kill --time 20s").unwrap();
    let mut kill = round_of(json!({"fault": "kill", "target": "one"})).schedule.entries.remove(0);
    kill.trigger = faults::Trigger::At { time: std::time::Duration::from_secs(5) };
    drawn.schedule.entries.push(kill);
    let file = tempfile::NamedTempFile::new().unwrap();
    serde_json::to_writer(file.as_file(), &drawn.schedule).unwrap();
    let path = file.path().display();

    let taken = resolve(&format!("--time 20s --schedule {path}")).unwrap();
    assert_eq!(
        records::plan::PlanRecord { pacing: drawn.pacing, load: drawn.load, ..taken.record },
        drawn.record,
        "it is played as written"
    );

    let short = resolve(&format!("--time 2s --schedule {path}")).unwrap_err();
    assert!(short.contains("ends after the work does"), "{short}");

    let mut more = drawn.clone();
    for entry in &mut more.schedule.entries {
        entry.target = faults::Target::Majority;
    }
    assert!(more.check().is_err(), "a plan that was edited");

    let file = tempfile::NamedTempFile::new().unwrap();
    serde_json::to_writer(file.as_file(), &more.schedule).unwrap();
    let path = file.path().display();
    let much = resolve(&format!("--time 20s --schedule {path}")).unwrap_err();
    assert!(much.contains("3 of 5 nodes may be lost at once"), "{much}");
}

/// A schedule in JSON is checked as strictly as one in TOML.
#[test]
fn entries_that_mean_nothing_or_dodge_the_budget_are_refused() {
    let late = json!({"on-leader-change": {"armed_ms": 5000, "after_ms": 0, "latest_ms": 100}});
    let at = json!({"at": {"ms": 1000}});
    let cases = [
        (json!({"trigger": late, "duration_ms": 500}), "latest start is before"),
        (json!({"trigger": at, "duration_ms": 0}), "its duration is zero"),
        (json!({"trigger": at, "duration_ms": 500, "shape": "bridge"}), "a kill has no `shape`"),
        (json!({"trigger": at, "duration_ms": 500, "heal": "cut"}), "a kill has no `heal`"),
        (json!({"trigger": at, "duration_ms": 60_000}), "it ends after the work does"),
    ];
    for (words, wrong) in cases {
        let mut entry = json!({"id": 1, "fault": "kill", "target": "one", "seed": 1});
        entry.as_object_mut().unwrap().append(&mut words.as_object().unwrap().clone());
        let file = tempfile::NamedTempFile::new().unwrap();
        serde_json::to_writer(file.as_file(), &json!({ "entries": [entry] })).unwrap();
        let words = format!("--time 20s --schedule {}", file.path().display());
        let refused = resolve(&words).unwrap_err();
        assert!(refused.contains(wrong), "{wrong}: {refused}");
    }
}

#[test]
fn what_a_system_does_not_claim_is_left_out_of_all_and_what_it_does_not_have_is_refused() {
    let nodes = "--system maelstrom --bin /bin/sh --workload register --time 60s";
    let all = resolve(&format!("{nodes} --faults all")).unwrap();
    for (fault, why) in [
        ("kill", "memory"),
        ("crash", "does not claim"),
        ("clock", "clocks"),
        ("restore", "back it up"),
    ] {
        assert!(!all.faults.contains(&fault.to_owned()), "{fault}");
        let told = all.omitted.iter().find(|omission| omission.fault == fault).unwrap();
        assert!(told.reason.contains(why), "{told:?}");
    }

    assert_eq!(resolve(&format!("{nodes} --faults kill")).unwrap().faults, ["kill"]);
    for flag in ["--heartbeat", "--election"] {
        let refused = resolve(&format!("{nodes} {flag} 1s")).unwrap_err();
        assert!(
            refused.starts_with(&format!("`{flag}`: system `maelstrom` does not take it")),
            "{refused}"
        );
    }
}

#[test]
fn the_five_classic_scenarios_are_schedules() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/schedules");
    let mut names = Vec::new();
    for file in std::fs::read_dir(folder).unwrap() {
        let path = file.unwrap().path();
        for nodes in [3, 5] {
            let words = format!("--time 10s --nodes {nodes} --schedule {}", path.display());
            assert_eq!(resolve(&words).map(|plan| plan.time.as_secs()), Ok(10), "{words}");
        }
        names.push(path.file_stem().unwrap().to_str().unwrap().to_owned());
    }

    names.sort_unstable();
    let classic = [
        "follower-down",
        "leader-down",
        "minimum-quorum",
        "normal-operation",
        "partition-and-heal",
    ];
    assert_eq!(names, classic);
}

#[test]
fn what_is_wrong_with_a_written_schedule_is_said_with_its_place() {
    let refused = |text: &str| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        let words = format!("--time 10s --schedule {}", file.path().display());
        resolve(&words).unwrap_err().replace(&file.path().display().to_string(), "FILE")
    };
    let entry = |rest: &str| format!("[[entry]]\nat = \"1s\"\nfor = \"2s\"\n{rest}\n");
    let wrong = refused(&entry("fault = \"kil\""));
    assert!(wrong.starts_with("cannot use the schedule FILE: line 1, entry 1: unknown"), "{wrong}");
    assert!(wrong.ends_with(
        "`harness help schedules` shows how one is written; a run's plan holds one under `schedule`"
    ));
    let much = refused(&entry("fault = \"kill\"\ntarget = \"majority\""));
    assert!(much.contains("3 of 5 nodes may be lost at once"), "{much}");
    let two = entry("fault = \"membership\"");
    let two = refused(&format!("{two}{two}"));
    assert!(two.contains("only one membership may be in effect at a time (entries 1, 2)"), "{two}");
    let many = refused(&entry("fault = \"membership\"\ntarget = \"all\""));
    assert!(many.contains("entry 1: one member must stay, and `all` would remove all"), "{many}");
    let nobody = refused(&entry("fault = \"transfer\"\ntarget = \"leader\""));
    assert!(nobody.contains("needs one node that does not lead"), "{nobody}");
}

fn resolve_schedule(text: &str, words: &str) -> Result<Plan, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    resolve(&format!("{words} --schedule {}", file.path().display()))
}

#[test]
fn a_schedule_without_entries_must_say_so() {
    let resolve = |text: &str| resolve_schedule(text, "--time 2s");
    for text in ["", " \n", "# to do\n", "entry = []", "{\"entries\": []}"] {
        assert!(resolve(text).unwrap_err().contains("it has no entry"), "{text}");
    }

    let released =
        "# Failed in 10 of 10 runs with 0 faults, 2 clients:\n# harness run\nentry = [\n]\n";
    for text in ["faults = 'none'", released] {
        assert!(resolve(text).unwrap().faults.is_empty(), "{text}");
    }

    let late = "[[entry]]\nat = '9s'\nfault = 'kill'\nfor = '1s'";
    assert!(resolve(late).unwrap_err().contains("ends after the work"));
    for text in ["faults = 'kill'", &format!("faults = 'none'\n{late}")] {
        assert!(resolve(text).unwrap_err().contains("line 1: only a file without entries"));
    }
}

#[test]
fn a_schedule_is_played_up_to_its_limits() {
    // Every entry hits the nodes of the one before it.
    let chain = |count: usize, trigger: &str, gap_ms: usize| {
        let entry = |n| {
            let same = if n > 0 { format!("same_as={n}") } else { String::new() };
            format!("[[entry]]\n{trigger}='{}ms'\nfault='pause'\nfor='1s'\n{same}\n", n * gap_ms)
        };
        resolve_schedule(&(0..count).map(entry).collect::<String>(), "--time 24h").map(drop)
    };
    for (most, trigger, gap_ms) in
        [(50_000, "at", 1_500), (1_000, "on='healthy'\nafter", 1_500), (64, "at", 1)]
    {
        assert_eq!(chain(most, trigger, gap_ms), Ok(()));
        let refused = chain(most + 1, trigger, gap_ms).unwrap_err();
        assert!(refused.contains("limit") && refused.contains(&format!(" {most}")), "{refused}");
    }
}

#[test]
fn a_class_can_be_left_out_of_all_and_swarm() {
    for (seed, drawn) in (0..8).zip(["all", "swarm"].into_iter().cycle()) {
        let plan = resolve(&format!("--faults {drawn},-kill,-partition --seed {seed}")).unwrap();
        for class in ["kill", "partition"] {
            assert!(plan.classes().all(|drawn| drawn != class));
            assert!(plan.omitted.iter().any(|omitted| omitted.fault == class));
        }
    }

    assert!(resolve("--faults all,-kill").unwrap().has_brief_rounds());
    assert!(resolve("--faults all,-kil").unwrap_err().contains("`kil`"));
}

#[test]
fn a_swarm_is_some_of_all_by_the_seed() {
    let all = resolve("--faults all --time 3m --election 1s").unwrap();
    let mut sizes = std::collections::BTreeSet::new();
    let mut intensities = std::collections::BTreeSet::new();
    for seed in 1..60 {
        let plan = resolve(&format!("--faults swarm --time 60s --seed {seed}")).unwrap();
        assert_eq!(plan.swarm, all.faults);
        assert!(
            !plan.faults.is_empty() && plan.faults.iter().all(|class| all.faults.contains(class))
        );
        assert!(plan.intensities.keys().all(|class| plan.faults.contains(class)));
        sizes.insert(plan.faults.len());
        intensities.extend(plan.intensities.values().copied());
    }

    assert!(sizes.len() > 2, "{sizes:?}");
    assert_eq!(intensities.len(), 2, "rare and dense; as usual is not written down");
}

#[test]
fn rounds_keep_typed_flags_that_equal_the_defaults() {
    let plan = resolve("--faults all --rate 500 --timeout 500ms --snapshot-every 100").unwrap();
    assert!(plan.draws_rounds() && !plan.varies_snapshots);
    assert_eq!((plan.rate_per_second, plan.attempt.as_millis()), (500, 500));
}

#[test]
fn shards_change_the_defaults_and_add_their_faults() {
    let mut plan = resolve("--shards 6 --faults all --workload append").unwrap();
    let has = |plan: &Plan, class: &str| plan.faults.iter().any(|chosen| chosen == class);
    assert!(has(&plan, "split") && has(&plan, "move") && !has(&plan, "restore"));
    assert!(plan.omitted.iter().any(|omission| omission.reason.contains("refuses backups")));
    assert_eq!(
        (plan.nodes, plan.keys, plan.rate_per_second),
        (5, 18, 100),
        "shards default to five nodes, three keys a shard and a lower rate"
    );
    assert_eq!(resolve("--bug moved-range-serves").unwrap().clients, plan.clients);
    assert_eq!(
        (plan.election.as_millis(), plan.lease_drift_ppm),
        (90, None),
        "shards have their own fastest election timeout, and no leases"
    );
    assert!(plan.playback().has_shards);

    assert_eq!(serde_json::from_value::<Plan>(json!(plan)).unwrap(), plan);
    plan.check().unwrap();
    plan.shards = None;
    assert!(plan.check().is_err(), "its faults need shards");

    assert_eq!(resolve("--shards 6 --keys 8").unwrap().keys, 8);
    let single = json!(resolve("--faults all").unwrap());
    assert!(single.get("shards").is_none() && !single["omitted"].to_string().contains("split"));
}

#[test]
fn a_bug_of_a_layer_turns_the_layer_on() {
    let layers = |words: &str| resolve(words).map(|plan| (plan.shards, plan.relays, plan.nodes));
    assert_eq!(layers("--workload append --bug prepare-not-durable"), Ok((Some(4), None, 5)));
    assert_eq!(layers("--bug moved-range-serves --shards 2"), Ok((Some(2), None, 5)));
    assert_eq!(layers("--bug relay-acks-for-others"), Ok((None, Some(2), 5)));
    assert_eq!(
        layers("--bug relay-acks-for-others --nodes 3"),
        Ok((None, Some(1), 3)),
        "three nodes leave room for only one relay"
    );
    assert_eq!(
        layers("--relays 4"),
        Ok((None, Some(4), 9)),
        "the default number of nodes grows with the relays"
    );
    assert_eq!(layers("--relays 4 --nodes 25 --faults all"), Ok((None, Some(4), 25)));
}

#[test]
fn what_cannot_work_with_shards_or_relays_is_refused_with_the_reason() {
    for (words, reason) in [
        ("--shards 0", "`--shards 0` is out of range: 1 to 256"),
        ("--relays 4 --nodes 5", "`--relays 4` is out of range: 1 to 3"),
        ("--relays 1 --nodes 2 --faults none", "needs at least 3 nodes"),
        ("--shards 4 --keys 0", "`--keys 0` is out of range"),
        ("--shards 4 --workload lock", "refuses leases and locks"),
        ("--shards 4 --workload watch", "refuses watches"),
        ("--shards 4 --faults restore", "refuses backups"),
        ("--shards 4 --lease-drift 100", "confirms every read with a quorum"),
        ("--shards 4 --bug backup-torn", "is not in the shards"),
        ("--shards 4 --system etcd", "`--shards`: system `etcd` does not support"),
        ("--faults split", "the run has no `--shards`"),
        ("--bug lock-released-early", "use `--workload append`"),
    ] {
        let error = resolve(words).unwrap_err();
        assert!(error.contains(reason), "{words}: {error}");
    }
    let mut plan = resolve("--shards 4 --faults membership").unwrap();
    plan.replayed = vec![round_of(json!({"fault": "membership", "target": "minority"}))];
    assert!(plan.check().unwrap_err().message.ends_with("leave only one at a time"));
}
