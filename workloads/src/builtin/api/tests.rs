//! Tests the rules on short histories, and the whole workload on a simulated store.

use super::*;
use crate::Caller;
use checker::Verdict::{Invalid, Unknown, Valid};
use history::{Event, Kind, Nanos, Order, Process, Random};
use std::collections::BTreeMap;

const TICK: Duration = Duration::from_millis(50);
const NODES: [NodeId; 2] = [NodeId(1), NodeId(2)];

fn offered() -> Value {
    let add = json!({"command": "ADD {object} {item}", "args": {"item": ["a", "b"]}});
    json!({"bag": {"create": {}, "drop": {}, "requests": {"add": add, "sort": {}}, "ignore": ["/**/seen"]}})
}

#[derive(Default)]
struct Recording {
    events: Vec<Event>,
    now: Nanos,
}

impl Recording {
    fn push(&mut self, process: Process, kind: Kind, node: NodeId, invocation: Invocation) {
        self.now.0 += 1;
        let Invocation { f, key, value } = invocation;
        let index = self.events.len() as u64;
        let error = (kind == Kind::Fail).then(|| "redirect".to_owned());
        let f = f.to_owned();
        let node = Some(node);
        self.events.push(Event {
            index,
            time: self.now,
            process,
            kind,
            f,
            key,
            value,
            node,
            error,
        });
    }

    fn call(&mut self, node: NodeId, invocation: &Invocation, kind: Kind, value: Value) {
        let process = Process::Client(self.events.len() as u64);
        self.push(process, Kind::Invoke, node, invocation.clone());
        self.push(process, kind, node, Invocation { value, ..invocation.clone() });
    }

    fn fault(&mut self, phase: &str) {
        let value = json!({"phase": phase, "nodes": ["n1"]});
        self.push(
            Process::Nemesis,
            Kind::Info,
            NODES[0],
            Invocation { f: "kill", key: None, value },
        );
    }

    fn history(self) -> History {
        History::from_events(Header::new(NAME), self.events, Order::Time).unwrap()
    }
}

/// Makes a history of one object. `n1=5` is a read, `n1!5` a read and then a final one, and `n1=` a redirect. `later` lets all
/// nodes show a later object, `wait` takes a second, and `new` makes a new object for the reads until `first`.
fn history(words: &str) -> History {
    let mut recording = Recording::default();
    recording.call(NODES[0], &ask_for_offer(), Kind::Ok, offered());
    recording.call(NODES[0], &offer::read("bag", "o0"), Kind::Ok, json!({"id": "o0"}));
    let add = Invocation::on_key(REQUEST, "o1", json!({"kind": "bag", "name": "add"}));
    let mut object = "o1".to_owned();

    for word in words.replace("kill", "start end").split(' ') {
        match word {
            "add" => recording.call(NODES[0], &add, Kind::Ok, Value::Null),
            "add?" => recording.call(NODES[0], &add, Kind::Info, Value::Null),
            "no" => recording.call(NODES[0], &add, Kind::Ok, rejected("full")),
            "sort" | "sort-no" => {
                let sort =
                    Invocation::on_key(REQUEST, "o1", json!({"kind": "bag", "name": "sort"}));
                let answer = if word == "sort" { Value::Null } else { rejected("no") };
                recording.call(NODES[0], &sort, Kind::Ok, answer);
            }
            "start" | "end" => recording.fault(word),
            "first" => "o1".clone_into(&mut object),
            "wait" => recording.now.0 += 1_000_000_000,
            "later" | "new" => {
                let name = format!("o{}", recording.events.len());
                recording.call(
                    NODES[0],
                    &Invocation { key: Some(name.clone()), ..add.clone() },
                    Kind::Ok,
                    Value::Null,
                );
                for node in NODES
                    .into_iter()
                    .filter(|node| word == "later" && words.contains(&node.to_string()))
                {
                    recording.call(node, &offer::read("bag", &name), Kind::Ok, json!({"t": 0}));
                }
                if word == "new" {
                    object = name;
                }
            }
            _ => {
                let node = word[..2].parse().unwrap();
                let state: Value = word[3..].parse().unwrap_or_default();
                let kind = if word.ends_with('=') { Kind::Fail } else { Kind::Ok };
                let mut read = offer::read("bag", &object);
                recording.call(node, &read, kind, state.clone());
                if word.contains('!') {
                    read.value["final"] = true.into();
                    recording.call(node, &read, kind, state);
                }
            }
        }
    }

    recording.history()
}

#[test]
fn only_a_lasting_difference_from_a_certain_state_is_a_violation() {
    for (words, verdict, text) in [
        // The state before the kill is the baseline. Only a final read proves that a difference lasts.
        ("add n1=2 kill n1=2", Valid, r#"["bag create","bag drop","bag sort"]"#),
        (r#"add n1={"n":2} kill n1!{"n":3}"#, Invalid, "(kill n1), `/n` went from 2 to 3 on n1"),
        ("add n1=2 kill n1=3", Unknown, "was not seen to stay so"),
        // The difference passes, and `2.0` equals `2`.
        ("add n1=2 kill n1=1 n1=2.0", Valid, ""),
        // Nothing is compared: no fault comes, the fault never ends, or the state is null.
        ("add n1=2 n1=2", Unknown, "before a fault and compared after it"),
        ("add n1=2 start n1!3", Unknown, "before a fault"),
        ("add n1=null kill n1=null", Unknown, "before a fault"),
        // The state shows no more than an untouched object does.
        (r#"add n1={"id":"o1","seen":1} kill n1={"id":"o1"}"#, Unknown, "all alike"),
        // The only request was rejected.
        ("no n1=2 kill n1=2", Unknown, r#""never_compared",["bag"]"#),
        // No baseline: a request may still take effect, or the nodes had not agreed before the fault.
        ("add? add n1=2 kill n1!3", Unknown, "before a fault"),
        ("add kill n1=2 kill n1!3", Unknown, "before a fault"),
        ("add n2=1 kill n1=2 n2!2 n1!2", Unknown, "before a fault"),
        ("add n1=2 n2=1 kill n1=2 n2!2 n1!2", Unknown, "before a fault"),
        // A node that redirects need not show the state.
        ("add n1=2 n2= kill n1= n2!1", Invalid, "went from 2 to 1 on n2"),
        // Nodes must agree at the end, even without a baseline.
        ("add? n1=2 n2!1 n1!2", Invalid, "its state is 2 on n1, but 1 on n2"),
        ("add n1=2 n2=1 kill n1=2 n2!1 n1!2", Invalid, "to bag o1, its state is 2 on n1"),
        // The final read of n1 came before the nodes were seen to differ.
        ("add? n1!2 n2!3", Unknown, "was not seen to stay so"),
        // The offer ignores `seen`.
        (r#"add n1=[{"seen":1},2] kill n1![{"seen":2},2]"#, Valid, ""),
        // The values under `must_agree` are compared with each other.
        (r#"add n1!{"must_agree":{"g":{"x":[1],"y":[]}}}"#, Invalid, "`/must_agree/g/y` is []"),
        // A state that is too large cannot be compared.
        (r#"add n1=2 kill n1=2 n1={"$unreadable":"state-too-large"}"#, Unknown, "64 KiB"),
    ] {
        expect(words, verdict, text);
    }
}

fn expect(words: &str, verdict: checker::Verdict, text: &str) {
    let history = history(words);
    let result = judge::judge(&history).unwrap().result;
    let said = format!("{result:?} {}", json!(judge::facts(&history)));
    assert!(result.ruling == verdict && said.contains(text), "{words}: {said}");
}

#[test]
fn a_baseline_is_taken_once_the_state_has_settled_in_any_calm_period() {
    for (words, verdict, text) in [
        // After a late change, a baseline needs a later object on each node, and more time than the change took.
        ("add n1=1 n1=2 kill n1!3", Unknown, "changes showed late at bag /"),
        ("add n1=1 later n1=2 wait wait n1=2 kill n1!1", Invalid, "went from 2 to 1"),
        ("add n1=1 later n1=2 wait wait n1=2 kill n1=2", Valid, r#""shown_late",["bag /"]"#),
        ("add n1=1 wait n1=1 later n1=2 wait n1=2 kill n1!3", Unknown, "showed late"),
        ("add n1=1 n1=2 wait wait n1=2 kill n1!3", Unknown, "showed late"),
        // A baseline can also be taken between faults, if the state rests there for a while.
        ("add kill later n1=2 wait n1=2 kill n1!3", Invalid, "went from 2 to 3"),
        ("add kill later n1=2 start wait end later n1=2 kill n1!3", Unknown, "before a fault"),
        ("add kill later n1=1 n1=2 wait n1=2 kill n1=2", Valid, ""),
        ("add kill later n1=2 n2=1 wait n1=2 n2=1 kill n1=3 n2!3 n1!3", Unknown, "before a fault"),
        // A request of unknown outcome may still take effect.
        ("add add? later n1=2 wait n1=2 kill n1!3", Unknown, "before a fault"),
        ("add add? later n1=2 kill later wait n1=2 kill n1=2", Valid, ""),
        (
            "add add? later n1=2 kill later wait n1=2 kill n1!3",
            Unknown,
            "unknown outcome may explain",
        ),
        // One late field leaves the others their direct baseline, but two do not.
        (r#"add n1={"s":0,"n":1} n1={"s":1,"n":1} kill n1!{"s":1,"n":0}"#, Invalid, "`/n` went"),
        (
            r#"add n1={"s":0,"t":0} n1={"s":1,"t":1} kill n1!{"s":1,"t":1,"n":1}"#,
            Unknown,
            "first fault",
        ),
        // A fault may have held up the work behind a late field.
        ("kill add n1=1 later n1=2 wait wait n1=2 kill n1!3", Unknown, "late may explain"),
        ("kill add n1=1 later n1=2 wait wait n1=2 kill n1!null", Invalid, "from 2 to null"),
        ("add n1=1 n1=2 kill later n1=2 wait wait n1=2 kill n1!3", Unknown, "first fault"),
        (
            "add n1=1 n1=2 kill later n1=2 kill later wait wait n1=2 kill n1!null",
            Unknown,
            "late may explain",
        ),
        (
            "add n1=1 n1=2 kill later n1=2 kill later wait wait n1=2 kill n1=2",
            Unknown,
            "first fault",
        ),
        // A new object shows that the first baseline was hasty, but only for its own field.
        (
            r#"add n1={"n":1} kill n1!{"n":2} new n1={"n":1} n1={"n":2}"#,
            Unknown,
            "late may explain",
        ),
        (r#"add n1={"n":1} kill n1!{"n":2} new n1={"m":1} n1={"m":2}"#, Invalid, "from 1 to 2"),
    ] {
        expect(words, verdict, text);
    }
}

#[test]
fn only_a_field_that_keeps_changing_is_left_out() {
    let ticks = |count: u64, rest: &str| {
        let reads = (1..=count).map(|tick| format!(r#"n1={{"t":{tick}{rest}}}"#));
        Vec::from_iter(reads).join(" wait ")
    };
    let n = r#","n":1"#;
    expect(
        &format!(r#"add later {} kill n1!{{"n":1}}"#, ticks(6, n)),
        Valid,
        r#""self_changing",["bag /t"]"#,
    );
    expect(&format!(r#"add later {} kill n1!{{"n":2}}"#, ticks(6, n)), Invalid, "`/n` went");
    expect(
        &format!(r#"add later {} kill n1!{{"n":1}}"#, ticks(3, n)),
        Unknown,
        r#""self_changing",[]"#,
    );

    let both = r#"new n1={"n":1} kill n1={"n":1} first n1={"n":1}"#;
    expect(&format!("add sort later {} {both}", ticks(6, n)), Unknown, "keep changing: bag /t");

    // A backlog explains any number of changes.
    expect(&format!(r#"add {} kill n1!{{"n":1}}"#, ticks(6, n)), Unknown, r#""self_changing",[]"#);

    expect(
        &format!(r#"add later {} kill n1={{"t":0}}"#, ticks(6, "")),
        Unknown,
        "keep changing: bag /t",
    );
}

#[test]
fn a_pass_needs_most_requests_and_a_proof_lists_rejected_ones() {
    expect(
        "add sort n1=2 kill n1=2",
        Valid,
        "1 of them compared across a fault, with 2 of 2 accepted",
    );
    expect("add sort-no n1=2 kill n1=2", Valid, "with 1 of 1 accepted");
    expect(
        "no sort-no add? later n1=2 kill later wait n1=2 kill n1=2",
        Unknown,
        "no effect that was compared: bag add, bag sort",
    );
    expect(&format!("add n1=2 {}kill n1=2", "later ".repeat(10)), Unknown, "only 1 of them");
    expect("add sort-no n1=2 kill n1!3", Invalid, "After 2 requests");
}

#[test]
fn missing_data_comes_first_and_the_form_of_an_empty_value_is_harmless() {
    let history = history(r#"add n1={"e":[],"m":{"a":{}},"i":1} kill n1!{"e":null,"m":{},"i":2}"#);
    let found = differences(&history);
    assert_eq!(Vec::from_iter(found.iter().map(|found| &found.signature)), ["bag /m/*", "bag /i"]);
    let said = format!("{found:?}");
    assert_eq!(
        (said.matches("api.ignore").count(), said.contains(r#"[\"/i\"]"#)),
        (1, true),
        "{said}"
    );
    expect("add n1=[] kill n1!null", Invalid, "went from [] to null");
}

#[test]
fn a_counterexample_keeps_the_objects_on_which_its_baseline_rests() {
    let history = history("add later kill later n1=2 wait n1=2 kill later n1!3");
    let operations = judge::judge(&history).unwrap().result.violations.remove(0).operations;
    let part = Api.excerpt(&history, &operations.into_iter().collect()).unwrap();
    assert_eq!(judge::judge(&part).unwrap().result.ruling, Invalid);
    assert!(
        part.operations.len() < history.operations.len(),
        "the excerpt drops the other objects"
    );
}

#[test]
fn a_request_that_has_had_no_effect_is_preferred() {
    let offer =
        json!({"rare": {"requests": {"x": {}}}, "usual": {"weight": 60000, "requests": {"y": {}}}});
    let caller = Caller { worker: 0, reads_only: false };
    let mut generator = generator(1, Vec::new());
    let mut rare = BTreeSet::new();

    for _ in 0..2000 {
        let request = generator.next(&caller);
        if request.value["kind"] == "rare" {
            rare.extend(request.key.clone());
        }
        generator.complete(&caller, &request, &Completion::Ok(offer.clone()));
    }
    assert_eq!(
        rare.len(),
        1,
        "once its request has had an effect, the rare kind is no longer preferred"
    );
}

#[test]
fn a_weak_promise_allows_a_loss_on_all_nodes() {
    let mut history = history("add n1=2 n2=2 kill n1=1 n2!1 n1!1");
    assert_eq!(judge::judge(&history).unwrap().result.ruling, Invalid);
    history.header.consistency = Some("eventual".to_owned());
    assert_eq!(judge::judge(&history).unwrap().result.ruling, Valid);
}

#[test]
fn each_field_has_one_signature() {
    let history = history(r#"add n1={"m":{"a":1,"c7":1},"n":[1]} kill n1!{"m":{},"n":[2,1]}"#);
    let signatures = differences(&history).into_iter().map(|found| found.signature);
    assert_eq!(Vec::from_iter(signatures), ["bag /m/*", "bag /n"]);
}

/// Runs a store that counts the requests of each object. Some take effect late, and n2 lags by `lag` ticks.
/// It never applies the request `skipped`.
fn simulate(seed: u64, lag: u64, skipped: &str) -> History {
    let limit = TICK * 20;
    let mut random = Random::new(seed, 1);
    let mut generator = generator(seed, Vec::new());
    let mut agenda = Agenda::new(&Header::new(NAME), &NODES, limit, seed);
    let mut recording = Recording::default();
    let mut applied_at = BTreeMap::<_, Vec<u64>>::new();

    for tick in 1..600 {
        let seen = recording.events.len();
        recording.now.0 += TICK.as_nanos() as u64;
        match tick % 200 {
            150 => recording.fault("start"),
            160 => recording.fault("end"),
            _ => {}
        }

        if tick < 500 {
            let caller = Caller { worker: 0, reads_only: false };
            let request = generator.next(&caller);
            let delay = if tick > 1 && random.below(50) == 0 { random.below(40) } else { 0 };
            let answer = if request.f == OFFER { offered() } else { Value::Null };
            generator.complete(&caller, &request, &Completion::Ok(answer.clone()));
            recording.call(
                NODES[0],
                &request,
                if delay > 0 { Kind::Info } else { Kind::Ok },
                answer,
            );
            let lag = if request.value["name"] == skipped { 1000 } else { lag };
            for (node, lag) in NODES.into_iter().zip([0, lag]) {
                applied_at.entry((node, request.key.clone())).or_default().push(tick + delay + lag);
            }
        }

        for node in NODES {
            let due = agenda.due_read(node, recording.now);
            let due = due.or_else(|| agenda.watching_read(node, recording.now));
            let Some(mut read) = due.or_else(|| agenda.random_read(node, recording.now)) else {
                continue;
            };
            if read.disputed_for >= limit {
                read.mark_final();
            }
            let times = applied_at.entry((node, read.invocation.key.clone())).or_default();
            let count = times.iter().filter(|time| **time <= tick).count();
            let state = (count > 0).then(|| json!({"count": count, "now": tick}));
            recording.call(node, &read.invocation, Kind::Ok, json!(state));
        }

        recording.events[seen..].iter().for_each(|event| agenda.add(event));
    }
    recording.history()
}

#[test]
fn late_requests_and_a_backlog_beyond_the_limit_are_no_violation() {
    for seed in 0..10 {
        let result = judge::judge(&simulate(seed, seed * 4, "")).unwrap().result;
        assert_eq!(result.ruling, Valid, "seed {seed}: {}", result.message);
    }
}

#[test]
fn a_request_that_is_not_replicated_is_found_with_its_commands() {
    for seed in 0..5 {
        let [found] = &differences(&simulate(seed, seed, "add"))[..] else { panic!("seed {seed}") };
        assert_eq!(found.signature, "bag /count");
        assert!(found.commands.iter().any(|command| command.starts_with("ADD o")), "{found:?}");
    }
}
