//! Finds a kernel of the distribution, and the few modules that a run needs.

use super::channel::memory_file;
use super::record::digest;
use records::values::exit::Failure;
use std::fs;
use std::io::{self, Read, Seek};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use systems::call;

/// The modules for disks, for the packet network, and for the nodes' own folders. None depends on another.
const MODULES: [&str; 4] =
    ["fs/fuse/fuse.ko", "drivers/net/tun.ko", "drivers/net/veth.ko", "fs/overlayfs/overlay.ko"];
/// The endings of compressed modules, each with the program that reads it.
const COMPRESSIONS: [(&str, &str); 3] = [("xz", "xz"), ("zst", "zstd"), ("gz", "gzip")];
const UNPACK_LIMIT: Duration = Duration::from_secs(30);
const INSTALL: &str = "on Debian: `apt-get install linux-image-cloud-amd64`; on Ubuntu: `apt-get install linux-image-virtual`";

pub(super) struct Kernel {
    pub(super) path: PathBuf,
    pub(super) version: String,
    pub(super) digest: String,
}

impl Kernel {
    /// Reads the named kernel, or else the best one of this machine.
    pub(super) fn find(named: Option<&Path>) -> Result<Self, Failure> {
        if let Some(path) = named {
            return Self::read(path);
        }
        let mut first_failure = None;
        for path in installed_kernels() {
            match Self::read(&path) {
                Ok(kernel) => return Ok(kernel),
                Err(error) => first_failure = first_failure.or(Some(error)),
            }
        }
        Err(first_failure.unwrap_or_else(|| {
            Failure::usage("`--exact` needs a Linux kernel, and /boot has none")
                .hint(INSTALL)
                .hint("or name one with `--kernel FILE`")
        }))
    }

    fn read(path: &Path) -> Result<Self, Failure> {
        let shown = path.display();
        let bytes = fs::read(path).map_err(|error| {
            let failure = Failure::usage(format!("cannot read the kernel {shown}: {error}"));
            match error.kind() {
                io::ErrorKind::PermissionDenied => failure.hint(format!(
                    "copy it with `sudo install -m 644 {shown} ~/vmlinuz`, and add `--kernel ~/vmlinuz`"
                )),
                _ => failure.hint(INSTALL),
            }
        })?;
        let version = version(&bytes).ok_or_else(|| {
            Failure::usage(format!("{shown} is not a Linux kernel for x86-64"))
                .hint("`--kernel` takes a file such as /boot/vmlinuz-VERSION")
        })?;
        let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        Ok(Self { path, version, digest: digest(bytes) })
    }

    /// Returns the file name and the content of each module that is not built in.
    pub(super) fn modules(&self) -> Result<Vec<(&'static str, Vec<u8>)>, Failure> {
        // A package that was only unpacked has its modules beside its folder `boot`.
        let unpacked = self.path.ancestors().nth(2).unwrap_or(Path::new("/"));
        let folders = [unpacked.join("lib"), unpacked.join("usr/lib"), "/lib".into()];
        let folders = folders.map(|folder| folder.join("modules").join(&self.version));
        let [.., installed] = &folders;
        let folder = folders.iter().find(|folder| folder.is_dir()).unwrap_or(installed);
        let built_in = fs::read_to_string(folder.join("modules.builtin")).unwrap_or_default();
        let read = |module: &'static str| {
            let path = folder.join("kernel").join(module);
            let content = read_module(&path).map_err(|error| {
                Failure::usage(format!(
                    "cannot read the kernel's module {}: {error}",
                    path.display()
                ))
                .hint(INSTALL)
            })?;
            Ok((module.rsplit('/').next().unwrap_or(module), content))
        };
        MODULES.into_iter().filter(|module| !built_in.contains(module)).map(read).collect()
    }
}

/// Kernels for virtual machines come first, because they boot sooner. Then the newest.
fn rank(path: &Path) -> (bool, Vec<u64>) {
    let name = path.to_string_lossy();
    let numbers = name.split(|c: char| !c.is_ascii_digit()).filter_map(|part| part.parse().ok());
    (name.contains("cloud") || name.contains("kvm"), numbers.collect())
}

/// Reads the version from the header that the x86 boot protocol defines.
fn version(image: &[u8]) -> Option<String> {
    let header = image.get(0x200..).filter(|header| header.get(2..6) == Some(b"HdrS"))?;
    let offset = u16::from_le_bytes(header.get(0xe..0x10)?.try_into().ok()?);
    let text = header.get(offset.into()..)?.split(|byte| matches!(byte, b' ' | 0)).next()?;
    String::from_utf8(text.to_vec()).ok()
}

/// Returns the paths of the kernels of this machine, the best first.
fn installed_kernels() -> Vec<PathBuf> {
    let list =
        |folder| fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let in_boot = list("/boot").filter(|path| path.to_string_lossy().starts_with("/boot/vmlinuz-"));
    let beside_modules = list("/lib/modules").map(|folder| folder.join("vmlinuz"));
    let mut paths: Vec<PathBuf> =
        in_boot.chain(beside_modules.filter(|path| path.exists())).collect();
    paths.sort_by_cached_key(|path| std::cmp::Reverse(rank(path)));
    paths
}

/// Reads the module at `path`, or unpacks a compressed one beside it.
fn read_module(path: &Path) -> io::Result<Vec<u8>> {
    let compressed = COMPRESSIONS
        .map(|(ending, program)| (path.with_extension(format!("ko.{ending}")), program));
    let Some((path, program)) = compressed.iter().find(|(path, _)| path.exists()) else {
        return fs::read(path);
    };
    let mut output = memory_file()?;
    let ended = call::run(
        Command::new(program).arg("-dc").arg(path).stdout(output.try_clone()?),
        UNPACK_LIMIT,
    );
    if !ended.is_ok_and(|ended| ended.status.success()) {
        return Err(io::Error::other(format!(
            "it is compressed, and `{program}` is missing or has failed"
        )));
    }
    output.rewind()?;
    let mut content = Vec::new();
    output.read_to_end(&mut content)?;
    Ok(content)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn an_unpacked_package_serves_as_a_kernel() {
        let top = tempfile::tempdir().unwrap();
        let write = |name: &str, content: &[u8]| {
            let path = top.path().join(name);
            fs::create_dir_all(path.parent().unwrap())
                .and_then(|()| fs::write(&path, content))
                .unwrap();
            path
        };

        // A kernel has its magic at offset 0x202, and then a pointer to its version.
        let image = [&[0; 0x202][..], b"HdrS\0\0\0\0\0\0\0\0\x10\09.9-test (builder)\0"].concat();
        let kernel = Kernel::find(Some(&write("boot/vmlinuz", &image))).unwrap();
        assert_eq!(kernel.version, "9.9-test");

        write(
            "lib/modules/9.9-test/modules.builtin",
            b"kernel/fs/fuse/fuse.ko\nkernel/drivers/net/veth.ko\n",
        );
        write("lib/modules/9.9-test/kernel/drivers/net/tun.ko", b"plain");
        assert!(
            kernel.modules().unwrap_err().message.contains("overlay.ko"),
            "overlay is neither built in nor present"
        );

        let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packed.write_all(b"packed").unwrap();
        write("lib/modules/9.9-test/kernel/fs/overlayfs/overlay.ko.gz", &packed.finish().unwrap());
        let wanted = [("tun.ko", b"plain".to_vec()), ("overlay.ko", b"packed".to_vec())];
        assert_eq!(kernel.modules().unwrap(), wanted);

        let refused = Kernel::find(Some(&write("boot/config", b"text"))).err().unwrap();
        assert!(refused.message.ends_with("is not a Linux kernel for x86-64"));
    }
}
