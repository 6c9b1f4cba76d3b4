//! Compares the frames of the live view with a snapshot, and checks that they fit any window.

use super::*;
use crate::assert_snapshot;
use NodeCondition::{Down, Paused, Reports, Silent, Up};
use history::NodeId;
use records::event::WorkProgress;

const FOLLOWER: NodeCondition = Reports(Role::Follower, 6);
const LEADER: NodeCondition = Reports(Role::Leader, 6);
const OLD_LEADER: NodeCondition = Reports(Role::Leader, 5);

/// Returns a cluster that begins with the `first` nodes, and has followers for the rest.
fn cluster(count: u16, first: &[NodeCondition], cut_off: &[u16], fault: &str) -> LiveCluster {
    let conditions = first.iter().copied().chain(std::iter::repeat(FOLLOWER));
    let node =
        |(id, condition)| LiveNode { id: NodeId(id), condition, is_cut_off: cut_off.contains(&id) };
    LiveCluster {
        nodes: (1..=count).zip(conditions).map(node).collect(),
        faults: fault.split_terminator(", ").map(str::to_owned).collect(),
        completions: Some(Completions { ok: 1244, fail: 12, info: 3 }),
    }
}

/// Returns the frame one second after a start without completions.
fn frame(cluster: &LiveCluster, columns: usize, rows: usize, colour: bool) -> Vec<String> {
    let progress = Event::Progress(WorkProgress {
        elapsed: Duration::from_secs(41),
        total: Duration::from_secs(60),
        p99: Some(Duration::from_millis(31)),
        ..WorkProgress::default()
    });
    let window = Window { style: Style { colour, dumb: false, columns: Some(columns) }, rows };
    let mut screen = ClusterScreen { samples: [(Duration::ZERO, Completions::default())].into() };
    screen.frame(&window, RATE_WINDOW, Some(&progress), cluster)
}

fn troubled(count: u16) -> LiveCluster {
    let first = [OLD_LEADER, LEADER, Down, Paused, Reports(Role::Candidate, 6), Silent];
    cluster(count, &first, &[1, 5], "partition n1 n5 ┃ n2 n3 n4 n6 n7 n8 n9, kill n3, pause n4")
}

#[test]
fn golden_frames() {
    let mut text = String::new();
    for (title, cluster, columns, rows) in [
        ("healthy", cluster(3, &[LEADER], &[], ""), 80, 24),
        ("a cut-off leader", cluster(3, &[LEADER], &[1], "partition n1 ┃ n2 n3"), 80, 24),
        ("a succeeded leader", cluster(3, &[OLD_LEADER, LEADER], &[], ""), 80, 24),
        ("no terms", cluster(2, &[Reports(Role::Leader, 0)], &[], ""), 80, 24),
        ("no probe", cluster(3, &[Up, Down, Up], &[], "kill n2"), 80, 24),
        ("no clients", LiveCluster { completions: None, ..cluster(1, &[Up], &[], "") }, 80, 24),
        ("9 nodes", troubled(9), 80, 24),
        ("50 nodes", troubled(50), 80, 24),
        ("narrow", cluster(5, &[LEADER, Down], &[], "kill n2"), 36, 24),
        ("short", troubled(9), 80, 4),
    ] {
        text += &format!("# {title}\n{}\n\n", frame(&cluster, columns, rows, false).join("\n"));
    }

    assert_snapshot("live_view", &text);
}

/// A line that wraps, or a frame that scrolls, could not be erased.
#[test]
fn every_frame_fits_its_window() {
    for (count, colour) in [(1, false), (3, true), (9, true), (50, false)] {
        for (columns, rows) in (1..=100).flat_map(|columns| [1, 3, 24].map(|rows| (columns, rows)))
        {
            let lines = frame(&troubled(count), columns, rows, colour);
            // The progress, the faults and the clients take one line each, and the nodes at most three.
            assert!((1..=rows.min(6)).contains(&lines.len()), "{rows} rows: {lines:#?}");
            assert!(lines.iter().all(|line| wrap::width(line) < columns), "{columns}: {lines:#?}");
        }
    }
}

#[test]
fn rates_are_those_of_the_last_second() {
    let mut screen = ClusterScreen::default();
    // `ok` and `info` are totals since the start.
    for (ms, ok, info, expected, why) in [
        (0, 900, 0, "…", "one sample has no rate"),
        (500, 1000, 0, "200 ok/s   0 failed/s   0 unknown/s", "100 in half a second"),
        (1500, 1000, 0, "0 ok/s   0 failed/s   0 unknown/s", "nothing has completed for a second"),
        (5500, 1000, 1, "0 ok/s   0 failed/s   1 unknown/s", "one in four seconds is not none"),
    ] {
        let rates = screen.rates(Duration::from_millis(ms), Completions { ok, fail: 0, info });
        assert_eq!(rates, expected, "{why}");
    }
}
