//! The run folder on its way out of the machine, as a tar archive of files and folders.
//!
//! The system under test is root in the machine, so the host trusts nothing in the archive.

use faults::disk::Confined;
use records::RunFolder;
use std::fs;
use std::io::{self, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path};
use tar::{EntryType, Header};

/// Appends a file with these permissions.
pub(super) fn append(
    archive: &mut tar::Builder<impl Write>,
    name: &Path,
    content: &[u8],
    mode: u32,
) -> io::Result<()> {
    let mut header = Header::new_gnu();
    header.set_size(content.len() as u64);
    header.set_mode(mode);
    archive.append_data(&mut header, name, content)
}

/// Appends the file or folder `name` below `root`, without the folders that `is_skipped` accepts.
pub(super) fn append_tree(
    archive: &mut tar::Builder<impl Write>,
    root: &Path,
    name: &Path,
    is_skipped: &dyn Fn(&Path) -> bool,
) -> io::Result<()> {
    let path = root.join(name);
    let about = fs::symlink_metadata(&path)?;
    if about.is_file() {
        append(archive, name, &fs::read(&path)?, about.permissions().mode())?;
    } else if about.is_dir() && !is_skipped(&path) {
        let mut header = Header::new_gnu();
        header.set_entry_type(EntryType::Directory);
        header.set_size(0);
        header.set_mode(about.permissions().mode());
        archive.append_data(&mut header, Path::new(".").join(name), io::empty())?;
        for entry in fs::read_dir(&path)? {
            append_tree(archive, root, &name.join(entry?.file_name()), is_skipped)?;
        }
    }
    Ok(())
}

/// Unpacks files and folders into `folder`. Links, devices and the files that the host has written are left out.
pub(super) fn unpack(archive: impl Read, folder: &RunFolder) -> io::Result<()> {
    let host_files = [folder.plan_json(), folder.exact_json(), folder.console()];
    for entry in tar::Archive::new(archive).entries()? {
        let mut entry = entry?;
        // The path of the run folder is trusted. Only the names that are joined to it are confined.
        let mut target = Confined::new(folder.root(), 0);
        for part in entry.path()?.components() {
            match part {
                Component::Normal(name) => target = target.join(name),
                Component::CurDir => {}
                _ => return Err(io::Error::other("it has a path outside of the run folder")),
            }
        }

        // The owner can always read and remove what arrives.
        let mode = entry.header().mode()? & 0o755 | 0o600;
        let is_root = target == Confined::new(folder.root(), 0);
        let is_left_out = is_root || host_files.contains(&target.path());

        match entry.header().entry_type() {
            _ if is_left_out => {}
            EntryType::Directory => {
                target.create_folder()?.set_permissions(fs::Permissions::from_mode(mode | 0o100))?
            }
            EntryType::Regular => {
                let mut file = target.create()?;
                file.set_permissions(fs::Permissions::from_mode(mode))?;
                io::copy(&mut entry, &mut file)?;
            }
            _ => {}
        }
    }
    folder.close_nodes();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(archive: &mut tar::Builder<Vec<u8>>, kind: EntryType, name: &str, target: &Path) {
        let mut header = Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(kind);
        header.set_link_name(target).unwrap();
        header.set_size(0);
        header.set_mode(0o644);
        header.set_cksum();
        archive.append(&header, io::empty()).unwrap();
    }

    #[test]
    fn a_folder_arrives_without_the_files_of_the_host() {
        let from = tempfile::tempdir().unwrap();
        let to = tempfile::tempdir().unwrap();
        let inside = RunFolder::at(from.path());
        let outside = RunFolder::at(to.path());

        fs::create_dir_all(from.path().join("nodes/n1/data")).unwrap();
        let private = fs::Permissions::from_mode(0o700);
        fs::set_permissions(from.path().join("nodes/n1/data"), private).unwrap();
        fs::write(inside.history(), "events").unwrap();
        fs::write(inside.plan_json(), "of the machine").unwrap();
        fs::write(outside.plan_json(), "of the host").unwrap();

        let mut archive = tar::Builder::new(Vec::new());
        append_tree(&mut archive, from.path(), Path::new(""), &|_| false).unwrap();
        append(&mut archive, Path::new("nodes/n1/core"), b"memory", 0o600).unwrap();
        unpack(&archive.into_inner().unwrap()[..], &outside).unwrap();

        // Both sides have a plan, and the host keeps its own. The other files arrive with their permissions.
        assert_eq!(fs::read_to_string(outside.history()).unwrap(), "events");
        assert_eq!(fs::read_to_string(outside.plan_json()).unwrap(), "of the host");
        let data = fs::metadata(to.path().join("nodes/n1/data")).unwrap();
        assert_eq!((data.is_dir(), data.permissions().mode() & 0o777), (true, 0o700));
        let core = fs::metadata(to.path().join("nodes/n1/core")).unwrap();
        assert_eq!(core.permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn nothing_lands_outside_of_the_run_folder() {
        let top = tempfile::tempdir().unwrap();
        let folder = RunFolder::at(&top.path().join("run"));
        fs::create_dir(folder.root()).unwrap();
        let absolute = top.path().join("escaped").display().to_string();
        // Three ways out: the parent folder, a link, and an absolute path.
        for name in ["../escaped", "link/escaped", &absolute] {
            let mut archive = tar::Builder::new(Vec::new());
            entry(&mut archive, EntryType::Symlink, "link", top.path());
            entry(&mut archive, EntryType::Regular, name, Path::new("none"));
            assert!(unpack(&archive.into_inner().unwrap()[..], &folder).is_err(), "{name}");
            assert!(!top.path().join("escaped").exists(), "{name}");
            assert!(!folder.root().join("link").is_symlink());
        }
    }
}
