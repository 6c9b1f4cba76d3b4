//! Connects to the hosts before a plan is made: copies the system there, and asks what each host allows.
//!
//! The answers are kept until this process ends. The connections are kept for the first run, so that it needs no second
//! one. Each further run of a series connects anew.

use super::archive::Bundle;
use super::connection::{CALL_LIMIT, Connection, TRANSFER_LIMIT};
use super::protocol::{self, HostFacts, Place, Request, SystemCopy, ToAgent, Unfit};
use crate::launcher::LaunchError;
use crate::settings::HostSetup;
use crate::side_by_side;
use parking_lot::Mutex;
use records::values::exit::Failure;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use systems::{Selection, is_file};

/// How long a host may take to remove a run that has not begun.
const LEAVE_LIMIT: Duration = Duration::from_secs(3);

/// The facts of each host, and the connections until a run takes them.
type Surveyed = (Vec<HostFacts>, Option<Vec<Arc<Connection>>>);

static SURVEYED: Mutex<BTreeMap<HostSetup, Surveyed>> = Mutex::new(BTreeMap::new());

/// Returns the facts of each host.
///
/// # Errors
/// A host cannot be reached, or cannot run the system.
pub fn survey(setup: &HostSetup) -> Result<Vec<HostFacts>, Failure> {
    let mut surveyed = SURVEYED.lock();
    if let Some((facts, _)) = surveyed.get(setup) {
        return Ok(facts.clone());
    }
    let (connections, facts): (_, Vec<HostFacts>) = connect_all(setup)?.into_iter().unzip();
    surveyed.insert(setup.clone(), (facts.clone(), Some(connections)));
    Ok(facts)
}

/// Returns a connection to each host. Each agent has read the system and has no run yet.
pub(super) fn take_connections(setup: &HostSetup) -> Result<Vec<Arc<Connection>>, Failure> {
    let kept = SURVEYED.lock().get_mut(setup).and_then(|(_, connections)| connections.take());
    match kept {
        Some(connections) => Ok(connections),
        None => Ok(connect_all(setup)?.into_iter().map(|(connection, _)| connection).collect()),
    }
}

/// Connects to all hosts in parallel, and examines them. If any fails, all connections are closed.
fn connect_all(setup: &HostSetup) -> Result<Vec<(Arc<Connection>, HostFacts)>, Failure> {
    let (system, bundles) = &copy_of(setup)?;
    // The outer result is that of connecting. A host that fails its examination still has a connection to close.
    let connect = |host: &String| {
        let connection = Connection::open(host)?;
        let facts = examine(&connection, system, bundles);
        Ok((connection, facts))
    };
    let results: Vec<Result<_, Failure>> = side_by_side(setup.hosts.iter(), connect);
    let connections: Vec<_> =
        results.iter().flatten().map(|(connection, _)| Arc::clone(connection)).collect();

    let mut usable = Vec::new();
    let mut failures = Vec::new();
    for result in results {
        match result {
            Ok((connection, Ok(facts))) => usable.push((connection, facts)),
            Ok((_, Err(failure))) | Err(failure) => failures.push(failure),
        }
    }

    let mut failures = failures.into_iter();
    let Some(first) = failures.next() else { return Ok(usable) };
    connections.iter().for_each(|connection| connection.close());
    connections.iter().for_each(|connection| connection.ssh.end(LEAVE_LIMIT));
    Err(first.details(failures.map(|other| format!("also: {}", other.message))))
}

/// Returns how an agent finds the system, and the files that it needs for that.
fn copy_of(setup: &HostSetup) -> Result<(SystemCopy, Vec<Bundle>), Failure> {
    let Selection { name, program, arguments, isolation } = setup.selection.clone();
    let mut bundles = Vec::new();
    let mut copy = |path: &Path, bundle: fn(&Path) -> std::io::Result<Bundle>| {
        let bundle = bundle(&std::path::absolute(path)?)?;
        let file = path.file_name().unwrap_or_default().into();
        let place = Place::Copied { copy: bundle.name.clone(), file };
        bundles.push(bundle);
        Ok::<_, std::io::Error>(place)
    };

    let system = match is_file(&name) {
        false => Place::Named(name.into()),
        true => copy(Path::new(&name), Bundle::around).map_err(|error| {
            Failure::usage(format!("the folder of {name} cannot be copied to the hosts: {error}"))
                .hint("move the file, and what its nodes need, to a folder of their own")
        })?,
    };

    // A bare name is looked up on the PATH of each host. A longer path is a file of this machine.
    let program = program.map(|path| match path.components().count() {
        1 => Ok(Place::Named(path)),
        _ => copy(&path, Bundle::of_file).map_err(|error| {
            Failure::usage(format!("`--bin {}` cannot be copied to the hosts: {error}", path.display()))
                .hint("a path means a file of this machine; a name alone is looked up on the PATH of each host")
        }),
    });
    let program = program.transpose()?;

    Ok((SystemCopy { system, program, arguments, isolation, layers: setup.layers }, bundles))
}

/// Sends a host the bundles that it lacks, and lets it check itself.
fn examine(
    connection: &Connection,
    system: &SystemCopy,
    bundles: &[Bundle],
) -> Result<HostFacts, Failure> {
    let host = &connection.host;
    let send = |bundle: &Bundle| -> Result<(), LaunchError> {
        if connection.begin(Request::Has(bundle.name.clone())).wait(CALL_LIMIT)? {
            return Ok(());
        }
        let sent = bundle.pack(protocol::chunks(|bytes| connection.send(&ToAgent::Archive, bytes)));
        sent.map_err(|error| LaunchError::Refused(error.to_string()))?;
        connection.begin(Request::Store(bundle.name.clone())).wait(TRANSFER_LIMIT)
    };

    let not_copied = |error: LaunchError| {
        let why = format!("the system cannot be copied to the host {host}: {error}");
        connection.loss().unwrap_or(Failure::environment(why))
    };
    for bundle in bundles {
        send(bundle).map_err(not_copied)?;
    }

    let answer: Result<HostFacts, Unfit> =
        connection.begin(Request::Survey(system.clone())).wait(CALL_LIMIT).map_err(not_copied)?;
    let round_trip = connection.clock.lock().round_trip();
    match answer {
        Ok(facts) => Ok(HostFacts { round_trip, ..facts }),
        Err((why, hints)) => {
            let failure = Failure::usage(format!("on the host {host}: {why}"));
            Err(hints.into_iter().fold(failure, Failure::hint))
        }
    }
}
