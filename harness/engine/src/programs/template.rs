//! Test templates: folders of programs whose names say when they run, as Antithesis defines them.
//!
//! One run plays one template. The seed chooses it, and also chooses one `first_` program, between a singleton driver and
//! the other drivers, and one last check.

use super::execution::UserProgram;
use deploy::launcher::Location;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;
use records::ProgramRole;
use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use systems::compose::TEMPLATES;

const PREFIXES: [(&str, ProgramRole); 7] = [
    ("first_", ProgramRole::First),
    ("parallel_driver_", ProgramRole::ParallelDriver),
    ("serial_driver_", ProgramRole::SerialDriver),
    ("singleton_driver_", ProgramRole::SingletonDriver),
    ("anytime_", ProgramRole::Anytime),
    ("eventually_", ProgramRole::Eventually),
    ("finally_", ProgramRole::Finally),
];

/// A file in a template.
pub(super) struct TemplateFile {
    pub(super) service: Option<Arc<dyn Location>>,
    pub(super) path: PathBuf,
    pub(super) is_executable: bool,
}

/// Lists the files of a template on this machine, or of all templates in a folder of templates.
pub(super) fn files_on_machine(folder: &Path) -> Vec<TemplateFile> {
    let entries = |folder: &Path| {
        let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).collect::<Vec<_>>()
    };
    let mut paths = entries(folder);
    // A folder without programs is taken for a folder of templates.
    if paths.iter().all(|path| role(path).is_none()) {
        paths = paths.iter().flat_map(|path| entries(path)).collect();
    }
    paths.sort_unstable();
    let mut files = Vec::new();
    for path in paths {
        if let Ok(metadata) = path.metadata()
            && metadata.is_file()
        {
            let is_executable = metadata.permissions().mode() & 0o111 != 0;
            files.push(TemplateFile { service: None, path, is_executable });
        }
    }
    files
}

/// Returns the shell line that lists the templates of a container for [`files_in_listing`].
pub(super) fn listing_line() -> String {
    format!(
        r#"for f in {TEMPLATES}/*/*; do [ -f "$f" ] || continue; [ -x "$f" ] && printf x || printf -- -; printf '%s\n' "$f"; done"#
    )
}

/// Parses the output of [`listing_line`]: on each line, `x` for an executable or else `-`, and a path.
pub(super) fn files_in_listing(
    service: Option<&Arc<dyn Location>>,
    listing: &str,
) -> Vec<TemplateFile> {
    let file = |line: &str| {
        let (mark, path) = line.split_at_checked(1)?;
        Some(TemplateFile {
            service: service.cloned(),
            path: path.into(),
            is_executable: mark == "x",
        })
    };
    listing.lines().filter_map(file).collect()
}

fn role(path: &Path) -> Option<ProgramRole> {
    let name = path.file_name()?.to_str()?;
    PREFIXES.iter().find(|(prefix, _)| name.starts_with(prefix)).map(|(_, role)| *role)
}

/// Chooses the programs of this run. Files in different containers belong to one template if their folders have the same
/// name.
///
/// The checks come last, and the first of them that may run is the run's only one. So a `finally_` program is followed
/// by an `eventually_` program, if there is one.
///
/// # Errors
/// No template has a driver, or a program is not executable.
pub(super) fn choose(
    files: Vec<TemplateFile>,
    rng: &mut ChaCha8Rng,
) -> Result<Vec<UserProgram>, String> {
    let Some(mut programs) = pick(templates_with_driver(files)?, rng) else {
        let prefixes = PREFIXES.iter().filter(|(_, role)| role.works()).map(|(prefix, _)| *prefix);
        return Err(format!("no file's name begins with {}", Vec::from_iter(prefixes).join(", ")));
    };

    let mut take = |roles: &[ProgramRole]| -> Vec<UserProgram> {
        programs.extract_if(.., |program| roles.contains(&program.role)).collect()
    };
    let first = pick(take(&[ProgramRole::First]), rng);

    // A singleton driver runs alone, and all other drivers run as one set.
    let mut driver_sets: Vec<Vec<UserProgram>> =
        take(&[ProgramRole::SingletonDriver]).into_iter().map(|driver| vec![driver]).collect();
    driver_sets.push(take(&[ProgramRole::ParallelDriver, ProgramRole::SerialDriver]));
    driver_sets.retain(|drivers| !drivers.is_empty());
    let drivers = pick(driver_sets, rng).unwrap_or_default();

    let checks = take(&[ProgramRole::Eventually, ProgramRole::Finally]);
    // Only the `anytime_` programs have not been taken out.
    programs.extend(first);
    programs.extend(drivers);
    programs.extend(choose_checks(checks, rng));
    Ok(programs)
}

/// Groups the programs among `files` by their folder, and returns the groups that have a driver.
fn templates_with_driver(files: Vec<TemplateFile>) -> Result<Vec<Vec<UserProgram>>, String> {
    let mut templates: BTreeMap<PathBuf, Vec<UserProgram>> = BTreeMap::new();
    for TemplateFile { service, path, is_executable } in files {
        let (Some(role), Some(folder)) = (role(&path), path.parent()) else { continue };
        // Antithesis reserves the prefix `helper_` for what is not run as a test.
        if folder.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"helper_")) {
            continue;
        }
        if !is_executable {
            return Err(format!("{} is not executable; `chmod +x` it", path.display()));
        }
        let program = UserProgram { service, ..UserProgram::at(&path, role) };
        templates.entry(folder.to_owned()).or_default().push(program);
    }
    let with_driver =
        templates.into_values().filter(|all| all.iter().any(|program| program.role.works()));
    Ok(with_driver.collect())
}

/// Draws a check. A `finally_` program may be unable to run, so an `eventually_` program is drawn
/// to follow it.
fn choose_checks(checks: Vec<UserProgram>, rng: &mut ChaCha8Rng) -> Vec<UserProgram> {
    let check = pick(checks.clone(), rng);
    let needs_fallback = check.as_ref().is_some_and(|check| check.role == ProgramRole::Finally);
    let mut fallbacks = if needs_fallback { checks } else { Vec::new() };
    fallbacks.retain(|fallback| fallback.role == ProgramRole::Eventually);
    let fallback = pick(fallbacks, rng);
    check.into_iter().chain(fallback).collect()
}

/// Returns a random one of `items`.
pub(super) fn pick<T>(items: Vec<T>, rng: &mut ChaCha8Rng) -> Option<T> {
    let place = (rng.next_u32() as usize).checked_rem(items.len())?;
    items.into_iter().nth(place)
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::values::seed::Seed;
    use std::collections::BTreeSet;

    /// Returns the names of the programs that `seed` chooses. In `listing`, each path follows an `x` if the file is
    /// executable, or else a `-`.
    fn chosen(listing: &str, seed: u64) -> Result<String, String> {
        let files = files_in_listing(None, &listing.replace(' ', "\n"));
        let programs = choose(files, &mut Seed(seed).stream("test"))?;
        Ok(programs.into_iter().map(|program| program.name).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn a_run_has_one_template_one_first_program_and_one_kind_of_drivers() {
        let listing = "x/a/first_1 x/a/first_2 x/a/parallel_driver_p x/a/serial_driver_s x/a/singleton_driver_o \
                       x/a/finally_f -/a/helper_h x/helper_d/anytime_d x/b/anytime_b x/c/finally_alone";
        let all: BTreeSet<String> = (0..60).map(|seed| chosen(listing, seed).unwrap()).collect();

        // Template `c` has no driver, and helpers never run. In `a`, the singleton excludes the other drivers.
        let expected = [
            "anytime_b",
            "first_1 parallel_driver_p serial_driver_s finally_f",
            "first_1 singleton_driver_o finally_f",
            "first_2 parallel_driver_p serial_driver_s finally_f",
            "first_2 singleton_driver_o finally_f",
        ];
        assert_eq!(Vec::from_iter(all), expected);
    }

    #[test]
    fn the_seed_chooses_one_check_and_a_spare_for_a_finally_program() {
        let listing = "x/a/anytime_a x/a/eventually_e x/a/finally_f x/a/finally_g";
        let all: BTreeSet<String> = (0..30).map(|seed| chosen(listing, seed).unwrap()).collect();
        let checks = all.iter().map(|names| names.trim_start_matches("anytime_a "));
        assert_eq!(
            Vec::from_iter(checks),
            ["eventually_e", "finally_f eventually_e", "finally_g eventually_e"]
        );
    }

    #[test]
    fn a_template_that_would_test_nothing_is_refused() {
        // Neither file is a driver, so the error lists the prefixes of drivers.
        assert!(chosen("x/a/first_1 x/a/load.py", 1).unwrap_err().contains("parallel_driver_"));
        let error = chosen("x/a/anytime_a -/a/finally_f", 1).unwrap_err();
        assert!(error.starts_with("/a/finally_f is not executable"), "{error}");
    }
}
