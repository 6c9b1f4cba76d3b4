//! Recognises the reports of sanitizers in the output of a program.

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
    line == "WARNING: DATA RACE"
        || line.split_once(": runtime error: ").is_some_and(|(place, _)| is_place_in_c(place))
}

/// Returns whether a text is like `src/log.c:12:5`. Go and interpreters have runtime errors too, which a server may handle.
fn is_place_in_c(text: &str) -> bool {
    let [file, line, column] = Vec::from_iter(text.split(':'))[..] else { return false };
    [".c", ".cc", ".cpp", ".cxx", ".h", ".hh", ".hpp"].iter().any(|end| file.ends_with(end))
        && [line, column].iter().all(|number| number.parse::<u32>().is_ok())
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
            ("==7==LeakSanitizer has encountered a fatal error.", false),
            ("==7==ERROR: AddressSanitizer: allocator is out of memory", false),
            ("WARNING: ThreadSanitizer: memory layout is incompatible", false),
            ("ERROR: HtmlSanitizer: bad input", false),
            ("12:00:01: runtime error: index out of range", false),
        ] {
            assert_eq!(is_sanitizer_report(line), is_report, "{line}");
        }
    }
}
