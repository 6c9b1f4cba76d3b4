//! Times `harness check` on a history file, with a new process for each check.
//!
//! `cargo benchmark harness --bench from_file` writes two files of a million operations on a
//! thousand keys, by fifty clients that are always busy, and checks each file eleven times. The
//! file `unique` contains reads, and writes of unique values. The file `mix` contains the
//! operations of the kv workload, and one outcome in a hundred is unknown. Figures are in
//! docs/internals/results.md. The files are in the page cache when they are read, and are deleted at the end.
//! The argument `--keep DIR` writes them to DIR and leaves them there.

mod crowd;

use crowd::Crowd;
use faults::disk::Confined;
use std::error::Error;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

/// How many times each file is checked. Odd, so that the median is one of the samples.
const TIMES: usize = 11;

/// Each benchmark: its name, the mix of operations, and the target in seconds.
const ROWS: [(&str, Crowd, f64); 2] = [
    ("unique", Crowd { kinds: [50, 50, 0, 0], unknown_percent: 0 }, 0.6),
    ("mix", Crowd { kinds: [40, 30, 22, 8], unknown_percent: 1 }, 2.0),
];

fn main() -> Result<ExitCode, Box<dyn Error>> {
    // Cargo does not build the program of another package, so this one also acts as `harness check`.
    if std::env::args().nth(1).as_deref() == Some("check") {
        return Ok(harness::main(reader::commands::help::Manual(&[])).into());
    }
    measure()?;
    Ok(ExitCode::SUCCESS)
}

fn measure() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> =
        std::env::args().skip(1).filter(|word| word != "--bench").collect();
    let scratch = tempfile::tempdir()?;
    let directory = match arguments.iter().map(String::as_str).collect::<Vec<&str>>()[..] {
        [] => scratch.path(),
        ["--keep", directory] => Path::new(directory),
        _ => return Err("expected no argument, or `--keep DIR`".into()),
    };

    let mut out = std::io::stdout().lock();
    writeln!(out, "| file | bytes | median | least | most | asked for |")?;
    writeln!(out, "|---|---|---|---|---|---|")?;

    for (name, crowd, asked) in ROWS {
        let path = directory.join(name).with_extension("jsonl");
        crowd.write(BufWriter::new(Confined::entry(&path).create()?))?;
        let megabytes = path.metadata()?.len() / 1_000_000;

        let mut times = Vec::with_capacity(TIMES);
        for _ in 0..TIMES {
            times.push(check(&path)?);
        }
        times.sort_unstable();
        let [median, least, most] = [TIMES / 2, 0, TIMES - 1].map(|at| times[at].as_secs_f64());
        writeln!(
            out,
            "| {name} | {megabytes} MB | {median:.2} s | {least:.2} s | {most:.2} s | ≤ {asked} s |"
        )?;
    }
    Ok(())
}

/// Times one check, from process start to exit. Any verdict other than valid is an error.
fn check(path: &Path) -> Result<Duration, Box<dyn Error>> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("check").arg(path).stdin(Stdio::null()).stdout(Stdio::null());
    let started = Instant::now();
    let status = command.status()?;
    let took = started.elapsed();
    match status.success() {
        true => Ok(took),
        false => Err(format!("a legal history was not found to be valid: {status}").into()),
    }
}
