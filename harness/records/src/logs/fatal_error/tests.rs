//! Reads the fatal errors of several languages.

use super::*;

fn message(output: &str) -> Option<String> {
    let lines: Vec<&str> = output.lines().collect();
    find(&lines).map(|error| error.message)
}

/// Each case pairs the output of a real program with the expected message.
#[test]
fn each_language_has_its_own_way_to_end() {
    for (output, expected) in [
        // Rust.
        (
            "ready\nthread 'main' (41) panicked at src/raft.rs:3:5:\nindex out of bounds: the len is 0\n\
                 stack backtrace:\n   0: rust_begin_unwind\nnote: Some details are omitted, run with `RUST_BACKTRACE=full`",
            "panicked at src/raft.rs:3:5: index out of bounds: the len is 0",
        ),
        (
            "thread 'a' panicked at src/a.rs:1:2:\nassertion `left == right` failed\n  left: 1\n right: 2\nnote: run with",
            "panicked at src/a.rs:1:2: assertion `left == right` failed, left: 1, right: 2",
        ),
        (
            "thread 'a' panicked at 'boom', src/a.rs:1:2\nnote: x",
            "panicked at 'boom', src/a.rs:1:2",
        ),
        // Go.
        (
            "panic: assignment to entry in nil map\n\ngoroutine 1 [running]:\npanic({0x46d0e0?, 0x4b4a68?})\n\
                 \t/usr/lib/go/src/runtime/panic.go:884 +0x1d\nmain.apply(...)\n\t/app/main.go:5\nexit status 2",
            "panic: assignment to entry in nil map (/app/main.go:5)",
        ),
        (
            "fatal error: all goroutines are asleep - deadlock!\n\ngoroutine 1 [chan receive]:\nmain.main()\n\t/app/main.go:5 +0x1d",
            "fatal error: all goroutines are asleep - deadlock! (/app/main.go:5)",
        ),
        // Java, Node.js and Python.
        (
            "Exception in thread \"main\" java.lang.IllegalStateException: no log\n\tat db.Log.open(Log.java:12)\n\tat db.Main.main(Main.java:3)",
            "java.lang.IllegalStateException: no log (Log.java:12)",
        ),
        (
            "/app/node.js:1\nfunction f(){ throw new TypeError(\"no log\") }\n              ^\n\
                 TypeError: no log\n    at f (/app/node.js:1:21)\n    at node:internal/main:1:1\nNode.js v18.20.4",
            "TypeError: no log (/app/node.js:1:21)",
        ),
        (
            "Traceback (most recent call last):\n  File \"/app/node.py\", line 9, in <module>\n    main()\n  \
                 File \"/app/node.py\", line 4, in main\n    log[3]\n    ~~~^^^\nIndexError: list index out of range",
            "IndexError: list index out of range (/app/node.py:4)",
        ),
        // C and C++.
        (
            "node: log.c:12: append: Assertion `index > last' failed.\nAborted",
            "node: log.c:12: append: Assertion `index > last' failed.",
        ),
        (
            "terminate called after throwing an instance of 'std::out_of_range'\n  what():  vector::at",
            "terminate called after throwing an instance of 'std::out_of_range' what():  vector::at",
        ),
    ] {
        assert_eq!(message(output).as_deref(), Some(expected));
        assert!(uncaught(&Vec::from_iter(output.lines())).is_some(), "{output}");
    }

    assert_eq!(message("started\ncannot open the log"), None);
    assert_eq!(message("Traceback (most recent call last):\n  File \"x\""), None, "cut off");
}

#[test]
fn an_error_that_the_program_reports_itself_is_not_uncaught() {
    for (output, expected) in [
        ("SIGSEGV: segmentation violation\nPC=0x0", Some(Uncaught::Panic)),
        ("db.rb:3:in `open': no log (RuntimeError)", Some(Uncaught::Exception)),
        ("Unhandled exception. System.Exception: no log", Some(Uncaught::Exception)),
        // The user has interrupted the program.
        ("Traceback (most recent call last):\n  x\nKeyboardInterrupt", None),
        // The program has recovered from the panic, and printed the stack itself.
        ("panic: bad request\ngoroutine 8 [running]:\nruntime/debug.Stack()", None),
        // Without a trace, these are the program's own words.
        ("panic: bad request", None),
        ("fatal error: this member was removed", None),
        ("ERROR cannot open the log", None),
    ] {
        assert_eq!(uncaught(&Vec::from_iter(output.lines())), expected, "{output}");
    }
}

#[test]
fn a_panic_that_a_hook_has_logged_is_a_panic() {
    for (line, is_panic, why) in [
        ("12:00:01 ERROR db: panicked at src/a.rs:4:8:", true, "the hook logs an error"),
        ("12:00:01 WARN db: panicked at src/a.rs:4:8:", true, "the level is the hook's choice"),
        ("[crash] panicked at src/a.rs:4:8:", true, "the hook prints"),
        ("ERROR db: thread 'a' panicked at 'boom': src/a.rs:4", true, "the crate log-panics"),
        (r#"ERROR A panic occurred panic.location="src/a.rs:4:8""#, true, "tracing-panic"),
        (r#"{"level":"ERROR","message":"panicked at a.rs:4:8:\nboom"}"#, true, "JSON"),
        ("INFO the last process had panicked at src/a.rs:4:8", false, "it is only mentioned"),
        ("ERROR the client panicked at noon", false, "it has no place"),
    ] {
        assert_eq!(is_rust_panic(line), is_panic, "{line}: {why}");
    }
}

#[test]
fn of_several_errors_the_cause_is_told() {
    let panic = |name: &str| format!("thread '{name}' panicked at a.rs:1:2:\n{name}\n");
    let output = panic("first") + &panic("poisoned");
    assert_eq!(message(&output).as_deref(), Some("panicked at a.rs:1:2: first"));
    let error = |name: &str| format!("Traceback (most recent call last):\n  x\n{name}\n");
    let output = error("handled") + "served a request\n" + &error("fatal");
    assert_eq!(message(&output).as_deref(), Some("fatal"));
}

#[test]
fn an_excerpt_holds_the_whole_message_however_long_the_trace_is() {
    let trace = |start: &str, end: &str| {
        let frames = (0..90).map(|number| format!("  frame {number}\n"));
        format!("ready\n{start}\n{}{end}", frames.collect::<String>())
    };
    for output in [
        trace("thread 'a' panicked at a.rs:1:2:\nboom\nstack backtrace:", "note: x"),
        trace("Traceback (most recent call last):", "ValueError: boom"),
    ] {
        let lines: Vec<&str> = output.lines().collect();
        for count in [3, 5, 20] {
            let excerpt = excerpt(&lines, count);
            assert!(excerpt.len() <= count && find(&excerpt).is_some(), "{excerpt:?}");
            assert_eq!(find(&excerpt).map(|e| e.message), message(&output));
        }
    }

    // Without an error, the excerpt is the end of the output.
    assert_eq!(excerpt(&["a", "b", "c"], 2), ["b", "c"]);
    assert!(excerpt(&[], 2).is_empty());
}

#[test]
fn an_error_is_placed_in_the_caller_of_the_logger() {
    let go = |logger: &str| {
        format!(
            "panic: gap\n\ngoroutine 1 [running]:\n{logger}\nmain.cut()\n\t/app/log.go:12 +0x1\nmain.main()\n\t/app/main.go:5"
        )
    };
    let zap = "zapcore.(*CheckedEntry).Write()\n\t/go/pkg/mod/zap@v1/entry.go:2\nzap.(*Logger).Panic()\n\t/go/pkg/mod/zap@v1/logger.go:3";

    for (output, place, first_function_of_id) in [
            (go(zap), "/app/log.go:12", "main.cut"),
            (go("log.Panicf()\n\t/usr/local/go/src/log/log.go:395"), "/app/log.go:12", "main.cut"),
            (go("main.fatalf()\n\t/app/logger.go:3"), "/app/log.go:12", "main.fatalf"),
            (
                "Traceback (most recent call last):\n  File \"db.py\", line 12, in cut\n    fatal()\n  \
                 File \"logger.py\", line 3, in fatal\n    raise Gap()\nGap: at 7"
                    .to_owned(),
                "db.py:12",
                "fatal",
            ),
            // A `KeyError` is not raised on purpose, so its place is the helper itself.
            (
                "Traceback (most recent call last):\n  File \"db.py\", line 12, in cut\n    critical()\n  \
                 File \"db.py\", line 3, in critical\n    log[7]\nKeyError: 7"
                    .to_owned(),
                "db.py:3",
                "critical",
            ),
            (
                "^\nError: gap\n    at Logger.fatal (logger.js:3:9)\n    at cut (log.js:12:3)\nNode.js v20".to_owned(),
                "log.js:12:3",
                "Logger.fatal",
            ),
            (
                "Exception in thread \"main\" Gap: at 7\n\tat base.Preconditions.checkState(Preconditions.java:5)\n\
                 \tat db.Log.cut(Log.java:12)"
                    .to_owned(),
                "Log.java:12",
                "base.Preconditions.checkState",
            ),
            (
                "thread 'a' panicked at logger.rs:3:5:\ngap\nstack backtrace:\n   0: db::fatal\n   1: db::cut".to_owned(),
                "called by db::cut",
                "db::fatal",
            ),
        ] {
            let error = find(&Vec::from_iter(output.lines())).unwrap();
            assert!(error.message.ends_with(&format!(" ({place})")), "{}", error.message);
            assert_eq!(error.cause.functions[0], first_function_of_id, "listed ids must keep matching");
        }

    let record = r#"{"level":"fatal","caller":"db/log.go:12","msg":"gap"}"#;
    assert_eq!(message(record).unwrap(), "gap (db/log.go:12)");
}

#[test]
fn a_message_has_a_bound() {
    let output = format!("panic: {}", "x".repeat(9000));
    let whole = &output[..MESSAGE_LIMIT];
    assert_eq!(message(&output).unwrap(), format!("{whole}…"));
    assert_eq!(message(whole).unwrap(), whole);
}

#[test]
fn a_data_race_is_named_with_its_place_in_the_program() {
    let race =
        "WARNING: DATA RACE\nWrite at 0x1\n      /go/runtime/map.go:2 +0x0\n      /app/a.go:5 +0x4";
    assert_eq!(message(race).unwrap(), "WARNING: DATA RACE (/app/a.go:5)");
}

#[test]
fn an_error_in_a_standard_library_names_its_caller() {
    let frames = "   1: <usize as core::slice::SliceIndex<[T]>>::index\n".repeat(30);
    let rust = format!(
        "12:00:01 thread 'a' panicked at /rustc/1/index.rs:1:2:\nboom\nstack backtrace:\n   0: rust_begin_unwind\n\
            {frames}  31: <db::Log as core::ops::Drop>::drop\n  32: db::main"
    );
    for (output, end) in [
        (&*rust, "index.rs:1:2 (called by <db::Log as core::ops::Drop>::drop): boom"),
        (
            "panic: x\n\t/usr/local/go/src/sync/a.go:1\nmain.cut()\n\t/app/log.go:2",
            "a.go:1, called by /app/log.go:2)",
        ),
        // The other frame belongs to another goroutine.
        ("panic: x\n\t/usr/lib/go/a.go:1\ngoroutine 2 [sleep]:\n\t/app/log.go:2", "a.go:1)"),
        (
            "Traceback (most recent call last):\n  File \"log.py\", line 2\n  File \"/usr/lib/python3/a.py\", line 1\nError",
            "a.py:1, called by log.py:2)",
        ),
    ] {
        let found = find(&excerpt(&Vec::from_iter(output.lines()), 5)).unwrap().message;
        assert!(found.ends_with(end), "{found}");
    }
}
