//! Tests histories in the formats of other tools: their verdicts, the operations that a verdict
//! names, and the errors for files that cannot be judged.

use lab_check::history_file::judge;
use lab_protocol::Judgement::{self, Invalid, Unknown, Valid};

#[track_caller]
fn check(text: &str, judgement: Judgement, reason: &str, lines: &[u64]) {
    let verdict = judge("history", text).expect("a history");
    let [result] = &verdict.checks[..] else { panic!("{verdict:?}") };
    assert_eq!(result.judgement, judgement, "{}", result.because);
    assert!(result.because.contains(reason), "{}", result.because);
    assert_eq!(result.evidence, lines, "{}", result.because);
}

#[track_caller]
fn check_error(text: &str, message: &str) {
    let error = judge("history", text).expect_err("no history").to_string();
    assert!(error.contains(message), "{error}");
}

/// A read returns 1, although the newer value 2 was written before the read.
const STALE: &str = "\
{:type :invoke, :f :write, :value 1, :process 0, :time 10, :index 0}
{:type :ok, :f :write, :value 1, :process 0, :time 20, :index 1}
{:type :invoke, :f :write, :value 2, :process 0}
{:type :info, :f :start-partition, :value nil, :process :nemesis}
{:type :ok, :f :write, :value 2, :process 0}
{:type :invoke, :f :read, :value nil, :process 1}
{:type :ok, :f :read, :value 1, :process 1}
";

#[test]
fn the_verdict_names_a_stale_read_and_its_lines() {
    let because = ":read 1 by client 1 (lines 6 and 7): the register had 2 after \
                   :write 2 by client 0 (lines 3 and 5)";
    check(STALE, Invalid, because, &[3, 5, 6, 7]);
    // The same history in one vector, with the line ends of Windows, and with the records of newer
    // Jepsen versions.
    check(&format!("; a comment\n[{STALE}]"), Invalid, "lines 7 and 8", &[4, 6, 7, 8]);
    check(&STALE.replace('\n', "\r\n"), Invalid, because, &[3, 5, 6, 7]);
    check(&STALE.replace('{', "#jepsen.history.Op{"), Invalid, because, &[3, 5, 6, 7]);
    check(&STALE.replace(":read 1", ""), Invalid, because, &[3, 5, 6, 7]);
    check(&STALE.replace(":value 1, :process 1", ":value 2, :process 1"), Valid, "2 writes", &[]);
}

#[test]
fn a_write_with_unknown_outcome_can_happen_later_but_a_failed_write_cannot() {
    let history = |end: &str| {
        format!(
            "{{:process 0 :type :invoke :f :write :value 1}}\n{end}\
             {{:process 1 :type :invoke :f :read :value nil}}\n\
             {{:process 1 :type :ok :f :read :value nil}}\n\
             {{:process 1 :type :invoke :f :read :value nil}}\n\
             {{:process 1 :type :ok :f :read :value 1}}\n\
             {{:process 2 :type :invoke :f :write :value 2}}\n\
             {{:process 2 :type :ok :f :write :value 2}}\n"
        )
    };
    check(&history(""), Valid, "1 writes and 2 reads", &[]);
    check(&history("{:process 0 :type :info :f :write :value 1}\n"), Valid, "", &[]);
    let failed = history("{:process 0 :type :fail :f :write :value 1}\n");
    check(&failed, Invalid, ":write 1 by client 0 (lines 1 and 2) failed", &[1, 2, 5, 6]);
}

#[test]
fn each_key_is_a_separate_register() {
    let text = "\
{:process 0 :type :invoke :f :write :value [:x 1]}
{:process 0 :type :ok :f :write :value [:x 1]}
{:process 0 :type :invoke :f :read :value [:y nil]}
{:process 0 :type :ok :f :read :value [:y nil]}
{:process 0 :type :invoke :f :cas :value [:x [1 2]]}
{:process 0 :type :ok :f :cas :value [:x [1 2]]}
{:process 0 :type :invoke :f :read :value [:x nil]}
{:process 0 :type :ok :f :read :value [:x 2]}
";
    check(text, Valid, "2 writes and 2 reads of 2 registers", &[]);
    check(&text.replace("[:x 2]", "[:x 1]"), Invalid, "[:x [1 2]]", &[5, 6, 7, 8]);
    check_error(&text.replace("[:x 1]", "1"), "line 1: expected [key value]");
}

#[test]
fn a_value_that_nobody_wrote_may_be_the_initial_value_and_gives_unknown() {
    let text = "\
{:process 0 :type :invoke :f :read :value nil}
{:process 0 :type :ok :f :read :value 0}
{:process 0 :type :invoke :f :write :value 1}
{:process 0 :type :ok :f :write :value 1}
";
    check(text, Unknown, "no operation wrote 0", &[1, 2]);
    let after = text.replace(":f :read", ":f :w").replace(":f :write", ":f :read");
    let after = after.replace(":f :w ", ":f :write ").replace(":value nil", ":value 0");
    check(&after, Invalid, ":read 1", &[1, 2, 3, 4]);
}

#[test]
fn the_log_of_a_jepsen_test_is_read() {
    let text = "\
INFO  jepsen.core - Running test
INFO  jepsen.util - 0\t:invoke\t:write\t3
INFO  jepsen.util - :nemesis\t:info\t:start\tnil
INFO  jepsen.util - 0\t:ok\t:write\t3
INFO  jepsen.util - 1\t:invoke\t:read\tnil
INFO  jepsen.util - 1\t:ok\t:read\t3
INFO  jepsen.util - 1\t:invoke\t:cas\t[3 4]
INFO  jepsen.util - 1\t:info\t:cas\t:timed-out
INFO  jepsen.util - 2\t:invoke\t:read\tnil
INFO  jepsen.util - 2\t:ok\t:read\t4
";
    check(text, Valid, "1 writes and 2 reads", &[]);
    check(&text.replace("\t4", "\t5"), Invalid, ":read 5 by client 2", &[2, 4, 9, 10]);
    check_error(&text.repeat(2), "another test begins here");
    check(&format!("{text}INFO  jepsen.core - Running test\n :type :invoke :f"), Valid, "", &[]);
    check_error(&text.replace("- 2", "- :reader"), "the client is not a number");
}

#[test]
fn a_client_with_a_keyword_as_its_name_is_judged() {
    let text = STALE.replace(":process 1", ":process :reader").replace(":nemesis", ":faults");
    check(&text, Invalid, ":read 1 by client reader", &[3, 5, 6, 7]);
}

#[test]
fn a_number_that_is_only_in_the_completion_of_a_write_is_refused() {
    check_error(&STALE.replacen(":value 2", ":value nil", 1), "put the written value into both");
}

#[test]
fn histories_of_porcupines_key_value_store_are_judged() {
    let text = r#"{:process 0, :type :invoke, :f :get, :key "k", :value nil}
{:process 0, :type :ok, :f :get, :key "k", :value ""}
{:process 0, :type :invoke, :f :append, :key "k", :value "x"}
{:process 1, :type :invoke, :f :append, :key "k", :value "y"}
{:process 1, :type :ok, :f :append, :key "k", :value "y"}
{:process 0, :type :ok, :f :append, :key "k", :value "x"}
{:process 0, :type :invoke, :f :get, :key "k", :value nil}
{:process 0, :type :ok, :f :get, :key "k", :value "yx"}
"#;
    check(text, Valid, "2 writes and 2 reads", &[]);
    check(&text.replace("yx", "xy"), Valid, "", &[]);
    check(&text.replace("yx", "x"), Invalid, r#":get "x" of "k" by client 0"#, &[4, 5, 7, 8]);
}

const SET: &str = "\
{:process 0 :type :invoke :f :add :value 1}
{:process 0 :type :ok :f :add :value 1}
{:process 0 :type :invoke :f :add :value 2}
{:process 0 :type :ok :f :add :value 2}
{:process 1 :type :invoke :f :read :value nil}
{:process 1 :type :ok :f :read :value #{1 2}}
";

#[test]
fn the_verdict_names_a_lost_element_of_a_set() {
    check(SET, Valid, "2 elements and 1 reads of 1 sets", &[]);
    let lost = ":add 2 by client 0 (lines 3 and 4) ended before :read #{1} by client 1 (lines 5 \
                and 6), which did not see the first";
    check(&SET.replace("#{1 2}", "#{1}"), Invalid, lost, &[3, 4, 5, 6]);
    check(&SET.replace("#{1 2}", "(1 2 2)"), Invalid, "found 2 twice", &[5, 6]);
    check(&SET.replace("#{1 2}", "[1 2 3]"), Invalid, "3, which no operation added", &[5, 6]);
    check(&SET.replace(":ok :f :add :value 2", ":fail :f :add"), Invalid, "failed", &[3, 4, 5, 6]);
    check(
        &SET.replace("add :value 2", "add :value 1"),
        Unknown,
        "1 was added twice",
        &[1, 2, 3, 4],
    );
}

#[test]
fn the_verdict_names_reads_of_a_set_that_contradict_each_other() {
    let text = "\
{:process 0 :type :invoke :f :add :value 1}
{:process 1 :type :invoke :f :add :value 2}
{:process 2 :type :invoke :f :read}
{:process 2 :type :ok :f :read :value #{1}}
{:process 2 :type :invoke :f :read}
{:process 2 :type :ok :f :read :value #{1 2}}
";
    check(text, Valid, "2 elements and 2 reads", &[]);
    check(&text.replace("#{1 2}", "#{2}"), Invalid, "two orders", &[3, 4, 5, 6]);
    check(&text.replace("#{1 2}", "#{}"), Invalid, "ended before", &[1, 3, 4, 5, 6]);
}

const LISTS: &str = "\
{:process 0 :type :invoke :f :txn :value [[:append :x 1] [:append :y 1]]}
{:process 0 :type :ok :f :txn :value [[:append :x 1] [:append :y 1]]}
{:process 1 :type :invoke :f :txn :value [[:r :x nil] [:append :x 2] [:r :x nil]]}
{:process 1 :type :ok :f :txn :value [[:r :x [1]] [:append :x 2] [:r :x [1 2]]]}
{:process 0 :type :invoke :f :txn :value [[:r :x nil] [:r :y nil]]}
{:process 0 :type :ok :f :txn :value [[:r :x [1 2]] [:r :y [1]]]}
";

#[test]
fn transactions_on_lists_are_atomic_and_in_one_order() {
    check(LISTS, Valid, "3 elements and 4 reads of 2 lists", &[]);
    check(
        &LISTS.replace("[:r :y [1]]", "[:r :y nil]"),
        Invalid,
        "did not see the first",
        &[1, 2, 5, 6],
    );
    check(&LISTS.replace(":x [1 2]] [:r", ":x [2 1]] [:r"), Invalid, "two orders", &[3, 4, 5, 6]);
    // Two transactions read the same list and both appended: one update is lost.
    let lost = "\
{:process 0 :type :invoke :f :txn :value [[:r :x nil] [:append :x 1]]}
{:process 1 :type :invoke :f :txn :value [[:r :x nil] [:append :x 2]]}
{:process 0 :type :ok :f :txn :value [[:r :x []] [:append :x 1]]}
{:process 1 :type :ok :f :txn :value [[:r :x []] [:append :x 2]]}
";
    check(lost, Invalid, "did not see", &[1, 2, 3, 4]);
    check(&lost.replace("[:r :x []] [:append :x 2]", "[:r :x [1]] [:append :x 2]"), Valid, "", &[]);
    // A read between two appends of one transaction.
    let partly_read = "\
{:process 0 :type :invoke :f :txn :value [[:append :x 1] [:append :x 2]]}
{:process 1 :type :invoke :f :txn :value [[:r :x nil]]}
{:process 1 :type :ok :f :txn :value [[:r :x [1]]]}
";
    check(partly_read, Invalid, "found only a part of", &[1, 2, 3]);
    check(&partly_read.replace("[1]", "[1 2]"), Valid, "", &[]);
}

#[test]
fn an_error_names_its_line_and_cause() {
    check_error("hello", "line 1: this is no history");
    check_error(
        &STALE.replace(":ok, :f :write, :value 2", ":done, :f :write"),
        "line 5: :done is none",
    );
    check_error(&STALE.replace(", :process 1}", "}"), "line 6: the entry has no `:process`");
    check_error(&format!("[{STALE}"), "line 1: no `]` closes the history");
    check_error(
        &format!("{STALE}{{:type :invoke"),
        "line 8: the value that begins here does not end",
    );
    check_error(&STALE.replace(":read", ":dequeue"), "line 6: `:dequeue` is unknown");
    check_error(
        &STALE.replace(":invoke, :f :read", ":ok, :f :read"),
        "line 6: client 1 has no open",
    );
    check_error("{\"type\":\"invoke\"}", "line 1: the entry has no `:process`");
    check_error(r#"{"type":"done","op":1,"time_micros":1}"#, "line 1: `type` is none of");
}

/// Returns four lines of the lab's `history.jsonl`: a put and a read of the same key. `more` is an
/// additional field of the read's answer.
fn recorded(op: u64, key: &str, revision: i64, term: u64, more: &str) -> String {
    let value = format!("v{revision}");
    format!(
        r#"{{"type":"invoke","process":1,"op":{op},"time_micros":1,"member":"m1","f":"put","value":{{"key":"{key}","value":"{value}"}}}}
{{"type":"ok","process":1,"op":{op},"time_micros":2,"f":"put","value":{{"number":0,"revision":{revision},"term":{term},"value":null}}}}
{{"type":"invoke","process":1,"op":{next},"time_micros":3,"member":"m1","f":"get","value":{{"key":"{key}","serializable":false}}}}
{{"type":"ok","process":1,"op":{next},"time_micros":4,{more}"f":"get","value":{{"number":1,"revision":{revision},"term":{term},"value":["{value}",{revision}]}}}}
"#,
        next = op + 1
    )
}

#[test]
fn a_violation_is_unknown_if_the_run_may_have_replaced_its_cluster() {
    let old = || recorded(1, "k", 2, 3, "") + &recorded(3, "j", 3, 3, "");
    check(&old(), Valid, "2 writes and 2 reads", &[]);
    // After *start over*, the numbers of the operations begin again at 1.
    check(&(old() + &recorded(1, "k", 2, 2, "")), Valid, "1 writes and 1 reads", &[]);
    let with_violation = old() + &recorded(1, "k", 9, 2, "");
    check(&with_violation, Invalid, "revision 2", &[9, 10]);
    // The cluster was restored from a snapshot at revision 2. This file does not name the clusters.
    let restored = old() + &recorded(5, "i", 3, 2, "");
    check(&restored, Unknown, "answered in a lower term", &[]);
    check(&(old() + &recorded(5, "i", 3, 3, "")), Invalid, "both made revision 3", &[5, 6, 9, 10]);
    let named = |cluster: &str| format!(r#""cluster":"{cluster}","#);
    let several = recorded(1, "k", 2, 3, &named("1f")) + &recorded(3, "j", 3, 3, &named("2e"));
    check(&several, Unknown, "several clusters answered", &[]);
    let one = recorded(1, "k", 3, 3, &named("1f")) + &recorded(3, "j", 2, 2, "");
    check(&one, Invalid, "happened at revision 2", &[1, 2, 5, 6]);
}

#[test]
fn every_form_and_line_end_gives_the_same_verdict() {
    let forms = [
        "P\t:T\t:F\tV\tan \"error",
        "2026-03-02 10:15:21,137\tinfo\t[jepsen worker P] jepsen.util: P\t:T\t:F\tV",
        "info [2026-03-02 10:15:21,137] jepsen worker P - jepsen.print P   :T :F V",
        "#jepsen.history.Op{:process P :type :T :f :F :value V :x [##Inf 1.5M \"\\u00e9\" 18446744073709551615]}",
        r#"{"process":P,"type":"T","f":"F","value":V,"key":null,"error":"é\/\ud83d\ude00; [","time":1.5e-3}"#,
        r#"{ "process" : "client P", "type": ":T", "f": "F", "value": V },"#,
    ];
    let entries = ["0 invoke write 1", "0 ok write 1", "1 invoke read nil", "1 ok read nil"];
    for form in forms {
        let line = |entry: &str| {
            "PTFV"
                .chars()
                .zip(entry.split(' '))
                .fold(form.to_owned(), |line, (name, value)| line.replace(name, value))
        };
        let mut text = entries.map(line).join("\n");
        if form.starts_with('{') {
            text = text.replace("nil", "null");
        }
        if form.ends_with(',') {
            text = format!("[{}]", text.trim_end_matches(','));
        }
        for line_end in ["\n", "\r\n", "\r"] {
            let text = text.replace('\n', line_end);
            check(&text, Invalid, "no order explains :read nil", &[1, 2, 3, 4]);
        }
    }
    check(&LISTS.replace(":f :txn", ""), Valid, "2 lists", &[]);
}

/// Regression: a line with `:OK` was skipped, and `:Value` was read as a missing value.
#[test]
fn letter_case_and_empty_entries_change_no_verdict() {
    let log = "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :read nil\n1 :ok :read nil\n";
    for text in [log.replace(":ok", ":OK"), log.replace(":invoke :read", ":Invoke :READ")] {
        check(&text, Invalid, "no order explains :read nil", &[1, 2, 3, 4]);
    }
    check(&format!("```\n\n{log}```"), Invalid, "no order explains :read nil", &[3, 4, 5, 6]);
    for text in [STALE.replace(":value", ":Value"), STALE.replace("}\n", "},, \n") + "\n\n"] {
        check(&text, Invalid, ":read 1 by client 1", &[3, 5, 6, 7]);
    }
    check("", Unknown, "", &[]);
}

#[test]
fn text_from_a_document_is_refused_with_line_and_cause() {
    check_error(&format!("```edn\n{STALE}```"), "line 1: this is no history");
    check_error(&format!("{STALE}```"), "found ```");
    check_error(&format!("{STALE}{{}}"), "line 8: the entry has no `:process`");
    check_error("0 :invoke :write \"a\"\n0 :ok :write [“a”]", "line 2: `“a”` is no value");
    check_error("0 :invoke :read nil\n0 :ok :read NIL", "line 2: `NIL` is no value");
}

#[test]
fn deep_values_and_other_models_are_refused_by_name() {
    check_error(
        &format!("{STALE}{}", "[".repeat(200_000)),
        "line 8: a value is inside more than 100",
    );
    check_error("0 :invoke :transfer {}", "`bank`");
    check_error("0 :invoke :read nil\n0 :ok :read {0 10}", "`bank`");
    check_error("{:type :invoke, :f :read, :value [[:r 0 nil]]}", "`long-fork`");
    check_error("0 :invoke :txn [[:w :x 1]]", "`rw-register`");
    check_error("0 :invoke :add 1\n1 :invoke :read nil\n1 :ok :read 1", "`counter`");
}

#[test]
fn rarer_spellings_of_keys_and_values_are_read_as_meant() {
    let history = |writes: &[&str], read: &str, found: &str| {
        let writes = writes.iter().map(|write| format!("0 :invoke {write}\n0 :ok {write}\n"));
        Vec::from_iter(writes).concat() + &format!("0 :invoke {read}\n0 :ok {found}\n")
    };
    let puts = [":put [:x 1]", ":put [:y 2]"];
    check(&history(&puts, ":get [:x nil]", ":get [:x 1]"), Valid, "2 registers", &[]);
    check_error(&history(&puts, ":get [:x]", ":get [:x 1]"), "expected [key value]");
    check(&history(&[r#":put """#, r#":cas ["" 1]"#], ":get nil", ":get 1"), Valid, "", &[]);
    check(&history(&[":write [1 2 3]"], ":read nil", ":read (1 2 3)"), Valid, "", &[]);
}

#[test]
fn a_wrong_order_of_two_additions_names_the_read_that_shows_it() {
    let text = "{:process 2, :type :invoke, :f :read, :value nil}
        {:process 0, :type :invoke, :f :add, :value 1}
        {:process 0, :type :ok, :f :add, :value 1}
        {:process 1, :type :invoke, :f :add, :value 2}
        {:process 1, :type :ok, :f :add, :value 2}
        {:process 2, :type :ok, :f :read, :value #{2}}";
    check(text, Invalid, "before the first according to :read #{2}", &[1, 2, 3, 4, 5, 6]);
}

#[test]
fn joined_files_get_no_verdict_that_their_times_contradict() {
    let history = |read: &str| {
        format!(
            "{{:time 50 :process 1 :type :invoke :f :read :value nil}}
             {{:time 60.5 :process 1 :type :ok :f :read :value {read}}}
             {{:time 10.5 :process 0 :type :invoke :f :write :value 1}}
             {{:time 20 :process 0 :type :ok :f :write :value 1}}"
        )
    };
    for text in [history("nil"), history("1"), history("1").replace(":time", ":index")] {
        check(&text, Unknown, "line 3 has a lower `time` or `index` than line 2", &[2, 3]);
    }
    // The two orders agree.
    check(&history("nil").replace(":time 20", ":time 70"), Valid, "1 writes", &[]);
}

#[test]
fn an_operation_must_end_with_its_own_key() {
    check_error("0 :invoke :read [1 nil]\n0 :ok :read [2 nil]", "has the key 1, but ends with 2");
}

#[test]
fn a_read_of_a_key_alone_does_not_make_one_register_of_all_keys() {
    let text =
        "0 :invoke :write [1 5]\n0 :ok :write [1 5]\n0 :invoke :read [2]\n0 :ok :read [2 nil]";
    check_error(text, "expected [key value] as in the other entries, found [2]");
}

#[test]
fn elements_that_no_read_has_followed_are_not_called_complete() {
    let read = |found: &str| format!("1 :invoke :read nil\n1 :ok :read {found}\n");
    let add = |element: u8| format!("0 :invoke :add {element}\n0 :ok :add {element}\n");
    check(&(read("#{}") + &add(1)), Unknown, "no read found an element", &[]);
    let text = add(1) + &read("#{1}") + &add(2) + &add(3);
    check(&text, Valid, "2 acknowledged elements are not checked", &[]);
}

#[test]
fn a_second_holder_of_a_lock_is_shown_with_the_first() {
    let acquire =
        |client: u8| format!("{client} :invoke :acquire nil\n{client} :ok :acquire nil\n");
    check(&(acquire(0) + &acquire(1)), Invalid, "after :acquire nil by client 0", &[1, 2, 3, 4]);
}
