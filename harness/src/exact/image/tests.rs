//! Tests which files enter an image, and that only their names and contents matter.

use super::needs::Needs;
use super::*;
use plans::{Plan, Request};
use records::values::seed::Seed;
use std::fs::File;
use std::os::unix::fs::{MetadataExt, symlink};
use std::time::{Duration, SystemTime};

struct Project {
    _top: tempfile::TempDir,
    root: PathBuf,
}

impl Project {
    fn with(files: &[(&str, &str)]) -> Self {
        let top = tempfile::tempdir().unwrap();
        let root = top.path().canonicalize().unwrap();
        for (name, text) in files {
            fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
            fs::write(root.join(name), text).unwrap();
        }
        Self { _top: top, root }
    }

    fn image(&self) -> Image {
        let mut image = Image::default();
        image.add_tree(&self.root, &|_| true).map(|()| image).unwrap()
    }

    fn needs(&self) -> Needs {
        let mut needs = Needs::new(self.root.clone());
        needs.add_system_file(&self.root.join("my.toml")).unwrap();
        needs.search().map(|()| needs).unwrap()
    }

    /// Returns the files and links of the project that an image has.
    fn files_in(&self, image: &Image) -> Vec<String> {
        let files = image.entries.iter().filter(|(_, entry)| entry.summary != "folder");
        files
            .filter_map(|(path, _)| Some(path.strip_prefix(&self.root).ok()?.display().to_string()))
            .collect()
    }

    fn set_time(&self, name: &str, seconds: u64) {
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        File::open(self.root.join(name)).unwrap().set_modified(time).unwrap();
    }
}

#[test]
fn a_system_file_brings_its_programs_and_files_and_nothing_else() {
    let file = r#"
        about = "not unused.txt"
        start = ["{here}/start.sh", "--config={here}/conf", "{data}/bin"]
        client = { password = { env = "CARGO_MANIFEST_DIR" } }
    "#;
    let project = Project::with(&[
        ("my.toml", file),
        ("start.sh", "#!/bin/sh\n# unused.txt\nsleep 1\n"),
        ("conf/a", ""),
        ("conf/.hidden", ""),
        ("conf/run/plan.json", ""),
        ("unused.txt", ""),
    ]);
    let needs = project.needs();

    // `unused.txt` is named only in prose and in a comment. A folder comes without hidden files and run folders.
    assert_eq!(project.files_in(&needs.image), ["conf/a", "my.toml", "start.sh"]);
    // The script calls `sleep`, which needs the dynamic loader.
    assert!(
        needs.image.entries.contains_key(&which::which("sleep").unwrap().canonicalize().unwrap())
    );
    assert!(needs.image.digests().keys().any(|path| path.contains("/ld-")));
    // The variable stands for a secret, so only its name is kept. Cargo sets it for every test.
    assert_eq!(Vec::from_iter(needs.inherited), ["CARGO_MANIFEST_DIR"]);
    assert!(!needs.environment.contains_key("CARGO_MANIFEST_DIR"));
}

#[test]
fn a_script_in_python_brings_its_imports() {
    if which::which("python3").is_err() {
        return writeln!(io::stderr(), "skipped: there is no python3").unwrap();
    }
    let project = Project::with(&[
        ("my.toml", r#"start = ["python3", "{here}/node.py"]"#),
        ("node.py", "import json, wire as w\n"),
        ("wire.py", "def f():\n    from codec.fast import g\n"),
        ("codec/fast.py", ""),
        ("unused.py", ""),
    ]);
    let image = project.needs().image;
    assert_eq!(project.files_in(&image), ["codec/fast.py", "my.toml", "node.py", "wire.py"]);
    assert!(image.digests().keys().any(|path| path.ends_with("/json/decoder.py")));
}

#[test]
fn a_path_brings_every_link_on_its_way() {
    let project = Project::with(&[("real/v1/server", ""), ("real/v1/unused", "")]);
    symlink("real/../real/v1", project.root.join("current")).unwrap();
    symlink(project.root.join("current/server"), project.root.join("server")).unwrap();
    symlink("circle", project.root.join("circle")).unwrap();

    let mut image = Image::default();
    assert_eq!(
        image.add(&project.root.join("server")).unwrap(),
        project.root.join("real/v1/server")
    );
    assert_eq!(project.files_in(&image), ["current", "real/v1/server", "server"]);
    assert!(image.add(&project.root.join("circle")).is_err());
}

#[test]
fn a_replay_takes_the_recorded_files_and_sees_a_change() {
    let project = Project::with(&[("a", "one")]);
    let recorded = project.image().digests();

    // A new file and a new time of modification change nothing, but new content does.
    fs::write(project.root.join("later"), "").unwrap();
    project.set_time("a", 5);
    assert_eq!(Image::default().with_recorded(&recorded).digests(), recorded);
    fs::write(project.root.join("a"), "two").unwrap();
    assert_ne!(Image::default().with_recorded(&recorded).digests(), recorded);
}

#[test]
fn compiled_python_stays_valid_only_if_it_was() {
    let project =
        Project::with(&[("a.py", ""), ("__pycache__/a.cpython-311.pyc", "head\0\0\0\0\x07\0\0\0")]);
    let time_in_image = |source_time| {
        project.set_time("a.py", source_time);
        project.image().entries[&project.root.join("__pycache__/a.cpython-311.pyc")].content[8..]
            .to_vec()
    };

    // The compiled file records the time 7 for its source.
    assert_eq!(time_in_image(7), FILE_TIME.to_le_bytes());
    assert_eq!(
        time_in_image(8),
        [7, 0, 0, 0],
        "a stale file keeps its old time, so Python compiles it again"
    );
}

#[test]
fn the_cache_is_private_and_small_and_writes_an_image_once() {
    let project = Project::with(&[("a", "")]);
    let cache = tempfile::tempdir().unwrap();
    let folder = cache.path().join("images");
    let mode = |about: io::Result<fs::Metadata>| about.unwrap().permissions().mode() & 0o777;
    for number in 0..8 {
        fs::write(project.root.join("a"), number.to_string()).unwrap();
        assert_eq!(
            mode(cache::store_in(&folder, &project.image(), |_, _| {}).unwrap().metadata()),
            0o600
        );
        if number == 0 {
            cache::store_in(&folder, &project.image(), |_, _| panic!("written again")).unwrap();
        }
    }
    assert_eq!(
        (mode(folder.metadata()), fs::read_dir(&folder).unwrap().count()),
        (0o700, 6),
        "the folder is private, and keeps six of the eight images"
    );
}

#[test]
fn the_hash_of_the_tested_files_covers_a_script_and_its_settings_but_no_log() {
    let system = ("my.toml", "start = ['{here}/node.rb']");
    let project = Project::with(&[system, ("node.rb", "open('settings')"), ("settings", "")]);
    let hash = || tested::TestedFiles { needs: project.needs(), versions: [].into() }.version();
    for (name, is_tested) in [("night.log", false), ("settings", true), ("node.rb", true)] {
        let before = hash();
        fs::write(project.root.join(name), name).unwrap();
        assert_eq!(hash() != before, is_tested, "{name}");
    }
}

#[test]
fn a_copy_has_the_tested_files_of_the_checkout_as_they_were() {
    let project = Project::with(&[
        (".git/HEAD", ""),
        ("bin/node.sh", "#!/bin/sh\nold\n"),
        ("ci/my.toml", "start = ['{here}/../node']"),
        ("ci/notes", "no run reads this"),
    ]);
    symlink("bin/node.sh", project.root.join("node")).unwrap();
    fs::set_permissions(project.root.join("node"), fs::Permissions::from_mode(0o755)).unwrap();
    let files_in = |directory: &Path| {
        let mut needs = Needs::new(directory.to_owned());
        needs.add_system_file(&directory.join("my.toml")).unwrap();
        tested::TestedFiles { needs, versions: [].into() }
    };

    let cache = tempfile::tempdir().unwrap();
    let directory = project.root.join("ci");
    let mut files = files_in(&directory);
    let old = files.version();
    let copy = copy::CodeCopy::in_folder(cache.path(), &old, &directory);
    assert_eq!(copy.directory(), None, "nothing is copied yet");
    copy.write(&files).unwrap();
    fs::write(project.root.join("bin/node.sh"), "#!/bin/sh\nnew\n").unwrap();

    let copied = copy.directory().unwrap();
    assert_ne!(files_in(&directory).version(), old, "the checkout has the fix");
    assert_eq!(
        files_in(&copied).version(),
        old,
        "contents, links and permissions are the old ones"
    );
    assert!(copied.join("../.git").exists(), "a replay finds the top of the checkout");
    assert_eq!(copy.missed_path(), None, "nothing has looked for another file");

    assert!(!copied.join("notes").exists(), "other files are not copied");
    // `exists` has just followed the placeholder. Not every file system records that.
    let has_access_times = copied.join("notes").symlink_metadata().unwrap().atime() != 0;
    assert_eq!(copy.missed_path(), has_access_times.then(|| directory.join("notes")));
    copy.reset_placeholders();
    assert_eq!(copy.notices_missed_paths(), has_access_times);
    assert_eq!(copy.missed_path(), None, "neither the reset nor the trial leaves a trace");
}

#[test]
fn the_version_depends_on_contents_and_not_on_times() {
    let project = Project::with(&[("my.toml", "start = ['{here}/node']"), ("node", "old")]);
    let version = || tested::TestedFiles { needs: project.needs(), versions: [].into() }.version();
    let before = version();
    project.set_time("node", 1);
    assert_eq!(version(), before);
}

#[test]
fn the_version_of_the_reference_cluster_depends_on_the_harness() {
    let plan = Plan::resolve(&Request::default(), Seed(1)).unwrap();
    let program = digest(fs::read(std::env::current_exe().unwrap()).unwrap());
    assert!(tested::TestedFiles::of_plan(&plan).versions.contains(&program));
}
