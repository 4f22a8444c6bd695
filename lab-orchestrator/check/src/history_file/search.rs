//! Searches for an order of all operations on one register that agrees with real time.
//!
//! The search follows Lowe, *Testing for linearizability* (2017): it walks along the completions,
//! and orders an operation only when the next completion needs it. A node consists of the next
//! completion, the value of the register, and the operations that were ordered before their
//! completion. Each node is visited once. The search is depth-first, so for a valid history it
//! seldom visits more nodes than there are completions.
//!
//! Three rules keep it small:
//! - A read of the current value is ordered immediately, because it changes nothing.
//! - Operations with unknown outcome and equal effect are only counted. A node is skipped if an
//!   equal node was visited before with the same or a smaller number of these operations.
//! - While only appends can happen before the next read, the value that the read found must begin
//!   with the current value of the register.

use std::collections::{BTreeMap, HashMap};

/// The effect of an operation on a register. `None` stands for a register without a value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    /// It found this value.
    Read(Option<String>),
    Write(Option<String>),
    /// It replaced the first value by the second.
    Cas(Option<String>, Option<String>),
    /// It added text at the end of the value.
    Append(String),
    /// It made the next version of a register whose values are `[version value]`.
    Update(Update),
}

/// A write to a register with versions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Update {
    /// The version that it made, if its answer says so.
    pub(crate) version: Option<i64>,
    /// The value that a compare-and-set requires.
    pub(crate) old: Option<String>,
    pub(crate) new: String,
}

impl Update {
    /// Returns the next value of the register; `None` if the update cannot happen now.
    fn after(&self, before: Option<&str>) -> Option<String> {
        let (version, value) =
            before.unwrap_or("[0 nil]")[1..].strip_suffix(']')?.split_once(' ')?;
        let next = version.parse::<i64>().ok()? + 1;
        let fits = self.version.is_none_or(|it| it == next)
            && self.old.as_ref().is_none_or(|it| it == value);
        fits.then(|| format!("[{next} {}]", self.new))
    }
}

/// An operation that happened or may have happened.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) effect: Effect,
    /// Position of the invocation in the history.
    pub(crate) from: usize,
    /// Position of the completion; `usize::MAX` if the outcome is unknown.
    pub(crate) until: usize,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SearchResult {
    Order,
    /// No order explains the step `blocked`: before this step, the register could have only one of
    /// these `values`.
    NoOrder {
        blocked: usize,
        values: Vec<Option<String>>,
    },
    /// The search reached its limit.
    Undecided,
}

/// A visited state of the search, without the next completion.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Node {
    value: u32,
    /// Steps that were ordered before their completion, ascending.
    early: Vec<u32>,
}

/// How many operations with unknown outcome were ordered: pairs of an effect (its index in
/// [`Search::unknown`]) and a number, ascending by effect.
type Used = Vec<(u32, u32)>;

/// An [`Effect`] with the numbers of values instead of their texts.
#[derive(Clone, Copy)]
enum NumberedEffect<'a> {
    Read(u32),
    Write(u32),
    Cas(u32, u32),
    Append(&'a str),
    Update(&'a Update),
}

/// All values of the search, each with a number. Number 0 stands for a register without a value.
#[derive(Default)]
struct Values {
    numbers: HashMap<String, u32>,
    texts: Vec<Option<String>>,
}

impl Values {
    /// Returns the number of a value. A new value gets the next number.
    fn number(&mut self, value: Option<&str>) -> u32 {
        if self.texts.is_empty() {
            self.texts.push(None);
        }
        let Some(text) = value else { return 0 };
        if let Some(number) = self.numbers.get(text) {
            return *number;
        }
        let number = u32::try_from(self.texts.len()).expect("the search reaches its limit earlier");
        self.texts.push(Some(text.to_owned()));
        self.numbers.insert(text.to_owned(), number);
        number
    }

    fn number_effect<'a>(&mut self, effect: &'a Effect) -> NumberedEffect<'a> {
        match effect {
            Effect::Read(value) => NumberedEffect::Read(self.number(value.as_deref())),
            Effect::Write(value) => NumberedEffect::Write(self.number(value.as_deref())),
            Effect::Cas(old, new) => {
                NumberedEffect::Cas(self.number(old.as_deref()), self.number(new.as_deref()))
            }
            Effect::Append(text) => NumberedEffect::Append(text),
            Effect::Update(update) => NumberedEffect::Update(update),
        }
    }
}

/// Searches for an order of `steps` on a register that begins with `value`.
///
/// `limit` is the maximum number of nodes to visit. A long value that an append makes counts as
/// several nodes, because it needs more memory.
pub(crate) fn search(steps: &[Step], value: Option<&str>, limit: usize) -> SearchResult {
    let mut values = Values::default();
    let initial = values.number(value);
    let effects: Vec<NumberedEffect<'_>> =
        steps.iter().map(|step| values.number_effect(&step.effect)).collect();
    let mut completions: Vec<u32> = (0..).take(steps.len()).collect();
    completions.retain(|step| steps[*step as usize].until != usize::MAX);
    completions.sort_by_key(|step| steps[*step as usize].until);
    // Operations with unknown outcome, by effect: the positions of their invocations.
    let mut unknown: BTreeMap<&Effect, (usize, Vec<usize>)> = BTreeMap::new();
    for (index, step) in steps.iter().enumerate().filter(|(_, step)| step.until == usize::MAX) {
        if !matches!(step.effect, Effect::Read(_)) {
            unknown.entry(&step.effect).or_insert((index, Vec::new())).1.push(step.from);
        }
    }
    let unknown = unknown.into_values().collect();
    let open = open_steps(steps, &completions);
    let first_overwrites = first_overwrites(steps, &completions);
    let furthest = (0, Vec::new());
    let remaining_nodes = limit;
    Search {
        steps,
        effects,
        completions,
        open,
        first_overwrites,
        unknown,
        values,
        furthest,
        remaining_nodes,
    }
    .run(initial)
}

/// Returns for each completion the first position at which an open or later step can replace the
/// whole value. Until then the value can only grow by appends. On a register without appends the
/// position is 0, which turns [`Search::contradiction`] off.
fn first_overwrites(steps: &[Step], completions: &[u32]) -> Vec<usize> {
    if !steps.iter().any(|step| matches!(step.effect, Effect::Append(_))) {
        return vec![0; completions.len()];
    }
    let replaces = |step: &&Step| matches!(step.effect, Effect::Write(_) | Effect::Cas(..));
    let unknown = steps.iter().filter(|step| step.until == usize::MAX).filter(replaces);
    let mut first = unknown.map(|step| step.from).min().unwrap_or(usize::MAX);
    let mut result = vec![0; completions.len()];
    for (index, step) in completions.iter().enumerate().rev() {
        let step = &steps[*step as usize];
        if replaces(&step) {
            first = first.min(step.from);
        }
        result[index] = first;
    }
    result
}

/// Returns for each completion the steps that are open just before it, its own step included.
fn open_steps(steps: &[Step], completions: &[u32]) -> Vec<Vec<u32>> {
    let mut invocations = completions.to_vec();
    invocations.sort_by_key(|step| steps[*step as usize].from);
    let mut invocations = invocations.into_iter().peekable();
    let mut open: Vec<u32> = Vec::new();
    let mut result = Vec::with_capacity(completions.len());
    for completed in completions {
        let until = steps[*completed as usize].until;
        while let Some(step) = invocations.next_if(|step| steps[*step as usize].from < until) {
            open.push(step);
        }
        result.push(open.clone());
        open.retain(|step| step != completed);
    }
    result
}

/// The state of a search.
struct Search<'a> {
    steps: &'a [Step],
    effects: Vec<NumberedEffect<'a>>,
    /// Steps with a completion, in the order of their completions.
    completions: Vec<u32>,
    /// See [`open_steps`].
    open: Vec<Vec<u32>>,
    /// See [`first_overwrites`].
    first_overwrites: Vec<usize>,
    /// For each effect with unknown outcome, one step and the positions of all invocations.
    unknown: Vec<(usize, Vec<usize>)>,
    values: Values,
    /// The last completion that was reached, and the values that the register had there.
    furthest: (usize, Vec<u32>),
    /// Number of nodes that may still be visited.
    remaining_nodes: usize,
}

impl Search<'_> {
    fn run(mut self, initial: u32) -> SearchResult {
        let mut visited: HashMap<(usize, Node), Vec<Used>> = HashMap::new();
        let mut stack = vec![(0, Node { value: initial, early: Vec::new() }, Used::new())];
        while let Some((completion, mut node, used)) = stack.pop() {
            let Some(&next) = self.completions.get(completion) else { return SearchResult::Order };
            self.order_reads(completion, &mut node);
            if let Ok(index) = node.early.binary_search(&next) {
                node.early.remove(index);
                stack.push((completion + 1, node, used));
                continue;
            }
            if let Some(read) = self.contradiction(completion, &node) {
                self.note_progress(read, node.value);
                continue;
            }
            let visited_with = visited.entry((completion, node.clone())).or_default();
            if visited_with.iter().any(|earlier| uses_at_most(earlier, &used)) {
                continue;
            }
            visited_with.push(used.clone());
            let Some(remaining_nodes) = self.remaining_nodes.checked_sub(1) else {
                return SearchResult::Undecided;
            };
            self.remaining_nodes = remaining_nodes;
            self.note_progress(completion, node.value);
            let position = self.steps[next as usize].until;
            for effect in 0..self.unknown.len() {
                let (step, invocations) = &self.unknown[effect];
                let (step, effect) = (*step, u32::try_from(effect).expect("fewer than steps"));
                let index = used.binary_search_by_key(&effect, |(effect, _)| *effect);
                let count = index.map_or(0, |index| used[index].1);
                if invocations.partition_point(|from| *from < position) <= count as usize {
                    continue;
                }
                if let Some(value) = self.apply(step, node.value).filter(|new| *new != node.value) {
                    let mut used = used.clone();
                    match index {
                        Ok(index) => used[index].1 += 1,
                        Err(index) => used.insert(index, (effect, 1)),
                    }
                    stack.push((completion, Node { value, early: node.early.clone() }, used));
                }
            }
            for index in (0..self.open[completion].len()).rev() {
                let step = self.open[completion][index];
                if step != next
                    && node.early.binary_search(&step).is_err()
                    && let Some(value) = self.apply(step as usize, node.value)
                {
                    stack.push((completion, with_early(&node, step, value), used.clone()));
                }
            }
            // The completed operation itself is pushed last, so it is tried first.
            if let Some(value) = self.apply(next as usize, node.value) {
                stack.push((completion + 1, Node { value, early: node.early }, used));
            }
        }
        let (completion, values) = self.furthest;
        let values = values.into_iter().map(|value| self.values.texts[value as usize].clone());
        SearchResult::NoOrder {
            blocked: self.completions[completion] as usize,
            values: values.collect(),
        }
    }

    /// Orders all open reads whose value the register has now.
    fn order_reads(&self, completion: usize, node: &mut Node) {
        for &step in &self.open[completion] {
            if let NumberedEffect::Read(value) = self.effects[step as usize]
                && value == node.value
                && let Err(index) = node.early.binary_search(&step)
            {
                node.early.insert(index, step);
            }
        }
    }

    /// Returns the position of the next read's completion if appends alone cannot lead to its
    /// value.
    fn contradiction(&self, completion: usize, node: &Node) -> Option<usize> {
        let value = self.values.texts[node.value as usize].as_deref().unwrap_or_default();
        for index in completion..self.completions.len() {
            let step = self.completions[index];
            if self.steps[step as usize].until >= self.first_overwrites[completion] {
                return None;
            }
            if let Effect::Read(found) = &self.steps[step as usize].effect
                && node.early.binary_search(&step).is_err()
            {
                let follows = found.as_deref().unwrap_or_default().starts_with(value);
                return (!follows).then_some(index);
            }
        }
        None
    }

    /// Notes the value of the register at a completion, if no later completion was reached.
    fn note_progress(&mut self, completion: usize, value: u32) {
        let (furthest, values) = &mut self.furthest;
        if completion > *furthest {
            *furthest = completion;
            values.clear();
        }
        if completion == *furthest && !values.contains(&value) {
            values.push(value);
        }
    }

    /// Returns the value after a step; `None` if the step cannot happen now.
    fn apply(&mut self, step: usize, value: u32) -> Option<u32> {
        match self.effects[step] {
            NumberedEffect::Read(found) => (found == value).then_some(value),
            NumberedEffect::Write(new) => Some(new),
            NumberedEffect::Update(update) => {
                let after = update.after(self.values.texts[value as usize].as_deref())?;
                Some(self.values.number(Some(&after)))
            }
            NumberedEffect::Cas(old, new) => (old == value).then_some(new),
            NumberedEffect::Append(text) => {
                let before = self.values.texts[value as usize].as_deref().unwrap_or_default();
                let after = format!("{before}{text}");
                self.remaining_nodes = self.remaining_nodes.saturating_sub(after.len() / 64);
                Some(self.values.number(Some(&after)))
            }
        }
    }
}

/// Returns the node after `step` was ordered before its completion.
fn with_early(node: &Node, step: u32, value: u32) -> Node {
    let mut early = node.early.clone();
    let index = early.partition_point(|other| *other < step);
    early.insert(index, step);
    Node { value, early }
}

/// Returns whether `one` uses no effect more often than `other`.
fn uses_at_most(one: &Used, other: &Used) -> bool {
    one.iter().all(|(effect, count)| {
        let index = other.binary_search_by_key(effect, |(effect, _)| *effect);
        index.is_ok_and(|index| other[index].1 >= *count)
    })
}
