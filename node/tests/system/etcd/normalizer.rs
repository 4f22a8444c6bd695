//! Replaces the values in a text that can differ between two clusters after the same calls.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::{Captures, Regex};

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

/// Patterns of values that can differ, and their replacements.
static VARYING_VALUES: LazyLock<[(Regex, &str); 10]> = LazyLock::new(|| {
    [
        // Responding member, leader, and term.
        (regex(r#"("member_id"|"MemberID" ?|"leader"|"Leader" ?): ?[1-9]\d*"#), "$1:<member>"),
        (regex(r#"("raft_term"|"raftTerm"|"RaftTerm" ?|"Term" ?): ?\d+"#), "$1:<term>"),
        // Sizes and log positions: the logs contain different internal entries.
        (regex(r#"("(?:dbSize|dbSizeInUse|raftIndex|raftAppliedIndex)"): ?\d+"#), "$1:<count>"),
        (regex(r#"("DBSize"|"RaftIndex"|"RaftAppliedIndex") : \d+"#), "$1 : <count>"),
        (regex(r#""TTL" : \d+"#), r#""TTL" : <time>"#),
        // The code depends on whether the client or the member reached the timeout first.
        (
            regex(
                "rpc error: code = (?:Unknown|DeadlineExceeded) desc = context deadline exceeded",
            ),
            "context deadline exceeded",
        ),
        // Elapsed or remaining time.
        (regex(r"took = [0-9.]+(?:ms|µs|s)"), "took = <time>"),
        (regex(r#""took":"[0-9.]+(?:ms|µs|s)""#), r#""took":"<time>""#),
        (regex(r#"remaining\(\d+s\)|"ttl":\d+"#), "remaining(<time>)"),
        (regex(r"\b3\.\d+\.\d+\b"), "<version>"),
    ]
});

/// An id: 12 to 16 hexadecimal digits, or at least 16 decimal digits. Ids are random and printed
/// without leading zeros, so one of 4,096 has only 13 digits or fewer.
static ID: LazyLock<Regex> = LazyLock::new(|| regex(r"\b(?:[0-9a-f]{12,16}|-?\d{16,20})\b"));

/// The spaces in front of a replaced id: `etcdctl` pads some ids to 16 columns.
static PADDING: LazyLock<Regex> = LazyLock::new(|| regex(" {2,}<"));

/// The value that `member add` prints for starting the new member.
static INITIAL_CLUSTER: LazyLock<Regex> =
    LazyLock::new(|| regex(r#"ETCD_INITIAL_CLUSTER="([^"]*)""#));

/// The keys of a lease. etcd keeps them in a map, so their order is random.
static LEASED: LazyLock<Regex> = LazyLock::new(|| regex(r"attached keys\(\[([^\]]*)\]\)"));

/// Names that replace URLs and ids.
#[derive(Debug, Default)]
pub(crate) struct Names {
    texts: Vec<(String, String)>,
    ids: BTreeMap<u64, String>,
}

impl Names {
    /// Replaces this text by the name from now on.
    pub(crate) fn add_text(&mut self, text: &str, name: String) {
        self.texts.push((text.to_owned(), name));
    }

    /// Replaces this id, in decimal or hexadecimal form, by the name from now on.
    pub(crate) fn add_id(&mut self, id: u64, name: String) {
        self.ids.insert(id, name);
    }

    /// Returns the text with names. Unknown ids get a number.
    pub(crate) fn replace_in(&mut self, text: &str) -> String {
        // The client's own log lines contain addresses and times.
        let mut text: String = text
            .lines()
            .filter(|line| !line.starts_with(r#"{"level""#))
            .flat_map(|line| [line, "\n"])
            .collect();
        for (pattern, name) in &*VARYING_VALUES {
            text = pattern.replace_all(&text, *name).into_owned();
        }
        for (known, name) in &self.texts {
            text = text.replace(known, name);
        }
        let ids = &mut self.ids;
        let text = ID.replace_all(&text, |found: &Captures<'_>| {
            let readings = readings_of(&found[0]);
            let name = readings.iter().find_map(|id| ids.get(id)).cloned().unwrap_or_else(|| {
                format!("<id {}>", ids.values().collect::<BTreeSet<_>>().len() + 1)
            });
            ids.extend(readings.into_iter().map(|id| (id, name.clone())));
            name
        });
        let text = PADDING.replace_all(&text, " <");
        let text = LEASED.replace_all(&text, |found: &Captures<'_>| {
            let mut keys: Vec<_> = found[1].split(' ').collect();
            keys.sort_unstable();
            format!("attached keys([{}])", keys.join(" "))
        });
        // The members are ordered by id, and the ids of added members are random.
        INITIAL_CLUSTER
            .replace(&text, |found: &Captures<'_>| {
                let mut members: Vec<_> = found[1].split(',').collect();
                members.sort_unstable();
                format!("ETCD_INITIAL_CLUSTER=\"{}\"", members.join(","))
            })
            .into_owned()
    }
}

/// Returns the first id in a text.
pub(crate) fn first_id(text: &str) -> Option<&str> {
    ID.find(text).map(|found| found.as_str())
}

/// Returns the ids that a word can mean. Up to 16 digits can be decimal or hexadecimal.
fn readings_of(word: &str) -> Vec<u64> {
    let negative = || word.parse().ok().map(i64::cast_unsigned);
    let decimal = word.parse().ok().or_else(negative);
    decimal.into_iter().chain(u64::from_str_radix(word, 16).ok()).collect()
}

/// Replaces all member names by one, and repeated alarms by a single one.
pub(crate) fn without_member_names(text: &str) -> String {
    static MEMBER: LazyLock<Regex> = LazyLock::new(|| regex(r"<m\d>"));
    static ALARMS: LazyLock<Regex> = LazyLock::new(|| regex("(?:NOSPACE )+"));
    let text = MEMBER.replace_all(text, "<member>");
    ALARMS.replace_all(&text, "NOSPACE ").into_owned()
}

/// Returns the columns of `endpoint status -w table` that are equal on both clusters, sorted.
pub(crate) fn comparable_status(table: &str) -> String {
    // Some builds of `etcdctl` draw tables with line characters.
    let mut rows: Vec<_> = table
        .replace('│', "|")
        .lines()
        .filter(|line| line.starts_with('|'))
        .map(|line| {
            let cells: Vec<_> = line.split('|').map(str::trim).collect();
            // Keep endpoint, id, leader, learner and errors. Leave out version, size, term and log
            // indexes, which can differ.
            [&cells[1..3], &cells[5..7], &cells[10..11]].concat().join(" | ")
        })
        .collect();
    assert!(!rows.is_empty(), "no table in: {table}");
    rows.sort();
    // Any member can be the leader, but the number of leaders must be equal.
    let leaders = rows.iter().filter(|row| row.contains("true | false")).count();
    rows.iter_mut().for_each(|row| *row = row.replace("true | false", "false | false"));
    rows.push(format!("leaders: {leaders}"));
    rows.join("\n")
}

#[test]
fn an_id_of_any_length_is_replaced() {
    let texts = ["Member  a11b2c3d4e5f60a added", "Member    7a8a4779ea563 added"];
    for text in texts {
        assert_eq!(Names::default().replace_in(text), "Member <id 1> added\n");
    }
    assert_eq!(first_id("Member    7a8a4779ea563 added"), Some("7a8a4779ea563"));
}

/// etcd's lease ids begin with 16 bits of the member's id, so some are small.
#[test]
fn an_id_has_one_name_in_both_forms() {
    for id in [0x2_a2f0_1b3c_4d05_u64, 0x1234_5678_9012_3456, 0xa2f0_1b3c_4d05, 0x694d << 48] {
        for text in [format!("{id:x} {id} {:x}", id + 1), format!("{id} {id:x} {}", id + 1)] {
            assert_eq!(Names::default().replace_in(&text), "<id 1> <id 1> <id 2>\n", "{text}");
        }
    }
}
