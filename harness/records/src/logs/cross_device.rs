//! Recognizes a node that has failed because the harness has put its folders on different mounts.

/// How C libraries, Node.js and Rust name `EXDEV`, in lower case.
const NAMES: [&str; 3] = ["cross-device link", "exdev", "crossesdevices"];

/// Returns the cause and the remedy, if the last lines of a node's log report `EXDEV`.
pub fn advice(log: &[String]) -> Option<String> {
    let reports = |line: String| NAMES.iter().any(|name| line.contains(name));
    log.iter().map(|line| line.to_lowercase()).any(reports).then(|| {
        "a node's own /tmp and its simulated disk are separate file systems, between which no file can be renamed; \
         keep temporary files in {data}, as with TMPDIR, or run with `own_folders = []` and without disk faults"
            .to_owned()
    })
}
