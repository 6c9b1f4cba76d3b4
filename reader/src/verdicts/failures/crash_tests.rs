//! Tests the signatures of crashes. `testdata/traces` has the output of small real programs, with other folders.

use super::{DistinctFailure, FailureKind, Signature};
use crate::verdicts::{Check, CheckName, Verdict};
use records::fatal_error::uncaught;
use records::logs::crash::record;
use std::collections::BTreeSet;
use std::path::Path;

/// Each trace with the id that 0.7.0 printed for it, and its title.
const TRACES: &str = r#"
cpp-assert        fe1371 store: store.cc: void store::Log::Check(): Assertion `last' failed.
cpp-exception     766c8c terminate called after throwing an instance of 'std::out_of_range' what(): vector::_M_range_check: __n (which is …) >= this->size() (which is …)
cpp-sanitizer     66f523 ==…==ERROR: AddressSanitizer: SEGV on unknown address … (pc … bp … sp …) (store.cc) · in store::Log::Cut, called by store::Apply
cpp-signal        e58d26 SIGSEGV · in _ZN5store3Log3CutEv, called by _ZN5store5ApplyEi
erlang-boot       4ad68b init terminating in do_boot ({{badmatch · in store:cut, called by store:apply_entry
erlang-server     6039af init terminating in do_boot ({{{badmatch · in store:cut, called by store:apply_entry
go-library        ec8fa0 panic: commit index … is out of range (main.go) · in main.(*Log).commit, called by main.step
go-nil            6f3aa7 panic: runtime error: invalid memory address or nil pointer dereference (main.go) · in main.(*Log).cut, called by main.step
go-repanic        fd18a7 panic: runtime error: invalid memory address or nil pointer dereference [recovered] (main.go) · in main.(*Log).cut, called by main.step
java-signal       675582 # A fatal error has been detected by the Java Runtime Environment: · in Unsafe_PutInt
java-wrapped      25d79b java.lang.IndexOutOfBoundsException (Store.java) · in Store.truncate, called by Store.step
node-assert       381640 AssertionError [ERR_ASSERTION]: Expected values to be strictly equal: (as.js) · in truncate, called by Timeout.apply [as _onTimeout]
node-cause        ba742c TypeError: Cannot read properties of undefined (reading 'term') (cause.js) · in vote, called by step
node-library      0d0e9b Error (fs.js) · in Timeout.load [as _onTimeout]
node-string       381640 no log
python-destructor 2cc541 ValueError: bad state: (dtor.py) · in load, called by <module>: `raise ValueError("bad state:\nterm 3 is below 4")`
python-handler    618403 KeyError (handler.py) · in fetch, called by read: `return {}["snapshot"]`
python-signal     e14b7a Fatal Python error: Segmentation fault (segv.py) · in read, called by apply
python-wrapped    6decab json.decoder.JSONDecodeError (wrap.py) · in parse, called by load: `def parse(text): return json.loads(text)`
rust-expect       572362 panicked at store.rs: no term: ParseIntError { kind: InvalidDigit } · in store::main
rust-library      eb4273 panicked at index.rs: range start index … out of range for slice of length … · in store::cut, called by store::main
"#;

fn trace(name: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/traces");
    std::fs::read_to_string(folder.join(format!("{name}.txt"))).unwrap()
}

/// Returns the lines that a run records of this output.
fn recorded(output: &str) -> Vec<String> {
    let lines = Vec::from_iter(output.lines().filter(|line| !line.trim().is_empty()));
    record(&lines).into_iter().map(str::to_owned).collect()
}

fn crash(output: &str, signal: Option<i32>) -> DistinctFailure {
    let log = recorded(output);
    DistinctFailure::of_crash(&log, signal).with_former_id(&log, signal)
}

fn name(output: &str, signal: Option<i32>) -> String {
    crash(output, signal).title.replace("a node crashed: ", "")
}

#[test]
fn a_real_trace_is_named_by_its_innermost_cause_and_keeps_its_former_id() {
    let mut ids = BTreeSet::new();
    let mut table = "\n".to_owned();
    for file in TRACES.lines().filter_map(|row| row.split(' ').next()).skip(1) {
        let output = trace(file);
        let signal = file.ends_with("-signal").then_some(libc::SIGSEGV);
        let failure = crash(&output, signal);
        let former_id = failure.former_ids[0].replace("crash-", "");
        table += &format!("{file:17} {former_id} {}\n", name(&output, signal));
        assert!(ids.insert(failure.id()), "{file}");
        assert!(signal.is_some() || uncaught(&recorded(&output)).is_some(), "{file}");

        let elsewhere =
            output.replace("/src/store/", "/home/ci/work/").replace("/opt/go-1/", "/usr/local/go/");
        let earlier = "12:00:01 ERROR cannot reach n2\n12:00:01 INFO applied\n".repeat(20);
        assert_eq!(crash(&(earlier + &elsewhere), signal).signature, failure.signature, "{file}");
    }
    assert!(table == TRACES, "{table}");
}

#[test]
fn the_trace_after_a_signal_names_the_functions() {
    let glog = "*** SIGSEGV (@0x8) received by PID 7; stack trace: ***\n    @ 0x7f20 (unknown)\n    \
        @ 0x4a10 db::Log::Cut()\n    @ 0x4a20 db::Apply()\n    @ 0x7f09 start_thread";
    let redis = "7:M 1:00 # Redis 7 crashed by signal: 11\nEIP:\nredis *:1(cut+0x4)[0x55]\n\
        Backtrace:\n/lib/libc.so.6(+0x3c)[0x7f]\nredis *:1(idle+0x4)[0x56]";
    let expected = "SIGSEGV · in db::Log::Cut, called by db::Apply";
    assert_eq!(name(&format!("ERROR no peer\n{glog}"), Some(libc::SIGSEGV)), expected);
    assert_eq!(name(redis, Some(libc::SIGSEGV)), "# Redis … crashed by signal: … · in cut");
}

#[test]
fn an_error_that_the_node_survived_names_no_crash() {
    let served = "12:00:02 INFO applied\n".repeat(30);
    for error in ["12:00:01 ERROR cannot reach n2", "Exception in thread \"a\" a.Timeout"] {
        assert_eq!(name(error, Some(libc::SIGSEGV)), "SIGSEGV");
        assert_eq!(name(&format!("{error}\n{served}no space"), None), "no space");
    }
    assert_eq!(name("FATAL no term", Some(libc::SIGTRAP)), "FATAL no term");
    assert_eq!(name("ERROR no term", Some(libc::SIGABRT)), "ERROR no term");
    let former = Signature::new(FailureKind::Crash, "ERROR no peer").id();
    assert_eq!(
        crash(&format!("ERROR no peer\n{served}"), Some(libc::SIGSEGV)).former_ids,
        [former]
    );
}

#[test]
fn one_place_is_one_failure_with_all_its_former_ids() {
    let torn = trace("python-wrapped").replace("cannot start", "cannot go on");
    let empty =
        trace("python-wrapped").replace("Unterminated string starting at", "Expecting value");
    let crashes = [torn, empty].map(|output| crash(&output, None));
    let former_ids = crashes.each_ref().map(|crash| crash.former_ids[0].clone());
    let mut check = Check::of(CheckName::Crashes, Verdict::Invalid, "");
    check.set_failures(crashes);
    assert_eq!(Vec::from_iter(check.failures().iter().map(|one| &one.former_ids)), [&former_ids]);
    assert_eq!(name("panic: unexpected EOF", None), name("panic: EOF", None));
}

#[test]
fn the_id_of_one_crash_never_accepts_another_with_the_same_former_id() {
    let [bare, traced] = ["elected".to_owned(), trace("cpp-signal")]
        .map(|output| crash(&output, Some(libc::SIGSEGV)));
    assert_eq!(bare.former_ids, traced.former_ids);
    assert!(!bare.shares_id(&traced));
}

#[test]
fn a_cause_without_own_frames_has_those_of_its_wrapper() {
    let output = "Exception in thread \"a\" a.Failed\n\tat db.Log.cut(Log.java:1)\n\
        Caused by: java.io.EOFException\n\tat java.io.A.read(A.java:1)\n\
        a.Other\n\tat db.Peer.send(Peer.java:1)";
    assert_eq!(name(output, None), "java.io.EOFException (Log.java) · in db.Log.cut");
}

#[test]
fn a_long_report_is_recorded_with_its_cause() {
    let frames = "\tat db.Loop.run(Loop.java:1)\n".repeat(1_000);
    let output = trace("java-wrapped").replace("Caused by", &format!("{frames}Caused by"));
    assert!(recorded(&output).len() < 400);
    assert_eq!(name(&output, None), name(&trace("java-wrapped"), None));
}
