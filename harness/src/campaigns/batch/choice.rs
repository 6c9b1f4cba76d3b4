//! Chooses the failure of a run that `shrink` or `retest` follows.

use records::values::exit::Failure;
use verdict::failures::Finding;

/// Finds a failure by the beginning of its id. Returns the gravest failure if nothing was typed.
pub(crate) fn choose_failure<'a>(
    failures: &'a [Finding],
    typed: Option<&str>,
) -> Result<&'a Finding, Failure> {
    let Some(gravest) = failures.first() else {
        let hint = "name a run that is invalid, or whose cluster never served again; \
            `harness list runs` shows the verdicts";
        return Err(Failure::usage("it has no failure to repeat").hint(hint));
    };
    let Some(typed) = typed else { return Ok(gravest) };
    let is_named = |failure: &&Finding| failure.id().starts_with(typed);
    let matching = Vec::from_iter(failures.iter().filter(is_named));
    let amount = match matching[..] {
        [failure] => return Ok(failure),
        [] => "no",
        _ => "more than one",
    };
    let lines = failures.iter().map(|failure| format!("{}: {}", failure.id(), failure.title));
    Err(Failure::usage(format!("it has {amount} failure whose id begins with `{typed}`"))
        .details(lines)
        .hint("give one of these ids to `--failure`"))
}
