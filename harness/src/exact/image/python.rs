//! The files of Python: the interpreter, its standard library, and the packages that scripts import.

use super::{CALL_LIMIT, FILE_TIME, Image};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use systems::call;

const QUESTION: &str = "import sys, os; print(sys.executable, sys.prefix, os.path.dirname(os.__file__), *sys.path, sep='\\n')";
/// The large parts of the standard library that no server uses, and the folders of other packages.
const UNUSED: [&str; 10] = [
    "test",
    "idlelib",
    "tkinter",
    "turtledemo",
    "ensurepip",
    "lib2to3",
    "pydoc_data",
    "config-",
    "site-packages",
    "dist-packages",
];

/// An installation of Python.
pub(super) struct Python {
    pub(super) executable: PathBuf,
    prefix: PathBuf,
    standard: PathBuf,
    /// The other folders in which modules are looked up.
    packages: Vec<PathBuf>,
}

impl Python {
    /// Asks an interpreter for its folders. Returns `None` if `program` is not an interpreter of Python.
    pub(super) fn ask(program: &Path) -> Option<Self> {
        let version = program.file_name()?.to_str()?.strip_prefix("python")?;
        if !version.chars().all(|c| c.is_ascii_digit() || c == '.') {
            return None;
        }
        let answer =
            call::capture(Command::new(program).args(["-c", QUESTION]), CALL_LIMIT).ok()?.stdout;
        let mut paths = answer.lines().map(PathBuf::from).filter(|path| path.is_absolute());
        // `QUESTION` prints the interpreter, its prefix, its standard library, and then the search path for modules.
        let executable = paths.next()?;
        let prefix = paths.next()?;
        let standard = paths.next()?;
        Some(Self {
            executable,
            prefix,
            packages: paths.filter(|path| *path != standard).collect(),
            standard,
        })
    }

    pub(super) fn is_standard(&self, path: &Path) -> bool {
        path.starts_with(&self.standard)
            && !self.packages.iter().any(|folder| path.starts_with(folder))
    }

    /// Adds the interpreter and the standard library.
    pub(super) fn add_to(&self, image: &mut Image) {
        let is_used = |path: &Path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let is_unused = path.is_dir() && UNUSED.iter().any(|unused| name.starts_with(unused));
            !is_unused && !name.contains(".opt-") && !name.starts_with("_tkinter")
        };
        let _ = image.add_tree(&self.standard, &is_used);
        for path in self.packages.iter().chain([&self.executable, &self.prefix.join("pyvenv.cfg")])
        {
            let _ = image.add(path);
        }
    }

    /// Adds the modules that a script imports, from its own folder or from the installed packages.
    pub(super) fn add_imports(&self, script: &Path, source: &[u8], image: &mut Image) {
        let source = String::from_utf8_lossy(source);
        let modules = imports(&source);
        let is_imported = |path: &PathBuf| {
            // Beside `name`, there may be `name.py`, `name.abi3.so`, `name.libs` and `name-1.0.dist-info`.
            let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
            let stem = name.split(['.', '-']).next().unwrap_or_default();
            modules.iter().any(|module| module.to_lowercase() == stem)
        };
        let list = |folder: &Path| {
            fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
        };

        for path in self.packages.iter().flat_map(|folder| list(folder)).filter(is_imported) {
            if !image.entries.contains_key(&path) {
                let _ = image.add_tree(&path, &|_| true);
            }
        }

        let beside = script.parent().unwrap_or(script);
        for module in modules {
            let _ = image.add(&beside.join(format!("{module}.py")));
            let package = beside.join(module);
            if package.is_dir() && !image.entries.contains_key(&package) {
                let _ = image.add_tree(&package, &|path| !path.ends_with("__pycache__"));
            }
        }
    }
}

/// Returns the top-level names in the `import` statements of a source.
fn imports(source: &str) -> Vec<&str> {
    let lists = source.lines().map(str::trim_start).filter_map(|line| {
        line.strip_prefix("import ")
            .or_else(|| line.strip_prefix("from ")?.split_once(" import ").map(|(from, _)| from))
    });
    let names = lists
        .flat_map(|list| list.split(','))
        .filter_map(|item| item.trim().split(['.', ' ', ';']).next());
    names.filter(|name| !name.is_empty() && !name.contains('/')).collect()
}

/// Returns the content of a file for the image. Compiled Python holds the time of its source, and is valid only while the
/// two agree. Compiling in the machine is slow, so a valid file gets the time that its source has there.
pub(super) fn with_fixed_time(path: &Path, mut content: Vec<u8>) -> Vec<u8> {
    let source_time = || {
        let folder = path.parent().filter(|folder| folder.ends_with("__pycache__"))?.parent()?;
        let module = path.file_name()?.to_str()?.strip_suffix(".pyc")?.split('.').next()?;
        Some(fs::metadata(folder.join(format!("{module}.py"))).ok()?.mtime() as u32)
    };
    // The header has four bytes each of magic number, flags and time. Flags of 0 mean that the time is checked.
    if let Some(time) = source_time()
        && content.get(4..12) == Some(&[[0; 4], time.to_le_bytes()].concat())
    {
        content[8..12].copy_from_slice(&FILE_TIME.to_le_bytes());
    }
    content
}
