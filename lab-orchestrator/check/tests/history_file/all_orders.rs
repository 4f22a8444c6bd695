//! Compares the verdict of each model with a search of all orders, on small random histories.

use lab_protocol::Judgement;
use rand::{RngExt as _, SeedableRng as _, seq::SliceRandom as _};
use rand_chacha::ChaCha8Rng;

/// The values that were written to each of two objects, in order.
type State = [Vec<u8>; 2];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Model {
    Register,
    Versioned,
    Lock,
    Set,
    List,
}

#[derive(Clone)]
struct Operation {
    f: &'static str,
    old: u8,
    new: u8,
    /// The steps of a transaction: a list, and the element to append unless it is a read.
    steps: Vec<(usize, Option<u8>)>,
    answer: String,
    end: &'static str,
    from: usize,
    until: usize,
}

impl Operation {
    fn draw(model: Model, number: u8, random: &mut ChaCha8Rng) -> Self {
        let functions: &[&str] = match model {
            Model::Register | Model::Versioned => &["read", "write", "cas"],
            Model::Lock => &["acquire", "release"],
            Model::Set => &["read", "add"],
            Model::List => &["txn"],
        };
        let steps = (0..random.random_range(1..4)).map(|at| {
            (random.random_range(0..2), random.random_bool(0.5).then_some(3 * number + at))
        });
        let (steps, middle) = (steps.collect(), 10 * usize::from(number) + 20);
        Self {
            f: functions[random.random_range(0..functions.len())],
            old: random.random_range(0..2),
            new: if model == Model::Set { number } else { random.random_range(0..2) },
            steps,
            answer: String::new(),
            end: if random.random_ratio(1, 5) { "info" } else { "ok" },
            from: 2 * (middle - random.random_range(0..12)),
            until: 2 * (middle + random.random_range(0..12)) + 1,
        }
    }

    /// Returns the answer, or `None` if the operation cannot succeed in this state.
    fn apply(&self, model: Model, state: &mut State) -> Option<String> {
        let (last, count) = (state[0].last().copied(), state[0].len());
        let value = match self.f {
            "txn" => return Some(self.transact(Some(state))),
            "read" if model == Model::Set => {
                state[0].sort_unstable();
                format!("{:?}", state[0])
            }
            "read" => last.map_or("nil".into(), |it| it.to_string()),
            "cas" if last != Some(self.old) => return None,
            "acquire" | "release" if count.is_multiple_of(2) != (self.f == "acquire") => {
                return None;
            }
            _ => {
                state[0].push(self.new);
                self.argument()
            }
        };
        Some(if model == Model::Versioned {
            format!("[7 [{} {value}]]", state[0].len())
        } else {
            value
        })
    }

    fn transact(&self, mut state: Option<&mut State>) -> String {
        let step = |&(list, element): &(usize, Option<u8>)| {
            let found = state.as_mut().map(|state| {
                state[list].extend(element);
                format!("{:?}", state[list])
            });
            element.map_or(format!("[:r {list} {}]", found.unwrap_or("nil".into())), |it| {
                format!("[:append {list} {it}]")
            })
        };
        format!("[{}]", self.steps.iter().map(step).collect::<String>())
    }

    fn argument(&self) -> String {
        match self.f {
            "txn" => self.transact(None),
            "write" | "add" => self.new.to_string(),
            "cas" => format!("[{} {}]", self.old, self.new),
            _ => "nil".into(),
        }
    }
}

/// Runs some operations on a store that sometimes loses, reorders or foresees writes.
fn history(model: Model, random: &mut ChaCha8Rng) -> Vec<Operation> {
    let mut state = State::default();
    let mut all: Vec<_> =
        (0..random.random_range(3..7)).map(|it| Operation::draw(model, it, random)).collect();
    for operation in &mut all {
        match random.random_range(0..12) {
            0 | 1 => drop(state[0].pop()),
            2 => state[0].shuffle(random),
            _ => {}
        }
        match operation.apply(model, &mut state) {
            Some(answer) => operation.answer = answer,
            None => operation.end = "fail",
        }
        if model == Model::List && random.random_ratio(1, 6) {
            let mut steps: Vec<_> = operation
                .steps
                .iter()
                .copied()
                .zip(operation.answer[1..operation.answer.len() - 1].split("[:").skip(1))
                .collect();
            steps.shuffle(random);
            operation.steps = steps.iter().map(|it| it.0).collect();
            operation.answer =
                format!("[{}]", steps.iter().flat_map(|it| ["[:", it.1]).collect::<String>());
        }
    }
    all
}

fn has_order(model: Model, left: &[&Operation], state: &State) -> bool {
    let Some(first_end) = left.iter().filter(|it| it.end == "ok").map(|it| it.until).min() else {
        return true;
    };
    (0..left.len()).filter(|at| left[*at].end != "fail" && left[*at].from < first_end).any(|at| {
        let (mut state, mut left) = (state.clone(), left.to_vec());
        let next = left.remove(at);
        next.apply(model, &mut state)
            .is_some_and(|answer| next.end == "info" || answer == next.answer)
            && has_order(model, &left, &state)
    })
}

fn text(model: Model, all: &[Operation]) -> String {
    let mut lines = Vec::new();
    for (client, it @ Operation { f, end, answer, .. }) in all.iter().enumerate() {
        let argument = if model == Model::Versioned {
            format!("[7 [nil {}]]", it.argument())
        } else {
            it.argument()
        };
        lines.push((it.from, format!("{client} :invoke :{f} {argument}\n")));
        lines.push((
            it.until,
            format!("{client} :{end} :{f} {}\n", if *end == "ok" { answer } else { &argument }),
        ));
    }
    lines.sort();
    lines.into_iter().map(|(_, line)| line).collect()
}

#[test]
fn each_model_agrees_with_a_search_of_all_orders() {
    for model in [Model::Register, Model::Versioned, Model::Lock, Model::Set, Model::List] {
        let mut counts = [0; 3];
        for seed in 0..3_000 {
            let all = history(model, &mut ChaCha8Rng::seed_from_u64(seed));
            let text = text(model, &all);
            let verdict = lab_check::history_file::judge("", &text)
                .unwrap_or_else(|why| panic!("{why}\n{text}"));
            let is_possible = has_order(model, &Vec::from_iter(&all), &State::default());
            assert_eq!(verdict.judgement != Judgement::Invalid, is_possible, "{verdict:?}\n{text}");
            counts[verdict.judgement as usize] += 1;
        }
        assert!(
            counts[Judgement::Valid as usize] > 300 && counts[Judgement::Invalid as usize] > 30,
            "{model:?}: {counts:?}"
        );
    }
}
