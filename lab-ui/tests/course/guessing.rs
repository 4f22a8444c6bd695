//! Plays strategies that see only the choices, never the question, over the whole course.
//!
//! A strategy scores each choice, and draws among the best ones. Each is also played reversed.

use std::collections::BTreeSet;

use lab_check::LessonObserver;
use lab_core::runner::Play;
use lab_protocol::Prediction;
use lab_sim::Player;

use crate::{perform, scenarios, skipped};

/// Chooses a group of questions.
type Belongs = fn(&Asked) -> bool;

/// Groups of questions, with the highest share of wins in each.
const LIMITS: [(&str, Belongs, f64); 4] = [
    ("questions in all", |_| true, 0.45),
    ("questions with two choices", |asked| asked.choices.len() == 2, 0.65),
    ("questions with three choices", |asked| asked.choices.len() == 3, 0.45),
    // A learner knows which question is the last.
    ("transfer questions", |asked| asked.choices.len() == 3 && asked.is_transfer, 0.45),
];

/// Groups of words that can give a choice away.
const WORD_GROUPS: [(&str, &str); 5] = [
    ("a reason", "because since so"),
    ("a hedge", "about usually perhaps can may most some few"),
    ("an absolute word", "always never all every only none nothing must"),
    ("a negation", "no not none neither nothing never cannot without"),
    ("a condition", "if when until after but"),
];

struct Asked {
    choices: Vec<String>,
    right: usize,
    is_transfer: bool,
}

/// Scores the choice at a position.
type Strategy = Box<dyn Fn(&[String], usize) -> usize>;

/// Returns all questions. A run answers the predictions, in a drill with the best solution.
fn questions() -> Vec<Asked> {
    let mut all = Vec::new();
    // The simulated lab has no TLS.
    let drills = scenarios("drills").filter(|drill| !drill.cluster.has_tls());
    for scenario in scenarios("lessons").chain(drills) {
        let learn = scenario.learn.as_ref().expect("questions");
        let mut observer = LessonObserver::of(&scenario).expect("questions");
        for event in perform(&scenario, Player::Automatic(Play::Solution), 1).1 {
            observer.observe(&event);
        }
        let answers = observer.reveal(&skipped(&scenario)).answers;
        for (predict, answer) in learn.predict.iter().zip(answers) {
            let Some(Prediction::Choice(right)) = answer.was else {
                panic!("the run does not answer `{}`", predict.ask);
            };
            let choices = predict.choices.iter().map(|choice| choice.say.to_lowercase()).collect();
            all.push(Asked { choices, right: right as usize, is_transfer: false });
        }
        all.extend(learn.transfer.iter().map(|transfer| Asked {
            choices: transfer.choices.iter().map(|choice| choice.say.to_lowercase()).collect(),
            right: transfer.choices.iter().position(|choice| choice.right).expect("an answer"),
            is_transfer: true,
        }));
    }
    all
}

fn words(text: &str) -> BTreeSet<&str> {
    text.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty()).collect()
}

fn strategies(questions: &[Asked]) -> Vec<(String, Strategy)> {
    fn shorter(all: &[String], at: usize) -> usize {
        all.iter().filter(|other| other.len() < all[at].len()).count()
    }
    fn shared_words(all: &[String], at: usize) -> usize {
        let own = words(&all[at]);
        all.iter().map(|other| words(other).intersection(&own).count()).sum::<usize>() - own.len()
    }
    let mut all: Vec<(String, Strategy)> = vec![
        ("the most letters".into(), Box::new(shorter)),
        ("the second length".into(), Box::new(|all, at| (shorter(all, at) == 1).into())),
        ("the most words".into(), Box::new(|all, at| all[at].split(' ').count())),
        ("the last position".into(), Box::new(|_, at| at)),
        ("the second position".into(), Box::new(|_, at| (at == 1).into())),
        ("a second clause".into(), Box::new(|all, at| all[at].contains([',', ':']).into())),
        ("the words of the others".into(), Box::new(shared_words)),
    ];
    let single: BTreeSet<_> =
        questions.iter().flat_map(|asked| &asked.choices).flat_map(|it| words(it)).collect();
    for (name, group) in single.into_iter().map(|word| (word, word)).chain(WORD_GROUPS) {
        let group = group.to_owned();
        let score = move |all: &[String], at: usize| {
            let has = |word| all[at].contains(word) && words(&all[at]).contains(word);
            group.split(' ').any(has).into()
        };
        all.push((format!("`{name}`"), Box::new(score)));
    }
    all
}

/// Returns the chance that a strategy wins a question.
fn chance(asked: &Asked, strategy: &Strategy, is_reversed: bool) -> f64 {
    let scores: Vec<_> = (0..asked.choices.len()).map(|at| strategy(&asked.choices, at)).collect();
    let best = if is_reversed { scores.iter().min() } else { scores.iter().max() };
    let ties = scores.iter().filter(|score| Some(*score) == best).count();
    if scores.get(asked.right) == best { 1.0 / ties as f64 } else { 0.0 }
}

#[test]
fn no_blind_strategy_wins_much_more_than_chance() {
    let questions = questions();
    let strategies = strategies(&questions);
    let mut winners = Vec::new();
    for (group, belongs, limit) in LIMITS {
        let asked: Vec<_> = questions.iter().filter(|asked| belongs(asked)).collect();
        assert!(asked.len() >= 25, "{} {group}", asked.len());
        let mut best = 0.0_f64;
        for (name, strategy) in &strategies {
            for (is_reversed, verb) in [(false, "prefer"), (true, "avoid")] {
                let wins: f64 = asked.iter().map(|it| chance(it, strategy, is_reversed)).sum();
                let share = wins / asked.len() as f64;
                best = best.max(share);
                if share > limit {
                    winners.push(format!("{verb} {name}: {wins:.1} of {}", asked.len()));
                }
            }
        }
        println!("{} {group}: at best {:.1} %", asked.len(), best * 100.0);
    }
    assert!(winners.is_empty(), "{}", winners.join("\n"));
}
