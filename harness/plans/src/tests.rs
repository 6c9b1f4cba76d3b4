//! Reads compose files through a script that stands in for Docker and Compose.

use crate::{Plan, Request, TestSubject};
use faults::Capability;
use history::NodeId;
use records::values::exit::{Exit, Failure};
use records::values::seed::Seed;
use std::fs;
use std::io::Write;
use std::path::PathBuf;
use systems::compose::{ComposePrograms, InlineFile, Project, Provisions, create_with, typed_in};
use systems::described::ClientKind;
use systems::{Addressing, KindProfile, Selection, SharedSystem, System};

/// Answers from the files beside it. Without a recorded answer, `config` prints the first compose file.
const DOCKER: &str = r#"cd "$(dirname "$0")"; echo "$*" >> calls
case "$*" in
  context*) cat endpoint ;;
  info*) cat info ;;
  image*) shift 3; [ -f missing ] && exit 1
    printf '['; for name; do printf '%s' "$comma"; cat image; comma=,; done; echo ']' ;;
  'compose version') [ ! -f legacy ] ;;
  *--short) cat legacy 2>/dev/null || echo 2.40.0 ;;
  *'-f - config') cat > asked; cat variables ;;
  *config) cat config 2>/dev/null || cat compose.yaml ;;
  *) [ -f registry ] && rm -f missing ;;
esac"#;
const FILE: &str = include_str!("../testdata/compose/compose.yaml");
const RECORDED: [&str; 2] = [
    include_str!("../testdata/compose/config-1.yaml"),
    include_str!("../testdata/compose/config-2.yaml"),
];
const OWN_CLIENT: &str = "x-harness: {client: c, ports: {client: 1}}\n";

/// The folder `shop`, with a compose file and the answers of the script.
struct Machine(tempfile::TempDir);

impl Machine {
    fn new(file: &str) -> Self {
        let machine = Self(tempfile::tempdir().unwrap());
        fs::create_dir(machine.path("")).unwrap();
        machine
            .with("docker", DOCKER)
            .with("compose.yaml", file)
            .with("endpoint", "unix:///run/docker.sock")
            .with("info", r#"{"ServerVersion": "28.0"}"#)
            .with("image", r#"{"Id": "sha256:1", "RepoDigests": ["store@sha256:2"]}"#)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("shop").join(name)
    }

    fn with(self, name: &str, text: &str) -> Self {
        fs::write(self.path(name), text).unwrap();
        self
    }

    fn open(&self, file: &str, words: &str) -> Result<&'static dyn System, Failure> {
        self.open_for(ClientKind::Program, file, words)
    }

    fn open_for(
        &self,
        client: ClientKind,
        file: &str,
        words: &str,
    ) -> Result<&'static dyn System, Failure> {
        let script = vec!["sh".to_owned(), self.path("docker").display().to_string()];
        let programs = ComposePrograms { docker: script.clone(), standalone: script };
        let arguments = words.split_whitespace().map(str::to_owned).collect();
        let selection =
            Selection { arguments, ..Selection::named(self.path(file).to_str().unwrap()) };
        create_with(&programs, &selection, client, crate::catalog::catalog())
            .map(|system| &*Box::leak(system) as _)
    }

    fn system(&self, words: &str) -> &'static dyn System {
        self.open("compose.yaml", words).unwrap()
    }

    /// Returns all lines of the refusal.
    fn refusal(&self, words: &str) -> String {
        let failure = self.open("compose.yaml", words).err().expect("a refusal");
        assert_eq!(failure.exit, Exit::Usage);
        [vec![failure.message], failure.details, failure.hints].concat().join("\n")
    }
}

/// Loads a system file with these keys, whose compose file gives each node a named volume.
#[cfg(all(feature = "reference", feature = "postgres"))]
pub(crate) fn with_volumes(nodes: u16, keys: &str) -> Result<&'static dyn System, Failure> {
    let mut file = "services:\n".to_owned();
    file.extend((1..=nodes).map(|n| format!("  n{n}: {{image: s, volumes: ['v{n}:/data']}}\n")));
    file += "volumes:\n";
    file.extend((1..=nodes).map(|n| format!("  v{n}: {{}}\n")));
    let keys = format!("compose = 'compose.yaml'\n{keys}");
    Machine::new(&file).with("system.toml", &keys).open("system.toml", "")
}

fn project(system: &dyn System) -> &Project {
    system.profile().nodes.containers.as_ref().unwrap()
}

fn port(system: &dyn System) -> u16 {
    let Addressing::OneAddress { client, .. } = system.profile().nodes.addressing else { panic!() };
    client
}

#[track_caller]
fn assert_has(text: &str, wanted: &str) {
    assert!(text.contains(wanted), "`{wanted}` is not in: {text}");
}

#[test]
fn a_service_that_is_named_as_a_workload_can_stand_in_for_a_client() {
    let file = |name: &str| {
        let nodes = "a: {image: s, command: [serve]}, b: {image: s, command: [serve]}";
        Machine::new(&format!(
            "services: {{{nodes}, {name}: {{image: s, command: [go], depends_on: [a]}}}}"
        ))
    };
    let for_programs =
        |machine: Machine| machine.open_for(ClientKind::Unused, "compose.yaml", "").unwrap();
    assert_has(&file("workload").refusal(""), "if `workload` states assertions");
    let system = for_programs(file("workload"));
    assert_eq!(system.profile().clients.default_workload, systems::PROGRAMS);
    assert_eq!(project(system).drivers, ["workload"]);
    assert!(project(system).jobs.is_empty(), "the start must not wait for its end");
    assert!(!file("load-balancer").refusal("").contains("states assertions"));
    let apart = for_programs(Machine::new("services: {a: {image: s}, tester: {image: t}}"));
    assert_eq!(project(apart).record.nodes, ["a"]);
}

#[test]
fn a_protocol_brings_its_client_and_its_probe() {
    let keys = "x-harness: {client: {protocol: redis}, ports: {client: 1}}";
    let system = Machine::new(&format!("{keys}\nservices: {{a: {{image: s}}}}")).system("");
    let profile = system.profile();
    assert!(profile.nodes.has_leaders && profile.clients.workloads.contains(&"queue"));
    assert_eq!(project(system).node_hosts(), [("a".to_owned(), NodeId(1))].into());
}

#[test]
fn both_versions_of_compose_give_the_same_project() {
    let old = Machine::new(FILE).with("config", RECORDED[0]).with("legacy", "1.29.2");
    let [old, new] =
        [old, Machine::new(FILE).with("config", RECORDED[1])].map(|machine| machine.system(""));

    for (system, built) in [(old, "shop_tools"), (new, "shop-tools")] {
        let project = project(system);
        assert_eq!((system.name(), port(system)), ("shop", 7001));
        assert_eq!(project.record.nodes, ["store2", "store10"]);
        assert_eq!(project.client_service.as_deref(), Some("tools"));
        assert_eq!(
            (&*project.services["tools"].image, project.services["tools"].replicas),
            (built, 2)
        );

        assert_eq!(project.services["sidecar"].shares_network_of.as_deref(), Some("store2"));
        assert!(project.services["migrate"].is_one_shot && !project.services.contains_key("debug"));
        assert_eq!(Vec::from_iter(project.networks.keys()), ["back", "default"]);
        assert_eq!(project.networks["back"].subnets, ["10.5.0.0/24"]);
        assert_eq!(
            ["data2", "data10"].map(|key| project.volumes[key].has_fixed_name),
            [true, false]
        );

        let line = project.line_of(&["services", "store10", "networks", "absent"]).unwrap();
        assert!(line.ends_with("compose.yaml:18"), "{line}");
        assert_eq!(project.compose.file_version.as_deref(), Some("3.8"));
        assert!(!format!("{project:?}").contains("s3cret"));
    }

    for name in ["store2", "store10", "join"] {
        assert_eq!(project(old).services[name], project(new).services[name]);
    }

    let last = &project(old).services["store10"];
    assert_eq!(last.networks["back"].address, "10.5.0.3".parse().ok());
    let mounts =
        last.mounts.iter().map(|mount| format!("{:?} {}", mount.source, mount.is_read_only));
    let wanted =
        r#"Volume("data10") false, Bind("/shop/store.conf") true, Anonymous false, Tmpfs false"#;
    assert_eq!(Vec::from_iter(mounts).join(", "), wanted);
}

#[test]
fn what_cannot_work_is_refused_with_a_remedy() {
    let file = "services: {a: {image: a}}\n";
    let info = |more: &str| format!(r#"{{"ServerVersion": "28.0", {more}}}"#);
    for (name, text, wanted) in [
        // The engine cannot be used.
        ("endpoint", "ssh://me:s3cret@far", "the Docker engine is remote (ssh)"),
        ("info", r#"{"ServerErrors": ["Cannot connect"]}"#, "no Docker engine answers\nCannot"),
        ("info", r#"{"ServerErrors": ["permission denied"]}"#, "you may not use the Docker engine"),
        ("info", &info(r#""SecurityOptions": ["name=rootless"]"#), "is rootless"),
        ("info", &info(r#""OperatingSystem": "Docker Desktop""#), "Docker Desktop runs"),
        ("info", &info(r#""KernelVersion": "0.1""#), "on another kernel (0.1)"),
        // The project cannot be run.
        ("missing", "", "the image `a` of service `a` is missing"),
        (
            "compose.yaml",
            "services:\n a:\n  network_mode: host",
            "yaml:3: service `a` has `network_mode: host`",
        ),
        (
            "compose.yaml",
            "services: {a: {image: a}}\nnetworks: {default: {external: true}}",
            "yaml:2: the network `default` is external",
        ),
        ("compose.yaml", "services: [", "compose.yaml: line "),
        ("compose.yaml", file, "no client for the nodes a\n`harness init"),
    ] {
        let refusal = Machine::new(file).with(name, text).refusal("");
        assert_has(&refusal, wanted);
        assert!(refusal.contains('\n') && !refusal.contains("s3cret"), "{refusal}");
    }
}

#[test]
fn a_missing_image_is_built_or_pulled() {
    for (keys, verb) in [("build: .", "-p shop build a\n"), ("image: a", "-p shop pull a\n")] {
        let machine = Machine::new(&format!("{OWN_CLIENT}services: {{a: {{{keys}}}}}"));
        let machine = machine.with("missing", "").with("registry", "");
        assert_eq!(project(machine.system("")).record.images.len(), 1);
        assert_has(&fs::read_to_string(machine.path("calls")).unwrap(), verb);
    }
}

#[test]
fn a_pull_policy_decides_whether_an_image_is_fetched() {
    let machine = |policy: &str| {
        Machine::new(&format!("{OWN_CLIENT}services: {{a: {{image: a, pull_policy: {policy}}}}}"))
    };
    for (policy, is_pulled) in [("always", true), ("missing", false)] {
        let machine = machine(policy).with("registry", "");
        machine.system("");
        assert_eq!(
            fs::read_to_string(machine.path("calls")).unwrap().contains("pull a"),
            is_pulled
        );
    }

    assert_has(&machine("build").refusal(""), "build` failed, so the run would test an old image");
    assert_has(
        &machine("never").with("missing", "").with("registry", "").refusal(""),
        "`pull_policy: never`",
    );
}

#[test]
fn the_override_file_is_added_unless_other_files_are_named() {
    let machine =
        Machine::new(&format!("{OWN_CLIENT}services: {{a: {{image: a}}, b: {{profiles: [p]}}}}"));
    let machine =
        machine.with("compose.override.yml", "").with("b.yml", "").with("legacy", "1.29.2");
    let folder = machine.path("").display().to_string();
    let arguments = |system| project(system).compose.arguments.join(" ").replace(&folder, "");
    assert_eq!(arguments(machine.system("")), "-f compose.yaml -f compose.override.yml");
    let words = ["--profile=p", "-f", "b.yml", "--env-file=e", "nodes=b,a"].map(str::to_owned);
    let system = machine.system(&typed_in(&words, &machine.path("")).join(" "));
    assert_eq!(arguments(system), "-f compose.yaml -f b.yml --env-file e --profile p");
    assert_eq!(project(system).record.nodes, ["b", "a"]);
    assert_has(&machine.refusal("nodes=b"), "there is no service `b`");
    assert_has(&machine.refusal("TAG=2"), "`NAME=VALUE harness run");
}

#[test]
fn nodes_are_guessed_only_if_one_choice_stands_out() {
    let machine = |services: &str| Machine::new(&format!("{OWN_CLIENT}services: {{{services}}}"));
    for (services, nodes) in [
        // Only one image has several containers.
        ("a: {image: a, scale: 2}, b: {image: b}", "a-1 a-2"),
        // Services that are built from the same folder share an image.
        ("a: {build: .}, b: {build: .}, c: {build: c}", "a b"),
        // `c` only sleeps.
        (
            "a: {image: a}, b: {image: a, depends_on: {a: {}}}, c: {image: a, command: sleep 1d}",
            "a b",
        ),
    ] {
        assert_eq!(project(machine(services).system("")).record.nodes.join(" "), nodes);
    }

    let two = machine("a: {image: a}, b: {image: a}, c: {image: c, scale: 10}");
    assert_has(&two.refusal(""), "the nodes\na,b: a\nc: c\n");
    assert_has(&two.refusal("nodes=c"), "1 to 9 nodes, not 10");
    assert_has(&two.refusal("nodes=a,a"), "named twice");
}

#[test]
fn a_driver_or_a_proxy_in_the_image_of_the_servers_is_no_node() {
    let machine = |others: &str| {
        let servers = "a: {command: kv serve 1}, b: {command: kv serve 2}";
        Machine::new(&format!("{OWN_CLIENT}services: {{{servers}, {others}}}"))
    };
    let after = "depends_on: {a: {}, b: {}}";
    for (other, nodes, jobs) in [
        // It waits for the cluster and runs another subcommand, so it is a job.
        (format!("c: {{command: kv join a b, {after}}}"), "a b", "c"),
        // A name or a command marks a driver or a proxy.
        (format!("c: {{command: sh -c 'exec kv workload', {after}}}"), "a b", ""),
        ("load-2: {command: kv serve, scale: 2}".to_owned(), "a b", ""),
        ("c: {command: haproxy -f /conf}".to_owned(), "a b", ""),
        // The rest are servers. This one has the subcommand of the others.
        (format!("c: {{command: kv serve 3 --join a, {after}}}"), "a b c", ""),
        // It exposes a port.
        (format!("c: {{command: kv follow, expose: [1], {after}}}"), "a b c", ""),
        // It waits for one server, and not for a cluster.
        ("c: {command: kv follow, depends_on: {a: {}}}".to_owned(), "a b c", ""),
        // Another service runs the same subcommand.
        (format!("c: {{command: kv follow, {after}}}, d: {{command: kv follow}}"), "a b c d", ""),
    ] {
        let project = project(machine(&other).system(""));
        let found = [&project.record.nodes, &project.jobs].map(|names| names.join(" "));
        assert_eq!(found, [nodes, jobs], "{other}");
    }
}

#[test]
fn a_cluster_with_its_store_and_its_proxy_is_three_kinds() {
    let machine = |keys: &str| {
        Machine::new(&format!(
            "x-harness: {{client: c, {keys}}}\nservices: {{db1: {{}}, db2: {{}}, db3: {{}}, front: {{command: haproxy}}, \
             etcd1: {{command: etcd}}, etcd2: {{command: etcd}}, \
             wait: {{command: sh -c 'until db ping; do sleep 1; done'}}}}"
        ))
    };

    let kinds = |keys: &str, words: &str| {
        let system = machine(keys).system(words);
        let describe = |profile: &KindProfile| {
            let services =
                profile.kind.nodes.iter().map(|node| &*project(system).nodes[node].service);
            let services = Vec::from_iter(services).join(" ");
            let port = profile.ports.client;
            format!("{}: {services} {port:?} {}", profile.kind.name, profile.kind.budget.down)
        };
        Vec::from_iter(system.profile().nodes.kinds.iter().map(describe)).join("; ")
    };

    assert_eq!(
        kinds("ports: {client: 1}", ""),
        "db: db1 db2 db3 Some(1) 1; etcd: etcd1 etcd2 None 0; front: front None 0"
    );
    assert_eq!(
        kinds("kind: {front: {ports: {client: 5}, survives: 1}}", ""),
        "db: db1 db2 db3 None 1; etcd: etcd1 etcd2 None 0; front: front Some(5) 1"
    );
    assert_eq!(
        kinds("ports: {client: 1}, kind: {store: {services: [etcd2]}}", "nodes=db2"),
        "db: db2 Some(1) 0; store: etcd2 None 0"
    );
    assert_eq!(kinds("ports: {client: 1}", "nodes=db1,etcd1"), "", "named nodes are one kind");

    assert_has(&machine("kind: {store: {}}").refusal(""), "list its `services`");
    assert_has(&machine("kind: {etcd: {start: x}}").refusal(""), "`start` does not apply");
    assert_has(&machine("kind: {etcd: {}}").refusal("nodes=etcd1"), "named twice");
}

#[test]
fn a_wrong_key_is_named_with_its_own_line() {
    for (key, wanted) in [
        ("start: go", "line 5: `start` does not apply to containers"),
        ("durabel: true", "line 5: unknown word `durabel`; did you mean `durable`?"),
        ("setup: {in: '{node}', run: x}", "line 5: `setup`: this command belongs to no node"),
        ("setup: {in: b, run: x}", "there is no service `b`"),
        ("ready: [x, '{data}']", "containers have no `{data}`"),
    ] {
        let file = format!(
            "services: {{a: {{image: a, expose: [1]}}}}\nx-harness:\n  client: c\n\n  {key}\n"
        );
        assert_has(&Machine::new(&file).refusal(""), wanted);
    }
}

#[test]
fn a_system_file_names_the_compose_file_and_runs_commands_in_its_containers() {
    let keys = "compose = 'compose.yaml'\nclient = 'c'\nports.client = 9\n\
        setup = { in = 'a', run = ['join', '{level}'] }\n[variables]\nlevel = 1\n";
    let machine = Machine::new("services: {a: {image: a}}").with("system.toml", keys);
    let system = machine.open("system.toml", "level=2").unwrap();
    assert_eq!(port(system), 9);
    project(system).set_id(project(system).nodes[&NodeId(1)].clone(), "f00d".to_owned());

    let setup = format!(
        "{:?}",
        system.lifecycle().unwrap().setup([].into(), "/data".as_ref(), None).unwrap()
    );
    assert_has(&setup, r#"program: "docker", args: ["exec", "--interactive", "#);
    assert_has(&setup, r#""--env=HARNESS_LEVEL=2""#);
    assert_has(&setup, r#""f00d", "join", "2"]"#);
}

#[test]
fn where_the_data_lies_decides_about_faults_and_consent() {
    let machine = |mount: &str| {
        let keys = "x-harness: {client: c, ports: {client: 1}, durable: true}";
        let volumes =
            "volumes: {own: {}, theirs: {external: true}, ram: {driver_opts: {type: tmpfs}}}";
        Machine::new(&format!("{keys}\n{volumes}\nservices: {{a: {{image: a, {mount}}}}}"))
    };

    for (mount, abilities) in [
        // The columns say whether kills and disk faults are possible. Both are, with a volume for each node.
        ("volumes: ['own:/data', '/:/host:ro', '/dev/null:/a.conf'], tmpfs: /run", [true, true]),
        // Data in the container itself outlives a kill, but lies in no volume.
        ("volumes: []", [true, false]),
        // The replicas share the volume.
        ("volumes: ['own:/data'], scale: 2", [true, false]),
        // Data in memory would be lost in a kill.
        ("tmpfs: /data", [false, false]),
        ("volumes: ['ram:/data']", [false, false]),
    ] {
        let has = &machine(mount).system("").profile().faults.capabilities;
        assert_eq!(
            [Capability::Kill, Capability::Disk].map(|capability| has.contains(&capability)),
            abilities
        );
    }

    assert_has(&machine("volumes_from: ['container:mine:rw']").refusal(""), "`container:mine:rw`");
    let configured = machine("volumes: ['/dev/null:/a.conf']").system("");
    assert_has(&configured.check_prerequisites().unwrap().warning.unwrap(), "can change /dev/null");
    let sanitized = machine("environment: {GORACE: log_path=/race}").system("");
    assert_has(&sanitized.check_prerequisites().unwrap().warning.unwrap(), "from `GORACE`");

    for (mount, place) in
        [("/absent:/data", "the folder /absent"), ("theirs:/data", "volume `theirs`")]
    {
        let machine = machine(&format!("volumes: ['{mount}']"));
        assert_has(&machine.refusal(""), place);
        let kept = machine.system("keep_data=true");
        assert_has(&kept.check_prerequisites().unwrap().warning.unwrap(), place);
        assert!(!kept.profile().faults.capabilities.contains(&Capability::Disk));
    }
}

#[test]
fn no_service_can_change_anything_of_the_user_unless_asked() {
    let machine = |own: &str, other: &str| {
        let services =
            format!("{{a: {{image: a, {own}}}, b: {{depends_on: {{c: {{}}}}}}, c: {{{other}}}}}");
        let volumes = "{e: {external: true}, bound: {driver_opts: {o: bind, device: /}}}";
        Machine::new(&format!("{OWN_CLIENT}volumes: {volumes}\nservices: {services}"))
    };

    let mounts = machine("", "volumes: ['/:/d', '/etc/passwd:/f', '/usr:/usr:ro']");
    let [guarded, asked] = ["nodes=a", "nodes=a keep_data=true"].map(|words| mounts.system(words));
    let protected = project(guarded).services["c"].protected.iter().map(|mount| mount.entry());
    assert_eq!(Vec::from_iter(protected), ["/:/d:ro", "/etc/passwd:/f:ro"]);
    assert_eq!(project(asked).services["c"].protected, [], "`keep_data=true` allows the writes");

    let spelled = machine("", "volumes: ['/usr:/u/:z']").with("legacy", "1.29.2");
    let printed = fs::read_to_string(spelled.path("compose.yaml")).unwrap().replace("/u/", "/u");
    let spelled = spelled.with("config", &printed).system("nodes=a");
    assert_eq!(project(spelled).services["c"].protected[0].entry(), "/usr:/u/:ro,z");

    for (system, end) in
        [(guarded, ", so the run mounts that read-only"), (asked, "; the run does not undo")]
    {
        let warning = system.check_prerequisites().unwrap().warning.unwrap();
        assert_has(&warning, &format!("`c` can change /, `c` can change /etc/passwd{end}"));
    }

    let socket = mounts.path("socket");
    let _listener = std::os::unix::net::UnixListener::bind(&socket).unwrap();
    for (own, volume, place) in [
        ("depends_on: {b: {}}", "/:/d", "the folder /"),
        ("volumes_from: ['service:c:rw']", "/:/d", "the folder /"),
        ("", "e:/d", "the external volume"),
        ("", "bound:/d", "the volume `bound`"),
        ("", &format!("{}:/s:ro", socket.display()), "the socket"),
    ] {
        let refusal = machine(own, &format!("volumes: ['{volume}']")).refusal("nodes=a");
        assert_has(&refusal, &format!("`c` writes to {place}"));
    }
}

#[test]
fn inline_files_and_hooks_are_read_or_refused_by_name() {
    let machine = |keys: &str| {
        let sources = "configs: {c: {content: 'a=$$1'}, far: {external: true}}\n\
            secrets: {s: {environment: PW}, unset: {environment: NONE}, f: {file: /f}}";
        Machine::new(&format!("{OWN_CLIENT}{sources}\nservices: {{a: {{image: a, {keys}}}}}"))
            .with("variables", "x-harness-variables: {PW: =s3cret, NONE: ''}")
    };

    let full = machine(
        "configs: [c], secrets: [f, {source: s, target: pw, mode: '0440', gid: '7'}, {source: s, mode: 256}], \
         environment: {A: 1, B: 1}, pre_start: [{environment: {B: 2}}], post_start: [{command: [x, s3cret]}]",
    );
    let project = project(full.system(""));
    let Provisions { files, pre_start, post_start, .. } = &project.services["a"].provisions;

    let describe = |InlineFile { target, content, mode, owner }: &InlineFile| {
        format!("{target} {} {mode:o} {owner:?}", String::from_utf8_lossy(content))
    };
    // The modes are octal: 256 is 400, and the default is 444. Compose turns `$$` into `$`.
    let wanted = [
        "/run/secrets/pw s3cret 440 [0, 7]",
        "/run/secrets/s s3cret 400 [0, 0]",
        "/c a=$1 444 [0, 0]",
    ];
    assert_eq!(Vec::from_iter(files.iter().map(describe)), wanted);
    assert_eq!(Vec::from_iter(pre_start[0].environment.values()), ["1", "2"]);
    assert_eq!(post_start[0].words, ["x", "s3cret"]);
    assert_has(&fs::read_to_string(full.path("asked")).unwrap(), r#""PW":"${PW+=}${PW-}""#);
    assert!(!format!("{project:?}").contains("s3cret"));

    for (keys, wanted) in [
        (
            "secrets: [unset]",
            "yaml:3: service `a` cannot get `unset` of `secrets`: the variable `NONE` is not set",
        ),
        ("configs: [far]", "`external` works only in a swarm"),
        ("configs: [c], read_only: true", "`read_only`"),
        ("provider: {type: cloud}", "yaml:4: service `a` has `provider`"),
    ] {
        assert_has(&machine(keys).refusal(""), wanted);
    }
}

#[test]
fn a_plan_records_the_images_and_notices_a_new_one() {
    let machine = Machine::new(FILE).with("config", RECORDED[1]);
    let subject = TestSubject {
        system: Some(SharedSystem::Static(machine.system(""))),
        ..TestSubject::default()
    };
    let request = Request { faults: Some("none".to_owned()), ..Request::default() };
    let mut plan = match Plan::resolve_for(&request, Seed(1), subject) {
        Err(failure) if failure.message.contains("namespaces") => {
            return writeln!(std::io::stderr(), "skipped: {failure}").unwrap();
        }
        plan => plan.unwrap(),
    };

    let text = serde_json::to_string(&plan).unwrap();
    assert_has(&text, r#""engine":"28.0","compose":"2.40.0""#);
    assert_has(&text, r#""store:1":{"id":"sha256:1","digest":"store@sha256:2"}"#);
    assert!(!text.contains("s3cret"));
    assert_eq!(plan.names_note().unwrap(), "n1 is store2, n2 is store10");

    plan.check().unwrap();
    assert_eq!(plan.warning, None, "the images are still the recorded ones");

    plan.subject.system =
        Some(SharedSystem::Static(machine.with("image", r#"{"Id": "sha256:3"}"#).system("")));
    plan.check().unwrap();
    assert_has(&plan.record.warning.unwrap(), "the image `store:1`");
}

#[test]
fn compose_decides_on_a_file_that_our_parser_refuses() {
    // Only later versions of Compose accept a dot in an anchor.
    let services = "services: {a: {image: store, umask: '0027'}}\n";
    let file = format!("x-unused: &a.b {{c: d}}\n{services}{OWN_CLIENT}");
    let machine = Machine::new(&file).with("config", &format!("{services}{OWN_CLIENT}"));
    assert!(machine.open("compose.yaml", "").is_ok());

    // Compose 1 does not print `x-harness`, which must not be dropped silently.
    assert_has(&machine.with("config", services).refusal(""), "line 1");
}
