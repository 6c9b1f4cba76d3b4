//! Parses schedules written by hand: TOML, one table per entry, with times such as `5s`.
//!
//! ```toml
//! [[entry]]
//! at = "5s"             # or on = "leader-change", optionally with from = "2s",
//!                       # after = "20ms" and until = "9s"
//! moment = "log elected" # then wait for this moment, with within = "5s" and in_restart = false
//! fault = "partition"
//! target = "leader"     # the default is `one`
//! kind = "etcd"         # among which kind of node; the default is the main kind
//! shape = "isolate"     # for a partition; heal = "deliver", "mixed" or "cut"
//! for = "3s"
//! ```
//!
//! With `on = "healthy"` in place of `at`, the whole file is played again whenever the cluster has recovered.
//!
//! A file without entries must say `faults = "none"`, because an empty file is usually a mistake, and its run would
//! pass without testing what was meant. `how.NAME = …` sets the options that some classes define.
//! `id` and `seed` default to values that follow from the position in the file, so the same file always gives the
//! same schedule.
//!
//! Every error names its line and says what to do. This module does not check that the schedule
//! fits the system, its budget and the length of the run. The plan checks that for every schedule.
//!
//! `writing` produces such a file.

pub(super) mod writing;

use faults::{Aim, Entry, Heal, Moment, PartitionShape, Schedule, Target, Trigger, registry};
use records::values::duration;
use records::values::settings_file::{line_of, read_settings, toml_error};
use serde::Deserialize;
use std::path::Path;
use std::time::Duration;
use toml::Spanned;
use workloads::api::Script;

/// The default for `until` and `within`: how long an entry waits for its event or its moment.
const DEFAULT_WAIT: Duration = Duration::from_secs(5);
/// The default for `within` with `in_restart`, which counts from when the node is ready.
const WAIT_AFTER_RESTART: Duration = Duration::from_secs(1);
/// The maximum number of entries: one every two seconds for the longest run, and some more.
const MAX_ENTRIES: usize = 50_000;
/// The maximum number of entries of a schedule that repeats. A plan holds many copies of it.
const MAX_ROUND_ENTRIES: usize = 1_000;
const FIXED_TIME_IN_ROUND: &str =
    "a schedule with on = \"healthy\" has no fixed times; replace `at` by `on` and `after`";
/// The line that asks for a run without faults.
const NO_FAULTS: &str = "faults = \"none\"";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ScheduleFile {
    #[serde(default)]
    entry: Vec<Spanned<toml::Table>>,
    faults: Option<Spanned<String>>,
    /// Each script is a text of JSON, because TOML has no null.
    #[serde(default)]
    scripts: Vec<Spanned<String>>,
}

/// An entry as it is written in the file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FileEntry {
    id: Option<u64>,
    at: Option<String>,
    on: Option<String>,
    from: Option<String>,
    after: Option<String>,
    until: Option<String>,
    moment: Option<Moment>,
    within: Option<String>,
    #[serde(default)]
    in_restart: bool,
    fault: String,
    target: Option<Target>,
    kind: Option<String>,
    same_as: Option<u64>,
    shape: Option<PartitionShape>,
    heal: Option<Heal>,
    #[serde(rename = "for")]
    lasts: String,
    how: Option<toml::Value>,
    seed: Option<u64>,
}

/// The content of a file.
#[derive(Debug, PartialEq)]
pub(super) struct WrittenSchedule {
    pub(super) schedule: Schedule,
    /// Whether the schedule repeats. Its times are then relative to each recovery of the cluster, not to the start.
    pub(super) repeats: bool,
    /// Whether the file says that it has no faults on purpose.
    pub(super) wants_no_faults: bool,
    /// The requests that the objects of the workload `api` get in place of drawn ones.
    pub(super) scripts: Vec<Script>,
}

/// Reads a schedule in TOML or JSON. Refuses it if it has too many entries, or none without saying so.
pub(super) fn read(path: &Path) -> Result<WrittenSchedule, String> {
    let text = read_settings(path)?;
    // A hand-written schedule is TOML, which never starts with a brace.
    let written = if text.trim_start().starts_with('{') {
        let schedule = serde_json::from_str(&text).map_err(|e| e.to_string())?;
        WrittenSchedule { schedule, repeats: false, wants_no_faults: false, scripts: Vec::new() }
    } else {
        parse(&text)?
    };

    let count = written.schedule.entries.len();
    if count == 0 {
        let is_empty_on_purpose =
            written.wants_no_faults || records::migrate::is_shrunk_to_nothing(&text);
        if !is_empty_on_purpose {
            return Err(format!(
                "it has no entry, so nothing would be injected; if that is meant, use `--faults none` or a file with the line `{NO_FAULTS}`"
            ));
        }
    }

    let (limit, kind) = if written.repeats {
        (MAX_ROUND_ENTRIES, "a schedule that repeats")
    } else {
        (MAX_ENTRIES, "a schedule")
    };
    if count > limit {
        return Err(format!("it has {count} entries, and the limit for {kind} is {limit}"));
    }

    Ok(written)
}

/// Parses a schedule in TOML, and sorts its entries by their earliest start. The schedule repeats if any entry has `on
/// = "healthy"`.
///
/// # Errors
/// The error names the line, and the number of the entry if there is one.
pub(super) fn parse(text: &str) -> Result<WrittenSchedule, String> {
    let file: ScheduleFile = toml::from_str(text).map_err(|error| {
        let (at, why) = toml_error(text, &error);
        format!("line {}: {why}", line_of(text, at))
    })?;

    if let Some(faults) = &file.faults
        && (faults.get_ref() != "none" || !file.entry.is_empty())
    {
        let line = line_of(text, faults.span().start);
        return Err(format!(
            "line {line}: only a file without entries has `faults`, as `{NO_FAULTS}`"
        ));
    }

    let mut events = file.entry.iter().filter_map(|table| table.get_ref().get("on"));
    let repeats = events.any(|event| event.as_str() == Some("healthy"));
    let mut entries = Vec::new();
    for (table, number) in file.entry.into_iter().zip(1..) {
        let start = table.span().start;
        let entry = match FileEntry::deserialize(table.into_inner()) {
            Err(error) => Err(error.message().to_owned()),
            Ok(written) if repeats && written.at.is_some() => Err(FIXED_TIME_IN_ROUND.to_owned()),
            Ok(written) => entry(written, number),
        };
        // Lines are counted only for an error, because that takes a pass over the text.
        let with_location = |why| format!("line {}, entry {number}: {why}", line_of(text, start));
        entries.push(entry.map_err(with_location)?);
    }
    entries.sort_by_key(|entry| entry.trigger.earliest());

    Ok(WrittenSchedule {
        schedule: Schedule { entries },
        repeats,
        wants_no_faults: file.faults.is_some(),
        scripts: file.scripts.iter().map(|json| script(text, json)).collect::<Result<_, _>>()?,
    })
}

fn script(text: &str, json: &Spanned<String>) -> Result<Script, String> {
    serde_json::from_str(json.get_ref()).map_err(|error| {
        let line = line_of(text, json.span().start);
        format!("line {line}: this is no script: {error}; `harness help api` shows one")
    })
}

/// Checks an entry and fills in its defaults. `number` is its position in the file, counted from 1.
fn entry(written: FileEntry, number: u64) -> Result<Entry, String> {
    let trigger = trigger(&written)?;
    let aim = aim(&written)?;
    let fault = registry::by_name(&written.fault).ok_or_else(|| {
        let known: Vec<&str> = registry::in_scope().iter().map(|fault| fault.name()).collect();
        format!("unknown fault `{}`; write one of {}", written.fault, known.join(", "))
    })?;
    if written.shape.is_some() && !fault.class().has_shapes {
        return Err(format!("a {} has no `shape`; leave it out", fault.name()));
    }
    if written.heal.is_some() && !fault.class().has_heals {
        return Err(format!("a {} has no `heal`; leave it out", fault.name()));
    }

    let duration = time("for", &written.lasts)?;
    if duration.is_zero() {
        return Err("`for` is zero; give it at least \"1ms\"".to_owned());
    }

    let how = written.how.map(serde_json::to_value).transpose();
    let mut entry = Entry {
        id: written.id.unwrap_or(number),
        fault: written.fault,
        trigger,
        duration,
        target: written.target.unwrap_or(Target::One),
        same_as: written.same_as,
        shape: written
            .shape
            .or_else(|| fault.class().has_shapes.then_some(PartitionShape::Isolate)),
        heal: written.heal.or_else(|| fault.class().has_heals.then(Default::default)),
        how: how.map_err(|error| format!("`how`: {error}"))?.unwrap_or_default(),
        seed: written.seed.unwrap_or(number),
    };

    if let Some(kind) = &written.kind {
        entry.set_kind(kind);
    }
    if let Some(aim) = &aim {
        entry.set_aim(Some(aim));
    }
    Ok(entry)
}

/// Returns the moment for which an entry waits, if it names one.
fn aim(written: &FileEntry) -> Result<Option<Aim>, String> {
    let within = written.within.as_ref().map(|text| time("within", text)).transpose()?;
    let Some(moment) = &written.moment else {
        return match within.is_some() || written.in_restart {
            true => Err("`within` and `in_restart` belong to `moment`; add one".to_owned()),
            false => Ok(None),
        };
    };
    let usual = if written.in_restart { WAIT_AFTER_RESTART } else { DEFAULT_WAIT };
    let mut aim = Aim::new(vec![moment.clone()], within.unwrap_or(usual));
    aim.in_restart = written.in_restart;
    Ok(Some(aim))
}

/// Returns when an entry begins: `at` a fixed time, or `on` an event. A round begins when the cluster is healthy, so
/// `on = "healthy"` becomes a fixed time within the round.
fn trigger(written: &FileEntry) -> Result<Trigger, String> {
    let time_or = |name: &str, text: &Option<String>, otherwise: Duration| {
        text.as_ref().map_or(Ok(otherwise), |text| time(name, text))
    };
    let FileEntry { at, on, from, after, until, .. } = written;

    match (at, on.as_deref()) {
        (Some(at), None) if from.is_none() && after.is_none() && until.is_none() => {
            Ok(Trigger::At { time: time("at", at)? })
        }
        (Some(_), None) => {
            Err("`from`, `after` and `until` belong to `on`; leave them out beside `at`".to_owned())
        }
        (None, Some("healthy")) if from.is_none() && until.is_none() => {
            Ok(Trigger::At { time: time_or("after", after, Duration::ZERO)? })
        }
        (None, Some("healthy")) => {
            Err("`from` and `until` belong to \"leader-change\"; leave them out".to_owned())
        }
        (None, Some("leader-change")) => {
            let armed = time_or("from", from, Duration::ZERO)?;
            let after = time_or("after", after, Duration::ZERO)?;
            let latest = time_or("until", until, armed + DEFAULT_WAIT)?;
            if latest <= armed + after {
                return Err("`until` is not later than `from` and `after` together".to_owned());
            }
            Ok(Trigger::OnLeaderChange { armed, after, latest })
        }
        (None, Some(other)) => {
            Err(format!("unknown event `{other}` in `on`; write \"healthy\" or \"leader-change\""))
        }
        (Some(_), Some(_)) => Err("it has both `at` and `on`; take one away".to_owned()),
        (None, None) => {
            Err("it does not say when; add at = \"5s\" or on = \"leader-change\"".to_owned())
        }
    }
}

/// Parses a time. Plans have a resolution of one millisecond.
fn time(name: &str, text: &str) -> Result<Duration, String> {
    let time = duration::parse(text).map_err(|error| format!("`{name}`: {error}"))?;
    if time.subsec_nanos() % 1_000_000 != 0 {
        return Err(format!("`{name}`: `{text}` is finer than a millisecond"));
    }
    Ok(time)
}

#[cfg(test)]
mod tests {
    use super::parse;
    use faults::{Heal, PartitionShape, Target, Trigger};
    use std::time::Duration;

    #[test]
    fn a_file_of_few_words_is_a_schedule() {
        let text = r#"
            # The leader goes, and whoever comes next is cut off at once.
            [[entry]]
            on = "leader-change"
            from = "2s"
            after = "20ms"
            fault = "partition"
            target = "leader"
            heal = "cut"
            for = "1.5s"

            [[entry]]
            at = "2s"
            fault = "kill"
            target = "leader"
            for = "700ms"
            how.some = ["word", 1]
        "#;

        let schedule = parse(text).unwrap().schedule;
        assert_eq!(schedule, parse(text).unwrap().schedule, "one file is one schedule");

        let [cut, kill] = &schedule.entries[..] else { panic!("{schedule:?}") };
        let ms = Duration::from_millis;
        // Without `until`, the entry waits for `DEFAULT_WAIT`, so at the latest it begins at 2 s + 5 s.
        let armed = Trigger::OnLeaderChange { armed: ms(2000), after: ms(20), latest: ms(7000) };
        assert_eq!((cut.id, cut.trigger, cut.duration), (1, armed, ms(1500)));
        assert_eq!((cut.shape, cut.heal), (Some(PartitionShape::Isolate), Some(Heal::Cut)));
        assert_eq!((kill.id, kill.trigger), (2, Trigger::At { time: ms(2000) }));
        assert_eq!((kill.target, kill.shape, kill.heal), (Target::Leader, None, None));
        assert_eq!(kill.how, serde_json::json!({"some": ["word", 1]}));

        assert_eq!(parse("# nothing\n").unwrap().schedule.entries, []);
    }

    #[test]
    fn every_mistake_is_told_with_its_line_and_what_to_do() {
        let entry = |words: &str| parse(&format!("\n[[entry]]\n{words}\n")).unwrap_err();
        let kill = "fault = \"kill\"\nfor = \"1s\"";
        let cases = [
            (entry(kill), "line 2, entry 1: it does not say when; add at = \"5s\""),
            (
                entry(&format!("at = \"soon\"\n{kill}")),
                "line 2, entry 1: `at`: `soon` is not a dur",
            ),
            (entry(&format!("at = \"1us\"\n{kill}")), "line 2, entry 1: `at`: `1us` is finer"),
            (entry(&format!("at = \"1s\"\non = \"x\"\n{kill}")), "line 2, entry 1: it has both"),
            (entry(&format!("on = \"x\"\n{kill}")), "line 2, entry 1: unknown event `x` in `on`"),
            (
                entry(&format!("at = \"1s\"\nafter = \"1s\"\n{kill}")),
                "line 2, entry 1: `from`, `af",
            ),
            (
                entry(&format!("on = \"leader-change\"\nuntil = \"0s\"\n{kill}")),
                "line 2, entry 1: `until` is not later",
            ),
            (
                entry("at = \"1s\"\nfault = \"kil\"\nfor = \"1s\""),
                "line 2, entry 1: unknown fault `kil`",
            ),
            (
                entry("at = \"1s\"\nfault = \"kill\"\nfor = \"0s\""),
                "line 2, entry 1: `for` is zero",
            ),
            (
                entry(&format!("at = \"1s\"\nshape = \"bridge\"\n{kill}")),
                "line 2, entry 1: a kill has no `shape`",
            ),
            (
                entry(&format!("at = \"1s\"\nwho = 1\n{kill}")),
                "line 2, entry 1: unknown field `who`",
            ),
            (entry("at = "), "line 3: "),
            (parse("[[entries]]\n").unwrap_err(), "line 1: unknown field `entries`"),
        ];
        for (error, start) in cases {
            assert!(error.starts_with(start), "{error}");
        }
    }
}
