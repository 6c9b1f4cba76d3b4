//! Finds what runs have left in the engine, and removes it. Everything is found by its labels, never by its name.

use super::docker::Docker;
use super::labels::{self, Liveness, Owner};
use nix::errno::Errno;
use nix::mount::{MntFlags, umount2};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How long to keep trying while the engine refuses to remove something.
const REMOVAL_LIMIT: Duration = Duration::from_secs(20);
/// How long the engine may take to finish a request of a Compose process that was killed.
const SETTLING_TIME: Duration = Duration::from_secs(3);
/// The pause after a pass that could not finish the removal.
const PAUSE: Duration = Duration::from_millis(200);

/// A kind of thing in the engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Container,
    Volume,
    Network,
}

impl Kind {
    /// All kinds, in the order in which they can be removed.
    const ALL: [Self; 3] = [Self::Container, Self::Volume, Self::Network];

    pub fn noun(self) -> &'static str {
        match self {
            Self::Container => "container",
            Self::Volume => "volume",
            Self::Network => "network",
        }
    }

    /// Returns one line in `format` for each thing with this label.
    fn list(self, docker: &Docker, label: &str, format: &str) -> Result<Vec<String>, String> {
        let filter = format!("label={label}");
        let mut args = vec![self.noun(), "ls", "--filter", &filter, "--format", format];
        args.extend((self == Self::Container).then_some("--all"));
        Ok(docker.call(&args)?.lines().map(str::to_owned).collect())
    }

    /// Returns the names of the things of one run.
    fn names(self, docker: &Docker, project: &str) -> Result<Vec<String>, String> {
        let (label, format) = match self {
            Self::Container => (labels::RUN, "{{.Names}}"),
            // A volume with a driver of its own is not in the override file, so it has only the labels of Compose.
            Self::Volume => ("com.docker.compose.project", "{{.Name}}"),
            Self::Network => (labels::RUN, "{{.Name}}"),
        };
        let listed = self.list(docker, &format!("{label}={project}"), format)?;
        // A container that others link to has further names, each with a slash.
        let own_name =
            |names: &String| Some(names.split(',').find(|name| !name.contains('/'))?.to_owned());
        Ok(listed.iter().filter_map(own_name).collect())
    }
}

/// The removal of what one run has created.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub struct Removal {
    /// The project of a run that has ended
    #[arg(long = "ended", hide = true)]
    pub project: Option<String>,
    /// The engine may still be creating things for that run
    #[arg(long = "unsettled", hide = true, requires = "project")]
    pub(super) is_unsettled: bool,
    /// A folder on which that run may have mounted a disk
    #[arg(long = "disk", hide = true, requires = "project")]
    pub(super) disks: Vec<PathBuf>,
}

impl Removal {
    /// Returns the arguments of the command of the harness that carries out this removal.
    pub(super) fn arguments(&self) -> Vec<String> {
        let mut arguments = vec!["clean".to_owned()];
        if let Some(project) = &self.project {
            arguments.push(format!("--ended={project}"));
        }
        if self.is_unsettled {
            arguments.push("--unsettled".to_owned());
        }
        for disk in &self.disks {
            arguments.push(format!("--disk={}", disk.display()));
        }
        arguments
    }

    /// Removes the project's objects until the engine lists none, and then unmounts its dead disks. Returns what was
    /// removed.
    ///
    /// If requests of Compose may still be under way (`is_unsettled`), an empty list counts only after
    /// `SETTLING_TIME`. Errors are retried for `REMOVAL_LIMIT`, and removals that succeed may go on for twice as
    /// long.
    pub fn execute(&self, docker: &Docker) -> Result<BTreeSet<(Kind, String)>, String> {
        let mut removed = BTreeSet::new();
        let Some(project) = &self.project else { return Ok(removed) };
        let began = Instant::now();
        let is_settled = || !self.is_unsettled || began.elapsed() >= SETTLING_TIME;
        let result = loop {
            match remove_once(docker, project, &mut removed) {
                Ok(0) if is_settled() => {
                    break Ok(removed);
                }
                Err(error) if began.elapsed() >= REMOVAL_LIMIT => break Err(error),
                Ok(1..) if began.elapsed() >= 2 * REMOVAL_LIMIT => {
                    break Err("the engine keeps listing what it has removed".to_owned());
                }
                Ok(1..) => {}
                Ok(0) | Err(_) => std::thread::sleep(PAUSE),
            }
        };
        // Every disk is tried, and the first error is kept.
        let unmounted =
            self.disks.iter().map(|disk| unmount_if_dead(disk)).fold(Ok(()), Result::and);
        unmounted.and(result)
    }
}

/// Removes what the engine lists now, and returns how many things that were.
fn remove_once(
    docker: &Docker,
    project: &str,
    removed: &mut BTreeSet<(Kind, String)>,
) -> Result<usize, String> {
    let mut count = 0;
    let mut result = Ok(());
    for kind in Kind::ALL {
        let names = kind.names(docker, project)?;
        if names.is_empty() {
            continue;
        }
        let mut args = vec![kind.noun(), "rm"];
        if kind == Kind::Container {
            // `--volumes` removes anonymous volumes only.
            args.extend(["--force", "--volumes"]);
        }
        args.extend(names.iter().map(String::as_str));
        result = result.and(docker.call(&args).map(drop));
        count += names.len();
        removed.extend(names.into_iter().map(|name| (kind, name)));
    }
    result.map(|()| count)
}

/// Unmounts a simulated disk whose process has ended. Any other folder is left alone.
fn unmount_if_dead(folder: &Path) -> Result<(), String> {
    match nix::sys::stat::stat(folder) {
        Err(Errno::ENOTCONN | Errno::ECONNABORTED) => umount2(folder, MntFlags::MNT_DETACH)
            .map_err(|errno| format!("{} cannot be unmounted: {errno}", folder.display())),
        _ => Ok(()),
    }
}

/// What to do with a run that has something in the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Leftover {
    Dead(Removal),
    /// The run must be left alone, for this reason.
    Kept(&'static str),
}

/// Returns the runs that have something in the engine, by the names of their projects.
pub fn leftovers(docker: &Docker) -> Result<BTreeMap<String, Leftover>, String> {
    let this_process =
        Owner::current().map_err(|error| format!("this process cannot be identified: {error}"))?;

    let format = format!(r#"{{{{.Label "{}"}}}} {{{{.Label "{}"}}}}"#, labels::RUN, labels::OWNER);
    let mut owners = BTreeMap::new();
    for kind in Kind::ALL {
        for line in kind.list(docker, labels::RUN, &format)? {
            if let Some((run, owner)) = line.split_once(' ') {
                owners.insert(run.to_owned(), owner.to_owned());
            }
        }
    }

    let judge = |(project, owner): (String, String)| {
        let leftover = match this_process.liveness_of(&owner) {
            Liveness::Alive => Leftover::Kept("its run is alive"),
            Liveness::Unknown => {
                Leftover::Kept("its run may be alive, in a place that cannot be seen from here")
            }
            // No container of a run starts again after a boot.
            Liveness::OtherBoot if is_running(docker, &project)? => {
                Leftover::Kept("it was started from another machine, and is running")
            }
            Liveness::OtherBoot | Liveness::Dead => {
                let disks = disks(docker, &project)?;
                Leftover::Dead(Removal {
                    project: Some(project.clone()),
                    is_unsettled: false,
                    disks,
                })
            }
        };
        Ok((project, leftover))
    };
    owners.into_iter().map(judge).collect()
}

fn is_running(docker: &Docker, project: &str) -> Result<bool, String> {
    let filter = format!("label={}={project}", labels::RUN);
    Ok(!docker.call(&["ps", "--quiet", "--filter", &filter])?.trim().is_empty())
}

/// Returns the data folders that the volumes of a run lie in.
fn disks(docker: &Docker, project: &str) -> Result<Vec<PathBuf>, String> {
    let volumes = Kind::Volume.list(docker, &format!("{}={project}", labels::RUN), "{{.Name}}")?;
    let mut args = vec!["volume", "inspect", "--format", r#"{{index .Options "device"}}"#];
    args.extend(volumes.iter().map(String::as_str));
    let (devices, _) = docker.attempt(&args);
    let folders = devices.lines().map(Path::new).filter(|device| device.is_absolute());
    Ok(folders.filter_map(Path::parent).map(Path::to_owned).collect())
}
