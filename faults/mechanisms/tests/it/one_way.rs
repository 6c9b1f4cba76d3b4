//! Tests that a link is one direction between two nodes, on connections dialled by either node.

use crate::lab::{ConnectionEnds, ProxyFixture, crosses, is_silent, link, soon, until};
use crate::simulated_time::simulate_time;
use faults::{Heal, NetworkPlan};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[tokio::test(start_paused = true)]
async fn a_one_way_cut_stops_one_way_whoever_dialled() {
    simulate_time!();
    let lab = ProxyFixture::new(2).await;
    // `one` is the end at n1, and `two` is the end at n2.
    let ConnectionEnds { dialler: one, target: two } = lab.pair(1, 2).await;
    let ConnectionEnds { dialler: two_dialled, target: one_dialled } = lab.pair(2, 1).await;
    let mut connections = [(one, two), (one_dialled, two_dialled)];
    for (one, two) in &mut connections {
        crosses(one, two, b"before").await;
        crosses(two, one, b"before").await;
    }

    let before =
        lab.proxies.apply(NetworkPlan::hold([link(1, 2)], Heal::Deliver)).await.unwrap().counters;
    for (one, two) in &mut connections {
        one.write_all(b"held").await.unwrap();
        is_silent(two).await;
        crosses(two, one, b"open").await;
    }

    // A new connection from n2 reaches n1. Node n1 receives its bytes but cannot answer.
    let ConnectionEnds { dialler: mut two, target: mut one } = lab.pair(2, 1).await;
    crosses(&mut two, &mut one, b"open").await;
    one.write_all(b"held").await.unwrap();
    until("the bytes to be held", || lab.counters(1, 2).waiting_bytes >= 3 * 4).await;
    is_silent(&mut two).await;

    let after = lab.proxies.apply(NetworkPlan::default()).await.unwrap().counters;
    let forwarded =
        |from, to| after[&link(from, to)].forwarded_bytes - before[&link(from, to)].forwarded_bytes;
    assert_eq!(
        (forwarded(1, 2), forwarded(2, 1)),
        (0, 3 * 4),
        "three connections have each carried 4 bytes in the open direction"
    );
    assert_eq!(
        after[&link(1, 2)].waiting_bytes,
        3 * 4,
        "the same amount waits in the other direction"
    );

    for (_, two) in &mut connections {
        let mut got = [0; 4];
        soon("bytes", two.read_exact(&mut got)).await.unwrap();
        assert_eq!(&got, b"held");
    }
}
