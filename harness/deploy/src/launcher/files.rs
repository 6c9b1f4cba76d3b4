//! Creates the folders of a node that a file describes, and writes its configuration files.

use crate::assertions;
use faults::disk::Confined;
use records::{confine, node_assertions, shared_folder};
use std::fs::{File, Metadata, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::Path;
use systems::{Account, Lifecycle, NodeFile, NodeSpec};

/// Writes a node's configuration files: with `in_data` those in its data folder, and otherwise those in its work
/// folder.
///
/// Without `in_data`, this first creates the node's folders and empties the work folder, except for the assertions.
/// `data` is the path by which this process reaches the data folder.
pub(super) fn write_all(
    lifecycle: &Lifecycle,
    spec: &NodeSpec,
    data: &Confined,
    in_data: bool,
) -> Result<(), String> {
    let Some(workplace) = lifecycle.workplace(spec.node, &spec.data) else { return Ok(()) };
    let account = workplace.account.as_ref();
    let failed = |path: &Path, error: io::Error| {
        format!("cannot create {} for {}: {error}", path.display(), spec.node)
    };
    let work = confine(&workplace.folder);

    if !in_data {
        for folder in [&work, data] {
            let created = folder.create_folder().and_then(|folder| give(&folder, account));
            created.map_err(|error| failed(&folder.path(), error))?;
        }
        work.close_to_others();
        let has_work_folder = true;
        let kept = assertions::files(node_assertions(&spec.data, has_work_folder));
        work.clear(&kept).map_err(|error| failed(&workplace.folder, error))?;
        if lifecycle.shares_folder() {
            let shared = shared_folder(&spec.data);
            create_shared_folder(&shared, lifecycle).map_err(|error| failed(&shared, error))?;
        }
    }

    let folder = if in_data { data } else { &work };
    let files = lifecycle.files(spec);
    for file in files.iter().filter(|file| file.is_data == in_data) {
        write(folder, file, account).map_err(|error| failed(&file.path, error))?;
    }
    Ok(())
}

/// Creates a folder of the nodes' user. If kinds of node run as different users, it is open to all until the run ends.
fn create_shared_folder(path: &Path, lifecycle: &Lifecycle) -> io::Result<()> {
    if lifecycle.accounts().count() > 1 {
        return confine(path).create_folder()?.set_permissions(Permissions::from_mode(0o777));
    }
    give(&confine(path).create_private_folder()?, lifecycle.accounts().next())
}

/// Writes certificates and keys that only their user can read. Some servers refuse any other key.
pub(crate) fn write_private(
    folder: &Path,
    files: &[NodeFile],
    account: Option<&Account>,
) -> Result<(), String> {
    files.iter().try_for_each(|file| {
        let empty = NodeFile { text: String::new(), ..file.clone() };
        let written = write(&confine(folder), &empty, account).and_then(|mut written| {
            // `write` returns the file before its folders. It is made private while still empty.
            let new_file = &mut written[0];
            new_file.set_permissions(Permissions::from_mode(0o600))?;
            new_file.write_all(file.text.as_bytes())
        });
        written
            .map_err(|error| format!("cannot write {}: {error}", folder.join(&file.path).display()))
    })
}

/// Writes the files that differ between two variants of a node. The others stay, because a server may have changed them.
pub(super) fn write_changed(
    lifecycle: &Lifecycle,
    old: &NodeSpec,
    new: &NodeSpec,
    data: &Confined,
) -> Result<(), String> {
    let Some(workplace) = lifecycle.workplace(new.node, &new.data) else { return Ok(()) };
    let before = lifecycle.files(old);
    let work = confine(&workplace.folder);
    lifecycle.files(new).iter().filter(|file| !before.contains(file)).try_for_each(|file| {
        let folder = if file.is_data { data } else { &work };
        // A later power loss must not take the file away.
        write(folder, file, workplace.account.as_ref())
            .and_then(|written| written.iter().try_for_each(File::sync_all))
            .map_err(|error| {
                format!("cannot write {} for {}: {error}", file.path.display(), new.node)
            })
    })
}

/// Writes a file below `folder`, and returns it, followed by its folders. An existing file keeps its mode.
/// A new script, which begins with `#!`, becomes executable.
fn write(folder: &Confined, file: &NodeFile, account: Option<&Account>) -> io::Result<Vec<File>> {
    let folders = file.path.ancestors().skip(1).map(|path| folder.join(path).create_folder());
    let mut written = folders.collect::<io::Result<Vec<File>>>()?;
    let target = folder.join(&file.path);
    let old = target.path().symlink_metadata().ok().filter(Metadata::is_file);
    let mut new = target.create()?;
    let default_mode = default_mode(new.metadata()?.mode(), &file.text);
    let mode = old.map_or(default_mode, |old| old.mode());
    new.set_permissions(Permissions::from_mode(mode))?;
    new.write_all(file.text.as_bytes())?;
    written.insert(0, new);
    written.iter().try_for_each(|opened| give(opened, account))?;
    Ok(written)
}

/// Returns the mode for a new file with this `text`. `created_mode` is the mode that the umask has left it.
/// Only the owner may write the file, and every user who may read a script may run it.
fn default_mode(created_mode: u32, text: &str) -> u32 {
    let mode = created_mode & 0o644;
    let read_bits = mode & 0o444;
    let execute_bits = read_bits >> 2;
    if text.starts_with("#!") { mode | execute_bits } else { mode }
}

fn give(file: &File, account: Option<&Account>) -> io::Result<()> {
    account.map_or(Ok(()), |account| fchown(file, Some(account.uid), Some(account.gid)))
}
