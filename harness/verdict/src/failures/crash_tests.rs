//! Tests the ids and the patterns of crashes. `testdata/traces` has the output of small real programs, with other folders.

use super::Finding;
use crate::{Check, CheckName, Verdict, VerdictDocument};
use records::fatal_error::uncaught;
use records::logs::crash::record;
use regex::bytes::RegexBuilder;
use std::collections::BTreeSet;
use std::path::Path;

/// Each output with the hash in its id, and its title. The id of a crash with a trace never changes.
const TRACES: &str = r#"
cpp-assert        14866e store: store.cc: void store::Log::Check(): Assertion `last' failed. · no trace
cpp-exception     b44a58 terminate called after throwing an instance of 'std::out_of_range' what(): vector::_M_range_check: __n (which is …) >= this->size() (which is …) · no trace
cpp-sanitizer     81b038 ==…==ERROR: AddressSanitizer: SEGV on unknown address … (pc … bp … sp …) (store.cc) · in store::Log::Cut, called by store::Apply
cpp-signal        258fb7 SIGSEGV · in _ZN5store3Log3CutEv, called by _ZN5store5ApplyEi
erlang-boot       ac8dde init terminating in do_boot ({{badmatch · in store:cut, called by store:apply_entry
erlang-server     0dc3fa init terminating in do_boot ({{{badmatch · in store:cut, called by store:apply_entry
go-library        b16cac panic: commit index … is out of range (main.go) · in main.(*Log).commit, called by main.step
go-nil            7c0f86 panic: runtime error: invalid memory address or nil pointer dereference (main.go) · in main.(*Log).cut, called by main.step
go-repanic        bf437a panic: runtime error: invalid memory address or nil pointer dereference [recovered] (main.go) · in main.(*Log).cut, called by main.step
java-signal       208a4d # A fatal error has been detected by the Java Runtime Environment: · in Unsafe_PutInt
java-wrapped      063c90 java.lang.IndexOutOfBoundsException (Store.java) · in Store.truncate, called by Store.step
node-assert       4b040c AssertionError [ERR_ASSERTION]: Expected values to be strictly equal: (as.js) · in truncate, called by Timeout.apply [as _onTimeout]
node-cause        81191d TypeError: Cannot read properties of undefined (reading 'term') (cause.js) · in vote, called by step
node-library      d23864 Error (fs.js) · in Timeout.load [as _onTimeout]
node-string       b6fbec no log · no trace
python-destructor 4ec13f ValueError: bad state: (dtor.py) · in load, called by <module>: `raise ValueError("bad state:\nterm 3 is below 4")`
python-handler    31b3a1 KeyError (handler.py) · in fetch, called by read: `return {}["snapshot"]`
python-signal     1d279e Fatal Python error: Segmentation fault (segv.py) · in read, called by apply
python-wrapped    c5b7c2 json.decoder.JSONDecodeError (wrap.py) · in parse, called by load: `def parse(text): return json.loads(text)`
rust-expect       2cd3b2 panicked at store.rs: no term: ParseIntError { kind: InvalidDigit } · in store::main
rust-library      dcb35b panicked at index.rs: range start index … out of range for slice of length … · in store::cut, called by store::main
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

/// Returns the crash of a process that ended with this signal, or else with the exit code 1.
fn crash(output: &str, signal: Option<i32>) -> Finding {
    Finding::of_crash(&recorded(output), signal, signal.is_none().then_some(1))
}

/// Returns whether the entry that a night proposes for `listed` accepts `seen`, as `nights::known` decides it.
fn accepts(listed: &Finding, seen: &Finding) -> bool {
    let pattern = &listed.outputs[0].pattern;
    let pattern = RegexBuilder::new(pattern).unicode(false).multi_line(true).build().unwrap();
    assert!(!pattern.is_match(b""), "a plan would refuse the pattern of {}", listed.title);
    if listed.id() == seen.id() {
        return seen.outputs[0].fits_with_earlier_lines(&pattern);
    }
    seen.is_untraced_crash() && seen.outputs[0].fits(&pattern)
}

fn name(output: &str, signal: Option<i32>) -> String {
    crash(output, signal).title.replace("a node crashed: ", "")
}

#[test]
fn a_real_trace_is_named_by_its_innermost_cause_and_keeps_its_id() {
    let mut ids = BTreeSet::new();
    let mut table = "\n".to_owned();
    for file in TRACES.lines().filter_map(|row| row.split(' ').next()).skip(1) {
        let output = trace(file);
        let signal = file.ends_with("-signal").then_some(libc::SIGSEGV);
        let failure = crash(&output, signal);
        let hash = failure.id().replace("crash-", "");
        table += &format!("{file:17} {hash} {}\n", name(&output, signal));
        assert!(ids.insert(failure.id()), "{file}");
        assert!(signal.is_some() || uncaught(&recorded(&output)).is_some(), "{file}");

        // Neither other folders nor earlier lines of the log may make it another crash.
        let elsewhere =
            output.replace("/src/store/", "/home/ci/work/").replace("/opt/go-1/", "/usr/local/go/");
        assert!(accepts(&failure, &crash(&elsewhere, signal)), "{file}: {:?}", failure.outputs);
        let earlier = "12:00:01 ERROR cannot reach n2\n12:00:01 INFO applied\n".repeat(20);
        assert_eq!(crash(&(earlier + &elsewhere), signal).signature, failure.signature, "{file}");
    }
    assert!(table == TRACES, "{table}");
}

#[test]
fn the_trace_after_a_signal_names_the_functions() {
    let glog = "*** SIGSEGV (@0x8) received by PID 7; stack trace: ***\n    @ 0x7f20 (unknown)\n    \
        @ 0x4a10 db::Log::Cut()\n    @ 0x4a20 db::Apply()\n    @ 0x7f09 start_thread";
    // Redis prints the function that crashed below `EIP:`.
    let redis = "7:M 1:00 # Redis 7 crashed by signal: 11\nEIP:\nredis *:1(cut+0x4)[0x55]\n\
        Backtrace:\n/lib/libc.so.6(+0x3c)[0x7f]\nredis *:1(idle+0x4)[0x56]";
    let expected = "SIGSEGV · in db::Log::Cut, called by db::Apply";
    assert_eq!(name(&format!("ERROR no peer\n{glog}"), Some(libc::SIGSEGV)), expected);
    assert_eq!(name(redis, Some(libc::SIGSEGV)), "# Redis … crashed by signal: … · in cut");

    // The server's own handler comes before the frame of the signal, and ends with an abort.
    let unwound = "Stack:\n#0  0x41 in print_trace+9\n#1  0x42 in on_signal+1f\n#2  0x7f in __sigaction+50\n\
        #3  0x43 in cut+a\n#4  0x44 in apply+b\n#5  0x45 in main+c";
    assert_eq!(name(unwound, Some(libc::SIGABRT)), "SIGABRT · in cut, called by apply");
}

#[test]
fn the_folder_of_go_is_no_part_of_an_id() {
    let id = |folder: &str| {
        let output = trace("go-library").replace("log.Panicf", "text/template.Must");
        crash(&output.replace("/opt/go-1/src/log/", &format!("{folder}/src/text/template/")), None)
            .id()
    };
    assert_eq!(id("/opt/hostedtoolcache/go/1.24.0/x64"), id("/usr/local/go"));
}

#[test]
fn an_error_that_the_node_survived_names_no_crash() {
    let served = "12:00:02 INFO applied\n".repeat(30);
    for error in ["12:00:01 ERROR cannot reach n2", "Exception in thread \"a\" a.Timeout"] {
        // Just before a signal, the error is only context. After 30 ordinary lines, it is not named at all.
        assert!(name(error, Some(libc::SIGSEGV)).starts_with("SIGSEGV after "));
        let output = format!("{error}\n{served}no space");
        assert_eq!(name(&output, None), "no space · no trace");
        assert_eq!(super::crash::last_error(&recorded(&output)).unwrap(), "no space");
    }

    // A fatal line names the crash in place of the signal, but a mere error does not.
    assert_eq!(name("FATAL no term", Some(libc::SIGTRAP)), "FATAL no term · no trace");
    assert_eq!(
        name("ERROR no term", Some(libc::SIGABRT)),
        "SIGABRT after ERROR no term · no trace"
    );
}

#[test]
fn one_place_is_one_failure() {
    // The two traces differ in their messages, but have the same exception in the same place.
    let torn = trace("python-wrapped").replace("cannot start", "cannot go on");
    let empty =
        trace("python-wrapped").replace("Unterminated string starting at", "Expecting value");
    let crashes = [torn, empty].map(|output| crash(&output, None));
    let mut check = Check::of(CheckName::Crashes, Verdict::Invalid, "");
    check.set_findings(crashes);
    assert_eq!(check.failures().len(), 1);

    // Go has two words for a file that is cut off, depending on where.
    assert_eq!(crash("panic: unexpected EOF", None).id(), crash("panic: EOF", None).id());
}

#[test]
fn a_cause_without_own_frames_has_those_of_its_wrapper() {
    // The cause has only a frame of the JDK. `a.Other` begins an unrelated trace.
    let output = "Exception in thread \"a\" a.Failed\n\tat db.Log.cut(Log.java:1)\n\
        Caused by: java.io.EOFException\n\tat java.io.A.read(A.java:1)\n\
        a.Other\n\tat db.Peer.send(Peer.java:1)";
    assert_eq!(name(output, None), "java.io.EOFException (Log.java) · in db.Log.cut");
}

#[test]
fn a_long_report_is_recorded_with_its_cause() {
    let frames = "\tat db.Loop.run(Loop.java:1)\n".repeat(1_000);
    let output = trace("java-wrapped").replace("Caused by", &format!("{frames}Caused by"));
    assert!(recorded(&output).len() < 400, "the thousand frames are cut");
    assert_eq!(name(&output, None), name(&trace("java-wrapped"), None));
}

/// What a server logs while it works. `%` stands for the start of a record, and `#` for a number.
const USUAL_LINES: [&str; 4] =
    ["%applied entry #", "%PUT /kv/k# took # ms", "%sent a vote to n#", "%term # began"];

/// Pairs of different crashes, as real programs print them. No parser knows these forms.
const PAIRS: [(&str, [&str; 2]); 10] = [
    (
        "%\nstore: giving up",
        ["/srv/n#/wal: No such file or directory", "fsync: Bad file descriptor"],
    ),
    (
        "%\nthe node cannot go on, see above",
        ["term # is below the stored term", "peer # is of another cluster"],
    ),
    ("Can't call method \"cut\" on an undefined value at store.pl line %.", ["12", "31"]),
    (r#"{"level":"fatal","msg":"assertion failed","file":"log.cc","line":%}"#, ["12", "31"]),
    (
        "divide by zero\n    while executing\n\"expr {$n / #}\"\n    (procedure \"%\")\n    invoked from within\n\"step\"",
        ["cut", "vote"],
    ),
    (
        "%\ndb: db.cc:12: void die(): Assertion `false' failed.",
        ["entry # is past the end", "two leaders in term #"],
    ),
    ("Error: % {\n    index: #,\n}", ["Gap", "Overlap"]),
    (
        "Error: the node has stopped\nCaused by:\n    0: %",
        ["checksum mismatch in record #", "no snapshot #"],
    ),
    (
        "12:00:0# ERROR db: panicked at src/log.rs:%:9:\ncalled `Option::unwrap()` on a `None` value",
        ["12", "31"],
    ),
    (
        "a.Failure: no entry #\n\tat db.Log.%(Log.java:7)\n\tat db.Main.main(Main.java:3)\nShutting down",
        ["cut", "vote"],
    ),
];

/// Returns a panic of Go with these functions, the innermost first.
fn go_panic(message: &str, functions: &str) -> String {
    let frames =
        functions.split(' ').map(|function| format!("{function}(0x1)\n\t/src/db.go:7 +0x1d\n"));
    format!("panic: {message}\ngoroutine 1 [running]:\n{}", frames.collect::<String>())
}

#[test]
fn a_panic_is_placed_in_the_caller_of_its_logger() {
    let output = go_panic(
        "no member",
        "zapcore.OnWrite zap.(*Logger).Panic db.isLearner db.Status db.serve",
    );
    assert_eq!(
        name(&output, None),
        "panic: no member (db.go) · in db.isLearner, called by db.Status"
    );
}

#[test]
fn a_title_names_the_caller_of_a_function_that_only_raises_the_error() {
    let output =
        "^\nError: gap\n    at Logger.fatal (logger.js:3:9)\n    at cut (log.js:12:3)\nNode.js v20";
    let failure = Finding::of_output(&Vec::from_iter(output.lines().map(str::to_owned)));
    assert_eq!(failure.title, "a node crashed: Error: gap (log.js) · in cut");
}

/// Returns a traceback of Python with these functions and their statements, the innermost last.
fn traceback(frames: &[(&str, &str)], message: &str) -> String {
    let frames = frames.iter().map(|(function, statement)| {
        format!("  File \"db.py\", line 3, in {function}\n    {statement}\n")
    });
    format!("Traceback (most recent call last):\n{}{message}\n", frames.collect::<String>())
}

/// Returns traces in which `%` stands for a word outside the error and the innermost functions, each with the reason.
fn forms_with_leftovers() -> Vec<(String, &'static str)> {
    let rust = "thread 'main' panicked at src/main.rs:3:5:\nthe node has stopped\nCaused by:\n    %\n\
        stack backtrace:\n   0: db::main";
    let survived =
        "12:00:01 ERROR no peer\na.Timeout\n\tat db.Peer.send(Peer.java:1)\n12:00:02 FATAL %";
    vec![
        (go_panic("EOF", "main.fatal main.must main.% main.main"), "two helpers fill both places"),
        (
            go_panic("EOF", "zapcore.OnWrite zapcore.(*Entry).Write zap.(*Logger).Panic db.%"),
            "a logger does",
        ),
        (go_panic(&("while reading: ".repeat(13) + "%"), "db.run"), "the cause follows many words"),
        (rust.to_owned(), "the cause is in a further line of the message"),
        (survived.to_owned(), "the process has survived the parsed error, and logged another"),
    ]
}

/// Returns outputs in which `%` stands for the word that tells two crashes apart, each with what makes that hard.
fn forms_with_a_word() -> Vec<(String, &'static str)> {
    let survived = "12:00:01 ERROR no peer\na.Timeout\n\tat db.Peer.send(Peer.java:1)\n%";
    let worker = traceback(&[("work", "%()")], "TypeError: bad call");
    let supervisor = traceback(&[("main", "raise Died()")], "Died: worker 7 exited with code 1");
    let helper = [("step", "require(%)"), ("require", "raise Broken()")];
    let attempt = "replaying the log\ncannot %\n12:00:01 WARN the server failed\n";
    let dump = "12:00:01 ERROR cannot %\n12:00:01 INFO metrics at the failure: {\n  \"keys\": 7\n}\n\
        *****\nthe region server is down\n*****";
    let poisoned =
        "12:00:01 ERROR cannot %\nthread 'main' panicked at db.rs:1:1:\nstate: PoisonError { .. }";
    let watchdog = "Thread 1 terminated abnormally: cannot % at db.pl line 3.\n".to_owned()
        + &"12:00:01 db WARNING request 1 is pending\n".repeat(3)
        + "12:00:02 db CRITICAL watchdog: no progress, exiting";
    let frames = "\tat db.Loop.run(Loop.java:1)\n".repeat(1_000);
    vec![
        (survived.to_owned(), "the process has survived the parsed error"),
        (format!("{worker}{supervisor}"), "a supervisor raises an error of its own"),
        (
            format!(
                "{worker}12:00:01 ERROR worker 7 is gone\n12:00:01 INFO stopping the master\n{}",
                traceback(&[("main", "raise Halt()")], "Halt: too many restarts")
            ),
            "a supervisor logs the death of its worker first",
        ),
        (worker + &traceback(&[("main", "raise Gone()")], "Gone: no applier"), "a thread has died"),
        (
            "^\nError: gap\n    at % (a.js:1:1)\nNode.js v20\nb.js:4\n^\n\
             Error: child exited\n    at run (b.js:4:1)\nNode.js v20"
                .into(),
            "a child and its parent print the same last line",
        ),
        (
            format!("12:00:01 ERROR cannot %\n{}", go_panic("fatal error", "db.run")),
            "the reason is logged before the panic",
        ),
        (
            format!(
                "12:00:01 ERROR the timeout to % is zero\n{}",
                go_panic("fatal error", "db.run")
            ),
            "the reason only has a word of the network",
        ),
        (
            format!("12:00:01 FATAL cannot %: broken pipe\n{}", go_panic("fatal error", "db.run")),
            "the process dies of a lost peer",
        ),
        (traceback(&helper, "Broken: invariant"), "one function calls a helper twice"),
        (go_panic("EOF", "db.fail db.checkState db.% db.run"), "a verb names the helper"),
        (go_panic("EOF", "db.fail db.check_le db.% db.run"), "the helper compares any values"),
        (go_panic("EOF", "db.die db.check_failed db.% db.run"), "the helper reports any check"),
        (
            "12:00:01 ERROR cannot %\n12:00:01 INFO stopping raft\nwrapper: removing the socket"
                .into(),
            "a wrapper speaks after the shutdown",
        ),
        (
            "12:00:01 ERROR cannot %\n12:00:01 INFO stopping raft\n12:00:01 ERROR request 1 was cancelled\n\
             12:00:01 ERROR request 2 was cancelled\n12:00:01 INFO flushed the log"
                .into(),
            "the shutdown cancels several requests",
        ),
        (
            "committed entry 7 was % away\ndb: db.cc:12: void die(): Assertion `false' failed."
                .into(),
            "the reason has a word of progress",
        ),
        (attempt.repeat(3) + "12:00:02 FATAL too many restarts", "the server restarts itself"),
        (dump.into(), "a dump follows the cause"),
        (poisoned.into(), "a lock is poisoned"),
        (watchdog, "a watchdog ends the process"),
        (format!("a.%\n{frames}bye"), "a long trace precedes a farewell"),
        ("12:00:01 INFO %\n-----\n12:00:02 INFO shutting down".into(), "a rule follows the last step"),
    ]
}

/// Returns outputs in which `%` stands for the source line that tells two crashes apart.
fn forms_with_a_line() -> Vec<(String, &'static str)> {
    let hooked = r#"{"level":"error","msg":"panicked at src/log.rs:%:9:\nno term","file":"src/main.rs","line":40}"#;
    let after_trace = traceback(&[("tick", "send()")], "TypeError: bad call")
        + &"12:00:01 INFO put 1\n".repeat(4)
        + "12:00:02 FATAL log.py:% assertion failed";
    vec![
        (hooked.into(), "the record has a place of its own"),
        (after_trace, "the process has survived an earlier trace"),
        ("thread 'main' panicked at src/log.rs:%:9:\nno term".into(), "the panic has no backtrace"),
        (
            "thread 'main' panicked at src/log.rs:%:9:\nno term\nstack backtrace:\n   0: db::cut"
                .into(),
            "one function panics in two places",
        ),
    ]
}

/// Returns the crash that prints `output` after its usual lines, which begin with `start`. `number` varies the data.
fn crash_after_work(output: &str, start: &str, number: usize) -> Finding {
    let usual = USUAL_LINES.iter().cycle().take(20 + number);
    let usual = String::from_iter(usual.map(|line| line.replace('%', start) + "\n"));
    crash(&(usual + output).replace('#', &number.to_string()), None)
}

/// How a log record may begin.
const RECORD_STARTS: [&str; 3] = ["", "12:00:01 ", "12:00:01 INFO db: "];

/// Returns pairs of different crashes, each with a description.
fn different_crashes() -> Vec<([Finding; 2], String)> {
    let mut pairs = Vec::new();
    for (form, causes) in PAIRS {
        for start in RECORD_STARTS {
            let pair = causes.map(|cause| crash_after_work(&form.replace('%', cause), start, 1));
            pairs.push((pair, format!("after `{start}`: {form}")));
        }
    }

    let words = [forms_with_leftovers(), forms_with_a_word()].concat();
    for (forms, causes) in [(words, ["cut", "vote"]), (forms_with_a_line(), ["12", "31"])] {
        for (form, why) in forms {
            pairs.push((causes.map(|cause| crash(&form.replace('%', cause), None)), why.into()));
        }
    }

    let after_error = "cannot load a plugin\n12:00:01 INFO put 1\n12:00:02 leaving the cluster";
    for output in ["", "bye", "applied entry 7", after_error] {
        let pair = [3, 31].map(|code| Finding::of_crash(&recorded(output), None, Some(code)));
        pairs.push((pair, format!("only the exit code differs: {output}")));
    }
    let steps = ["INFO cutting the log", "INFO loading a snapshot"];
    pairs.push((
        steps.map(|line| crash(line, Some(libc::SIGSEGV))),
        "the line before a signal differs".into(),
    ));
    let signals = [libc::SIGSEGV, libc::SIGBUS];
    pairs.push((
        signals.map(|signal| crash(steps[0], Some(signal))),
        "only the signal differs".into(),
    ));

    let files = Vec::from_iter(TRACES.lines().filter_map(|row| row.split(' ').next()).skip(1));
    let real = |file: &str| crash(&trace(file), file.ends_with("-signal").then_some(libc::SIGSEGV));
    let crashes = Vec::from_iter(files.iter().map(|file| real(file)));
    for one in 0..files.len() {
        for other in 0..one {
            let pair = [crashes[one].clone(), crashes[other].clone()];
            pairs.push((pair, format!("{} and {}", files[one], files[other])));
        }
    }
    pairs
}

#[test]
fn a_proposed_entry_accepts_its_crash_and_no_other() {
    let pairs = different_crashes();
    let mut wrong = Vec::new();
    for ([one, other], why) in &pairs {
        for (listed, unlisted) in [(one, other), (other, one)] {
            let pattern = &listed.outputs[0].pattern;
            if !accepts(listed, listed) {
                wrong.push(format!("{why}: {pattern} refuses its own crash"));
            }
            if accepts(listed, unlisted) {
                wrong.push(format!("{why}: {pattern} accepts the other crash"));
            }
        }
    }
    assert!(wrong.is_empty(), "of {} pairs: {wrong:#?}", pairs.len());
}

#[test]
fn other_data_changes_neither_the_label_of_a_crash_nor_what_accepts_it() {
    let mut wrong = Vec::new();
    for (form, causes) in PAIRS {
        for (start, cause) in
            RECORD_STARTS.iter().flat_map(|start| causes.map(|cause| (start, cause)))
        {
            let output = form.replace('%', cause);
            let [first, later @ ..] =
                [0, 1, 2, 3].map(|number| crash_after_work(&output, start, number));
            assert!(
                first.is_untraced_crash() && first.title.ends_with(" · no trace"),
                "{}",
                first.title
            );
            if !later.iter().all(|seen| seen.id() == first.id() && accepts(&first, seen)) {
                wrong.push(format!("after `{start}`: {output}: {}", first.outputs[0].pattern));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_moved_line_or_another_line_before_a_signal_may_be_the_same_crash() {
    let died = |line: u32| {
        crash(&format!("Illegal division by zero at db.pl line {line}."), None).signature
    };
    assert!(died(3).may_equal(&died(4)), "an edit may have moved the line");

    let [one, other] = ["INFO cutting the log", "INFO loading a snapshot"]
        .map(|line| crash(line, Some(libc::SIGSEGV)).signature);
    assert!(one != other && one.may_equal(&other), "the line may be there by chance");
    assert!(!crash("no vote", None).signature.may_equal(&crash("no term", None).signature));
}

#[test]
fn a_reason_before_a_vague_panic_may_be_there_by_chance() {
    let panic = go_panic("fatal error", "db.run");
    let [bare, explained] =
        ["", "ERROR no entry\n"].map(|log| crash(&format!("{log}{panic}"), None));
    assert!(explained.signature.may_equal(&bare.signature), "the line may be there by chance");
}

#[test]
fn what_a_parser_has_left_over_is_a_part_of_the_id_of_a_trace() {
    // An entry without a `log` accepts every crash with its id.
    for (form, why) in forms_with_leftovers() {
        let [one, other] = ["cannot_load_snapshot", "cannot_replay_wal"]
            .map(|cause| crash(&form.replace('%', cause), None));
        assert!(!one.signature.may_equal(&other.signature) && one.id() != other.id(), "{why}");
    }
}

#[test]
fn an_error_that_the_process_has_left_behind_does_not_make_a_known_crash_new() {
    let died = "Illegal division by zero at db.pl line 3.";
    for (earlier, output, why) in [
        ("12:00:01 ERROR bad request\n", go_panic("no entry", "db.run"), "the panic has a reason"),
        (
            &traceback(&[("send", "socket.send(data)")], "BrokenPipeError: [Errno 32] Broken pipe"),
            traceback(&[("cut", "raise Gap()")], "Gap: no entry 7"),
            "a peer was down",
        ),
        (
            &(traceback(&[("tick", "send()")], "TypeError: bad call")
                + &"12:00:02 INFO put 1\n".repeat(6)),
            traceback(&[("cut", "raise Gap()")], "Gap: no entry 7"),
            "the process has worked on without a thread",
        ),
        (
            "12:00:01 ERROR dial n2: connection refused\n",
            go_panic("fatal error", "db.run"),
            "a peer was down before a vague panic",
        ),
        ("cannot send to n2, retrying\n", died.to_owned(), "the process went on"),
        (
            "12:00:01 ERROR bad request\n12:00:02 INFO put 1\n12:00:03 INFO put 2\n",
            died.to_owned(),
            "its usual work followed",
        ),
    ] {
        let listed = crash(&output, None);
        let seen = crash(&format!("{earlier}{output}"), None);
        assert!(accepts(&listed, &seen), "{why}");
        assert!(listed.is_untraced_crash() || listed.id() == seen.id(), "{why}");
    }
}

#[test]
fn a_function_that_checks_something_particular_is_no_helper() {
    // The id has the two innermost functions. If `function` were skipped as a helper, its caller would change the id.
    for function in ["checkQuorum", "ensure_leader", "verifyLog"] {
        let [one, other] = ["tick", "step"]
            .map(|caller| go_panic("no entry", &format!("db.cut db.{function} db.{caller}")));
        assert_eq!(crash(&one, None).id(), crash(&other, None).id(), "{function}");
    }
}

#[test]
fn a_crash_on_a_crash_state_keeps_its_own_window() {
    // The same crash shows in the live run during a kill, and on a crash state during a pause.
    let checks =
        [(CheckName::Crashes, "kill"), (CheckName::States, "pause")].map(|(name, class)| {
            let mut check = Check::of(name, Verdict::Invalid, "n1 ended");
            let faults_in_window = Some([class.to_owned()].into());
            check.set_findings([Finding { faults_in_window, ..crash("no entry", None) }]);
            check
        });
    let document = VerdictDocument::of("run", checks.to_vec());
    let [live, on_state] = checks.each_ref().map(|check| &check.findings[0].faults_in_window);

    // It is listed once, with the window of the live crash. Each finding still has its own.
    assert_eq!(document.failures.len(), 1);
    assert_eq!(&document.failures[0].faults_in_window, live);
    let windows = document.findings().into_iter().map(|finding| &finding.faults_in_window);
    assert_eq!(Vec::from_iter(windows), [live, on_state]);
}
