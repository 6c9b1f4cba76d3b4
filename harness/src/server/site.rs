//! The pages of the server: the list at `/`, a report at `/RUN/`, and the files of that run below it. Nights, their runs
//! and the runs of `harness shrink` have the paths of their folders.
//!
//! Reports are rendered on request, so runs of older versions and runs without a report get the current page.

use super::index;
use crate::campaigns::nights::{
    self, journal::NightJournal, journal::RUNS, journal::subfolders, series,
};
use hyper::StatusCode;
use percent_encoding::percent_decode_str;
use records::{RunFolder, list_runs};
use report::page;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The maximum size of a served file.
const FILE_LIMIT_BYTES: u64 = 64 << 20;
/// The depth of a node's log in a run folder. Only the node's data files are deeper.
const LOG_DEPTH: usize = 3;
const TEXT: &str = "text/plain; charset=utf-8";

/// The answer to a request.
pub(super) struct Reply {
    pub(super) status: StatusCode,
    pub(super) content_type: &'static str,
    pub(super) body: Vec<u8>,
}

impl Reply {
    pub(super) fn refusal(status: StatusCode, reason: &str) -> Self {
        Self { status, content_type: TEXT, body: format!("{reason}\n").into() }
    }

    fn html(page: String) -> Self {
        Self { status: StatusCode::OK, content_type: "text/html; charset=utf-8", body: page.into() }
    }
}

/// Answers a request for the URL `path`. `given` is the folder of the results, as the user named it.
pub(super) fn get(given: &Path, path: &str) -> Reply {
    let results = fs::canonicalize(given).unwrap_or_else(|_| given.to_owned());
    let runs = match list_runs(&results) {
        Ok(runs) => runs,
        Err(error) => return Reply::refusal(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
    };
    let nights = nights(&results);

    if path == "/" {
        return Reply::html(index::page(given, &results, &runs, &nights));
    }

    let has_slash = path.ends_with('/');
    let path = results.join(percent_decode_str(path).decode_utf8_lossy().trim_start_matches('/'));
    if is_closed(&path, &results) {
        let reason = "Other users may not read this, but they can reach this server. \
            Open the file itself, or allow them to read it with `chmod o+rX`.";
        return Reply::refusal(StatusCode::FORBIDDEN, reason);
    }
    if path == results.join(series::PAGE)
        && !path.is_symlink()
        && let Ok(page) = fs::read_to_string(&path)
    {
        return Reply::html(page);
    }

    // Without a slash at its end, the page of a folder would have broken links.
    if has_slash || !path.is_dir() {
        if let Some(reply) = of_run(&runs, &path) {
            return reply;
        }
        if let Some(night) = nights.iter().find(|night| path.starts_with(night))
            && let Some(reply) = of_night(night, &path)
        {
            return reply;
        }
    }
    Reply::refusal(StatusCode::NOT_FOUND, "There is no such run or file; / lists the runs.")
}

/// Returns whether other users may not read a file or page, by its own mode or that of a folder below `results`.
fn is_closed(path: &Path, results: &Path) -> bool {
    let mut path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    if RunFolder::is_run(&path) {
        path = RunFolder::at(&path).report();
    }
    let below = path.ancestors().take_while(|part| part.starts_with(results) && *part != results);
    below.flat_map(fs::metadata).any(|about| {
        let right_of_others = if about.is_dir() { 0o001 } else { 0o004 };
        about.permissions().mode() & right_of_others == 0
    })
}

/// Returns the folders of the nights in `results` and in its subfolders, such as `nights`, the oldest first.
fn nights(results: &Path) -> Vec<PathBuf> {
    let folders = subfolders(results).into_iter().filter(|folder| !RunFolder::is_run(folder));
    let folders = folders.flat_map(|folder| subfolders(&folder).into_iter().chain([folder]));
    let mut nights: Vec<PathBuf> = folders.filter(|folder| NightJournal::is_in(folder)).collect();
    nights.sort_by(|a, b| a.file_name().cmp(&b.file_name()));
    nights
}

fn of_night(night: &Path, path: &Path) -> Option<Reply> {
    if path == night || path == night.join(nights::PAGE) {
        return Some(Reply::html(nights::page(&NightJournal::read(night).ok()?)));
    }
    of_run(&list_runs(&night.join(RUNS)).ok()?, path)
}

/// Serves the report or a file of one of `runs`, or of its shrink trials. Returns `None` if there is no such file.
fn of_run(runs: &[RunFolder], file: &Path) -> Option<Reply> {
    let run = runs.iter().find(|run| file.starts_with(run.root()))?;
    if file.starts_with(run.shrink_trials()) {
        return of_run(&list_runs(&run.shrink_trials()).ok()?, file);
    }
    if file == run.root() || file == run.report() {
        return Some(Reply::html(page::render(run)));
    }
    // Neither `..` nor a symbolic link may lead out of the run folder.
    let file = fs::canonicalize(file)
        .ok()
        .filter(|file| file.starts_with(run.root()) && file.is_file())?;
    // The data of a node may hold passwords, and every user of the machine can reach this server.
    if file.strip_prefix(run.root()).ok()?.components().count() > LOG_DEPTH {
        return Some(Reply::refusal(StatusCode::FORBIDDEN, "The data of nodes is not served."));
    }
    if file.metadata().ok()?.len() > FILE_LIMIT_BYTES {
        let reason = format!("This file is too large for a browser; open {}.", file.display());
        return Some(Reply::refusal(StatusCode::FORBIDDEN, &reason));
    }
    Some(Reply { status: StatusCode::OK, content_type: TEXT, body: fs::read(file).ok()? })
}
