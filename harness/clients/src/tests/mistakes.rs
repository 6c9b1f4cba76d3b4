//! Tests of what a protocol adds to a system, and of the error for each mistake in the table `client`.

use super::{grpc, load};
use history::NodeId;
use records::values::secrets::{arguments, masked};

#[test]
fn a_mistake_is_told_with_its_line_its_key_and_a_remedy() {
    let mut cases = include_str!("mistakes.txt").lines();
    while let Some((keys, expected)) = cases.next().zip(cases.next()) {
        let http = "[client]; protocol = 'http'; write = { method = 'PUT', path = '/' };";
        let keys = keys.replace("GRPC; ", grpc::STORE).replace("HTTP;", http).replace("; ", "\n");
        let message = load(&keys, &[]).err().expect(&keys).message;
        assert!(message.ends_with(expected.trim()), "{keys}\n{message}");
    }
}

#[test]
fn a_password_is_a_secret_and_so_is_a_variable_in_it() {
    let keys = "variables.word = 'sesame'\nclient = { protocol = 'redis', user = 'me', password = '{word}!' }";
    load(keys, &[]).unwrap();
    assert_eq!(masked("sesame! bWU6c2VzYW1lIQ=="), "[masked password] [masked password]");
    load(keys, &["word=barley"]).unwrap();
    let words = ["word=barley", "database=barley"].map(str::to_owned);
    assert_eq!(arguments::hide(&words, "S_"), ["word=[masked S_WORD]", "database=barley"]);
}

#[test]
fn a_protocol_probes_the_main_kind_unless_the_file_says_otherwise() {
    // `are_programs` says whether a program probes n3, of the main kind, and n4, of the other kind.
    for (keys, has_leaders, are_programs) in [
        ("", true, [false, true]),
        ("probe = 'p'", true, [true, true]),
        ("failover = 'none'", false, [false, true]),
    ] {
        let kind = "kind.other = { start = 's', probe = 'p' }";
        let system = load(&format!("client.protocol = 'etcd'\n{keys}\n{kind}"), &[]).unwrap();
        let nodes = &system.profile().nodes;
        assert_eq!(nodes.has_leaders, has_leaders, "{keys}");
        assert_eq!([3, 4].map(|node| nodes.is_probed_by_program(NodeId(node))), are_programs);
    }
}
