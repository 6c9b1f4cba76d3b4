//! Starts the model in a file, once for each path.

use super::ExternalModel;
use super::process::{Bind, ModelOutput, ModelProcess};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

impl ExternalModel {
    /// Returns the model at `path`. A workload lives as long as this process, so each model is started only once.
    ///
    /// # Errors
    /// When the program cannot be started, or does not describe a model. The text continues the sentence "the model …".
    pub fn load(
        path: &Path,
        bind: Option<Bind>,
        output: ModelOutput,
    ) -> Result<&'static Self, String> {
        static MODELS: Mutex<BTreeMap<PathBuf, &'static ExternalModel>> =
            Mutex::new(BTreeMap::new());
        let mut models = MODELS.lock();
        if let Some(model) = models.get(path) {
            return Ok(model);
        }
        if let Some(why) = read_start(path).as_deref().and_then(why_no_interpreter) {
            return Err(why.to_owned());
        }
        // Without a folder, the name would be looked up on the PATH.
        let program = Path::new(".").join(path);
        let (mut process, first_line) = ModelProcess::start(program, bind, output)?;
        let source = path.display().to_string();
        let model = Self::new(&source, &first_line, move |request| process.ask(request))?;
        let model = Box::leak(Box::new(model));
        models.insert(path.to_owned(), model);
        Ok(model)
    }
}

/// Returns the bytes by which the kernel decides how to run a file.
fn read_start(path: &Path) -> Option<Vec<u8>> {
    /// How much of a script's first line Linux reads.
    const FIRST_LINE_BYTES: u64 = 256;
    // Opening a named pipe would block.
    if !path.is_file() {
        return None;
    }
    let mut start = Vec::new();
    File::open(path).ok()?.take(FIRST_LINE_BYTES).read_to_end(&mut start).ok()?;
    Some(start)
}

/// Says why the kernel would not find the interpreter of a script. A shell would then report something else.
fn why_no_interpreter(start: &[u8]) -> Option<&'static str> {
    match start.split(|byte| *byte == b'\n').next()? {
        [b'#', b'!', .., b'\r'] => Some("has the line ends of Windows (CRLF); save it with LF"),
        [b'#', b'!', ..] | [0x7f, b'E', b'L', b'F', ..] => None,
        // A program of macOS: for one architecture, or universal with offsets of 32 or 64 bits.
        [0xcf, 0xfa, 0xed, 0xfe, ..] | [0xca, 0xfe, 0xba, 0xbe | 0xbf, ..] => None,
        [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
            Some("begins with a byte order mark; save it as UTF-8 without one")
        }
        _ => Some("does not begin with `#!`; name its interpreter there, or compile it"),
    }
}

#[cfg(test)]
mod tests {
    use super::why_no_interpreter;

    #[test]
    fn a_universal_binary_needs_no_interpreter() {
        assert_eq!(
            why_no_interpreter(b"\xca\xfe\xba\xbe\0\0\0\x02"),
            None,
            "the magic number of a universal Mach-O file"
        );
        assert_eq!(
            why_no_interpreter(b"\xca\xfe\xba\xbf\0\0\0\x02"),
            None,
            "the magic number of its 64-bit form"
        );
        assert!(
            why_no_interpreter(b"import json\n").is_some(),
            "a script without `#!` names no interpreter"
        );
    }
}
