//! Judges sets and lists: elements that were added stay there, and all reads agree on one order.
//!
//! Elements are unique, so each read of an object shows which additions came before it. The
//! distinct values that were read, from short to long, are the *versions* of the object:
//!
//! ```text
//!  reads of []  ─►  adds 1  ─►  reads of [1]  ─►  adds 2, 3  ─►  reads of [1 2 3]  ─►  adds 4
//! ```
//!
//! An arrow means *before*. More arrows lead from operations that ended to those that began later.
//! If the arrows form a cycle, the operations have no possible order; otherwise they have one. All
//! operations of a transaction happen at the same moment, also if they use several lists. The
//! method is similar to that of Kingsbury and Alvaro, *Elle: inferring isolation anomalies from
//! experimental observations* (2020).

use std::collections::{BTreeMap, BTreeSet};

use clojure_reader::edn::Edn;
use lab_protocol::Judgement;

use crate::history_file::Finding;
use crate::history_file::edn::word;
use crate::history_file::entry::InputError;
use crate::history_file::graph::Graph;
use crate::history_file::operations::{End, Kind, Operation, Operations};

type Value<'a> = &'a Edn<'a>;

/// A set or list.
#[derive(Default)]
struct Object<'a> {
    /// For each element, the operations that may have added it.
    added: BTreeMap<Value<'a>, Vec<usize>>,
    /// For each element, an operation that failed to add it.
    failed: BTreeMap<Value<'a>, usize>,
    /// For each transaction, the elements that it appends to this list, in order.
    appended: BTreeMap<usize, Vec<Value<'a>>>,
    reads: Vec<Read<'a>>,
}

/// A read of an object.
struct Read<'a> {
    /// Index of the operation.
    operation: usize,
    /// The elements that it returned.
    found: Vec<Value<'a>>,
    /// Number of elements at the end of `found` that the same transaction had appended before.
    own_appends: usize,
}

/// A value that an object had.
struct Version {
    /// Number of elements.
    length: usize,
    /// The operations that made this version from the previous one.
    adders: BTreeSet<usize>,
}

/// A node of the graph that is not an operation, but a point in the order.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Moment {
    /// A point in real time, after the completion of an operation.
    Time,
    /// A version begins.
    Begin,
    /// A version ends, because the next one is about to begin.
    End,
}

/// A violation: its description, and the indexes of the operations that show it.
type Violation = (String, Vec<usize>);

/// Judges all sets or lists of a history.
pub(crate) fn judge(operations: &Operations<'_>) -> Result<Finding, InputError> {
    let all = &operations.all;
    let objects = objects(operations)?;
    let finding = |judgement, (because, shown): Violation| {
        let lines = shown.into_iter().flat_map(|operation| all[operation].lines());
        Ok(Finding::with_lines(judgement, because, lines))
    };
    for object in objects.values() {
        if let Some((element, adders)) = object.added.iter().find(|(_, adders)| adders.len() > 1) {
            let because = format!(
                "{element} was added twice, so reads do not tell the order: {} and {}; if this is the \
                 model `counter`, the lab cannot judge it",
                all[adders[0]].describe(),
                all[adders[1]].describe()
            );
            return finding(Judgement::Unknown, (because, adders.clone()));
        }
    }
    let mut order = Order::of(all);
    order.add_operations_seen_by_reads(objects.values());
    for object in objects.values() {
        match object.versions(operations) {
            Ok(versions) => order.add_versions(object, &versions),
            Err(violation) => return finding(Judgement::Invalid, violation),
        }
    }
    if let Some(violation) = order.violation() {
        return finding(Judgement::Invalid, violation);
    }
    let added: usize = objects.values().map(|object| object.added.len()).sum();
    let reads: usize = objects.values().map(|object| object.reads.len()).sum();
    let kind = if operations.kind == Kind::Sets { "sets" } else { "lists" };
    let counted = format!("{added} elements and {reads} reads of {} {kind}", objects.len());
    let unread: usize = objects.values().map(|object| object.unread_elements(all)).sum();
    let mut all_reads = objects.values().flat_map(|object| &object.reads);
    Ok(if all_reads.all(|read| read.found.is_empty()) {
        let because = format!("{counted} do not show an order, because no read found an element");
        Finding::of(Judgement::Unknown, because)
    } else if unread > 0 {
        let because = format!(
            "{counted} in one order; {unread} acknowledged elements are not checked, because no \
             read of them began later"
        );
        Finding::of(Judgement::Valid, because)
    } else {
        Finding::of(Judgement::Valid, format!("{counted} in one order"))
    })
}

/// Collects the objects by key.
fn objects<'a>(
    operations: &'a Operations<'a>,
) -> Result<BTreeMap<Value<'a>, Object<'a>>, InputError> {
    let mut objects: BTreeMap<Value<'a>, Object<'a>> = BTreeMap::new();
    for (position, operation) in operations.all.iter().enumerate() {
        if operations.kind == Kind::Sets {
            let object = objects.entry(operation.key).or_default();
            match (operation.f, operation.end) {
                ("add", end) => object.add(operation.argument, position, end),
                ("read", End::Ok(found)) => {
                    let found = elements(operation, found)?;
                    object.reads.push(Read { operation: position, found, own_appends: 0 });
                }
                ("read", _) => {}
                (other, _) => {
                    let cause = format!("sets have :add and :read, but no `:{other}`");
                    return Err(operation.input_error(cause));
                }
            }
            continue;
        }
        if operation.f != "txn" {
            let cause = format!("lists have :txn, but no `:{}`", operation.f);
            return Err(operation.input_error(cause));
        }

        let value = if let End::Ok(answer) = operation.end { answer } else { operation.argument };
        let steps = sequence(value)
            .ok_or_else(|| operation.completion_error(format!("{value} is no list of steps")))?;
        for step in steps {
            match sequence(step).unwrap_or(&[]) {
                [f, key, element] if word(f).as_deref() == Some("append") => {
                    let object = objects.entry(key).or_default();
                    object.add(element, position, operation.end);
                    object.appended.entry(position).or_default().push(element);
                }
                [f, ..] if matches!(word(f).as_deref(), Some("w" | "write" | "read")) => {
                    return Err(operation.input_error("this is the model `rw-register` or `multi-register`, which the lab cannot judge"));
                }
                [f, key, found] if word(f).as_deref() == Some("r") => {
                    let object = objects.entry(key).or_default();
                    if let End::Ok(_) = operation.end {
                        let found = elements(operation, found)?;
                        let own_appends = object.appended.get(&position).map_or(0, Vec::len);
                        object.reads.push(Read { operation: position, found, own_appends });
                    }
                }
                _ => {
                    let cause =
                        format!("{step} is neither [:append key element] nor [:r key list]");
                    return Err(operation.input_error(cause));
                }
            }
        }
    }
    Ok(objects)
}

/// Returns the parts of a vector or list.
fn sequence<'a>(value: Value<'a>) -> Option<&'a [Edn<'a>]> {
    match value {
        Edn::Vector(parts) | Edn::List(parts) => Some(parts),
        _ => None,
    }
}

/// Returns the elements that a read found.
fn elements<'a>(operation: &Operation<'_>, found: Value<'a>) -> Result<Vec<Value<'a>>, InputError> {
    match found {
        Edn::Nil => Ok(Vec::new()),
Edn::Int(_) => Err(operation.completion_error("a read finds a number: this is the model `counter` or `rw-register`, which the lab cannot judge")),
        Edn::Set(elements) => Ok(elements.iter().collect()),
        Edn::Vector(elements) | Edn::List(elements) => Ok(elements.iter().collect()),
        other => {
            Err(operation
                .completion_error(format!("a read finds a set, vector or list, not {other}")))
        }
    }
}

impl<'a> Object<'a> {
    fn add(&mut self, element: Value<'a>, operation: usize, end: End<'_>) {
        if let End::Fail = end {
            self.failed.insert(element, operation);
        } else {
            self.added.entry(element).or_default().push(operation);
        }
    }

    /// Counts the acknowledged elements that no read has found.
    fn unread_elements(&self, all: &[Operation<'_>]) -> usize {
        let longest = self.reads.iter().max_by_key(|read| read.found.len());
        let found = BTreeSet::from_iter(longest.iter().flat_map(|read| &read.found));
        let is_acknowledged = |adder: &usize| matches!(all[*adder].end, End::Ok(_));
        let unread = self.added.iter().filter(|(element, _)| !found.contains(element));
        unread.filter(|(_, adders)| adders.iter().any(is_acknowledged)).count()
    }

    /// Returns all versions that were read, from short to long, the empty one first.
    fn versions(&self, operations: &Operations<'_>) -> Result<Vec<Version>, Violation> {
        let all = &operations.all;
        for read in &self.reads {
            self.check_elements(read, all)?;
        }
        let mut reads: Vec<&Read<'_>> = self.reads.iter().collect();
        reads.sort_by_key(|read| read.found.len());
        for pair in reads.windows(2) {
            let (short, long) = (pair[0], pair[1]);
            let agree = if operations.kind == Kind::Sets {
                let long: BTreeSet<_> = long.found.iter().collect();
                short.found.iter().all(|element| long.contains(element))
            } else {
                long.found.starts_with(&short.found)
            };
            if !agree {
                let (one, two) = (&all[short.operation], &all[long.operation]);
                let because = format!("{} and {} show two orders", one.describe(), two.describe());
                return Err((because, vec![short.operation, long.operation]));
            }
        }
        self.reads.iter().try_for_each(|read| self.check_transactions(read, all))?;
        let mut versions = vec![Version { length: 0, adders: BTreeSet::new() }];
        let mut known = BTreeSet::new();
        for read in reads {
            let length = read.found.len();
            if operations.kind == Kind::Sets {
                let new = read.found.iter().filter(|element| known.insert(**element));
                let adders: BTreeSet<usize> = new.map(|element| self.added[element][0]).collect();
                if !adders.is_empty() {
                    versions.push(Version { length, adders });
                }
                continue;
            }
            for element in &read.found[known.len()..] {
                known.insert(element);
                let adder = self.added[element][0];
                match versions.last_mut() {
                    // All elements of a transaction appear at the same moment.
                    Some(last) if last.adders.contains(&adder) => last.length += 1,
                    _ => versions.push(Version { length: known.len(), adders: [adder].into() }),
                }
            }
        }
        Ok(versions)
    }

    /// Checks that a read of a list ends with the earlier appends of its own transaction, and has
    /// those of each other transaction together and in order.
    fn check_transactions(&self, read: &Read<'a>, all: &[Operation<'_>]) -> Result<(), Violation> {
        let reader = || all[read.operation].describe();
        let own = self.appended.get(&read.operation).map_or(&[][..], |it| &it[..read.own_appends]);
        let Some(mut rest) = read.found.strip_suffix(own) else {
            return Err((
                format!("{} did not find its own appends at the end", reader()),
                vec![read.operation],
            ));
        };
        while let Some(adder) = rest.first().map(|element| self.added[element][0])
            && let Some(appended) = self.appended.get(&adder)
        {
            let wrong = match rest.strip_prefix(&appended[..]) {
                _ if adder == read.operation => "a later append of",
                Some(later) => {
                    rest = later;
                    continue;
                }
                None if appended.starts_with(rest) => "only a part of",
                None => "another order than that of",
            };
            return Err((
                format!("{} found {wrong} {}", reader(), all[adder].describe()),
                vec![adder, read.operation],
            ));
        }
        Ok(())
    }

    /// Checks that a read found no element twice, and only elements that an operation may have
    /// added.
    fn check_elements(&self, read: &Read<'_>, all: &[Operation<'_>]) -> Result<(), Violation> {
        let reader = all[read.operation].describe();
        let mut seen = BTreeSet::new();
        for element in &read.found {
            if !seen.insert(element) {
                return Err((format!("{reader} found {element} twice"), vec![read.operation]));
            }
            if self.added.contains_key(element) {
                continue;
            }
            return Err(match self.failed.get(element) {
                None => {
                    let because = format!("{reader} found {element}, which no operation added");
                    (because, vec![read.operation])
                }
                Some(failed) => {
                    let because =
                        format!("{reader} found {element}, but {} failed", all[*failed].describe());
                    (because, vec![*failed, read.operation])
                }
            });
        }
        Ok(())
    }
}

/// The order that follows from the reads and from real time.
struct Order<'a> {
    all: &'a [Operation<'a>],
    /// Indexes of the operations that certainly happened.
    happened: BTreeSet<usize>,
    graph: Graph,
    /// The kind of each node that is not an operation. In the graph, these nodes come after the
    /// operations.
    moments: Vec<Moment>,
    /// For the node at which a version begins, the smallest read that has this version's elements.
    shown_by: BTreeMap<usize, usize>,
}

impl<'a> Order<'a> {
    /// Orders the operations by real time.
    ///
    /// Each completed operation has an arrow to a point in time. Each point has arrows to the next
    /// point and to operations that began after it.
    fn of(all: &'a [Operation<'a>]) -> Self {
        let mut completed: Vec<usize> = (0..all.len()).collect();
        completed.retain(|operation| all[*operation].until != usize::MAX);
        let happened = completed.iter().copied().collect();
        let mut order = Self {
            all,
            happened,
            graph: Graph::new(all.len()),
            moments: Vec::new(),
            shown_by: BTreeMap::new(),
        };
        completed.sort_by_key(|operation| all[*operation].until);
        let mut completed = completed.into_iter().peekable();
        let mut last_time = None;
        for (position, operation) in all.iter().enumerate() {
            while let Some(earlier) = completed.next_if(|other| all[*other].until < operation.from)
            {
                let now = order.add_moment(Moment::Time);
                order.graph.add_arrow(earlier, now);
                if let Some(last_time) = last_time.replace(now) {
                    order.graph.add_arrow(last_time, now);
                }
            }
            if let Some(last_time) = last_time {
                order.graph.add_arrow(last_time, position);
            }
        }
        order
    }

    /// If a read found an element of an operation with unknown outcome, notes that this operation
    /// happened.
    fn add_operations_seen_by_reads<'b>(&mut self, objects: impl Iterator<Item = &'b Object<'b>>) {
        for object in objects {
            let found = object.reads.iter().flat_map(|read| &read.found);
            let adders = found.filter_map(|element| object.added.get(element));
            self.happened.extend(adders.map(|adders| adders[0]));
        }
    }

    /// Adds a node that is not an operation.
    fn add_moment(&mut self, moment: Moment) -> usize {
        self.moments.push(moment);
        self.graph.add_node()
    }

    /// Orders the operations on one object by its versions.
    fn add_versions(&mut self, object: &Object<'_>, versions: &[Version]) {
        if object.reads.is_empty() {
            return;
        }
        let last = versions.last().expect("the empty version is there");
        let found: BTreeSet<_> = object.reads.iter().flat_map(|read| &read.found).collect();
        let not_found = object.added.iter().filter(|(element, _)| !found.contains(element));
        let adders =
            not_found.map(|(_, adders)| adders[0]).filter(|adder| self.happened.contains(adder));
        // These operations happened after the last version that was read.
        let unread: BTreeSet<usize> = adders.filter(|adder| !last.adders.contains(adder)).collect();
        let mut readers: BTreeMap<usize, BTreeSet<usize>> = BTreeMap::new();
        for read in &object.reads {
            readers.entry(read.found.len() - read.own_appends).or_default().insert(read.operation);
        }

        let mut last_end = None;
        for (position, version) in versions.iter().enumerate() {
            let begin = self.add_moment(Moment::Begin);
            let reader = readers.range(version.length..).find_map(|(_, readers)| readers.first());
            self.shown_by.extend(reader.map(|reader| (begin, *reader)));
            for &adder in &version.adders {
                self.graph.add_arrow(adder, begin);
                if let Some(last_end) = last_end {
                    self.graph.add_arrow(last_end, adder);
                }
            }
            let next = versions.get(position + 1).map_or(&unread, |next| &next.adders);
            let end = self.add_moment(Moment::End);
            self.graph.add_arrow(begin, end);
            for reader in readers.remove(&version.length).unwrap_or_default() {
                self.graph.add_arrow(begin, reader);
                if next.contains(&reader) {
                    // This transaction read this version and also made the next one. So it comes
                    // before the other operations that made the next one.
                    for &other in next.iter().filter(|other| **other != reader) {
                        self.graph.add_arrow(reader, other);
                    }
                } else {
                    self.graph.add_arrow(reader, end);
                }
            }
            last_end = Some(end);
        }
        for adder in unread {
            self.graph.add_arrow(last_end.expect("there is a version"), adder);
        }
    }

    /// Returns a cycle of operations, as a violation; `None` if all operations have an order.
    fn violation(&self) -> Option<Violation> {
        let mut cycle = self.graph.cycle()?;
        let count = self.all.len();
        // Begin with the operation that was invoked first.
        let first = (0..cycle.len()).min_by_key(|position| cycle[*position])?;
        cycle.rotate_left(first);
        let mut shown: Vec<usize> = cycle.iter().copied().filter(|node| *node < count).collect();
        cycle.push(cycle[0]);
        let mut because = self.all[shown[0]].describe();
        let mut separator = "";
        let mut between = Vec::new();
        let mut reader = None;
        for &node in &cycle[1..] {
            if node >= count {
                reader = reader.or(self.shown_by.get(&node).copied());
                between.push(self.moments[node - count]);
                continue;
            }
            // The points between two operations tell why one comes before the other.
            let relation = match (between.first(), between.last()) {
                (Some(Moment::Time), _) => "ended before",
                (Some(Moment::Begin), Some(Moment::Begin)) => "was seen by",
                (Some(Moment::Begin), _) => "was added before",
                (Some(Moment::End), Some(Moment::Begin)) => "saw less than",
                (Some(Moment::End) | None, _) => "did not see",
            };
            let name =
                if node == shown[0] { "the first".into() } else { self.all[node].describe() };
            because.push_str(&format!("{separator} {relation} {name}"));
            // Only a read shows the order of two additions.
            let are_additions = matches!(between[..], [Moment::Begin, .., Moment::End]);
            if let Some(reader) = reader.take().filter(|it| are_additions && !shown.contains(it)) {
                because.push_str(&format!(" according to {}", self.all[reader].describe()));
                shown.push(reader);
            }
            separator = ", which";
            between.clear();
        }
        Some((format!("no order is possible: {because}"), shown))
    }
}
