//! Judges logs. Offsets may have gaps, and a poll may lag by any amount. The rules for each log:
//!
//! 1. The offsets in a poll increase, and none is below the requested offset. The offsets of one client's sends
//!    increase too.
//! 2. An offset has one message, and a message has one offset.
//! 3. A poll skips no message that is known to any client.
//! 4. A consumer that resumes from the committed offset skips only committed messages.
//! 5. Every message comes from a send that may have happened. At `read-uncommitted`, its transaction may abort.
//!
//! Each broken rule is reported for the log that went wrong first, unless another broken rule explains it. A message
//! that no poll returns may be lost or merely late, so it makes the verdict unknown.

use super::decode::{LogHistory, LogOperations, Placement, Poll};
use super::steps::has_steps;
use super::transactions::{check_aborted, find_cycle, infer_commits, with_commits};
use crate::promise::{
    PromiseViolation, WorkloadVerdict, explain_failure, failed, pluralized, precedes,
    process_and_node, truncated,
};
use crate::{FailureEvidence, Rule};
use std::collections::{BTreeMap, HashMap, HashSet};

type Checked = Result<(), PromiseViolation>;
type Check<'c> = &'c dyn Fn(&LogOperations<'_>) -> Checked;
/// Takes away what a broken rule explains.
type Allow = fn(&mut LogOperations<'_>);

/// Judges a history by the rules of this module. The rules of transactions apply only if consumers are `isolated`.
///
/// An excerpt omits most sends. So rule 5 comes last there, and only the first broken rule counts.
pub(super) fn judge(
    mut history: LogHistory<'_>,
    isolated: bool,
    is_excerpt: bool,
) -> WorkloadVerdict {
    history.has_transactions &= isolated;
    let mut found = Vec::new();
    let mut commits = BTreeMap::new();
    if history.has_transactions {
        found.extend(find_cycle(&history).or_else(|| first_among(&history.logs, &check_aborted)));
        if found.is_empty() {
            commits = infer_commits(&mut history);
        } else {
            history.logs.values_mut().for_each(LogOperations::allow_uncommitted);
        }
    }
    // Polls that are seen to return uncommitted messages are allowed to from here on.
    let isolated = isolated && found.is_empty();

    let LogHistory { mut logs, has_transactions, impossible } = history;
    let sources: Check<'_> = &|log| check_sources(log, isolated);
    if !is_excerpt && let Some(unsent) = first_among(&logs, sources) {
        found.push(unsent);
        // Take these messages out, so that the other rules do not report them again.
        for log in logs.values_mut() {
            let unsent = log.polled().filter(|placement| !has_source(log, placement, isolated));
            log.remove(&unsent.map(|placement| placement.offset).collect());
        }
    }

    // Each check comes with a way to tolerate its violation, so that later checks do not report its effects.
    let steps: [(Check<'_>, Allow); 6] = [
        (&check_polls, |log| log.allow_disorder()),
        (&|log| check_unique(log, Rule::OffsetReused), |log| log.allow_truncation()),
        (&|log| check_unique(log, Rule::MessageDuplicated), |log| log.allow_duplicates()),
        (&check_sends, |_| ()),
        (&check_complete, |_| ()),
        (&check_committed, |_| ()),
    ];
    for (check, allow) in steps {
        if let Some(broken) =
            first_among(&logs, &|log| check(log).map_err(|broken| with_commits(broken, &commits)))
        {
            found.push(broken);
            logs.values_mut().for_each(allow);
        }
    }

    if is_excerpt {
        found.extend(first_among(&logs, sources));
        found.truncate(1);
    }
    impossible.and(match found.is_empty() {
        true => verdict_without_violation(&logs, has_transactions),
        false => WorkloadVerdict::Invalid(found),
    })
}

/// Checks each log, and returns the violation that came first.
fn first_among(
    logs: &BTreeMap<String, LogOperations<'_>>,
    check: Check<'_>,
) -> Option<PromiseViolation> {
    let of_logs = logs.iter().filter_map(|(name, log)| Some((name, check(log).err()?)));
    let (name, mut found) = of_logs.min_by_key(|(_, found)| found.evidence.seen_wrong())?;
    let log = format!("log {}", truncated(name.clone()));
    found.message += &format!(" in {log}");
    found.headline = found.headline.map(|headline| format!("In {log}, {headline}"));
    found.evidence.objects.push(log);
    Some(found)
}

/// Returns valid, or unknown if the polls show too little.
fn verdict_without_violation(
    logs: &BTreeMap<String, LogOperations<'_>>,
    has_transactions: bool,
) -> WorkloadVerdict {
    let (seen, unseen) = count_seen_and_unseen(logs.values());
    let emptied = logs.iter().find(|(_, log)| log.ends_empty && log.polled().next().is_some());
    if unseen > 0 {
        WorkloadVerdict::Unknown(format!(
            "no poll returned {}, which may be lost or only late",
            pluralized(unseen, "acknowledged message")
        ))
    } else if seen == 0 {
        WorkloadVerdict::Untested("no poll returned a message, so nothing was shown".to_owned())
    } else if let Some((name, _)) = emptied {
        WorkloadVerdict::Unknown(format!(
            "a log that had messages was empty in the end, so they are lost or a node lags (log {:?})",
            truncated(name.clone())
        ))
    } else {
        let mut message = format!("{} polled in order, none skipped", pluralized(seen, "message"));
        if has_transactions {
            message += "; transactions were visible only when committed, and in whole";
        }
        WorkloadVerdict::Valid(message)
    }
}

/// Counts the polled offsets, and the acknowledged messages that no poll returned. Skips logs without polls.
fn count_seen_and_unseen<'a, 'h: 'a>(
    logs: impl Iterator<Item = &'a LogOperations<'h>>,
) -> (usize, usize) {
    let mut seen = 0;
    let mut unseen = 0;
    for log in logs.filter(|log| !log.polls.is_empty()) {
        let offsets: HashSet<i64> = log.polled().map(|placement| placement.offset).collect();
        seen += offsets.len();
        unseen += log
            .acknowledged
            .iter()
            .filter(|placement| !offsets.contains(&placement.offset))
            .count();
        if !log.without_offset.is_empty() {
            let messages: HashSet<&String> =
                log.polled().map(|placement| &placement.message).collect();
            unseen +=
                log.without_offset.iter().filter(|message| !messages.contains(message)).count();
        }
    }
    (seen, unseen)
}

/// Returns what the sends and polls say about the offsets, in the order of their answers.
fn placements<'l, 'a>(log: &'l LogOperations<'a>) -> Vec<&'l Placement<'a>> {
    let mut placements = Vec::from_iter(log.acknowledged.iter().chain(log.polled()));
    placements.sort_by_key(|placement| placement.by.end);
    placements
}

/// Returns the first placement of each offset.
fn contents<'l, 'a>(log: &'l LogOperations<'a>) -> BTreeMap<i64, &'l Placement<'a>> {
    let mut contents = BTreeMap::new();
    for placement in placements(log) {
        contents.entry(placement.offset).or_insert(placement);
    }
    contents
}

/// Checks rule 1 for polls: offsets increase.
fn check_polls(log: &LogOperations<'_>) -> Checked {
    for Poll { from, after, messages } in &log.polls {
        let mut least = *from;
        for placement in messages {
            if placement.offset < least {
                let sentence =
                    format!("{}, where {least} or a later offset was expected.", placement.text());
                let proof = [placement.by, after.unwrap_or(placement.by)];
                let evidence = FailureEvidence::new(*after, placement.by, placement.objects());
                return Err(PromiseViolation::new(Rule::PollWentBack, &proof, sentence, evidence)
                    .with_headline(format!("a poll went back to offset {}", placement.offset))
                    .with_culprit(placement.by, format!("offset {least} or a later one was due")));
            }
            least = placement.offset.saturating_add(1);
        }
    }
    Ok(())
}

/// Checks rule 1 for the sends of each client.
fn check_sends(log: &LogOperations<'_>) -> Checked {
    let mut latest = HashMap::new();
    for placement in &log.acknowledged {
        if let Some(earlier) = latest.insert(placement.by.process, placement)
            && earlier.offset > placement.offset
        {
            let sentence = format!("{}, and later {}.", earlier.text(), placement.text());
            let client = placement.by.process;
            let from = earlier.offset;
            let to = placement.offset;
            let evidence =
                FailureEvidence::of_change(Some(earlier.by), None, placement.by, earlier.objects());
            return Err(PromiseViolation::new(
                Rule::SendWentBack,
                &[earlier.by, placement.by],
                sentence,
                evidence,
            )
            .with_headline(format!("the sends of {client} went back from offset {from} to {to}"))
            .with_culprit(placement.by, format!("an offset after {from} was due")));
        }
    }
    Ok(())
}

/// Checks one half of rule 2: that an offset has one message, or that a message has one offset.
fn check_unique(log: &LogOperations<'_>, rule: Rule) -> Checked {
    let mut by_offset = HashMap::new();
    let mut by_message = HashMap::new();
    let placements = placements(log);
    for &placement in &placements {
        let other = match rule {
            Rule::OffsetReused => *by_offset.entry(placement.offset).or_insert(placement),
            _ => *by_message.entry(&placement.message).or_insert(placement),
        };
        if (other.offset, &other.message) != (placement.offset, &placement.message) {
            return Err(conflict(rule, other, placement, &placements));
        }
    }
    Ok(())
}

/// Reports that the placement `later` contradicts `first`, which others of `all` may have confirmed in between.
fn conflict(
    rule: Rule,
    first: &Placement<'_>,
    later: &Placement<'_>,
    all: &[&Placement<'_>],
) -> PromiseViolation {
    let is_same =
        |other: &&Placement<'_>| (other.offset, &other.message) == (first.offset, &first.message);
    let earlier =
        || all.iter().copied().filter(is_same).filter(|other| precedes(other.by, later.by));
    // A poll may return a message before its send has ended, but the send is the change.
    let first = earlier().find(|other| other.is_sent).unwrap_or(first);
    let shown_by = earlier().next_back().map(|other| other.by);
    let evidence = FailureEvidence::of_change(Some(first.by), shown_by, later.by, first.objects());

    let (message, offset) = (first.name(), first.offset);
    let headline = match rule {
        Rule::OffsetReused => {
            format!("offset {offset} was given to two messages, {message} and {}", later.name())
        }
        _ => format!("message {message} has two offsets, {offset} and {}", later.offset),
    };
    let sentence = format!("{}, but {}.", first.text(), later.text());
    let mut found = PromiseViolation::new(rule, &[first.by, later.by], sentence, evidence)
        .with_headline(headline);
    let broken = match rule {
        Rule::OffsetReused => "An offset must keep its message for ever.",
        _ => "The message was sent once, so it must have one offset.",
    };
    found.sentences.push(broken.to_owned());

    // Of two answers that overlap, either may be the wrong one.
    match precedes(first.by, later.by) {
        true => found.with_culprit(later.by, format!("{message} was already at offset {offset}")),
        false => found,
    }
}

/// Checks rule 3: a poll skips no known message.
fn check_complete(log: &LogOperations<'_>) -> Checked {
    let contents = contents(log);
    for Poll { from, after, messages } in &log.polls {
        // The poll must match the known messages from its start on, one by one.
        let mut pairs = contents.range(from..).zip(messages);
        if let Some(((_, due), got)) = pairs.find(|((offset, _), got)| **offset != got.offset) {
            let sentence = format!(
                "{}, but {} without it, in a poll from offset {from}.",
                due.text(),
                got.text()
            );
            let proof = [due.by, got.by, after.unwrap_or(got.by)];
            let (message, offset) = (due.name(), due.offset);
            let evidence = FailureEvidence::of_change(Some(due.by), None, got.by, due.objects());
            return Err(PromiseViolation::new(Rule::PollSkipped, &proof, sentence, evidence)
                .with_headline(format!("a poll skipped message {message} at offset {offset}"))
                .with_culprit(got.by, format!("{message} at offset {offset} is missing")));
        }
    }
    Ok(())
}

/// Checks rule 4: resuming from a listed offset skips only committed messages.
fn check_committed(log: &LogOperations<'_>) -> Checked {
    let contents = contents(log);
    for (offset, list) in &log.listed {
        // Commits cover everything before them, so only the last skipped message needs a check.
        let Some((_, skipped)) = contents.range(..offset).next_back() else { continue };
        let may_be_committed =
            log.commits.iter().any(|(to, commit)| *to >= skipped.offset && !precedes(list, commit));
        if !may_be_committed {
            let sentence = format!(
                "{}, and no client had committed that far. But {} was told to continue at offset {offset}.",
                skipped.text(),
                process_and_node(list)
            );
            let evidence = FailureEvidence::new(Some(skipped.by), list, skipped.objects());
            return Err(PromiseViolation::new(
                Rule::CommitSkipped,
                &[skipped.by, list],
                sentence,
                evidence,
            )
            .with_headline(format!(
                "the committed offset {offset} skips message {}",
                skipped.name()
            ))
            .with_culprit(list, format!("no client had committed offset {}", skipped.offset)));
        }
    }
    Ok(())
}

/// Returns whether a send explains a polled message. It must have begun in time.
///
/// A failed send must stay hidden. Only consumers that are not `isolated` may see the sends of an aborted
/// transaction.
fn has_source(log: &LogOperations<'_>, polled: &Placement<'_>, isolated: bool) -> bool {
    log.sends.get(&polled.message).is_some_and(|send| {
        let must_stay_hidden = failed(send) && (isolated || !has_steps(send));
        !must_stay_hidden && !precedes(polled.by, send)
    })
}

/// Checks rule 5: every polled message was sent.
fn check_sources(log: &LogOperations<'_>, isolated: bool) -> Checked {
    for Poll { messages, .. } in &log.polls {
        let mut proof = Vec::new();
        for placement in messages {
            let send = log.sends.get(&placement.message).copied();
            proof.extend(send);
            if has_source(log, placement, isolated) {
                continue;
            }

            let advice = send.and_then(explain_failure);
            let why = advice.as_deref().unwrap_or("No client had sent that.");
            proof.push(placement.by);
            let found = PromiseViolation::new(
                Rule::UnsentMessage,
                &proof,
                format!("{}. {why}", placement.text()),
                FailureEvidence::of_change(send, None, placement.by, placement.objects()),
            )
            .with_headline(format!(
                "a poll returned message {}, which had not been sent",
                placement.name()
            ));
            // `judge` completes the message with the name of the log.
            let message = "a message that was not sent is".to_owned();
            return Err(PromiseViolation { message, ..found });
        }
    }
    Ok(())
}
