//! Tests how the conventions of single tests and tools are read.

use super::{all_said, line_of, named, read, refused, refused_with};
use history::{Format, Order};

/// Returns a `history.txt` in which process 0 performs these operations: function, argument and answer.
fn txt(operations: &[(&str, &str, &str)]) -> String {
    let lines = |(f, input, answer): &(&str, &str, &str)| {
        format!("0\t:invoke\t:{f}\t{input}\n0\t:ok\t:{f}\t{answer}\n")
    };
    operations.iter().map(lines).collect()
}

#[test]
fn completions_alone_are_concurrent_and_keep_the_order_of_their_process() {
    let text = "{:index 9, :process 1, :type :ok, :f :txn, :value [[:r :x 1] [:w :x 2]]}\n\
                {:index 4, :process 1, :type :fail, :f :txn, :value [[:w :x 1]]}\n";
    let history = read(Format::Edn, text);
    assert_eq!(
        all_said(&history),
        [
            // The indexes give the order within the process.
            r#"1 txn - [["w","x",1]] → fail -"#,
            r#"1 txn - [["r","x",null],["w","x",2]] → ok [["r","x",1],["w","x",2]]"#,
        ]
    );
    assert_eq!((history.order, history.operations[1].end), (Order::Time, Some(0)));
    assert!(history.warnings[0].contains("no real time"), "{:?}", history.warnings);
    assert_eq!(line_of(Format::Edn, text, history.operations[1].index), Some(1));

    // Without a process, each operation gets its own.
    let unnamed = r#"[{"type":"ok","value":[["append",1,1]]},{"type":"ok","value":[["r",1,[1]]]}]"#;
    let history = read(Format::Elle, unnamed);
    assert_ne!(history.operations[0].process, history.operations[1].process);

    let bank = "0\t:ok\t:transfer\t{:from 0, :to 1, :amount 1}\n1\t:ok\t:read\t[1 2]\n";
    assert_eq!(all_said(&read(Format::Txt, bank))[1], "1 read - null → ok [1,2]");

    let unnamed = "{:type :ok, :f :transfer, :value {:from 0, :to 1, :amount 1}}\n\
                   {:type :ok, :f :read, :value [1 2]}\n";
    let history = read(Format::Edn, unnamed);
    assert_ne!(history.operations[0].process, history.operations[1].process);
    assert!(all_said(&history)[1].ends_with(" read - null → ok [1,2]"));

    let register = "0\t:ok\t:write\t1\n1\t:ok\t:read\t1\n";
    assert!(refused(Format::Txt, register).contains("lists only completions"));
}

#[test]
fn lists_of_micro_operations_are_transactions_under_any_name() {
    let once = ("write", "[[:w 1 1]]", "[[:w 1 1]]");
    let again = ("write", "[[:w 1 2]]", "[[:w 1 2]]");
    let look = ("read", "[[:r 1 nil]]", "[[:r 1 1]]");
    for (operations, workload) in [
        // Long-fork writes each key once, in a transaction of one step.
        (&[once, look][..], "long-fork"),
        (&[once, again, look], "rw-register"),
        (&[("txn", "[[:r 2 nil] [:w 1 1]]", "nil"), look], "rw-register"),
        (&[("append", "[[:append 1 1]]", "nil"), ("read", "[[:r 1]]", "[[:r 1 [1]]]")], "append"),
        (&[("txn", "[[:write 1 1]]", "nil"), ("txn", "[[:read 1 nil]]", "nil")], "rw-register"),
        // The read has no micro-operations as its argument, so the list is just a value.
        (&[("write", "[[:w 1 1]]", "nil"), ("read", "nil", "[[:w 1 1]]")], "register"),
        (&[("assign", "[1]", "[1]"), ("txn", "[[:send 1 1] [:poll]]", "nil")], "kafka"),
    ] {
        let history = read(Format::Txt, &txt(operations));
        assert_eq!(history.header.workload, workload, "{operations:?}");
        assert!(
            workload != "append" || history.operations.iter().all(|operation| operation.f == "txn")
        );
    }
}

#[test]
fn a_pair_in_place_of_no_argument_asks_for_independent() {
    for f in ["dequeue", "drain", "acquire", "release", "delete"] {
        let said = refused(Format::Txt, &txt(&[(f, "[:a nil]", "[:a nil]")]));
        assert!(said.contains(&format!("this {f} is invoked with a pair")), "{said}");
    }
}

#[test]
fn tests_that_no_workload_judges_are_refused_by_name() {
    let inserts = txt(&[("write", "0", "0"), ("read", "nil", "#{0}")]);
    for (text, name) in [
        (inserts.clone(), "causal-reverse"),
        (txt(&[("inc", "1", "{1 0}"), ("read", "{1 nil}", "{1 0}")]), "monotonic"),
        (
            txt(&[("add", "nil", "{:val 0, :sts 7}"), ("read", "nil", "[{:val 0, :sts 7}]")]),
            "monotonic",
        ),
        (txt(&[("add", "0", "[0 7 1]"), ("read", "nil", "[[0 7 1]]")]), "monotonic"),
    ] {
        let expected = format!("Jepsen's {name} test");
        assert!(refused(Format::Txt, &text).contains(&expected), "{text}");
        assert!(refused_with(&named(Format::Txt, name), &text).contains(&expected), "{text}");
    }

    let as_set = history::read_foreign(inserts.as_bytes(), &named(Format::Txt, "set")).unwrap();
    assert_eq!(all_said(&as_set)[0], "0 add - 0 → ok 0");

    // One read that returns a number is enough to make it a register.
    let one_odd = inserts + &txt(&[("read", "nil", "0")]);
    assert_eq!(read(Format::Txt, &one_odd).header.workload, "register");
}

#[test]
fn an_assign_says_whether_it_seeks_to_the_beginning() {
    let text = "{:process 0, :type :invoke, :f :assign, :value [1], :seek-to-beginning? true}\n";
    let history = history::read_foreign(text.as_bytes(), &named(Format::Edn, "kafka")).unwrap();
    assert_eq!(all_said(&history), [r#"0 assign - {"from-beginning":[1]} → open"#]);
}

#[test]
fn a_poll_says_which_logs_were_rebalanced() {
    let text = "{:process 0, :type :invoke, :f :poll, :value [[:poll]]}
        {:process 0, :type :ok, :f :poll, :value [[:poll {}]], :rebalance-log [{:keys [4]} {:keys [5]}]}\n";
    let history = history::read_foreign(text.as_bytes(), &named(Format::Edn, "kafka")).unwrap();
    assert!(all_said(&history)[0].ends_with(r#"[["poll",{},{"rebalanced":[4,5]}]]"#));
}

#[test]
fn any_micro_operation_may_be_spelled_out() {
    let text =
        txt(&[("txn", "[[:append 1 1]]", "nil"), ("txn", "[[:read 1 nil]]", "[[:read 1 [1]]]")]);
    assert_eq!(
        all_said(&read(Format::Txt, &text))[1],
        r#"0 txn - [["r",1,null]] → ok [["r",1,[1]]]"#
    );
}
