//! The live view of a cluster: a few lines with the nodes, the faults in effect and the clients' success.
//!
//! Up to nine nodes each keep their place in a grid. More nodes, or those in a small window, are grouped by their state.
//! No line is wider than the window, and the window is measured for every frame.

use super::style::{self, DEFAULT_COLUMNS, Style, escaped};
use super::{output, status, wrap};
use records::Role;
use records::event::Event;
use records::live::{Completions, LiveCluster, LiveNode, NodeCondition};
use records::values::duration::short;
use std::collections::{BTreeMap, VecDeque};
use std::io::IsTerminal;
use std::time::Duration;

/// The height to assume if the terminal does not tell it.
const DEFAULT_ROWS: usize = 24;
/// The most lines that the nodes take.
const NODE_ROWS: usize = 3;
/// The width of a node in the grid, which is that of `n1 candidate cut off`.
const CELL_WIDTH: usize = 20;
/// The space between two nodes or groups.
const GAP: &str = "  ";
/// A group of more nodes shows their number instead of their names.
const NAMED_NODES: usize = 4;
/// A narrower window has less room for the labels.
const WIDE_COLUMNS: usize = 60;
/// The clients' rates are averages over this time.
const RATE_WINDOW: Duration = Duration::from_secs(1);

/// Draws the frames of the live view.
#[derive(Debug, Default)]
pub struct ClusterScreen {
    /// The completions at the recent frames, oldest first.
    samples: VecDeque<(Duration, Completions)>,
}

impl ClusterScreen {
    /// Draws the view of a run, below its `progress`.
    pub(super) fn draw_run(
        &mut self,
        style: Style,
        at: Duration,
        progress: &Event,
        cluster: &LiveCluster,
    ) {
        output::draw_view(&self.frame(&Window::of_stderr(style), at, Some(progress), cluster));
    }

    /// Draws the view below a prompt, if stderr is a terminal that can redraw. Typed text stays.
    pub fn draw_below(&mut self, prompt: &str, at: Duration, cluster: &LiveCluster) {
        let style = Style::stderr();
        if !std::io::stderr().is_terminal() || style.dumb {
            // `text` needs the samples too.
            if let Some(completions) = cluster.completions {
                self.sample(at, completions);
            }
            return;
        }

        // The prompt and an empty line take two rows.
        let mut window = Window::of_stderr(style);
        window.rows = window.rows.saturating_sub(2);
        let mut lines = self.frame(&window, at, None, cluster);
        if !lines.is_empty() {
            lines.insert(0, String::new());
        }
        output::draw_view_below(prompt, &lines);
    }

    /// Erases the view.
    pub fn erase(&self) {
        output::erase_view();
    }

    /// Returns the view as text that stays, for stdout.
    #[must_use]
    pub fn text(&mut self, at: Duration, cluster: &LiveCluster) -> String {
        let window = Window { style: Style::stdout(), rows: usize::MAX };
        self.frame(&window, at, None, cluster).join("\n") + "\n"
    }

    fn frame(
        &mut self,
        window: &Window,
        at: Duration,
        progress: Option<&Event>,
        cluster: &LiveCluster,
    ) -> Vec<String> {
        let mut lines = Vec::from_iter(progress.map(|event| window.row("Working", &pace(event))));

        let faults =
            if cluster.faults.is_empty() { "none".to_owned() } else { cluster.faults.join(", ") };
        let mut last_lines = vec![window.row("Faults", &faults)];
        if let Some(completions) = cluster.completions {
            let mut text = self.rates(at, completions);
            if let Some(Event::Progress(progress)) = progress {
                text.extend(progress.p99.map(|p99| format!("   p99 {}", short(p99))));
            }
            last_lines.push(window.row("Clients", &text));
        }

        let free_rows = window.rows.saturating_sub(lines.len() + last_lines.len());
        lines.extend(window.nodes(&cluster.nodes, free_rows.clamp(1, NODE_ROWS)));
        lines.extend(last_lines);
        lines.truncate(window.rows);
        lines
    }

    /// Adds a sample, and keeps only one that is at least [`RATE_WINDOW`] old.
    fn sample(&mut self, at: Duration, now: Completions) {
        self.samples.push_back((at, now));
        while self.samples.get(1).is_some_and(|(time, _)| *time + RATE_WINDOW <= at) {
            self.samples.pop_front();
        }
    }

    /// Takes a sample, and describes the completions since the oldest one.
    fn rates(&mut self, at: Duration, now: Completions) -> String {
        self.sample(at, now);
        let Some(&(since, before)) = self.samples.front().filter(|(since, _)| *since < at) else {
            return "…".to_owned();
        };
        let seconds = at.saturating_sub(since).as_secs_f64();
        let rate = |now: u64, before: u64| {
            let count = now.saturating_sub(before);
            // A rare outcome must not be rounded to none.
            status::thousands(((count as f64 / seconds).round() as u64).max(count.min(1)))
        };
        format!(
            "{} ok/s   {} failed/s   {} unknown/s",
            rate(now.ok, before.ok),
            rate(now.fail, before.fail),
            rate(now.info, before.info)
        )
    }
}

/// Returns how far the work has come.
fn pace(progress: &Event) -> String {
    match progress {
        Event::Progress(progress) => format!(
            "{}  {:.0} s / {:.0} s",
            status::bar(progress.elapsed, progress.total),
            progress.elapsed.as_secs_f64(),
            progress.total.as_secs_f64()
        ),
        Event::Busy { with, .. } => with.clone(),
        _ => String::new(),
    }
}

/// The room for the view, and its colours.
struct Window {
    style: Style,
    rows: usize,
}

impl Window {
    fn of_stderr(style: Style) -> Self {
        let stderr = std::io::stderr();
        let style = Style { columns: style::columns(&stderr), ..style };
        Self { style, rows: style::rows(&stderr).unwrap_or(DEFAULT_ROWS) }
    }

    /// Returns the width of a line. The last column stays empty, because some terminals wrap after it.
    fn columns(&self) -> usize {
        self.style.columns.unwrap_or(DEFAULT_COLUMNS).saturating_sub(1)
    }

    fn label(&self, word: &str) -> String {
        let width = if self.columns() < WIDE_COLUMNS { "Working".len() } else { 12 };
        let label: String = format!("{word:>width$} ").chars().take(self.columns()).collect();
        if word.is_empty() { label } else { self.style.good(&label) }
    }

    /// Returns the width beside a label.
    fn room(&self) -> usize {
        self.columns() - wrap::width(&self.label(""))
    }

    fn row(&self, word: &str, text: &str) -> String {
        self.label(word) + &clipped(&escaped(&self.style.plain(text)), self.room())
    }

    /// Returns at most `rows` lines that show the nodes.
    fn nodes(&self, nodes: &[LiveNode], rows: usize) -> Vec<String> {
        let states = Vec::from_iter(nodes.iter().map(|node| NodeText::of(node, nodes)));
        let cell = |(node, state): (&LiveNode, &NodeText)| {
            let text = format!("{} {}", node.id, state.words);
            wrap::padded(&self.paint(state.tone, &text), CELL_WIDTH)
        };
        let mut lines = self.packed(nodes.iter().zip(&states).map(cell));
        // If a cell for each node does not fit, nodes in the same state share one text.
        if lines.len() > rows || self.room() < CELL_WIDTH {
            lines = self.packed(self.groups(nodes, &states).into_iter());
        }

        let is_incomplete = lines.len() > rows;
        lines.truncate(rows);
        if let Some(last) = lines.last_mut()
            && is_incomplete
            && wrap::width(last) + 2 <= self.room()
        {
            last.push_str(" …");
        }

        let labels = std::iter::once("Nodes").chain(std::iter::repeat(""));
        labels.zip(lines).map(|(word, line)| self.label(word) + line.trim_end()).collect()
    }

    /// Returns one text for all nodes in the same state. The ordinary nodes come last, where a small window ends.
    fn groups(&self, nodes: &[LiveNode], states: &[NodeText]) -> Vec<String> {
        let mut groups: BTreeMap<&NodeText, Vec<String>> = BTreeMap::new();
        for (node, state) in nodes.iter().zip(states) {
            groups.entry(state).or_default().push(node.id.to_string());
        }
        let describe = |(state, names): (&NodeText, Vec<String>)| {
            let who = match names.len() {
                ..=NAMED_NODES => names.join(" "),
                count => format!("{count} ×"),
            };
            self.paint(state.tone, &format!("{who} {}", state.words))
        };
        groups.into_iter().map(describe).collect()
    }

    /// Fills lines with `cells`, from left to right.
    fn packed(&self, cells: impl Iterator<Item = String>) -> Vec<String> {
        let mut lines: Vec<String> = Vec::new();
        for cell in cells {
            let needed = GAP.len() + wrap::width(&cell);
            match lines.last_mut() {
                Some(line) if wrap::width(line) + needed <= self.room() => {
                    line.extend([GAP, &cell])
                }
                _ => lines.push(cell),
            }
        }
        lines
    }

    fn paint(&self, tone: Tone, text: &str) -> String {
        let text = clipped(&self.style.plain(text), self.room());
        match tone {
            Tone::Leader => self.style.good(&text),
            Tone::Down => self.style.bad(&text),
            Tone::Troubled => self.style.uncertain(&text),
            Tone::Ordinary => text,
        }
    }
}

/// The colour of a node, and the place of its group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Tone {
    Leader,
    Down,
    Troubled,
    Ordinary,
}

/// What the view says of a node.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct NodeText {
    tone: Tone,
    words: String,
}

impl NodeText {
    fn of(node: &LiveNode, nodes: &[LiveNode]) -> Self {
        let (tone, words) = match node.condition {
            NodeCondition::Down => (Tone::Down, "down".to_owned()),
            NodeCondition::Paused => (Tone::Troubled, "paused".to_owned()),
            NodeCondition::Silent => (Tone::Troubled, "no answer".to_owned()),
            NodeCondition::Up => (Tone::Ordinary, "up".to_owned()),
            NodeCondition::Reports(Role::Leader, _) if !is_sure_leader(node, nodes) => {
                (Tone::Troubled, "leader?".to_owned())
            }
            NodeCondition::Reports(Role::Leader, 0) => (Tone::Leader, "leader".to_owned()),
            NodeCondition::Reports(Role::Leader, term) => {
                (Tone::Leader, format!("leader, term {term}"))
            }
            NodeCondition::Reports(role, _) => (Tone::Ordinary, role.to_string()),
        };
        if node.is_cut_off && node.condition != NodeCondition::Down {
            return Self { tone: Tone::Troubled, words: words + " cut off" };
        }
        Self { tone, words }
    }
}

/// Returns whether `node` says that it leads, and nothing speaks against that. A leader that is cut off, or has been
/// succeeded in a higher term, may not know yet.
#[must_use]
pub fn is_sure_leader(node: &LiveNode, nodes: &[LiveNode]) -> bool {
    let led_term = |node: &LiveNode| match node.condition {
        NodeCondition::Reports(Role::Leader, term) => Some(term),
        _ => None,
    };
    let Some(term) = led_term(node) else { return false };
    !node.is_cut_off && nodes.iter().filter_map(led_term).all(|other| other <= term)
}

/// Shortens a text without colours to `columns`, and ends it with `…` if it was longer.
fn clipped(text: &str, columns: usize) -> String {
    if wrap::width(text) <= columns {
        return text.to_owned();
    }
    let ends = text.char_indices().map(|(at, _)| at);
    let end = ends.take_while(|end| wrap::width(&text[..*end]) < columns).last();
    end.map_or(String::new(), |end| format!("{}…", &text[..end]))
}

#[cfg(test)]
mod tests;
