//! Checks the container engine, and makes sure that it has the images.

use super::programs::{self, CallError, ComposePrograms, WITHOUT_CONTAINERS};
use super::yaml::{text, texts};
use super::{ComposeService, Project};
use records::values::exit::Failure;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The folder of a container that holds its test templates.
pub const TEMPLATES: &str = "/opt/antithesis/test/v1";

/// What `docker image inspect` says, by the name of the image.
pub(super) type Images = BTreeMap<String, Value>;

/// Checks that the engine runs as root on this machine's kernel, and returns its version.
pub(super) fn check(programs: &ComposePrograms) -> Result<String, Failure> {
    check_endpoint(programs)?;
    let info = engine_info(programs)?;
    let Some(version) = text(&info["ServerVersion"]).filter(|version| !version.is_empty()) else {
        return Err(unreachable_engine(texts(&info["ServerErrors"])));
    };
    if texts(&info["SecurityOptions"]).iter().any(|option| option == "name=rootless") {
        let what = "the Docker engine is rootless, so its networks cannot lead to the harness";
        return Err(refuse(what, "use an engine that runs as root: `sudo harness run …`"));
    }
    let own_kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").ok();
    if info["OperatingSystem"] == "Docker Desktop" {
        return Err(foreign_engine("Docker Desktop runs its engine in a virtual machine"));
    }
    if let Some(own_kernel) = own_kernel
        && let Some(kernel) = text(&info["KernelVersion"])
        && own_kernel.trim() != kernel
    {
        return Err(foreign_engine(&format!(
            "the Docker engine runs on another kernel ({kernel})"
        )));
    }
    Ok(version)
}

/// Refuses an engine that is not reached by a Unix socket.
fn check_endpoint(programs: &ComposePrograms) -> Result<(), Failure> {
    let arguments = ["context", "inspect", "--format", "{{.Endpoints.docker.Host}}"];
    let endpoint = programs.ask_docker(&arguments).unwrap_or_default();
    if let Some((scheme, _)) = endpoint.split_once("://")
        && scheme != "unix"
    {
        // The error names only the scheme, because the rest of the address may hold a password.
        let failure = foreign_engine(&format!("the Docker engine is remote ({scheme})"));
        return Err(with_docker_host_hint(failure));
    }
    Ok(())
}

/// Returns what `docker info` says. If the command fails, its output stands under `ServerErrors`.
fn engine_info(programs: &ComposePrograms) -> Result<Value, Failure> {
    match programs.ask_docker(&["info", "--format", "{{json .}}"]) {
        Ok(info) => Ok(serde_json::from_str(&info).unwrap_or_default()),
        Err(CallError::Failed(lines)) => Ok(serde_json::json!({ "ServerErrors": lines })),
        Err(CallError::NotInstalled) => {
            let what = "a compose file needs the program `docker`, which is not on the PATH";
            Err(refuse(what, "on Debian: `apt-get install docker.io`"))
        }
    }
}

/// Explains the `errors` that `docker info` gave in place of a version.
fn unreachable_engine(errors: Vec<String>) -> Failure {
    let failure = if errors.concat().contains("permission denied") {
        refuse(
            "you may not use the Docker engine",
            "run the harness with `sudo`, or join the group `docker`",
        )
    } else {
        refuse("no Docker engine answers", "start it: `sudo systemctl start docker`")
    };
    with_docker_host_hint(failure.details(errors))
}

/// Returns the error for an engine outside this machine's kernel. `what` says where the engine runs.
fn foreign_engine(what: &str) -> Failure {
    refuse(
        &format!("{what}, where the harness cannot carry the packets of its containers"),
        "run the harness on the engine's own Linux host, or choose a local engine with `docker context use`",
    )
}

fn refuse(what: &str, remedy: &str) -> Failure {
    Failure::usage(what.to_owned()).hint(remedy.to_owned()).hint(WITHOUT_CONTAINERS)
}

/// Points out `DOCKER_HOST` if it is set. This variable overrides the context, and is easily forgotten.
fn with_docker_host_hint(failure: Failure) -> Failure {
    match std::env::var_os("DOCKER_HOST") {
        Some(_) => failure.hint("`DOCKER_HOST` is set; unset it to use this machine's own engine"),
        None => failure,
    }
}

/// Returns whether a service has test templates, in its image or mounted.
pub(super) fn has_templates(programs: &ComposePrograms, project: &Project) -> bool {
    let mut mounts = project.services.values().flat_map(|service| &service.mounts);
    let images: BTreeSet<&str> =
        project.services.values().map(|service| service.image.as_str()).collect();
    let contains_templates = |image: &&str| {
        let run = ["run", "--rm", "--network=none", "--entrypoint=sh", "--", image, "-c"];
        programs.ask_docker(&[&run[..], &[&format!("test -d {TEMPLATES}")]].concat()).is_ok()
    };
    mounts.any(|mount| mount.target.starts_with("/opt/antithesis"))
        || images.iter().any(contains_templates)
}

/// Returns those images of the project that the engine has.
pub(super) fn inspect(programs: &ComposePrograms, project: &Project) -> Images {
    let ask = |names: &[&str]| {
        let answer = programs.ask_docker(&[&["image", "inspect", "--"], names].concat()).ok()?;
        let found: Vec<Value> = serde_json::from_str(&answer).ok()?;
        Some(names.iter().map(|name| (*name).to_owned()).zip(found).collect::<Images>())
    };
    let names: BTreeSet<&str> =
        project.services.values().map(|service| service.image.as_str()).collect();
    let names = Vec::from_iter(names);
    if let Some(images) = ask(&names) {
        return images;
    }
    // The call fails if any image is missing, so ask for each image alone.
    names.iter().filter_map(|name| ask(&[name])).flatten().collect()
}

/// Returns all images of the project. They are built or pulled first if they are missing or their `pull_policy` asks
/// for it, as `compose up` would.
pub(super) fn fetch(
    programs: &ComposePrograms,
    project: &Project,
    has_build_section: impl Fn(&str) -> bool,
) -> Result<Images, Failure> {
    let mut images = inspect(programs, project);

    // Building comes first, because one service may use the image that another builds.
    for verb in ["build", "pull"] {
        let is_due = |(name, service): &(&String, &ComposeService)| {
            let is_missing = !images.contains_key(&service.image);
            let policy = service.pull_policy.as_deref();
            if verb == "build" {
                must_build(policy, is_missing, has_build_section(name))
            } else {
                must_pull(policy, is_missing, has_build_section(name))
            }
        };
        let due: BTreeMap<_, _> = project.services.iter().filter(is_due).collect();
        if due.is_empty() {
            continue;
        }

        let mut command = project.compose.command();
        let outcome =
            programs::run_visibly(command.args(["-p", &project.name, verb]).args(due.keys()));
        images = inspect(programs, project);

        let compose = project.compose.program.join(" ");
        if let Some((name, service)) =
            due.iter().find(|(_, service)| !images.contains_key(&service.image))
        {
            let image = &service.image;
            return Err(Failure::usage(format!(
                "the image `{image}` of service `{name}` is missing, and `{compose} {verb}` did not provide it"
            ))
            .details(outcome.err().into_iter().flat_map(CallError::lines))
            .hint("mend the error above, or bring the image in a file: `docker load -i FILE`"));
        }
        outcome.map_err(|error| {
            Failure::usage(format!("`{compose} {verb}` failed, so the run would test an old image"))
                .details(error.lines())
                .hint("mend the error above, or remove `pull_policy` to test the image that exists")
        })?;
    }

    match project.services.iter().find(|(_, service)| !images.contains_key(&service.image)) {
        Some((name, ComposeService { image, .. })) => Err(Failure::usage(format!(
            "the image `{image}` of service `{name}` is missing, and it has `pull_policy: never`"
        ))
        .hint("pull the image, or bring it in a file: `docker load -i FILE`")),
        None => Ok(images),
    }
}

/// Returns whether `compose up` would build the image of a service.
fn must_build(pull_policy: Option<&str>, is_missing: bool, has_build_section: bool) -> bool {
    pull_policy == Some("build") || (is_missing && has_build_section)
}

/// Returns whether `compose up` would pull the image of a service.
fn must_pull(pull_policy: Option<&str>, is_missing: bool, has_build_section: bool) -> bool {
    match pull_policy {
        None | Some("missing" | "if_not_present") => is_missing && !has_build_section,
        Some("never" | "build") => false,
        // A policy such as `always` pulls in any case.
        Some(_) => true,
    }
}
