//! Reads the frames of a stack trace, and tells the program's own code from libraries.

use super::fatal_error::{is_in_library, is_own_rust_function, is_rust_panic, rust_function};
use super::sanitizer::sanitizer_place;

/// A trace has ended after this many lines without a frame.
const MAX_GAP: usize = 30;
/// How far Rust indents the file of a frame.
const RUST_INDENT: usize = 13;

/// What marks a frame as that of a dependency.
const DEPENDENCY_MARKS: [&str; 11] = [
    "/pkg/mod/",
    "@v",
    "/vendor/",
    "/registry/src/",
    "/git/checkouts/",
    ": tokio::",
    ": anyhow::",
    ": eyre::",
    "/node_modules/",
    "/site-packages/",
    "/dist-packages/",
];
/// What marks a frame as that of a runtime, in addition to [`is_in_library`].
const RUNTIME_MARKS: [&str; 8] = [
    "at jdk.",
    "at sun.",
    "at scala.",
    "at kotlin.",
    "at node:",
    "(<anonymous>)",
    "/lib64/python3",
    "\"<frozen ",
];
/// The top-level packages of Go's library. Its folder differs between machines.
const GO_PACKAGES: &str = "archive bufio bytes cmp compress container context crypto database debug embed encoding \
    errors expvar flag fmt go hash html image index internal io iter log maps math mime net os path plugin reflect regexp \
    runtime slices sort strconv strings sync syscall testing text time unicode unique weak";
/// The functions of the C library that surround a program's own.
const C_FUNCTIONS: &str = "abort clone gsignal pthread_kill raise start_thread _start";
/// The names that tools give to the frame in which the kernel has called a handler of signals.
const SIGNAL_FRAMES: [&str; 3] = ["__restore_rt", "__sigaction", "__kernel_rt_sigreturn"];
/// How the functions of the C++ library and of common handlers of signals begin.
const NATIVE_PREFIXES: [&str; 7] =
    ["__", "std::", "_ZSt", "_ZNSt", "google::", "absl::", "folly::symbolizer::"];
/// The modules of OTP that run a program's own.
const OTP_MODULES: &str =
    "application_master erlang gen gen_server gen_statem init lists maps proc_lib supervisor";

/// Whose code a frame is. A smaller value is closer to the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    Own,
    Dependency,
    Library,
    /// The code that raises an error or delivers a signal. The frames above it only handle that.
    Delivery,
}

#[derive(Clone, Debug)]
pub(super) struct Frame {
    /// The index of its last line.
    pub(super) line: usize,
    /// Empty if unknown.
    pub(super) function: String,
    /// The file and the line. Empty if unknown.
    pub(super) place: String,
    pub(super) origin: Origin,
}

/// Returns the frames of the first trace from line `start` on, in the order in which they were printed.
pub(super) fn read(lines: &[&str], start: usize) -> Vec<Frame> {
    let mut frames: Vec<Frame> = Vec::new();
    for (index, line) in lines.iter().enumerate().skip(start) {
        let is_after_frames = frames.last().is_some_and(|frame| is_at_frame(lines[frame.line]));
        let is_next_trace = is_rust_panic(line)
            || (is_after_frames && !line.starts_with([' ', '\t']))
            || ["goroutine ", "Thread 0x"].iter().any(|word| line.starts_with(word));
        // Redis names the function that has crashed, and then prints the traces of all threads.
        let is_after_culprit =
            *line == "Backtrace:" && frames.iter().any(|frame| frame.origin == Origin::Own);
        let gap = index - frames.last().map_or(start, |frame| frame.line);
        if gap > MAX_GAP || is_after_culprit || (is_next_trace && !frames.is_empty()) {
            break;
        }
        frames.extend(frame(lines, index));
        frames.extend(erlang_frames(line, index));
    }
    if let Some(delivery) = frames.iter().position(|frame| frame.origin == Origin::Delivery)
        && frames[delivery..].iter().any(|frame| frame.origin == Origin::Own)
    {
        frames.drain(..delivery);
    }
    frames
}

/// Returns whether a line is a frame of Java or JavaScript.
pub(super) fn is_at_frame(line: &str) -> bool {
    line.starts_with("\tat ") || line.starts_with("    at ")
}

/// Returns the frames of the program's own functions. A program that is installed as a package looks like a dependency.
pub(super) fn own(frames: &[Frame]) -> Vec<&Frame> {
    let named = frames.iter().filter(|frame| !frame.function.is_empty());
    let closest = named.clone().map(|frame| frame.origin).min().unwrap_or(Origin::Own);
    named.filter(|frame| frame.origin == closest && closest < Origin::Library).collect()
}

fn frame(lines: &[&str], index: usize) -> Option<Frame> {
    let line = lines[index];
    let previous = lines[..index].last().copied().unwrap_or_default();
    let new = |function: &str, place: &str, origin| {
        Some(Frame { line: index, function: function.to_owned(), place: place.to_owned(), origin })
    };

    if let Some((function, origin)) = native_frame(line) {
        return new(function, "", origin);
    }

    // A sanitizer.
    if let Some(place) = sanitizer_place(line)
        && let Some((_, frame)) = line.split_once('#')
    {
        // ThreadSanitizer prints no address.
        let (_, frame) = frame.split_once(" in ").or(frame.split_once(' '))?;
        let function = frame.split([' ', '(']).next()?;
        return new(function, place, native_origin(function).max(origin(line)));
    }

    // All other frames are indented. Those of Rust come first.
    let text = line.strip_prefix([' ', '\t'])?.trim_start();
    if let Some(function) = rust_function(line) {
        let next = lines.get(index + 1).filter(|next| next.trim_start().starts_with("at "));
        let of_file = origin(line).max(origin(next.unwrap_or(&line)));
        let origin = if is_own_rust_function(function) { of_file } else { Origin::Library };
        return new(without_hash(function), "", origin);
    }

    // Go prints the call on one line, and its file on the next.
    if let Some(place) = text.split(' ').next().filter(|word| word.contains(".go:")) {
        let call = previous.trim().strip_suffix(')').and_then(|call| call.rsplit_once('('));
        let path = call.map_or("", |(path, _arguments)| path);
        return new(path.rsplit('/').next()?, place, go_origin(path, place));
    }

    // Python.
    if let Some(frame) = text.strip_prefix("File \"") {
        let (file, rest) = frame.split_once("\", line ")?;
        let (number, function) = rest.split_once(" in ").unwrap_or((rest, ""));
        return new(function, &format!("{file}:{}", number.trim_end_matches(',')), origin(line));
    }

    // This is a frame of Java, Node.js or .NET. Rust has such lines too, but indents them further.
    let is_of_rust = rust_function(previous).is_some() || line.len() - text.len() >= RUST_INDENT;
    let frame = text.strip_prefix("at ").filter(|_| !is_of_rust)?;
    let frame = frame.trim_end_matches(" {");
    let (function, place) = frame.split_once('(').unwrap_or(("", frame));
    new(function.trim_end(), place.split(')').next()?, origin(line))
}

pub(super) fn origin(line: &str) -> Origin {
    if DEPENDENCY_MARKS.iter().any(|mark| line.contains(mark)) {
        Origin::Dependency
    } else if is_in_library(line) || RUNTIME_MARKS.iter().any(|mark| line.contains(mark)) {
        Origin::Library
    } else {
        Origin::Own
    }
}

/// Judges a function such as `net/http.(*conn).serve`, whose source is at `place`.
fn go_origin(function: &str, place: &str) -> Origin {
    let package = function.split('.').next().unwrap_or_default();
    let folder = place.rsplit_once('/').map_or("", |(folder, _)| folder);
    let is_standard = GO_PACKAGES.split(' ').any(|name| package.split('/').next() == Some(name));
    // The runtime implements some functions of other packages.
    let is_of_runtime = folder.ends_with("runtime") && (is_standard || function.is_empty());
    if function == "panic" {
        Origin::Delivery
    } else if is_of_runtime || (is_standard && folder.ends_with(package)) {
        Origin::Library
    } else {
        origin(place)
    }
}

/// Reads the frames that handlers of signals print: `@ 0x4a db::Cut()` of glog and Abseil, `./db(cut+0x2)[0x4a]` of the
/// C library, `# C [libdb.so+0x4a] cut+0x2` of the JVM, and `#3 0x4a in cut+2` of programs that use libunwind.
pub(super) fn native_frame(line: &str) -> Option<(&str, Origin)> {
    let symbol = if let Some(frame) = line.trim_start().strip_prefix("@ ") {
        let (address, rest) = frame.trim_start().split_once(' ')?;
        u64::from_str_radix(address.trim_start_matches("0x"), 16).ok()?;
        // Abseil prints the size of the frame.
        let rest = rest.trim_start().trim_start_matches("(unknown)");
        rest.trim_start_matches(|c: char| c.is_ascii_digit()).trim_start()
    } else if ["# C  ", "# V  ", "# j  ", "# J "].iter().any(|start| line.starts_with(start)) {
        line[3..].split(' ').find(|word| word.contains(['(', '+']) && !word.starts_with('['))?
    } else if line.starts_with('#')
        && let [_number, _address, "in", call] = Vec::from_iter(line.split_whitespace())[..]
    {
        call.rsplit_once('+')?.0
    } else {
        let (call, _address) = line.strip_suffix(']')?.rsplit_once("[0x")?;
        let (file, symbol) = call.trim_end().strip_suffix(')')?.rsplit_once('(')?;
        if file.contains("/libc.so") || file.contains("/libpthread.so") {
            let origin = if symbol.starts_with('+') { Origin::Delivery } else { Origin::Library };
            return Some(("", origin));
        }
        symbol
    };
    let function = symbol.split("+0x").next()?;
    let function = function.rsplit_once('(').map_or(function, |(name, _arguments)| name).trim_end();
    Some((function, native_origin(function)))
}

fn native_origin(function: &str) -> Origin {
    if SIGNAL_FRAMES.contains(&function) {
        return Origin::Delivery;
    }
    let is_library = C_FUNCTIONS.split(' ').any(|name| name == function)
        || NATIVE_PREFIXES.iter().any(|prefix| function.starts_with(prefix));
    if is_library { Origin::Library } else { Origin::Own }
}

/// Reads the frames in a term of Erlang, such as `{db,cut,1,[…]}`.
fn erlang_frames(line: &str, index: usize) -> impl Iterator<Item = Frame> {
    line.split('{').filter_map(move |term| {
        let [module, function, rest] = Vec::from_iter(term.splitn(3, ','))[..] else { return None };
        // The arguments may stand in the place of their number.
        let has_arguments =
            rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ',').starts_with('[');
        let is_atom = |name: &str| {
            name.starts_with(|c: char| c.is_ascii_lowercase() || c == '\'')
                && !name.contains(['}', ' '])
        };
        if !has_arguments || !is_atom(module) || !is_atom(function) {
            return None;
        }
        let is_library = OTP_MODULES.split(' ').any(|name| name == module);
        let origin = if is_library { Origin::Library } else { Origin::Own };
        let function = format!("{module}:{function}");
        Some(Frame { line: index, function, place: String::new(), origin })
    })
}

/// Removes the hash that a full backtrace appends to a Rust function.
pub(crate) fn without_hash(function: &str) -> &str {
    match function.rsplit_once("::h") {
        Some((name, hash)) if hash.len() == 16 && u64::from_str_radix(hash, 16).is_ok() => name,
        _ => function,
    }
}
