//! Describes backups, restores and their progress in words.

use crate::node::backup_files::{Progress, Restored, Summary, Target};
use records::values::text::{counted, shell_path};
use report::terminal::progress::busy;
use report::terminal::{program, progress as screen};
use std::fmt::Write as _;
use std::path::Path;

/// Returns a function that shows progress on standard error. Dropping it clears the live line.
pub(super) fn progress() -> impl FnMut(Progress) {
    let screen = screen::Progress::start(false, busy("Opening", "the backup"));
    let part = |bytes, total| format!("{} of {}", size(bytes), size(total));
    move |progress| {
        screen.show(match progress {
            Progress::Copying { bytes, total } => busy("Copying", part(bytes, total)),
            Progress::Reading { bytes, total } => busy("Reading", part(bytes, total)),
            Progress::Following { revision } => {
                busy("Archiving", format!("synced up to revision {revision}"))
            }
            Progress::Waiting { reason } => busy("Waiting", format!("for a node; {reason}")),
            Progress::Writing { node } => busy("Writing", format!("the directory of node {node}")),
            _ => return,
        });
    }
}

/// Says what a backup holds.
pub(super) fn summary(file: &Path, summary: &Summary) -> String {
    let Summary { cluster, node, first_revision: first, last_revision: last, last_term, .. } =
        summary;
    let file = file.display();
    let keys = counted(summary.keys, "key");
    let bytes = size(summary.bytes);
    let content = match first == last {
        true => format!("revision {first}, {keys}"),
        false => format!("revisions {first} to {last}, {keys} at the first"),
    };
    let mut text = format!("{file}: cluster {cluster}, {content}, {bytes}\n");

    let started = time(summary.started_us);
    let ended = time(summary.ended_us);
    let _ = writeln!(text, "  taken    {started} to {ended}, from node {node}");
    let _ = writeln!(text, "  term     {last_term}");
    for (role, ids) in [("voters", &summary.voters), ("learners", &summary.learners)] {
        let ids: Vec<String> = ids.iter().map(u64::to_string).collect();
        if !ids.is_empty() {
            let _ = writeln!(text, "  {role:<8} {}", ids.join(", "));
        }
    }

    if !summary.is_closed {
        text.push_str(
            "  open     its writer still runs or was killed; the above is what it synced\n",
        );
    }
    text
}

/// Says what a restore has founded, and how to start it.
pub(super) fn restored(target: &Target, restored: &Restored) -> String {
    let Restored { cluster, from_revision, revision, .. } = restored;
    let mut text = format!(
        "restored revision {from_revision} as revision {revision} of the new cluster {cluster}: {}\n",
        counted(restored.keys, "key")
    );
    if restored.dropped_keys > 0 {
        let dropped = counted(restored.dropped_keys, "key");
        let _ = writeln!(text, "left out {dropped} with a lease, such as locks");
    }

    text.push_str("stop the old nodes, and start these, each with a `--listen-client`:\n");
    for (id, data) in &restored.directories {
        let _ = write!(
            text,
            "  {} node --id {id} --data {}",
            program::word(),
            shell_path(&data.display().to_string())
        );
        for (other, address) in &target.founders {
            let _ = match address {
                Some(address) if other == id => write!(text, " --listen-peer {address}"),
                Some(address) => write!(text, " --peer {other}={address}"),
                None if target.founders.len() == 1 => Ok(()),
                None if other == id => write!(text, " --listen-peer ADDRESS"),
                None => write!(text, " --peer {other}=ADDRESS"),
            };
        }
        text.push('\n');
    }
    text
}

fn size(bytes: u64) -> String {
    const KIB: u64 = 1024;
    const MIB: u64 = 1024 * KIB;
    match bytes {
        ..KIB => counted(bytes, "byte"),
        KIB..MIB => format!("{:.1} KiB", bytes as f64 / KIB as f64),
        _ => format!("{:.1} MiB", bytes as f64 / MIB as f64),
    }
}

fn time(microseconds: u64) -> String {
    let time = jiff::Timestamp::from_microsecond(microseconds.cast_signed());
    time.map_or("an unknown time".to_owned(), |time| format!("{time:.0}"))
}
