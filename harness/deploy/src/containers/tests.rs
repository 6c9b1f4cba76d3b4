//! Tests without an engine. Where `docker` is called, a script stands in for it.

use super::docker::{ContainerState, Docker, Health, RestartPolicy};
use super::hooks::Hooks;
use super::labels::Owner;
use super::launcher::{ContainerLauncher, LaunchDetails};
use super::layout::{Layout, Neighbours};
use super::override_file::Override;
use super::removal::{Kind, Leftover, Removal, leftovers};
use super::startup::Startup;
use super::supervision::ProjectSupervisor;
use super::{container, volumes};
use crate::NodeProcess;
use crate::launcher::{DiskSet, ExitStatus, Inspection, Launcher, NodeSignal};
use crate::supervisor::Supervisor;
use history::NodeId;
use mechanisms::packets::Subnet;
use parking_lot::Mutex;
use records::values::exit::Failure;
use records::values::secrets::{Secret, Secrets};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::compose::{
    Attachment, ComposeContainer, ComposeMount, ComposeNetwork, ComposeService, Condition, Hook,
    MountSource, Project, Provisions, Volume,
};

const LIMIT: Duration = Duration::from_secs(60);

/// Returns a project of three nodes, `db` and two replicas of `peer`, and of `init` and `app`, which wait in turn.
fn project() -> Project {
    let service = |replicas, volumes: &[&str], after: Option<(&str, Condition)>| {
        let mount = |key: &&str| ComposeMount {
            source: MountSource::Volume((*key).to_owned()),
            target: format!("/{key}"),
            is_read_only: false,
            label: None,
        };
        ComposeService {
            replicas,
            networks: [("net".to_owned(), Attachment::default())].into(),
            mounts: volumes.iter().map(mount).collect(),
            depends_on: after
                .map(|(name, condition)| (name.to_owned(), condition))
                .into_iter()
                .collect(),
            ..ComposeService::default()
        }
    };

    let db = ComposeService {
        container_name: Some("main".to_owned()),
        protected: vec![systems::compose::ProtectedMount {
            source: "/mine".into(),
            target: "/conf".to_owned(),
            label: None,
        }],
        ..service(1, &["data", "theirs", "nfs"], None)
    };
    let init =
        ComposeService { is_one_shot: true, ..service(1, &[], Some(("peer", Condition::Healthy))) };
    let app = service(1, &[], Some(("init", Condition::Completed)));
    let services =
        [("app", app), ("db", db), ("init", init), ("peer", service(2, &["both"], None))];

    let volumes = [
        ("data", Volume { has_fixed_name: true, ..Volume::default() }),
        ("both", Volume::default()),
        ("theirs", Volume { is_external: true, ..Volume::default() }),
        ("nfs", Volume { has_own_driver: true, ..Volume::default() }),
    ];

    let mut project = Project::default();
    project.services = services.map(|(name, service)| (name.to_owned(), service)).into();
    project.volumes = volumes.map(|(name, volume)| (name.to_owned(), volume)).into();
    project.networks.insert(
        "net".to_owned(),
        ComposeNetwork { name: "shop".to_owned(), ..ComposeNetwork::default() },
    );
    for (node, service, replica) in [(1, "db", 1), (2, "peer", 1), (3, "peer", 2)] {
        project
            .nodes
            .insert(NodeId(node), ComposeContainer { service: service.to_owned(), replica });
    }

    project
}

/// Lays out a project beside a network of the engine, and a subnet that another run has reserved.
fn layout(project: &Project, of_engine: &str, reserved: &str) -> Result<Layout, Failure> {
    let networks = vec![(of_engine.parse().unwrap(), "other".to_owned())];
    let reserve = &mut |subnet: Subnet| subnet.to_string() != reserved;
    Layout::new(project, 0, Neighbours { routes: Vec::new(), networks, reserve })
}

#[test]
fn fixed_addresses_are_kept_and_a_fixed_subnet_in_use_is_named() {
    let mut project = project();
    project.networks.get_mut("net").unwrap().subnets =
        vec!["fd00::/64".to_owned(), "10.5.0.0/24".to_owned()];
    let db = project.services.get_mut("db").unwrap();
    db.networks.get_mut("net").unwrap().address = Some([10, 5, 0, 3].into());

    let addresses = layout(&project, "10.6.0.0/16", "").unwrap().addresses;
    assert_eq!(
        addresses.values().map(|by_network| by_network["net"].octets()[3]).collect::<Vec<_>>(),
        [2, 3, 4, 5, 6],
        "the gateway takes .1, and `db`, the second container, keeps .3"
    );

    let failure = layout(&project, "10.5.0.0/16", "").unwrap_err();
    assert_eq!(
        failure.message,
        "the file fixes the subnet 10.5.0.0/24, which the network `other` uses"
    );
    assert_eq!(failure.details, ["subnet: 10.5.0.0/24", "ipv4_address: 10.5.0.3"]);

    assert!(
        layout(&project, "10.6.0.0/16", "10.5.0.0/24").unwrap_err().message.contains("another run")
    );
}

#[test]
fn the_override_renames_what_is_ours_and_leaves_out_what_is_the_users() {
    let project = project();
    let layout = layout(&project, "10.128.0.0/24", "10.128.1.0/24").unwrap();
    assert_eq!(
        volumes::of_nodes(&project),
        [("data", NodeId(1))].into(),
        "only `data` belongs to one node and is not external or of another driver"
    );

    let file = Override {
        project: &project,
        layout: &layout,
        owner: &Owner::current().unwrap(),
        devices: &["up0".to_owned()],
        shared: [("db", PathBuf::from("/a$b"))].into(),
        volumes: [("data", PathBuf::from("/n1/data"))].into(),
        libraries: [("db".to_owned(), PathBuf::from("/ours.so"))].into(),
    };

    let file: Value = serde_json::from_str(&file.text()).unwrap();
    let db = &file["services"]["db"];
    let net = &file["networks"]["net"];
    let name = &layout.name;

    assert_eq!(db["container_name"], format!("{name}-db-1"));
    assert_eq!(
        db["networks"]["net"],
        json!({"ipv4_address": "10.128.2.3", "aliases": ["db", "main", "db.shop", "main.shop"]})
    );
    assert_eq!(db["volumes"][0]["source"], "/a$$b", "Compose would expand a single dollar sign");
    assert!(db["volumes"].as_array().unwrap().contains(&json!("/mine:/conf:ro")));
    assert_eq!((&db["dns"], &net["internal"]), (&json!(["10.128.2.1"]), &json!(false)));

    let has_library = |service: &Value| service["volumes"].to_string().contains("libvoidstar.so");
    assert_eq!(
        [db, &file["services"]["peer"]].map(has_library),
        [true, false],
        "only `db` was given a library"
    );
    assert_eq!(
        file["services"]["peer"].get("networks"),
        None,
        "the file cannot give replicas different addresses"
    );

    assert_eq!(net["driver_opts"], json!({"parent": "up0", "macvlan_mode": "vepa"}));
    assert_eq!(net["ipam"]["config"][0]["subnet"], "10.128.2.0/24");

    assert_eq!(file["volumes"].as_object().unwrap().keys().collect::<Vec<_>>(), ["both", "data"]);
    let data = &file["volumes"]["data"];
    assert_eq!(
        (&data["name"], &data["driver_opts"]["device"]),
        (&json!(format!("{name}_data")), &json!("/n1/data"))
    );

    assert!([db, net, data].iter().all(|resource| resource["labels"]["harness.run"] == *name));
}

#[test]
fn a_container_in_a_foreign_network_is_refused_before_it_starts() {
    let project = project();
    let layout = layout(&project, "10.6.0.0/16", "").unwrap();
    let check = |network: &str| {
        let inspected =
            serde_json::from_value(json!({"NetworkSettings": {"Networks": {network: {}}}}));
        let found = [(project.nodes[&NodeId(1)].clone(), inspected.unwrap())].into();
        super::creation::check_networks(&project, &layout, &found)
    };
    assert_eq!((check("none"), check(&layout.name_of("net"))), (Ok(()), Ok(())));
    assert!(check("bridge").unwrap_err().message.contains("db-1 into the network `bridge`"));
}

fn container(name: &str, node: Option<u16>, folder: &Path) -> container::Container {
    container::Container {
        name: name.to_owned(),
        service: name.split('-').next().unwrap().to_owned(),
        node: node.map(NodeId),
        is_driver: false,
        folder: folder.to_owned(),
        log: folder.join(name),
        id: name.to_owned(),
    }
}

fn containers(folder: &Path) -> Vec<container::Container> {
    let all = [
        ("app-1", None),
        ("db-1", Some(1)),
        ("init-1", None),
        ("peer-1", Some(2)),
        ("peer-2", Some(3)),
    ];
    all.map(|(name, node)| container(name, node, folder)).into()
}

fn running(health: &str) -> ContainerState {
    let health = (!health.is_empty()).then(|| Health { status: health.to_owned(), log: None });
    ContainerState { running: true, health, ..ContainerState::default() }
}

fn policies(names: [&str; 5]) -> [RestartPolicy; 5] {
    names.map(|name| RestartPolicy { name: name.to_owned() })
}

fn exited(exit_code: i32) -> ContainerState {
    ContainerState { exit_code, ..ContainerState::default() }
}

#[test]
fn a_container_starts_when_all_replicas_of_its_dependencies_are_far_enough() {
    let project = project();
    let containers = containers(Path::new(""));
    let mut startup = Startup::new(&project, &containers, &policies(["always"; 5]));
    assert_eq!(
        startup.due(Instant::now()),
        [1, 3, 4],
        "`db` and both replicas of `peer` depend on nothing"
    );

    // Each step: a container, its state, and the containers that are due afterwards.
    let steps: [(usize, ContainerState, &[usize]); 9] = [
        (1, running(""), &[3, 4]),
        // `init` waits until both replicas of `peer` are healthy.
        (3, running("healthy"), &[4]),
        (4, running("starting"), &[]),
        (4, running("healthy"), &[2]),
        (2, running(""), &[]),
        // The policy restarts `init` after its failure.
        (2, exited(1), &[2]),
        (2, running(""), &[]),
        // `app` waits until `init` has completed.
        (2, exited(0), &[0]),
        (0, running("starting"), &[]),
    ];

    for (index, state, due) in steps {
        startup.observe(index, &state).unwrap();
        assert_eq!(startup.due(Instant::now() + LIMIT), due, "{index} {state:?}");
        assert!(!startup.awaited(Instant::now()).is_empty());
    }

    startup.observe(0, &running("healthy")).unwrap();
    assert!(startup.awaited(Instant::now()).is_empty());
}

#[test]
fn an_optional_dependency_may_fail_or_be_unhealthy() {
    let mut project = project();
    let containers = containers(Path::new(""));
    for (condition, state) in
        [(Condition::Completed, exited(1)), (Condition::Healthy, running("unhealthy"))]
    {
        for is_optional in [false, true] {
            let app = project.services.get_mut("app").unwrap();
            app.depends_on.insert("init".to_owned(), condition);
            app.optional = is_optional.then(|| "init".to_owned()).into_iter().collect();

            let mut startup = Startup::new(&project, &containers, &policies([""; 5]));
            assert_eq!(startup.observe(2, &state).is_ok(), is_optional);
            assert_eq!(startup.due(Instant::now()).contains(&0), is_optional);
            assert_eq!(
                startup.awaited(Instant::now()).iter().any(|(index, _)| *index == 2),
                !is_optional
            );
        }
    }
}

#[test]
fn a_failure_says_if_the_run_has_forbidden_what_the_container_tried() {
    let folder = tempfile::tempdir().unwrap();
    let project = project();
    let containers = containers(folder.path());
    let failure = |log: &str| {
        std::fs::write(&containers[1].log, log).unwrap();
        Startup::new(&project, &containers, &policies([""; 5])).observe(1, &exited(1)).unwrap_err()
    };

    assert!(failure("/conf: Read-only file system").message.starts_with("`db` writes to /mine"));
    let is_offline = |log| failure(log).hints.concat().contains("reach only each other");
    assert_eq!(["Could not resolve 'mirror'", "no such flag"].map(is_offline), [true, false]);
}

#[test]
fn hooks_run_in_order_until_one_fails_and_no_value_is_an_argument() {
    let folder = tempfile::tempdir().unwrap();
    let body = r#"{ echo "$*"; cat; printf %s "$KEY"; } >> calls
        case "$*" in create*) echo new;; *fail) echo why s3cret; exit 3;; esac"#;
    let hook = |word: &str| Hook { words: vec![word.to_owned()], ..Hook::default() };
    let environment =
        [("KEY", "a\nb\n"), ("PW", "s3cret")].map(|(name, value)| (name.into(), value.into()));
    let first = Hook { environment: environment.into(), user: Some("7".to_owned()), ..hook("one") };

    let hooks = Hooks {
        docker: fake(folder.path(), body),
        id: "db".to_owned(),
        provisions: Provisions {
            pre_start: vec![hook("migrate")],
            post_start: vec![first, hook("fail"), hook("never")],
            ..Provisions::default()
        },
        image: "store".to_owned(),
        options: vec!["--network=a".to_owned()],
        networks: vec![vec!["b".to_owned()]],
        log: folder.path().join("log"),
        limit: LIMIT,
    };

    Secrets::new(vec![Secret::new("PW", "s3cret")]).make_known();
    hooks.pre_start().unwrap();
    assert_eq!(hooks.post_start().unwrap_err(), "failed in hook 2 of `post_start` (exit code 3)");

    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    let calls = "create --network=a --volumes-from=db store migrate\nnetwork connect b new\nstart --attach new\n\
        rm --volumes new\nexec --user=7 db one\nKEY\nPW=s3cret\na\nb\nexec db fail\n";
    assert_eq!(read("calls").replace(" --env-file=/dev/stdin", ""), calls);
    assert_eq!(read("log"), "why [masked PW]\n");
}

#[test]
fn a_job_is_awaited_for_a_while_and_health_only_if_no_setup_follows() {
    let mut project = project();
    let containers = containers(Path::new(""));
    project.jobs = vec!["app".to_owned()];

    for has_setup in [false, true] {
        project.has_setup = has_setup;
        let before = Instant::now();
        let mut startup = Startup::new(&project, &containers, &policies([""; 5]));
        let states = [running(""), running("unhealthy"), exited(0), running(""), running("")];
        states.iter().enumerate().for_each(|(index, state)| startup.observe(index, state).unwrap());

        let health: &[_] = if has_setup { &[] } else { &[(1, "become healthy")] };
        assert_eq!(startup.awaited(before), [&[(0, "complete")], health].concat());
        assert_eq!(
            startup.awaited(Instant::now() + LIMIT),
            health,
            "the job is no longer awaited after the limit"
        );
    }
}

#[test]
fn a_container_that_fails_is_named_with_its_log() {
    let folder = tempfile::tempdir().unwrap();
    let project = project();
    let containers = containers(folder.path());
    let mut startup = Startup::new(&project, &containers, &policies(["", "always", "no", "", ""]));
    for (help_lines, gap, shown, why) in [
        (9, &[][..], 9, "no line is left out"),
        (11, &["…"], 10, "only the last ten lines follow the first two"),
    ] {
        let log = "no such flag\nusage\n".to_owned() + &"help\n".repeat(help_lines);
        std::fs::write(&containers[2].log, log).unwrap();
        let failure = startup.observe(2, &exited(3)).unwrap_err();
        assert_eq!(
            failure.message,
            "the container init-1 ended while the project was starting (exit code 3)"
        );
        let expected = [&["no such flag", "usage"], gap, &vec!["help"; shown]].concat();
        assert_eq!(failure.details, expected, "{why}");
    }
    assert!(startup.observe(1, &exited(0)).is_err(), "a node neither completes nor is restarted");
    let unhealthy = startup.observe(3, &running("unhealthy")).unwrap_err();
    assert_eq!(unhealthy.message, "the container peer-1 (n2) is unhealthy");
}

/// Creates a `docker` that runs `body` in `folder`. Another process writes the script, because a file that this process
/// has had open for writing may be busy in a fork of another test.
fn fake(folder: &Path, body: &str) -> Docker {
    let script = format!("#!/bin/sh\ncd \"${{0%/*}}\"\n{body}\n");
    let mut write = std::process::Command::new("sh");
    write
        .args(["-c", r#"printf %s "$0" > docker && chmod +x docker"#, &script])
        .current_dir(folder);
    assert!(write.status().unwrap().success());
    Docker { program: folder.join("docker") }
}

#[test]
fn only_dead_runs_are_removed_and_only_by_label() {
    let folder = tempfile::tempdir().unwrap();
    let own = Owner::current().unwrap();
    let body = format!(
        r#"case "$*" in
        "network ls --filter label=harness.run "*) printf '%s\n' 'live {own}' 'old boot/1/1/1' 'far boot/1/1/1' 'odd x';;
        "ps "*=far) echo id;;
        *" ls --filter label="*"=old "*) [ -e "$1.gone" ] || echo "old-$1";;
        *" rm "*) echo "$*" >> calls; touch "$1.gone";;
        esac"#
    );

    let docker = fake(folder.path(), &body);
    let runs = leftovers(&docker).unwrap();
    let dead = runs.iter().filter(|(_, run)| matches!(run, Leftover::Dead(_)));
    assert_eq!(
        (runs.len(), dead.count()),
        (4, 1),
        "one run is alive, one still has a container running, and one has an unknown owner"
    );

    let Leftover::Dead(removal) = &runs["old"] else { panic!("{runs:?}") };
    let removed: Vec<Kind> =
        removal.execute(&docker).unwrap().into_iter().map(|(kind, _)| kind).collect();
    assert_eq!(removed, [Kind::Container, Kind::Volume, Kind::Network]);
    assert_eq!(
        std::fs::read_to_string(folder.path().join("calls")).unwrap(),
        "container rm --force --volumes old-container\nvolume rm old-volume\nnetwork rm old-network\n"
    );
}

/// An engine with one container, which runs until the file `end` holds its exit code. With the file `lost`, `docker
/// start` ends without the container.
const ENGINE: &str = r#"
state() { echo "[{\"State\": {\"Running\": $1, \"ExitCode\": $2}}]" > next; mv next state; }
case $1 in
start) echo started; state true 0
    until [ -s end ]; do [ -e lost ] && exit 1; sleep 0.02; done
    code=$(cat end); rm end; state false $code; exit $code;;
kill) echo 137 > end;;
inspect) cat state;;
esac"#;

/// Lets this executable serve as the supervisor of the next test, as `harness::testing` does for users.
// SAFETY: the C runtime calls each entry of this section as a C function before `main`.
#[used]
#[unsafe(link_section = ".init_array")]
static BEFORE_MAIN: extern "C" fn() = supervise_if_asked;

#[expect(clippy::exit, reason = "the `main` of the tests must not run")]
extern "C" fn supervise_if_asked() {
    use crate::supervisor::{Args, EMBEDDED_NAME, execute};
    use clap::{Args as _, FromArgMatches};
    if std::env::args_os().next().is_some_and(|name| name == EMBEDDED_NAME) {
        // SAFETY: ignoring a signal installs no handler.
        unsafe { libc::signal(libc::SIGPIPE, libc::SIG_IGN) };
        let command = Args::augment_args(clap::Command::new("guardian"));
        let args = Args::from_arg_matches(&command.get_matches_from(std::env::args_os().skip(1)));
        std::process::exit(i32::from(!args.is_ok_and(|args| execute(args).is_ok())));
    }
}

#[test]
fn an_exit_is_reported_only_if_the_engine_confirms_it() {
    let folder = tempfile::tempdir().unwrap();
    let node = NodeId(1);
    let supervisor = ProjectSupervisor {
        process: Supervisor::start_own(true, None).unwrap(),
        docker: fake(folder.path(), ENGINE),
        removal: Removal::default(),
        reservations: Mutex::default(),
    };
    let disks = DiskSet::without_mounts(&BTreeMap::new());
    let containers = vec![container("db-1", Some(1), folder.path())];
    let launcher = Arc::new(ContainerLauncher::new(
        supervisor,
        disks,
        containers,
        vec![LaunchDetails::default()],
    ));

    let exits = Arc::new(Mutex::new(Vec::new()));
    let heard = Arc::clone(&exits);
    launcher.on_exit(Box::new(move |exit| heard.lock().push(exit.status)));

    let live = |end: &dyn Fn()| {
        let pid = launcher.start_container(0).unwrap();
        end();
        launcher.await_exit(NodeProcess { node, pid }, LIMIT)
    };
    // The fake engine reports the content of the file as the exit code.
    let write = |name: &str| std::fs::write(folder.path().join(name), "2").unwrap();

    live(&|| assert!(launcher.signal(node, NodeSignal::Kill).is_ok())).unwrap();
    assert!(launcher.signal(node, NodeSignal::Kill).is_err(), "the container no longer runs");

    live(&|| write("end")).unwrap();
    assert!(launcher.audit(&BTreeMap::new, None).is_ok());

    assert!(live(&|| write("lost")).unwrap_err().to_string().contains("db-1 was lost"));
    assert!(launcher.audit(&BTreeMap::new, None).is_err(), "the engine has lost a node");

    assert_eq!(
        *exits.lock(),
        [ExitStatus::Signal(libc::SIGKILL), ExitStatus::Code(2)],
        "the lost container reports no exit"
    );
    assert_eq!(
        std::fs::read_to_string(&launcher.containers()[0].log).unwrap(),
        "started\n".repeat(3)
    );
}
