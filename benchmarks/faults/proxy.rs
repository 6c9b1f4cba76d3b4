//! Measures the latency that the proxy adds to a round trip of 1 KiB over loopback on one connection,
//! and how long it takes to apply a plan while that connection is busy.
//!
//! Run it with `cargo benchmark faults --bench proxy`.

use criterion::{Criterion, criterion_group, criterion_main};
use faults::proxy::{Proxies, Upstream};
use faults::{Heal, Link, NetworkPlan};
use history::NodeId;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

const MESSAGE_BYTES: usize = 1024;

/// Starts a server that sends every message back, with one thread for each connection.
fn echo() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            thread::spawn(move || answer(stream));
        }
    });
    address
}

fn answer(mut stream: TcpStream) {
    let mut message = [0; MESSAGE_BYTES];
    let _ = stream.set_nodelay(true);
    while stream.read_exact(&mut message).is_ok() && stream.write_all(&message).is_ok() {}
}

fn round_trip(stream: &mut TcpStream) {
    let mut message = [1; MESSAGE_BYTES];
    stream.write_all(&message).expect("the echo reads");
    stream.read_exact(&mut message).expect("the echo answers");
}

fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).expect("the echo listens");
    stream.set_nodelay(true).expect("a socket option");
    stream
}

fn benches(criterion: &mut Criterion) {
    let echo = echo();
    let nodes = [NodeId(1), NodeId(2), NodeId(3)];
    let proxies = Proxies::start(&nodes).expect("the proxy starts");
    proxies.set_upstream(nodes[1], Some(Upstream { peer: echo, client: echo }));
    let through = proxies.peer_address(nodes[0], nodes[1]).expect("the proxy knows both");

    for (name, address) in [("round trip, direct", echo), ("round trip, hub", through)] {
        let mut stream = connect(address);
        criterion.bench_function(name, |bencher| bencher.iter(|| round_trip(&mut stream)));
    }

    let mut busy = connect(through);
    let _busy = thread::spawn(move || {
        loop {
            round_trip(&mut busy);
        }
    });

    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    // The plan does not hold the links of the busy connection, so its traffic continues.
    let plan = NetworkPlan::hold([Link::new(nodes[0], nodes[2])], Heal::Deliver);
    criterion.bench_function("apply a plan", |bencher| {
        bencher.iter(|| runtime.block_on(proxies.apply(plan.clone())).expect("the proxy answers"));
    });
    std::mem::forget(proxies);
}

criterion_group!(proxy, benches);
criterion_main!(proxy);
