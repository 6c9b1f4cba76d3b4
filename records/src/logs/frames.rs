//! Finds the functions of a program's own code in its stack trace.

use super::fatal_error::{
    is_in_library, is_own_rust_function, is_rust_panic, rust_function, sanitizer_place,
};

/// What marks a frame as that of a runtime or a dependency, apart from the standard libraries.
const DEPENDENCY_MARKS: [&str; 9] = [
    "/src/runtime/",
    "/pkg/mod/",
    "/registry/src/",
    ": tokio::",
    ": anyhow::",
    ": eyre::",
    "/node_modules/",
    "at jdk.",
    "\"<frozen ",
];

/// Returns the program's own functions in the first stack trace of an excerpt, the innermost first.
pub fn own_functions(excerpt: &[String]) -> Vec<&str> {
    let mut functions = Vec::new();
    let mut has_frames = false;
    for (index, line) in excerpt.iter().enumerate() {
        if has_frames && (is_rust_panic(line) || line.starts_with("goroutine ")) {
            break;
        }
        let next = excerpt.get(index + 1).map_or("", String::as_str);
        let Some((function, place)) = frame(line, next) else { continue };
        has_frames = true;
        if !is_in_library(place) && !DEPENDENCY_MARKS.iter().any(|mark| place.contains(mark)) {
            // Compilers number the closures of a file or a function.
            functions.push(function.trim_end_matches(|c: char| c.is_ascii_digit()));
        }
    }
    if excerpt.iter().any(|line| line.starts_with("Traceback ")) {
        functions.reverse();
    }
    functions
}

/// Returns the function that `line` names, and the line that has its file. In Rust and Go, that is the `next` line.
fn frame<'a>(line: &'a str, next: &'a str) -> Option<(&'a str, &'a str)> {
    if !line.starts_with([' ', '\t']) || next.contains(".go:") {
        return Some((go_function(line, next)?, next));
    }
    if let Some(function) = rust_function(line) {
        let place = if next.trim_start().starts_with("at ") { next } else { line };
        return is_own_rust_function(function).then(|| (without_hash(function), place));
    }
    let function = python_function(line).or(java_function(line)).or(sanitizer_function(line))?;
    Some((function, line))
}

/// Reads `example.org/db.(*Log).cut(0x1)`, if an indented location follows.
fn go_function<'a>(line: &'a str, next: &str) -> Option<&'a str> {
    if !next.starts_with([' ', '\t']) || !next.contains(".go:") {
        return None;
    }
    let (path, _arguments) = line.trim().strip_suffix(')')?.rsplit_once('(')?;
    path.rsplit('/').next()
}

/// Removes the hash that a full backtrace appends to a Rust function.
fn without_hash(function: &str) -> &str {
    match function.rsplit_once("::h") {
        Some((name, hash)) if hash.len() == 16 && u64::from_str_radix(hash, 16).is_ok() => name,
        _ => function,
    }
}

/// Reads `File "log.py", line 3, in cut`.
fn python_function(line: &str) -> Option<&str> {
    let (_, function) = line.trim().strip_prefix("File \"")?.rsplit_once(", in ")?;
    Some(function)
}

/// Reads `at db.Log.cut(Log.java:3)`, and the similar frames of Node.js and .NET.
fn java_function(line: &str) -> Option<&str> {
    let (function, _) = line.trim().strip_prefix("at ")?.split_once('(')?;
    Some(function.trim_end())
}

/// Reads `#1 0x4f in cut log.c:3`. ThreadSanitizer prints no address.
fn sanitizer_function(line: &str) -> Option<&str> {
    sanitizer_place(line)?;
    let (_number, frame) = line.trim().strip_prefix('#')?.split_once(' ')?;
    let frame = frame.split_once(" in ").map_or(frame, |(_address, rest)| rest);
    frame.split([' ', '(']).next()
}
