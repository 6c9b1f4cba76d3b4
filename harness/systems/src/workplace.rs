//! Where a node runs, and as which user.

use nix::unistd::{self, User};
use serde::{Deserialize, Serialize};
use std::ffi::CString;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The working directory and the user of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Workplace {
    /// The working directory.
    pub folder: PathBuf,
    /// `None` means the user of the harness.
    pub account: Option<Account>,
    /// The folders that the user must be able to reach, even if they lie below a folder that it cannot enter.
    pub needed: Vec<PathBuf>,
}

/// A user of this machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    pub name: String,
    pub uid: u32,
    pub gid: u32,
    /// All groups of the user.
    pub groups: Vec<u32>,
}

impl Account {
    /// Looks a user up by name.
    pub(crate) fn find(name: &str) -> Option<Self> {
        let user = User::from_name(name).ok()??;
        let groups = unistd::getgrouplist(&CString::new(name).ok()?, user.gid).ok()?;
        let groups = groups.into_iter().map(unistd::Gid::as_raw).collect();
        Some(Self { name: user.name, uid: user.uid.as_raw(), gid: user.gid.as_raw(), groups })
    }

    /// Returns whether `folder` exists and its mode keeps the user out.
    pub fn is_locked_out_of(&self, folder: &Path) -> bool {
        std::fs::metadata(folder).is_ok_and(|metadata| {
            let search_bit =
                match (metadata.uid() == self.uid, self.groups.contains(&metadata.gid())) {
                    (true, _) => 0o100,
                    (false, true) => 0o010,
                    (false, false) => 0o001,
                };
            metadata.mode() & search_bit == 0
        })
    }
}
