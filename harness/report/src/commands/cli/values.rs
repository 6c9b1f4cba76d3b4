//! The flags and values that several commands share.

use clap::Args;
use records::values::duration;
use std::time::Duration;

/// What a command that judges prints.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct OutputArgs {
    /// Print exactly the verdict document on stdout
    ///
    /// With several runs or files, each document is one line.
    #[arg(long)]
    pub json: bool,
    /// No progress on stderr, only errors
    #[arg(long, short)]
    pub quiet: bool,
}

/// The format of a history. `None` means auto-detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FormatArg(pub Option<history::Format>);

pub(super) fn format(text: &str) -> Result<FormatArg, String> {
    match text {
        "auto" => Ok(FormatArg(None)),
        name => {
            name.parse().map(|format| FormatArg(Some(format))).map_err(|e| format!("{e}, or auto"))
        }
    }
}

/// Parses a time limit, which must not be zero.
pub fn budget(text: &str) -> Result<Duration, String> {
    match duration::parse(text) {
        Ok(Duration::ZERO) => {
            Err(format!("`{text}` leaves no time to decide anything; give it at least `1ms`"))
        }
        Ok(budget) => Ok(budget),
        Err(error) => Err(error.to_string()),
    }
}

pub(super) fn json_value(text: &str) -> Result<serde_json::Value, String> {
    history::parse_value(text)
        .map_err(|_| format!("`{text}` is not JSON; write it like `null`, `0` or `\"text\"`"))
}

/// Parses a word as a cell of a table: as JSON if it can be, and otherwise as text.
pub(super) fn word(text: &str) -> Result<serde_json::Value, std::convert::Infallible> {
    Ok(history::parse_value(text).unwrap_or_else(|_| text.into()))
}

/// Parses a size in bytes: `2GiB`, `512MiB`, `4096KiB` or a plain number.
pub(super) fn bytes(text: &str) -> Result<u64, String> {
    let error = || format!("`{text}` is not a size; write it like `512MiB` or `2GiB`");
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let shift = match unit {
        "" | "B" => 0,
        "KiB" => 10,
        "MiB" => 20,
        "GiB" => 30,
        _ => return Err(error()),
    };
    let number: u64 = number.parse().map_err(|_| error())?;
    number.checked_mul(1 << shift).filter(|bytes| *bytes > 0).ok_or_else(error)
}

#[cfg(test)]
mod tests {
    use super::bytes;

    #[test]
    fn sizes() {
        assert_eq!(bytes("2GiB"), Ok(2 << 30));
        assert_eq!(bytes("512MiB"), Ok(512 << 20));
        assert_eq!(bytes("7"), Ok(7));

        // A size needs a positive number, takes only binary units, and must fit into 64 bits.
        for bad in ["", "GiB", "0", "2GB", "-1", "99999999999GiB"] {
            assert!(bytes(bad).is_err(), "{bad}");
        }
    }
}
