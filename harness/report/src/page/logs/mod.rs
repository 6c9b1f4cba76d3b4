//! The logs of a run beside its faults, roles and operations: on the page, and for `harness logs`.
//!
//! `log_text` makes a line safe to show and finds its shape. `events` turns what the harness recorded into lines. `scan`
//! reads each log once and keeps a bounded part of it, `excerpt` chooses what the page embeds, marks and folds, and
//! `html` renders that. Nothing here knows the format of any system's log.

pub(crate) mod events;
mod excerpt;
mod html;
mod scan;
#[cfg(test)]
pub(crate) mod tests;

pub(super) use excerpt::Excerpt;

use history::Nanos;
use std::ops::RangeInclusive;
use verdict::explanation::Scene;

/// How much is shown on each side of a scene. A line may arrive after its effect, and a fault begins before it is in
/// effect.
const MARGIN_NANOS: u64 = 100_000_000;

/// Returns the times whose lines are shown for a failure.
pub(crate) fn window(scene: &Scene) -> RangeInclusive<Nanos> {
    Nanos(scene.from.0.saturating_sub(MARGIN_NANOS))
        ..=Nanos(scene.until.0.saturating_add(MARGIN_NANOS))
}
