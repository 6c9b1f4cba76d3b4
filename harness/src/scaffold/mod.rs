//! `harness init`: writes a system file and a client into a new folder. The files are embedded in the binary.

use clap::ValueEnum;
use faults::disk::Confined;
use records::values::exit::{Exit, Failure};
use records::values::text::shell_path;
use report::terminal;
use std::fs::Permissions;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use systems::compose::{self, Outline};

/// A file's name and content.
type File = (&'static str, &'static str);

/// Embeds files of a folder below `examples`.
macro_rules! embedded {
    ($folder:literal: $($name:literal),+) => {
        &[$(($name, include_str!(concat!("../../../examples/", $folder, "/", $name)))),+]
    };
}

/// The real servers and the other examples, each with its files. The system file comes first.
const EXAMPLES: &[(&str, &[File])] = &[
    ("api", embedded!("init": "api.toml", "api_stand_in.py")),
    ("galera", embedded!("servers": "galera.toml", "galera_client.py", "protocol.py")),
    ("mariadb", embedded!("servers": "mariadb.toml", "mariadb_client.py", "protocol.py")),
    ("model", embedded!("booking": "system.toml", "model.py", "client.py", "service.py")),
    ("mongodb", embedded!("servers": "mongodb.toml", "mongodb_client.py", "protocol.py")),
    ("nats", embedded!("servers": "nats.toml", "nats_client.py", "protocol.py")),
    ("nats-api", embedded!("servers": "nats-api.toml", "nats_api_client.py", "protocol.py")),
    ("nats-queue", embedded!("servers": "nats-queue.toml", "nats_queue_client.py", "protocol.py")),
    ("patroni", embedded!("servers": "patroni.toml")),
    ("rabbitmq", embedded!("servers": "rabbitmq.toml", "rabbitmq_client.py", "protocol.py")),
    (
        "raft",
        embedded!("raft": "raft.toml", "raft.proto", "kv.proto", "raft.py", "storage.py", "state_machine.py", "kv_server.py"),
    ),
    ("redis-cluster", embedded!("servers": "redis-cluster.toml")),
    ("redis-lock", embedded!("servers": "redis-lock.toml", "redis_lock_client.py", "protocol.py")),
    ("redis-replicas", embedded!("servers": "redis-replicas.toml")),
    ("tls", embedded!("init": "tls.toml", "http_stand_in.py")),
    ("zookeeper", embedded!("servers": "zookeeper.toml", "zookeeper_client.py", "protocol.py")),
];
/// The words that the command of an example needs. A real server gets the settings under which it keeps its promises.
const FURTHER_WORDS: &[(&str, &str)] = &[
    ("galera", "-- snapshot_isolation=ON sync_wait=1"),
    ("mariadb", "-- net_timeout=2"),
    ("model", "--model ./model.py"),
    ("patroni", "-- synchronous=true"),
    ("rabbitmq", "-- queue=quorum"),
    ("redis-cluster", "--nodes 3 -- replicas=0 repair=yes durable=false"),
    ("redis-replicas", "-- restore=yes"),
    ("zookeeper", "-- repair=yes durable=false"),
];
/// The examples of a server that has no such setting.
const UNSAFE_EXAMPLES: [&str; 3] = ["nats", "nats-api", "nats-queue"];
/// The system file to start from, and the server that it runs until the user names another.
const TEMPLATE: &[File] = embedded!("init": "system.toml", "stand_in.py");
/// The system file for a compose file. [`compose_file`] fills in the words in capitals.
const COMPOSE_TEMPLATE: &str = include_str!("../../../examples/init/compose.toml.in");
/// The line of the template that depends on the language.
const PYTHON_CLIENT: &str = r#"client = ["python3", "{here}/client.py"]"#;
/// How a template starts a node of the reference cluster.
const OWN_NODE: &str = r#""harness", "node""#;
const MANIFEST: &str = "[package]\nname = \"client\"\nedition = \"2024\"\n\n[[bin]]\nname = \"client\"\npath = \"client.rs\"\n\n\
    [dependencies]\nserde_json = \"1\"\n\n[workspace]\n";

const HELP_EXAMPLES: &str = "\
Examples:
  harness init my-store                   a server and a client to replace
  harness init my-redis --client redis    for a server with Redis's protocol
  harness init my-nats --example nats     all files for a real server";

/// `harness init`.
#[derive(Clone, Debug, clap::Args)]
#[command(before_help = HELP_EXAMPLES, help_template = report::commands::cli::text::TEMPLATE)]
pub(crate) struct Args {
    /// The folder to write to; it must be new or empty
    #[arg(value_name = "FOLDER")]
    folder: PathBuf,
    /// The language of the client, or the protocol of a built-in one
    #[arg(long, value_name = "LANGUAGE", default_value = "python")]
    client: Language,
    /// Write the files for a real server instead: galera, mariadb, mongodb, nats, nats-api, nats-queue, patroni, rabbitmq, redis-cluster, redis-lock, redis-replicas or zookeeper; `raft` for a small Raft whose messages are checked; `tls` for mutual TLS and a token; `api` for many requests without a model; or `model` for a service with operations of its own
    #[arg(long, value_name = "NAME", conflicts_with = "client")]
    example: Option<String>,
    /// Write the system file for the containers of this compose file
    #[arg(long, value_name = "FILE", conflicts_with = "example")]
    from: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Language {
    Python,
    Go,
    Javascript,
    Rust,
    Redis,
    Postgres,
    Etcd,
    Http,
    Grpc,
}

/// If `failure` is about an unknown `system`, adds the `harness init` that writes a file for it.
pub(crate) fn advise(mut failure: Failure, system: &str) -> Failure {
    let is_known = systems::is_file(system) || plans::catalog::built_in(system).is_some();
    if is_known || !failure.is_unknown_name() {
        return failure;
    }

    // These names mean a system that has an example or a built-in protocol under another name.
    let lowercase = system.to_lowercase();
    let name = match lowercase.as_str() {
        "valkey" | "keydb" | "dragonfly" => "redis",
        "mongo" => "mongodb",
        "mysql" => "mariadb",
        "cockroach" | "cockroachdb" | "yugabyte" | "yugabytedb" => "postgres",
        name => name,
    };

    let flag = if EXAMPLES.iter().any(|(example, _)| *example == name) {
        "example"
    } else if Language::from_str(name, false).is_ok() {
        "client"
    } else {
        return failure
            .hint("`harness init FOLDER` writes such a file, also `--from compose.yaml`");
    };
    failure.hints = vec![
        format!(
            "`harness init my-{lowercase} --{flag} {name}` writes a system file to start from, and says how to run it"
        ),
        "`harness list systems` shows the systems that need no file".to_owned(),
    ];
    failure
}

/// The client in one language, or a built-in one.
struct Client {
    /// The system file to start from, and the server that it runs if that is a stand-in.
    template: &'static [File],
    /// The program. Empty for a built-in client.
    files: Vec<File>,
    /// The lines of the system file that name the client.
    line: String,
    /// The command that builds the client, if it has to be built.
    build: Option<&'static str>,
}

impl Client {
    /// Takes the lines of a built-in client from the system file of `template`, including those in comments.
    fn built_in(template: &'static [File]) -> Self {
        let is_of_client = |line: &&str| line.trim_start_matches("# ").starts_with("client.");
        let (_, system_file) = template[0];
        let mut line = Vec::from_iter(system_file.lines().filter(is_of_client)).join("\n");
        // These lines are for containers, which bring their own certificates.
        for name in ["authority", "client_certificate", "client_key"] {
            line = line.replace(&format!("{{{name}}}"), &format!("{{here}}/{name}.pem"));
        }
        Self { template, files: Vec::new(), line, build: None }
    }
}

impl Language {
    /// Returns the files of this client, its line in the system file, and the command that builds it, if any.
    fn client(self) -> Client {
        let (files, line, build): (&[File], _, _) = match self {
            Self::Python => (embedded!("init": "client.py"), PYTHON_CLIENT, None),
            Self::Javascript => {
                (embedded!("init": "client.js"), r#"client = ["node", "{here}/client.js"]"#, None)
            }
            Self::Go => (
                embedded!("init": "client.go"),
                r#"client = ["{here}/client"]"#,
                Some("go build client.go"),
            ),
            Self::Rust => (
                embedded!("init": "client.rs"),
                r#"client = ["{here}/target/release/client"]"#,
                Some("cargo build --release"),
            ),
            Self::Redis => return Client::built_in(embedded!("init": "redis.toml")),
            Self::Postgres => return Client::built_in(embedded!("init": "postgres.toml")),
            Self::Etcd => return Client::built_in(embedded!("init": "etcd.toml")),
            Self::Grpc => return Client::built_in(embedded!("init": "grpc.toml", "kv.proto")),
            Self::Http => {
                return Client::built_in(embedded!("init": "http.toml", "http_stand_in.py"));
            }
        };

        let manifest = (self == Self::Rust).then_some(("Cargo.toml", MANIFEST));
        let files = files.iter().copied().chain(manifest).collect();
        Client { template: TEMPLATE, files, line: line.to_owned(), build }
    }
}

/// Writes the files, and prints the commands that run them.
pub(crate) fn execute(args: &Args) -> Result<Exit, Failure> {
    let client = args.client.client();
    // A built-in protocol has no client files.
    let is_program = !client.files.is_empty();
    let mut outline = args
        .from
        .as_deref()
        .map(|file| compose::outline(file, plans::catalog::catalog()))
        .transpose()?;

    // A protocol that the user names replaces the client of a system that the harness recognises.
    if !is_program && let Some(outline) = &mut outline {
        outline.built_in = None;
    }
    let needs_client = outline.as_ref().is_none_or(|outline| outline.built_in.is_none());
    let is_own_store = matches!(args.client, Language::Http | Language::Grpc | Language::Redis);

    // The files to write, and the page of `harness help` that explains them.
    let (mut files, help_page): (Vec<(&str, &str)>, _) = match (&args.example, &outline) {
        (Some(name), _) if name == "model" => (example(name)?.to_vec(), "own-model"),
        (Some(name), _) if name == "raft" => (example(name)?.to_vec(), "raft"),
        (Some(name), _) if name.ends_with("api") => (example(name)?.to_vec(), "own-model"),
        (Some(name), _) if name == "tls" => (example(name)?.to_vec(), "protocols"),
        (Some(name), _) => (example(name)?.to_vec(), "system-file"),
        (None, Some(_)) if needs_client => (client.files.clone(), "platforms"),
        (None, Some(_)) => (Vec::new(), "platforms"),
        (None, None) if is_program => ([client.template, &client.files].concat(), "system-file"),
        (None, None) if is_own_store => (client.template.to_vec(), "your-store"),
        (None, None) => (client.template.to_vec(), "protocols"),
    };

    create_empty(&args.folder)?;
    let system_file = match (&args.from, &outline) {
        (Some(file), Some(outline)) => Some(compose_file(outline, file, &args.folder, is_program)),
        _ => None,
    };
    if let Some(text) = &system_file {
        files.insert(0, ("system.toml", text.as_str()));
    }

    for (name, text) in &files {
        let path = args.folder.join(name);
        let text = text.replace(PYTHON_CLIENT, &client.line).replace(OWN_NODE, &own_node());
        write(&path, &text).map_err(|error| {
            Failure::environment(format!("cannot write {}: {error}", path.display()))
        })?;
    }

    let names: Vec<&str> = files.iter().map(|(name, _)| *name).collect();
    let build = if needs_client { client.build } else { None };
    let must_adapt_client = outline.is_some() && needs_client && is_program;
    print_next_steps(args, &names, build, must_adapt_client, help_page)?;
    Ok(Exit::Valid)
}

/// Returns [`OWN_NODE`] with the path of this program, which need not be on the `PATH`.
fn own_node() -> String {
    let program = std::env::current_exe().unwrap_or_else(|_| "harness".into());
    format!(r#"{}, "node""#, serde_json::json!(program.to_string_lossy()))
}

/// Says which files were written, and how to run them. The first of `names` is the system file. `build` is the command
/// that builds the client.
fn print_next_steps(
    args: &Args,
    names: &[&str],
    build: Option<&str>,
    must_adapt_client: bool,
    help_page: &str,
) -> Result<(), Failure> {
    let folder = shell_path(&args.folder.to_string_lossy());
    let build = build.map(|command| format!("  {command}\n")).unwrap_or_default();
    let step = if must_adapt_client {
        "Make the client speak your system's protocol, and check system.toml. Then run them"
    } else if names.len() == 1 {
        "To run it"
    } else {
        "To run them"
    };

    let example = args.example.as_deref().unwrap_or_default();
    let further = FURTHER_WORDS.iter().find(|(name, _)| *name == example);
    let further = further.map(|(_, words)| format!(" {words}")).unwrap_or_default();
    let caveat = match UNSAFE_EXAMPLES.contains(&example) {
        true => "This server has known weaknesses in every setting, so the run may be invalid.\n",
        false => "",
    };

    let written = names.join(", ");
    let system = names[0];
    let program = terminal::program::word_after_cd();
    terminal::to_stdout(&format!(
        "Wrote {written}. {step}:\n\n  cd {folder}\n{build}  {program} run --system {system} --rate 100{further}\n\n\
         {caveat}`{program} help {help_page}` explains the files.\n"
    ))
}

/// Writes a file, and makes it executable if it is a script.
fn write(path: &Path, text: &str) -> std::io::Result<()> {
    let mut file = Confined::entry(path).create()?;
    if text.starts_with("#!") {
        file.set_permissions(Permissions::from_mode(0o755))?;
    }
    file.write_all(text.as_bytes())
}

/// Returns the system file in `folder` for the compose file at `file`. `is_program` says that the client is a program
/// rather than a built-in protocol.
fn compose_file(outline: &Outline, file: &str, folder: &Path, is_program: bool) -> String {
    let quoted = |text: &str| serde_json::json!(text).to_string();
    let list = |names: &[String]| Vec::from_iter(names.iter().map(|name| quoted(name))).join(", ");
    let nodes = if outline.nodes.is_empty() {
        format!("[{}]  # remove those that are no nodes", list(&outline.services))
    } else {
        format!("[{}]", list(&outline.nodes))
    };

    let mut kinds = String::new();
    for (name, services) in &outline.kinds {
        kinds += &format!("kind.{name}.services = [{}]\n", list(services));
    }

    let ports = match outline.port {
        Some(port) => format!("{{ client = {port} }}"),
        None => "{ client = 7001 }  # a guess".to_owned(),
    };

    let needs_client = outline.built_in.is_none();
    let mut text = String::new();
    for line in template_lines(needs_client, is_program) {
        let filled = match line.split_once(" = ") {
            Some((key, "NAME")) => format!("{key} = {}\n", quoted(&outline.name)),
            Some((key, "FILE")) => format!("{key} = {}\n", quoted(&path_from(folder, file))),
            Some((key, "NODES")) => format!("{key} = {nodes}\n{kinds}"),
            Some((key, "PORTS")) => format!("{key} = {ports}\n"),
            _ => line.replace("SYSTEM", outline.built_in.unwrap_or_default()) + "\n",
        };
        text += &filled;
    }
    text
}

/// Returns the lines of [`COMPOSE_TEMPLATE`] that apply.
///
/// The first character of a template line can make the line conditional:
/// - `?`: the system needs a `client`.
/// - `%`: it needs a `client`, which is a program.
/// - `!`: the harness recognises the system, and has a client for it.
fn template_lines(needs_client: bool, is_program: bool) -> Vec<&'static str> {
    let mut lines = Vec::new();
    for line in COMPOSE_TEMPLATE.lines() {
        let (applies, text) = match line.split_at_checked(1) {
            Some(("?", rest)) => (needs_client, rest),
            Some(("%", rest)) => (needs_client && is_program, rest),
            Some(("!", rest)) => (!needs_client, rest),
            _ => (true, line),
        };
        if applies {
            lines.push(text);
        }
    }
    lines
}

/// Returns the path that leads from `folder` to `file`. The file itself may be a link, and is not resolved.
fn path_from(folder: &Path, file: &str) -> String {
    let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let file = Path::new(".").join(file);
    let from = real(folder);
    let to = real(file.parent().unwrap_or(&file));
    let shared = from.iter().zip(&to).take_while(|(a, b)| a == b).count();
    let up = from.iter().skip(shared).map(|_| "..".as_ref());
    let down = to.iter().skip(shared);
    let path: PathBuf = up.chain(down).chain(file.file_name()).collect();
    path.display().to_string()
}

fn example(name: &str) -> Result<&'static [File], Failure> {
    let known: Vec<&str> = EXAMPLES.iter().map(|(name, _)| *name).collect();
    let found = EXAMPLES.iter().find(|(example, _)| *example == name).map(|(_, files)| *files);
    found.ok_or_else(|| Failure::unknown_name("example", name, "--example", &known))
}

/// Creates a folder, or checks that an existing one is empty, so that no file of the user is replaced.
fn create_empty(folder: &Path) -> Result<(), Failure> {
    let shown = folder.display();
    let entries = std::fs::create_dir_all(folder).and_then(|()| std::fs::read_dir(folder));
    let mut entries = entries
        .map_err(|error| Failure::usage(format!("cannot create the folder {shown}: {error}")))?;
    match entries.next() {
        None => Ok(()),
        Some(_) => {
            Err(Failure::usage(format!("the folder {shown} is not empty"))
                .hint("name a new folder"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_for_containers_has_a_client_unless_one_is_built_in() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("a \"b\".yaml");
        let new = folder.path().join("new");
        std::fs::create_dir(&new).unwrap();
        for built_in in [None, Some("a")] {
            let services = vec!["db".to_owned()];
            let found = Outline {
                name: "shop".into(),
                nodes: Vec::new(),
                kinds: Default::default(),
                services,
                port: Some(7),
                built_in,
            };

            let text = compose_file(&found, file.to_str().unwrap(), &new, true);
            let keys: serde_json::Value = toml::from_str(&text).unwrap();
            assert_eq!(
                [&keys["compose"], &keys["nodes"][0]],
                ["../a \"b\".yaml", "db"],
                "the path is relative to the new folder, and its quotes survive"
            );
            // A built-in system needs neither a client nor a port.
            assert_eq!(
                [keys["client"].is_array(), keys["ports"]["client"] == 7],
                [built_in.is_none(); 2]
            );
        }
    }
}
