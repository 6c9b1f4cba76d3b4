//! Recognises the reports of sanitizers in the output of a program.

use super::prefix::is_prefix;

/// The endings of files in C, C++ and related languages.
const C_ENDINGS: &str = "c c++ cc cpp cppm cu cxx h h++ hh hpp hxx inc inl ipp m mm tcc tpp";
/// Words that only the findings of UndefinedBehaviorSanitizer have, in whatever file they are.
const UNDEFINED_BEHAVIOUR: [&str; 20] = [
    "cannot be represented in type",
    "null pointer of type",
    "misaligned address 0x",
    "shift exponent ",
    "left shift of negative value",
    "out of bounds for type '",
    "valid value for type '",
    "an object of type '",
    "representable values of type '",
    "declared to never be null",
    "declared to never return null",
    "an unreachable program point",
    "the end of a value-returning function",
    "variable length array bound ",
    "overflowed to 0x",
    "applying zero offset",
    "applying non-zero offset",
    "(), which is not a valid argument",
    "pointer to incorrect function type",
    "implicit conversion from type '",
];

/// Returns whether a line begins the report of a defect by a sanitizer, or by the race detector of Go. A sanitizer that
/// cannot work or runs out of memory reports no defect, and neither does one that only relays an abort.
pub fn is_sanitizer_report(line: &str) -> bool {
    let line = line.trim_end();
    if let Some((start, finding)) = line.split_once("Sanitizer: ") {
        let is_excused = ["out of memory", "out-of-memory", "RSS limit", "failed", "ABRT"]
            .iter()
            .any(|words| finding.contains(words));
        let is_error = start.contains("==ERROR: ") && !is_excused;
        let is_thread_warning = start.ends_with("WARNING: Thread") && finding.contains("(pid=");
        let is_memory_warning =
            start.ends_with("WARNING: Memory") && finding.starts_with("use-of-");
        return is_error || is_thread_warning || is_memory_warning;
    }
    if let Some((start, rest)) = line.split_once("WARNING: DATA RACE") {
        let is_json_value = start.starts_with('{')
            && start.ends_with('"')
            && rest.trim_start_matches("\\n").starts_with('"');
        return is_json_value || (is_prefix(start) && rest.is_empty());
    }
    // Go and interpreters have runtime errors too, which a server may handle.
    line.split_once(": runtime error: ").is_some_and(|(start, finding)| {
        ends_with_place_in_c(start)
            || UNDEFINED_BEHAVIOUR.iter().any(|words| finding.contains(words))
    })
}

/// Returns whether a text ends like `src/log.c:12:5` or `/usr/include/c++/12/span:12:5`.
fn ends_with_place_in_c(text: &str) -> bool {
    let [column, line, file] = Vec::from_iter(text.rsplitn(3, ':'))[..] else { return false };
    let is_c = match file.rsplit('/').next().and_then(|name| name.rsplit_once('.')) {
        Some((_, ending)) => C_ENDINGS.split(' ').any(|known| known.eq_ignore_ascii_case(ending)),
        None => file.contains("include/"),
    };
    is_c && [line, column].iter().all(|number| number.parse::<u32>().is_ok())
}

/// Finds the source location in a frame of a sanitizer's report, unless the frame belongs to the runtime.
pub(crate) fn sanitizer_place(line: &str) -> Option<&str> {
    let is_place = |word: &&str| {
        word.rsplit_once(':')
            .is_some_and(|(file, number)| file.contains('.') && number.parse::<u32>().is_ok())
    };
    let (_, frame) = line.split_once("    ").filter(|(start, _)| is_prefix(start))?;
    let place = frame.split(' ').find(is_place)?;
    let is_of_runtime =
        ["libsanitizer", "compiler-rt", "/runtime/"].iter().any(|name| place.contains(name));
    (!is_of_runtime).then_some(place)
}

/// Returns whether LeakSanitizer says that it cannot search for leaks, as in a traced process. It then replaces the
/// program's exit status by a failure or an abort.
pub fn is_failed_leak_check(line: &str) -> bool {
    line.contains("==LeakSanitizer has encountered a fatal error")
}

/// Returns the file that the option `log_path` names, if the variable holds the options of a sanitizer.
pub fn sanitizer_log_path<'a>(variable: &str, options: &'a str) -> Option<&'a str> {
    if !variable.ends_with("SAN_OPTIONS") && variable != "GORACE" {
        return None;
    }
    let (_, rest) = options.rsplit_once("log_path=")?;
    let path = match rest.strip_prefix(['"', '\'']) {
        Some(quoted) => quoted.split(['"', '\'']).next()?,
        None => rest.split([':', ',', ' ', '\t', '\n']).next()?,
    };
    (!["", "stderr", "stdout"].contains(&path)).then_some(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_defect_is_the_report_of_a_sanitizer() {
        for (line, is_report) in [
            ("==7==ERROR: AddressSanitizer: heap-use-after-free on address 0x60", true),
            ("==7==ERROR: LeakSanitizer: detected memory leaks", true),
            ("==7==WARNING: MemorySanitizer: use-of-uninitialized-value", true),
            ("WARNING: ThreadSanitizer: data race (pid=7)", true),
            ("WARNING: DATA RACE\n", true),
            ("log.c:3:9: runtime error: signed integer overflow", true),
            // A logger may put a prefix before the report, or wrap it in JSON.
            ("12:00:01 log.c:3:9: runtime error: division by zero", true),
            ("/usr/include/c++/12/chrono:3:9: runtime error: division by zero", true),
            ("gram.y:3: runtime error: load of null pointer of type 'int'", true),
            ("Jan 2 12:00:01 host store[7]: WARNING: DATA RACE", true),
            (r#"{"log":"WARNING: DATA RACE\n"}"#, true),
            // These words are only quoted, or come from a script.
            ("12:00:01 found no WARNING: DATA RACE", false),
            ("12:00:01 include/rule.lua:3:9: runtime error: division by zero", false),
            // The sanitizer itself has failed.
            ("==7==LeakSanitizer has encountered a fatal error.", false),
            ("==7==ERROR: AddressSanitizer: allocator is out of memory", false),
            ("WARNING: ThreadSanitizer: memory layout is incompatible", false),
            // These messages only look like those of a sanitizer.
            ("ERROR: HtmlSanitizer: bad input", false),
            ("12:00:01: runtime error: index out of range", false),
        ] {
            assert_eq!(is_sanitizer_report(line), is_report, "{line}");
        }
    }

    #[test]
    fn the_last_log_path_of_a_sanitizer_counts() {
        assert_eq!(sanitizer_log_path("ASAN_OPTIONS", "log_path=a:log_path=b,c=1"), Some("b"));
        assert_eq!(sanitizer_log_path("UBSAN_OPTIONS", "log_path='a b':c=1"), Some("a b"));
        assert_eq!(sanitizer_log_path("GORACE", "log_path=stderr"), None, "stderr is no file");
        assert_eq!(
            sanitizer_log_path("OPTIONS", "log_path=a"),
            None,
            "no sanitizer reads this variable"
        );
    }
}
