//! Checks the sentences of a proof that consists of cycles.

use super::facts::{Counterexample, fields, number, shows};
use checker::transactions::Level;

/// Two values of a key, the earlier first.
type Order = (u32, u32, u32);

/// One transaction came before another, by `ww`, `wr`, `rw`, `process` or `realtime`.
#[derive(Clone, Copy, Debug)]
struct StatedEdge {
    from: u32,
    to: u32,
    kind: &'static str,
    /// The order of writes that the step needs, unless a read of a list shows it.
    order: Option<Order>,
}

/// The classes of cycles, the mildest last.
const CLASSES: [&str; 5] = ["G0", "G1c", "G-single-item", "G-nonadjacent-item", "G2-item"];

/// Checks a proof, and returns its number of cycles.
pub(super) fn check(
    part: &Counterexample<'_>,
    sentences: &[&str],
    name: &str,
    level: Level,
) -> Result<usize, String> {
    let text = sentences.join(". ").replace("appended", "wrote").replace(". That is", "; that is");
    let mut cases = vec![];
    let mut supposed = vec![];
    let mut classes = vec![];
    let mut missed = vec![];
    let mut steps: Vec<StatedEdge> = Vec::new();

    for sentence in text.split(". ") {
        if let Some([reader, writer]) =
            fields("* should have seen *'s write, but did not", sentence)
        {
            if std::mem::take(&mut missed) != [(number(reader), number(writer))] {
                return Err(format!("`{sentence}` blames the wrong read"));
            }
        } else if sentence.starts_with("No order") || sentence.starts_with("In that case") {
            if sentence.starts_with("No order") != supposed.is_empty() {
                return Err(format!("`{sentence}` misstates what was supposed"));
            }
            missed = steps.iter().filter(|s| s.kind == "rw").map(|s| (s.from, s.to)).collect();
            classes.push(check_cycle(part, &std::mem::take(&mut steps), level)?);
            cases.push(std::mem::take(&mut supposed));
        } else if !sentence.starts_with("Every ") && !sentence.starts_with("There is no other") {
            let read = read_step(part, sentence, level, &mut supposed);
            steps.push(read.ok_or(format!("`{sentence}` does not follow"))?);
        }
    }

    let is_cut = text.contains("Every other order");
    if !steps.is_empty() || (is_cut && cases.len() < 12) || (!is_cut && !cover_all_orders(&cases)) {
        return Err("some order of the writes has no cycle".to_owned());
    }

    let mildest = classes.iter().max().map(|class| CLASSES[*class]);
    if mildest != Some(name.trim_end_matches("-process").trim_end_matches("-realtime")) {
        return Err(format!("the mildest cycle is {mildest:?}"));
    }

    Ok(cases.len())
}

/// Returns the step that a sentence states, if the sentence is true. Adds what it supposes.
fn read_step(
    part: &Counterexample<'_>,
    sentence: &str,
    level: Level,
    supposed: &mut Vec<Order>,
) -> Option<StatedEdge> {
    if let Some([earlier, key, later, rest]) = fields("If * took effect on * before *: *", sentence)
    {
        let step = fact(part, rest)?;
        supposed.push(
            step.order.filter(|order| *order == (number(key), number(earlier), number(later)))?,
        );
        return Some(step);
    }

    if let Some([rest, from, to]) = fields("If *, * must be ordered before *", sentence) {
        let step =
            fact(part, rest).filter(|step| (step.from, step.to) == (number(from), number(to)))?;
        supposed.extend(step.order);
        return Some(step);
    }

    if let Some([rest, from, to]) = fields("*, so T* must be ordered before *", sentence) {
        let step = read_step(part, rest, level, supposed)?;
        return ((step.from, step.to) == (number(from), number(to))).then_some(step);
    }

    let (claim, reason) = sentence.split_once(", because ").unwrap_or((sentence, ""));
    let (claim, older) = claim.split_once("; that is newer than ").unwrap_or((claim, ""));
    let step = fact(part, claim)?;
    let Some((key, earlier, later)) = step.order else { return reason.is_empty().then_some(step) };

    let writers = (part.writer(key, earlier)?, part.writer(key, later)?);
    let is_named = older.is_empty() || older == format!("T{}'s {earlier}", writers.0);
    let follows = if reason == format!("T{} read {earlier} before its own write", writers.1) {
        part.has_overwritten(writers.1, key, earlier)
    } else {
        let cause = fact(part, reason)?;
        (cause.from, cause.to) == writers && cause.order.is_none() && counts(level, cause.kind)
    };
    (is_named && follows).then_some(step)
}

/// Returns the step that a clause states, if the operations in the clause are in the counterexample.
fn fact(part: &Counterexample<'_>, clause: &str) -> Option<StatedEdge> {
    let step =
        |from, to, kind, order| StatedEdge { from: number(from), to: number(to), kind, order };
    let wrote = |txn, key, value| part.writer(number(key), number(value)) == Some(number(txn));

    if let Some([from, key, text, to, value]) =
        fields("* read * as *, so it must be ordered before *, which wrote *", clause)
    {
        let reads = part.reads(number(from), number(key));
        let read = reads.iter().find(|read| shows(text, read) && !read.contains(&number(value)))?;
        let order = if part.has_lists() { None } else { read.first() };
        let order = order.map(|read| (number(key), *read, number(value)));
        return wrote(to, key, value).then(|| step(from, to, "rw", order));
    }

    if let Some([from, value, key, to]) = fields("* wrote * to *, and * read it", clause) {
        let is_read = part.has_read(number(to), number(key), number(value));
        return (wrote(from, key, value) && is_read).then(|| step(from, to, "wr", None));
    }

    let in_list = fields("The list in * has *'s * ahead of *'s *", clause)
        .map(|[key, from, earlier, to, later]| [from, earlier, key, to, later]);
    if let Some([from, earlier, key, to, later]) =
        in_list.or_else(|| fields("* wrote * to * before * wrote *", clause))
    {
        let order = (number(key), number(earlier), number(later));
        let is_shown = |read: &&[u32]| {
            read.iter().take_while(|value| **value != order.2).any(|value| *value == order.1)
        };
        let is_shown = part.has_lists() && part.all_reads(order.0).iter().any(is_shown);
        let step = step(from, to, "ww", if is_shown { None } else { Some(order) });
        return (wrote(from, key, earlier) && wrote(to, key, later)).then_some(step);
    }

    if let Some([from, to]) =
        fields("* and * were run one after the other by the same client", clause)
    {
        return Some(step(from, to, "process", None))
            .filter(|s| part.is_earlier_in_process(s.from, s.to));
    }

    let [from, to] = fields("* had ended before * began", clause)?;
    Some(step(from, to, "realtime", None)).filter(|step| part.has_ended_before(step.from, step.to))
}

/// Returns whether a level orders transactions by steps of this kind.
fn counts(level: Level, kind: &str) -> bool {
    level.implies(match kind {
        "wr" => Level::ReadCommitted,
        "rw" => Level::ReadAtomic,
        "process" => Level::StrongSessionReadUncommitted,
        "realtime" => Level::StrongReadUncommitted,
        _ => Level::ReadUncommitted,
    })
}

/// Checks that steps form a cycle that a level forbids, and returns its class.
fn check_cycle(
    part: &Counterexample<'_>,
    steps: &[StatedEdge],
    level: Level,
) -> Result<usize, String> {
    let pairs = || steps.iter().zip(steps.iter().cycle().skip(1));
    if steps.is_empty() || pairs().any(|(a, b)| a.to != b.from) {
        return Err(format!("{steps:?} is no cycle"));
    }
    if let Some(step) = steps.iter().find(|step| !part.is_committed(step.from)) {
        return Err(format!("nothing shows that T{} committed", step.from));
    }

    let count = |kind| steps.iter().filter(|step| step.kind == kind).count();
    let class = match count("rw") {
        0 => usize::from(count("wr") > 0),
        1 => 2,
        _ => 3 + usize::from(pairs().any(|(a, b)| a.kind == "rw" && b.kind == "rw")),
    };

    let is_forbidden = match class {
        0 | 1 => true,
        2 if level == Level::ReadAtomic => steps.len() == 2 && count("wr") == 1,
        2 if level == Level::Causal => count("ww") == 0,
        2 | 3 => level.implies(Level::SnapshotIsolation),
        _ => level.implies(Level::Serializable),
    };
    if !is_forbidden || steps.iter().any(|step| !counts(level, step.kind)) {
        return Err(format!("{level} allows {steps:?}"));
    }

    Ok(class)
}

/// Returns whether each way to order the pairs of writes satisfies all suppositions of some case.
fn cover_all_orders(cases: &[Vec<Order>]) -> bool {
    if cases.iter().any(Vec::is_empty) {
        return true;
    }
    let Some(&(key, a, b)) = cases.first().and_then(|case| case.first()) else {
        return false;
    };
    [((key, a, b), (key, b, a)), ((key, b, a), (key, a, b))].iter().all(|(chosen, opposite)| {
        let possible = cases.iter().filter(|case| !case.contains(opposite));
        let rest =
            possible.map(|case| case.iter().copied().filter(|order| order != chosen).collect());
        cover_all_orders(&Vec::from_iter(rest))
    })
}
