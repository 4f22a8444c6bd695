//! Replaces the values in a recording that differ between runs.

use std::collections::BTreeMap;

use serde_json::Value;

/// Fields whose values are random or depend on the program. Each row has a part of a call's text,
/// in lower case, and the fields that are replaced in the responses to such calls. An empty text
/// means all calls. A number of 0 or less is not replaced, because it means that there is no value.
const VARYING_FIELDS: [(&str, &[&str]); 5] = [
    ("", &["raft_term"]),
    ("status(", STATUS_FIELDS),
    // The hash of the whole file, which has another layout in etcd.
    ("hash(", &["hash", "returned"]),
    // Remaining time of a lease.
    ("time_to_live(", &["ttl"]),
    ("get_lease_info(", &["TTL"]),
];

/// Fields of a status about the program's version, log and file.
const STATUS_FIELDS: &[&str] = &[
    "version",
    "raft_index",
    "raftIndex",
    "raftTerm",
    "raft_applied_index",
    "raftAppliedIndex",
    "db_size",
    "dbSize",
    "raft_used_db_size",
    "dbSizeInUse",
];

/// Lists without a defined order.
const UNORDERED_LISTS: [&str; 3] = ["leases", "keys", "alarms"];

/// Lists that are sorted by id. Their order is random if one of the ids is random.
const LISTS_SORTED_BY_ID: [&str; 3] = ["members", "member_list", "returned"];

/// The responses to these calls have a header in `raft-node`, and in etcd since 3.5.
const HEADER_SINCE_3_5: &str = "alarm";

/// A learner of etcd 3.4 rejects this call. Learners of later versions and of `raft-node` accept
/// it.
const SERVED_SINCE_3_5: &str = "m4.snapshot()";

/// A recorded call and its response.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Recorded {
    /// Description of the call, if its text is not enough.
    pub(crate) description: String,
    pub(crate) call: String,
    pub(crate) response: String,
}

/// Processes a recording line by line.
#[derive(Debug)]
pub(crate) struct Normalizer {
    since_3_5: bool,
    description: String,
    /// Replacements for random ids; some clients print an id as a signed number.
    names: BTreeMap<String, String>,
}

impl Normalizer {
    /// `since_3_5` is whether the recording is compared with etcd 3.5 or later.
    pub(crate) fn new(since_3_5: bool) -> Self {
        Self { since_3_5, description: String::new(), names: BTreeMap::new() }
    }

    /// Adds a random id and the name that replaces it.
    pub(crate) fn add_name(&mut self, id: &str, name: &str) {
        let id: u64 = id.parse().expect("an id is a number");
        for written in [id.to_string(), id.cast_signed().to_string()] {
            self.names.insert(written, format!("<{name}>"));
        }
    }

    /// Processes a line; returns `None` if it is a description of the following calls.
    pub(crate) fn normalize_line(&mut self, line: &str) -> Option<Recorded> {
        if let Some(description) = line.strip_prefix("# ") {
            description.clone_into(&mut self.description);
            return None;
        }
        let (call, response) = line.split_once(" => ").expect("a call and its answer");
        let mut response: Value = serde_json::from_str(response).expect("an answer is JSON");
        let lower_case = call.to_lowercase();
        let varying = VARYING_FIELDS.iter().filter(|(called, _)| lower_case.contains(called));
        let varying: Vec<_> = varying.flat_map(|(_, fields)| *fields).copied().collect();
        self.normalize(&mut response, &varying);
        if !self.since_3_5 && lower_case.contains(HEADER_SINCE_3_5) {
            remove_header(&mut response);
        }
        if !self.since_3_5 && call == SERVED_SINCE_3_5 {
            response = Value::Null;
        }
        let mut call = call.to_owned();
        for (id, name) in &self.names {
            call = call.replace(id, name);
        }
        Some(Recorded {
            description: self.description.clone(),
            call,
            response: response.to_string(),
        })
    }

    fn normalize(&self, value: &mut Value, varying: &[&str]) {
        match value {
            Value::Object(fields) => {
                for (name, value) in fields {
                    self.normalize(value, varying);
                    let is_kept = value.as_i64().is_some_and(|number| number <= 0);
                    if varying.contains(&name.as_str()) && !is_kept {
                        *value = format!("<{name}>").into();
                    }
                    let is_unordered = UNORDERED_LISTS.contains(&name.as_str())
                        || (LISTS_SORTED_BY_ID.contains(&name.as_str())
                            && value.to_string().contains("\"<m"));
                    if let (true, Value::Array(list)) = (is_unordered, value) {
                        list.sort_by_key(Value::to_string);
                    }
                }
            }
            Value::Array(list) => list.iter_mut().for_each(|value| self.normalize(value, varying)),
            Value::Number(number) => {
                if let Some(name) = self.names.get(&number.to_string()) {
                    *value = name.as_str().into();
                }
            }
            // The gateway sends large numbers as text.
            Value::String(text) => {
                if let Some(name) = self.names.get(text) {
                    text.clone_from(name);
                }
            }
            Value::Bool(_) | Value::Null => {}
        }
    }
}

/// Removes the header from a response.
fn remove_header(response: &mut Value) {
    if let Value::Object(fields) = response {
        fields.remove("header");
        if let Some(Value::Array(recorded)) = fields.get_mut("responses") {
            recorded.iter_mut().for_each(remove_header);
        }
    }
}
