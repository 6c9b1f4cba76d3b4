//! Tests of the router of n1, in a cluster of n0, n1 and n2 (Maelstrom's names).

use super::*;

struct Bench {
    router: Arc<Router>,
    said: Box<dyn Fn() -> String>,
}

fn bench() -> Bench {
    let (log, said) = Log::kept();
    Bench { router: Router::new(2, 3, log), said: Box::new(said) }
}

impl Bench {
    fn writes(&self, line: &str) {
        self.router.handle_node(&Line::Complete(line.into()));
    }

    fn to_node(&self) -> Option<String> {
        text(&self.router.to_node())
    }

    fn to_peer(&self, node: u16) -> Option<String> {
        text(&self.router.to_peer(node).expect("a peer"))
    }
}

fn text(queue: &Queue) -> Option<String> {
    queue.try_take().map(|line| String::from_utf8(line).expect("text"))
}

fn message(src: &str, dest: &str, body: &str) -> String {
    format!(r#"{{"src":"{src}","dest":"{dest}","body":{body}}}"#)
}

#[test]
fn what_a_node_says_to_another_one_waits_for_that_one_alone() {
    let bench = bench();
    let line = message("n1", "n2", r#"{"type":"gossip","anything":[1.0]}"#);
    bench.writes(&line);
    assert_eq!(bench.to_peer(3), Some(line));
    assert_eq!((bench.to_peer(1), bench.to_node()), (None, None));

    bench.writes(&message("n1", "n1", "{}"));
    assert_eq!(bench.to_node(), Some(r#"{"id":0,"src":"n1","dest":"n1","body":{}}"#.to_owned()));

    bench.router.handle_peer(message("n0", "n1", "{}").as_bytes());
    assert_eq!(bench.to_node(), Some(r#"{"id":1,"src":"n0","dest":"n1","body":{}}"#.to_owned()));

    bench.router.handle_peer(message("n0", "n2", "{}").as_bytes());
    assert_eq!((bench.to_node(), bench.to_peer(3)), (None, None), "nothing is passed on twice");
    assert_eq!((bench.said)(), "");
}

#[test]
fn a_client_asks_and_gets_its_own_answer() {
    let bench = bench();
    let (first, to_first) = bench.router.add_client();
    let (second, to_second) = bench.router.add_client();
    assert_eq!((first, second), (2, 5), "as those do that call at the second of three nodes");
    bench.router.handle_client(second, r#"{"type":"read","msg_id":1,"key":3}"#);
    let asked = r#"{"id":0,"src":"c5","dest":"n1","body":{"type":"read","msg_id":1,"key":3}}"#;
    assert_eq!(bench.to_node(), Some(asked.to_owned()));
    let answer = message("n1", "c5", r#"{"type":"read_ok","in_reply_to":1,"value":4}"#);
    bench.writes(&answer);
    assert_eq!((text(&to_first), text(&to_second)), (None, Some(answer.clone())));
    bench.router.remove_client(second);
    bench.writes(&answer);
    assert_eq!((text(&to_second), (bench.said)()), (None, String::new()), "late is not wrong");
}

#[test]
fn a_client_may_be_answered_by_a_node_at_which_it_does_not_call() {
    let bench = bench();
    let away = message("n1", "c4", r#"{"type":"write_ok","in_reply_to":1}"#);
    bench.writes(&away);
    assert_eq!(bench.to_peer(1), Some(away), "c4 calls at n0");
    let (client, queue) = bench.router.add_client();
    let here = message("n0", &format!("c{client}"), r#"{"type":"write_ok","in_reply_to":1}"#);
    bench.router.handle_peer(here.as_bytes());
    assert_eq!(text(&queue), Some(here));
    assert_eq!((bench.said)(), "");
}

#[test]
fn a_line_that_is_none_is_quoted_and_the_next_one_is_read() {
    let bench = bench();
    bench.writes("debug: 42");
    bench.router.handle_node(&Line::TooLong(b"xxx".to_vec()));
    bench.writes(&message("n1", "n3", "{}"));
    let (client, queue) = bench.router.add_client();
    let answer =
        message("n1", &format!("c{client}"), r#"{"type":"write_ok","in_reply_to":1,"k":2}"#);
    bench.writes(&answer);
    bench.router.log_unfinished_line(b"{\"src\"");
    let line = message("n1", "n0", "{}");
    bench.writes(&line);

    assert_eq!(bench.to_peer(1), Some(line));
    assert_eq!(text(&queue), Some(answer.clone()), "it is passed on all the same");

    let told = [
        "it is not a JSON object: `debug: 42`".to_owned(),
        format!("`n3` does not exist: the nodes are n0 to n2: `{}`", message("n1", "n3", "{}")),
        format!("a `write_ok` has no `k`: `{answer}`"),
        "its last line has no newline: `{\"src\"`".to_owned(),
    ];
    let told = told.map(|complaint| format!("[f00d] not of the protocol: {complaint}\n"));
    let long = "a line of more than 16 MiB is neither read nor delivered: `xxx`\n";
    let (first, rest) = told.split_first().expect("some");
    assert_eq!((bench.said)(), format!("{first}{long}{}", rest.concat()), "too long is not wrong");
}

#[test]
fn a_service_is_asked_and_answers() {
    let bench = bench();
    let asked = message("n1", "seq-kv", r#"{"type":"read","msg_id":9,"key":"x"}"#);
    bench.writes(&asked);
    assert_eq!(text(&bench.router.to_services()), Some(asked));
    assert_eq!(bench.to_node(), None, "a request to a service does not return to the node");

    bench.router.handle_service(message("seq-kv", "n1", r#"{"type":"read_ok"}"#).as_bytes());
    let answer = r#"{"id":0,"src":"seq-kv","dest":"n1","body":{"type":"read_ok"}}"#;
    assert_eq!(bench.to_node(), Some(answer.to_owned()));
    assert_eq!((bench.said)(), "");
}

/// Regression test: a program that echoes its input received its own messages in an endless loop.
#[test]
fn a_node_that_writes_back_what_it_reads_is_told_of_and_not_heard() {
    let bench = bench();
    bench.router.send_init();
    let (client, answers) = bench.router.add_client();
    let _greeting = text(&answers);
    bench.router.handle_client(client, r#"{"type":"read","msg_id":1,"key":1}"#);
    bench.router.handle_peer(message("n2", "n1", r#"{"type":"gossip"}"#).as_bytes());

    for src in ["c0", "c2", "n2"] {
        let echo = bench.to_node().expect("a message");
        assert!(echo.contains(&format!("\"src\":\"{src}\",\"dest\":\"n1\"")), "{echo}");
        bench.writes(&echo);
        let told = format!("it is sent as `{src}` to n1, and that is this node itself: `{echo}`\n");
        assert!((bench.said)().ends_with(&told), "{}", (bench.said)());
    }

    bench.writes(&message("n3", "n0", "{}"));
    let nobody =
        format!("it is sent as `n3`, which does not exist: `{}`\n", message("n3", "n0", "{}"));
    assert!((bench.said)().ends_with(&nobody), "{}", (bench.said)());

    assert_eq!(
        (bench.to_node(), text(&answers)),
        (None, None),
        "neither the node nor its client gets these lines"
    );
    assert_eq!((bench.to_peer(1), bench.to_peer(3)), (None, None), "no peer gets these lines");
}

#[test]
fn a_node_is_asked_to_begin_before_it_hears_anything_else() {
    let bench = bench();
    bench.router.send_init();
    bench.router.handle_peer(message("n0", "n1", "{}").as_bytes());
    let first: Value = serde_json::from_str(&bench.to_node().expect("a line")).expect("JSON");
    let body =
        json!({"type": "init", "msg_id": 1, "node_id": "n1", "node_ids": ["n0", "n1", "n2"]});
    assert_eq!(first["body"], body);
    let said = || parse_init_answer(&bench.router.to_initiator().try_take().expect("an answer"));
    // Additional fields are ignored, as in Maelstrom.
    bench.writes(&message("n1", "c0", r#"{"type":"init_ok","in_reply_to":1,"version":"0.1"}"#));
    assert_eq!(said(), Some(Ok(())));
    bench.writes(&message("n1", "c0", r#"{"type":"init_ok","in_reply_to":2}"#));
    assert_eq!(said(), None, "it answers something else");
    bench.writes(&message("n1", "c0", r#"{"type":"error","in_reply_to":1,"code":13}"#));
    let refusal = said().expect("an answer").expect_err("no");
    assert!(refusal.starts_with("it answered `init` with {\"code\":13,"), "{refusal}");
    assert_eq!((bench.said)(), "");
}

/// Maelstrom's own `raft.py` does this: a follower forwards the unchanged request to the leader,
/// with the client as its sender. The client receives the leader's answer through the node that it
/// is connected to.
#[test]
fn a_request_may_be_passed_on_under_its_clients_name_and_is_answered_where_it_came_from() {
    let follower = bench();
    let leader = Router::new(1, 3, Log::kept().0);
    let (client, answers) = follower.router.add_client();

    follower.router.handle_client(client, r#"{"type":"read","msg_id":7,"key":1}"#);
    let asked = follower.to_node().expect("a request");
    assert!(asked.contains(r#""src":"c2","dest":"n1""#), "{asked}");

    follower.writes(&asked.replace(r#""dest":"n1""#, r#""dest":"n0""#));
    leader.handle_peer(follower.to_peer(1).expect("it is carried").as_bytes());
    let asked = text(&leader.to_node()).expect("the leader hears it");
    assert!(asked.contains(r#""src":"c2","dest":"n0""#), "{asked}");

    let answer = message("n0", "c2", r#"{"type":"read_ok","in_reply_to":7,"value":4}"#);
    leader.handle_node(&Line::Complete(answer.clone().into_bytes()));
    let back = text(&leader.to_peer(2).expect("a peer")).expect("it is carried");
    follower.router.handle_peer(back.as_bytes());
    assert_eq!(text(&answers), Some(answer));

    // A node may send a request to a service in a client's name. The client receives the answer of
    // the service, and also an answer that its node forwards from the leader.
    follower.writes(&message("c2", "lin-kv", r#"{"type":"read","msg_id":8,"key":1}"#));
    assert!(text(&follower.router.to_services()).is_some());
    for src in ["lin-kv", "n0"] {
        let answer = message(src, "c2", r#"{"type":"read_ok","in_reply_to":8,"value":4}"#);
        match src {
            "n0" => follower.writes(&answer),
            _ => follower.router.handle_service(answer.as_bytes()),
        }
        assert_eq!(text(&answers), Some(answer));
    }

    assert_eq!((follower.to_node(), (follower.said)()), (None, String::new()));
}

/// Returns the `msg_id` of the `topology` message to n1, if one was sent.
fn told(bench: &Bench) -> Option<String> {
    let line: Value = serde_json::from_str(&bench.to_node()?).expect("JSON");
    assert_eq!((&line["src"], &line["body"]["type"]), (&json!("c0"), &json!("topology")));
    assert_eq!(line["body"]["topology"]["n1"], json!(["n0"]));
    Some(line["body"]["msg_id"].to_string())
}

#[test]
fn a_node_is_told_its_neighbours_once_in_its_life_and_not_before_it_has_begun() {
    let bench = bench();
    let (asker, to_asker) = bench.router.add_client();
    let (two, to_two) = bench.router.add_client();

    bench.router.request_topology(asker);
    assert_eq!(told(&bench), None, "it has not begun");

    bench.router.mark_initialized();
    assert_eq!(told(&bench), Some("2".to_owned()));
    // The bridge sends the word `topology` to its peers before the node can send them messages
    // about later requests.
    let word = Some("topology".to_owned());
    assert_eq!((bench.to_peer(1), bench.to_peer(3)), (word.clone(), word));

    bench.router.request_topology(two);
    bench.router.handle_peer(b"topology");
    assert_eq!((text(&to_asker), text(&to_two)), (None, None), "it has not agreed");

    bench.writes(&message("n1", "c0", r#"{"type":"topology_ok","in_reply_to":2}"#));
    let agreed = Some(String::new());
    assert_eq!((text(&to_asker), text(&to_two)), (agreed.clone(), agreed.clone()));

    bench.router.request_topology(asker);
    assert_eq!(text(&to_asker), agreed, "on another connection as well");
    assert_eq!(
        (told(&bench), bench.to_peer(1), bench.to_peer(3)),
        (None, None, None),
        "the topology is sent only once"
    );
    assert_eq!((bench.said)(), "");
}

#[test]
fn a_node_is_told_its_neighbours_before_it_hears_of_others_work_and_may_refuse() {
    let bench = bench();
    bench.router.mark_initialized();
    bench.router.handle_peer(b"topology");
    bench.router.handle_peer(message("n0", "n1", r#"{"type":"gossip"}"#).as_bytes());
    assert_eq!(told(&bench), Some("2".to_owned()));
    assert!(bench.to_node().is_some_and(|line| line.contains("gossip")));
    bench.writes(&message("n1", "c0", r#"{"type":"error","in_reply_to":2,"code":10}"#));
    let (client, queue) = bench.router.add_client();
    bench.router.request_topology(client);
    let answer = text(&queue).expect("an answer");
    assert!(answer.starts_with("no answer to `topology`: {"), "{answer}");
    assert_eq!((bench.said)(), "");
}
