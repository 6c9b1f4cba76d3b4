//! Times one history through every way into the checker: each file format, the report, and the
//! library with a built-in spec and with a step function.
//!
//! `cargo benchmark reader -- SEED` prints a table of processor times, with one column for each
//! history: small and large, valid and with a stale read. A failing history includes its drawing.
//! Each time is the median of five. Figures are in docs/start/evidence.md.

mod files;
mod library;
mod store;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use report::commands::Allocator;
use std::error::Error;
use std::io::Write;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;
use store::Sample;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// The number of operations of a small and of a large history.
const SIZES: [usize; 2] = [1_000, 1_000_000];
const REPETITIONS: usize = 5;

/// Measures one way into the checker once.
type Door = fn(&Sample) -> Result<Duration, Box<dyn Error>>;

const DOORS: [(&str, Door); 7] = [
    ("JSON Lines", |sample| time_command("check", "h.jsonl", files::events, sample)),
    ("EDN", |sample| time_command("check --independent", "h.edn", files::edn, sample)),
    ("CSV", |sample| time_command("check", "h.csv", files::table, sample)),
    ("JSON records", |sample| time_command("check", "h.json", files::records, sample)),
    ("`harness report`", |sample| time_command("report", "h.jsonl", files::events, sample)),
    ("library, built-in spec", library::time_built_in_spec),
    ("library, step function", library::time_step_function),
];

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let first_argument = std::env::args().skip(1).find(|word| word != "--bench");
    let seed = match first_argument.as_deref() {
        // Cargo does not build the program of another package, so this one also acts as `harness`.
        Some("check" | "report") => {
            Allocator::limit_arenas();
            return Ok(report::commands::main(report::commands::help::Manual(&[])).into());
        }
        Some(seed) => seed.parse()?,
        None => 1,
    };

    let mut out = std::io::stdout().lock();
    let mut samples = Vec::new();
    write!(out, "| ms")?;
    for size in SIZES {
        write!(out, " | {size}, valid | {size}, invalid")?;
        samples.extend([Sample::valid(size, seed), Sample::with_stale_read(size, seed)]);
    }
    writeln!(out, " |\n|---|---|---|---|---|")?;

    for (name, door) in DOORS {
        write!(out, "| {name}")?;
        for sample in &samples {
            let mut times =
                (0..REPETITIONS).map(|_| door(sample)).collect::<Result<Vec<_>, _>>()?;
            times.sort_unstable();
            write!(out, " | {:.1}", times[REPETITIONS / 2].as_secs_f64() * 1e3)?;
            out.flush()?;
        }
        writeln!(out, " |")?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the processor time that this process, or its children, have used so far.
fn processor_time(who: UsageWho) -> nix::Result<Duration> {
    let usage = getrusage(who)?;
    let total = usage.user_time() + usage.system_time();
    Ok(Duration::from_micros(total.num_microseconds().unsigned_abs()))
}

/// Writes the history to a file, and times a command on it. A wrong verdict is an error.
fn time_command(
    words: &str,
    file_name: &str,
    format: fn(&Sample) -> Vec<String>,
    sample: &Sample,
) -> Result<Duration, Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let mut file = tempfile::Builder::new().suffix(file_name).tempfile_in(&folder)?;
    file.write_all((format(sample).join("\n") + "\n").as_bytes())?;

    let mut command = Command::new(std::env::current_exe()?);
    command.args(words.split(' ')).arg(file.path()).stdout(Stdio::null());
    let before = processor_time(UsageWho::RUSAGE_CHILDREN)?;
    let output = command.output()?;
    let took = processor_time(UsageWho::RUSAGE_CHILDREN)?.saturating_sub(before);

    // `report` exits with 0 whatever the verdict is.
    let expected = i32::from(!sample.is_valid && words != "report");
    if output.status.code() != Some(expected) {
        let message = String::from_utf8_lossy(&output.stderr);
        return Err(format!("`{words} {file_name}` ended with {}: {message}", output.status).into());
    }
    Ok(took)
}
