//! Runs the example `tiny` in containers. The image holds only links and one file; the machine's `/usr` is mounted in.

use crate::command::Place;
use crate::skip::{has_root, say, skip_without};
use crate::wait::comes_true;
use std::path::Path;
use std::process::{Command, Stdio};

/// `first` keeps the data. It needs the file from the image in its volume, and the file that `init` writes.
/// `init` needs a default route, a name with that of its network, a config, and the user's folder to be read-only.
const COMPOSE: &str = r#"
x-common: &common
  image: IMAGE
  environment: { PATH: /usr/bin, PASSWORD: hunter2 }
services:
  init:
    <<: *common
    command: sh -c 'grep -q "^eth0.00000000" /proc/net/route && getent hosts init.shop && ! touch /app/x && cp /word /shared/done && printf $$PASSWORD'
    volumes: [/usr:/usr:ro, shared:/shared, /anonymous, ./app:/app]
    configs: [word]
  first:
    <<: *common
    container_name: IMAGE-first
    restart: always
    command: sh -c 'cat /data/seed /shared/done && exec python3 /app/tiny_node.py first first /data/log'
    volumes: [/usr:/usr:ro, ./app:/app:ro, data:/data, shared:/shared:ro]
    depends_on: { init: { condition: service_completed_successfully } }
  OTHERS
configs:
  word: { file: ./word }
networks:
  default: { name: shop }
volumes:
  shared:
  data: { name: IMAGE }
x-harness:
  nodes: NODES
  client: [python3, "{here}/app/tiny_client.py"]
  ports: { client: 7001 }
  powers: [cut, kill, pause, disk]
"#;
const REPLICAS: &str = r#"other:
    <<: *common
    deploy: { replicas: 2 }
    command: sh -c 'echo up | tee -a /run/harness/starts && exec python3 /app/tiny_node.py 0.0.0.0 first /log'
    volumes: [/usr:/usr:ro, ./app:/app:ro]"#;

/// A folder with a compose file, its image, and a volume of the user that has the name which the file fixes.
struct Fixture {
    place: Place,
    name: String,
}

fn docker(words: &str) -> Option<String> {
    let output =
        Command::new("docker").args(words.split(' ')).stdin(Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

impl Fixture {
    /// `others` are further services of the file, and `nodes` is the list of the services that are nodes.
    fn new(others: &str, nodes: &str) -> Option<Self> {
        if !has_root("the test looks into the volumes of containers") {
            return None;
        } else if docker("version").is_none() {
            skip_without("docker", "no Docker engine answers");
            return None;
        } else if docker("compose version").is_none()
            && Command::new("docker-compose").arg("version").output().is_err()
        {
            skip_without("docker", "there is no Compose");
            return None;
        } else if !Path::new("/usr/bin/python3").exists() {
            say("skipped: there is no /usr/bin/python3");
            return None;
        }

        let place = Place::new();
        let name = place.directory.path().file_name().unwrap().to_string_lossy().to_lowercase();
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/systems");
        for file in ["tiny_node.py", "tiny_client.py"] {
            place.file(&format!("app/{file}"), std::fs::read(examples.join(file)).unwrap());
        }
        place.file(
            "compose.yaml",
            COMPOSE.replace("IMAGE", &name).replace("OTHERS", others).replace("NODES", nodes),
        );
        place.file("image/data/seed", "seed\n");
        place.file("word", "done\n");

        let fixture = Self { place, name };
        let script = "ln -s usr/bin usr/lib usr/lib64 . && tar c . | docker import - $0 && docker volume create $0";
        let mut import = Command::new("sh");
        import
            .args(["-c", script, &fixture.name])
            .current_dir(fixture.place.directory.path().join("image"));
        assert!(import.output().unwrap().status.success());
        Some(fixture)
    }

    /// Returns the filter for the containers of the run, once there is one.
    fn filter(&self) -> Option<String> {
        let file = std::fs::read(
            self.place.directory.path().join("results/latest/containers/override.json"),
        )
        .ok()?;
        let file: serde_json::Value = serde_json::from_slice(&file).ok()?;
        Some(format!(
            "--filter label=harness.run={}",
            file["services"]["first"]["labels"]["harness.run"].as_str()?
        ))
    }

    /// Returns the containers, volumes, networks and mounts of the run.
    fn left_behind(&self) -> String {
        let filter = self.filter().unwrap();
        let lists = ["ps --all", "volume ls", "network ls"]
            .map(|list| docker(&format!("{list} --quiet {filter}")).unwrap());
        let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
        let folder = self.place.directory.path().to_string_lossy();
        lists.concat() + &mounts.lines().filter(|line| line.contains(&*folder)).collect::<String>()
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        docker(&format!("volume rm {}", self.name));
        docker(&format!("image rm {}", self.name));
    }
}

#[test]
fn a_replica_is_killed_and_restarted_and_the_users_volume_survives() {
    let Some(fixture) = Fixture::new(REPLICAS, "[first, other]") else { return };
    let place = &fixture.place;
    place.file(
        "kill.toml",
        "[[entry]]\nat = '100ms'\nfault = 'kill'\ntarget = 'n3'\nfor = '100ms'\n",
    );
    place.valid(
        "run --system compose.yaml --schedule kill.toml --clients 2 --rate 200 --min-time 1s",
    );

    let read = |file: &str| place.read(&format!("results/latest/{file}"));
    assert!(read("faults.jsonl").contains("\"effective\":true"), "{}", read("faults.jsonl"));
    // Only n3 was killed, so only it has started twice.
    assert_eq!(
        ["n1", "n2", "n3"].map(|node| read(&format!("nodes/{node}/log"))),
        ["seed\ndone\n", "up\n", "up\nup\n"]
    );
    assert_eq!(
        [1, 2].map(|replica| read(&format!("assertions/other-{replica}/starts"))),
        ["up\n", "up\nup\n"]
    );

    // `init` tries to write to the user's folder, and prints its password.
    assert!(read("containers/init-1.log").contains("Read-only file system"));
    assert!(read("containers/init-1.log").contains("[masked PASSWORD]"));
    assert!(!read("containers/override.json").contains("hunter2"));

    assert_eq!(fixture.left_behind(), "");
    let folder =
        docker(&format!("volume inspect --format {{{{.Mountpoint}}}} {}", fixture.name)).unwrap();
    assert_eq!(
        std::fs::read_dir(folder).map_or(0, Iterator::count),
        0,
        "the run wrote nothing into the user's volume"
    );
}

#[test]
fn nothing_is_left_after_sigkill_with_a_paused_container_on_a_simulated_disk() {
    let Some(fixture) = Fixture::new("", "[first]") else { return };
    let mut schedule =
        "[[entry]]\nat = '100ms'\nfault = 'pause'\ntarget = 'n1'\nfor = '200s'\n".to_owned();
    let has_disks = mechanisms::disk::namespace::probe().is_ok();
    if has_disks {
        schedule += "[[entry]]\nat = '250s'\nfault = 'power-loss'\ntarget = 'n1'\nfor = '1s'\n";
        schedule += "how = { slow_ms = 0, torn = 'nothing' }\n";
    }

    fixture.place.file("faults.toml", schedule);
    let mut command = fixture.place.command(
        "run --system compose.yaml --schedule faults.toml --clients 1 --rate 10 --time 300s",
    );
    let mut run = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();

    let paused = || docker(&format!("ps --quiet --filter status=paused {}", fixture.filter()?));
    let is_paused = || paused().is_some_and(|ids| !ids.is_empty());
    let has_changed = comes_true(|| is_paused() || run.try_wait().unwrap().is_some());
    let before = (has_changed && is_paused()).then(|| fixture.left_behind());
    run.kill().unwrap();
    let said = String::from_utf8(run.wait_with_output().unwrap().stderr).unwrap();

    if said.contains("does not see the mounts") {
        return skip_without("docker", "the engine is in another mount namespace");
    }
    // Before the kill, the simulated disk was mounted, if this machine allows one.
    assert_eq!(before.expect(&said).contains("fuse"), has_disks);
    assert!(comes_true(|| fixture.left_behind().is_empty()), "{}", fixture.left_behind());
}
