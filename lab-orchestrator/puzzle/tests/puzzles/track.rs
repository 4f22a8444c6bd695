//! Plays every file of `scenarios/course/track`, and compares each text with its picture.

use std::path::{Path, PathBuf};

use lab_protocol::state::puzzle::{Board, BoardMember, Choice, LessonStep, LessonView, Piece};
use lab_puzzle::play_lesson;
use libtest_mimic::Trial;

/// A way to choose an answer without reading the question.
type Strategy = fn(&[Choice]) -> Option<&Choice>;

pub(crate) fn tests() -> Vec<Trial> {
    let trial = |name: String, test: Box<dyn FnOnce() + Send>| {
        Trial::test(format!("track::{name}"), move || {
            test();
            Ok(())
        })
    };
    let mut tests = vec![
        trial("as_a_whole".into(), Box::new(as_a_whole)),
        trial("numbers_of_entries_are_no_terms".into(), Box::new(numbers_of_entries_are_no_terms)),
        trial("sides_count_the_voters".into(), Box::new(sides_count_the_voters)),
        trial("mistakes_are_named".into(), Box::new(mistakes_are_named)),
    ];
    for name in all_files() {
        tests.push(trial(name.clone(), Box::new(move || texts_agree_with_pictures(&name))));
    }
    tests
}

fn course_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios/course")
}

fn path(name: &str) -> PathBuf {
    course_folder().join(format!("track/{name}.toml"))
}

/// Returns the names of the lessons that are played by hand, in the order of the course.
fn lessons() -> Vec<String> {
    let text = std::fs::read_to_string(course_folder().join("course.toml")).expect("the outline");
    let outline: toml::Table = toml::from_str(&text).expect("the outline is TOML");
    let tracks = outline["track"].as_array().expect("a list of tracks");
    let entries = tracks.iter().flat_map(|track| track["entries"].as_array().expect("entries"));
    let names = entries.map(|entry| entry["name"].as_str().expect("a name"));
    names.filter(|name| path(name).is_file()).map(str::to_owned).collect()
}

/// Returns the names of the lessons, and that of the start page's scene.
pub(crate) fn all_files() -> Vec<String> {
    lessons().into_iter().chain(["start".to_owned()]).collect()
}

fn file(name: &str) -> String {
    std::fs::read_to_string(path(name)).expect("a file")
}

pub(crate) fn play(name: &str) -> LessonView {
    play_lesson(file(name).as_bytes()).unwrap_or_else(|why| panic!("{name}: {why}"))
}

/// Returns a board as text, for the message of a failure.
fn describe(board: &Board) -> String {
    let piece = |it: &Piece| {
        format!("[{} {} {}: {} {}]", it.place, it.text, it.term, it.classes(), it.detail)
    };
    let mut text = String::new();
    for BoardMember { piece: own, notes, keys, log, .. } in &board.members {
        let log = String::from_iter(log.iter().map(piece));
        text += &format!("  {} {notes:?} {keys} {log}\n", own.text);
    }
    text + "  " + &String::from_iter(board.messages.iter().chain(&board.clients).map(piece))
}

fn texts_agree_with_pictures(name: &str) {
    let lesson = play(name);
    for (step, number) in lesson.steps.iter().zip(1..) {
        let place = format!("step {number}: {}\n{}", step.say, describe(&step.board));
        let wrong = false_claims(step);
        assert!(wrong.is_empty(), "{wrong:?} is not in the picture of {place}");
        for frame in &step.frames {
            for message in flying(frame) {
                let [low, high] = [message.ends.iter().min(), message.ends.iter().max()];
                let mut cut = frame.links.iter().filter(|link| link.classes() == "cut");
                assert!(
                    cut.all(|link| [low, high] != link.ends.each_ref().map(Some)),
                    "{message:?}"
                );
                assert!(
                    !has_acted(frame, message),
                    "{message:?} has acted in\n{}",
                    describe(frame)
                );
            }
        }
        if number > 1 {
            answers_follow_requests(&lesson.steps[number - 2], step);
        }
    }
}

pub(crate) fn flying(frame: &Board) -> impl Iterator<Item = &Piece> {
    frame.messages.iter().filter(|message| message.classes() == "flying")
}

/// Returns the parts of a step's text that its picture does not show.
///
/// | words | must be |
/// |---|---|
/// | “TEXT” | a waiting message, an entry, or the answer to a client |
/// | `x=N` | an entry, or a client's write |
/// | `x = N` | the key of each member that the sentence names before it, and of at least one |
/// | `term N` | the term of a member or of an entry |
/// | `mN leads`, `mN is a ROLE` | its role; with `in term N`, also its term |
/// | `mN has the shorter timer` | the timer with the least time left |
/// | `timer`, `timers` | a member with a timer |
/// | `x=N is committed`, `committed x=N` | a committed entry |
fn false_claims(step: &LessonStep) -> Vec<String> {
    let Board { members, messages, clients, .. } = &step.board;
    let entries = || members.iter().flat_map(|member| &member.log);
    let member = |name: &str| members.iter().find(|member| member.piece.text == name);
    let has_role = |name, role| member(name).is_some_and(|it| it.piece.classes().starts_with(role));
    let is_committed =
        |text| entries().any(|it| it.text == text && it.classes().starts_with("committed"));
    let mut wrong = Vec::new();
    for quoted in step.say.split('“').skip(1).filter_map(|rest| rest.split('”').next()) {
        let is_shown = messages.iter().chain(entries()).any(|piece| piece.text == quoted)
            || clients.iter().any(|client| client.detail == quoted);
        wrong.extend((!is_shown).then(|| quoted.to_owned()));
    }
    for sentence in step.say.split(". ") {
        let words = Vec::from_iter(
            sentence.split([' ', ',', '.', ':', '“', '”']).filter(|it| !it.is_empty()),
        );
        for at in 0..words.len() {
            let is_true = match words[at..] {
                ["x", "=", value, ..] => {
                    let has_it = |member: &BoardMember| member.keys == format!("x = {value}");
                    let mut named = words[..at].iter().filter_map(|word| member(word));
                    members.iter().any(has_it) && named.all(has_it)
                }
                [write, "is", "committed", ..] | ["committed", write, ..]
                    if write.starts_with("x=") =>
                {
                    is_committed(write)
                }
                [write, ..] if write.starts_with("x=") => {
                    entries().any(|entry| entry.text == write)
                        || clients.iter().any(|client| client.text.contains(write))
                }
                [name, "leads", "in", "term", term, ..] => {
                    has_role(name, "leader")
                        && member(name).is_some_and(|it| it.piece.term.to_string() == term)
                }
                [name, "leads", ..] => has_role(name, "leader"),
                [name, "is", "a", role @ ("candidate" | "follower"), ..] => has_role(name, role),
                [name, "has", "the", "shorter", "timer", ..] => {
                    let timers = members.iter().filter_map(|it| Some((it.timer?.left_micros, it)));
                    timers
                        .min_by_key(|(left, _)| *left)
                        .is_some_and(|(_, it)| it.piece.text == name)
                }
                ["timer" | "timers", ..] => members.iter().any(|member| member.timer.is_some()),
                ["term", term, ..] if term.parse::<u64>().is_ok() => {
                    let mut all = members.iter().map(|member| &member.piece).chain(entries());
                    all.any(|piece| piece.term.to_string() == term)
                }
                _ => true,
            };
            wrong.extend((!is_true).then(|| words[at..].join(" ")));
        }
    }
    wrong
}

/// Whether a frame shows the effect of a message that is still on its way.
fn has_acted(frame: &Board, message: &Piece) -> bool {
    let [sender, receiver] = message.ends.map(|at| &frame.members[usize::from(at)]);
    match message.text.as_str() {
        "vote for me" => {
            receiver.piece.term == message.term
                && receiver.notes.contains(&format!("voted for {}", sender.piece.text))
        }
        text => text.strip_prefix("store: ").is_some_and(|entry| {
            receiver.log.iter().any(|own| own.text == entry && own.term == message.term)
        }),
    }
}

/// Each answer in a move waited before it, or follows a request that has flown the other way.
fn answers_follow_requests(before: &LessonStep, step: &LessonStep) {
    let is_answer =
        |it: &&Piece| ["I have it", "does not fit", "my vote", "no vote"].contains(&&*it.text);
    let mut allowed =
        Vec::from_iter(before.board.messages.iter().filter(is_answer).map(|it| it.ends));
    // The first step of a scene follows its setup.
    for board in step.frames.iter().chain(before.offer.as_ref().map(|_| &step.board)) {
        for answer in board.messages.iter().filter(is_answer) {
            assert!(allowed.contains(&answer.ends), "{answer:?} before {}", step.say);
        }
        let requests = flying(board).filter(|message| !is_answer(message));
        allowed.extend(requests.map(|request| [request.ends[1], request.ends[0]]));
    }
}

/// No sign comes before its word, no blind strategy wins, and the track is short.
fn as_a_whole() {
    let steps = Vec::from_iter(lessons().iter().flat_map(|name| play(name).steps));
    let first = |test: &dyn Fn(&LessonStep) -> bool| steps.iter().position(test).expect("a step");
    let first_member = |test: fn(&BoardMember) -> bool| {
        first(&|step| step.frames.iter().chain([&step.board]).flat_map(|it| &it.members).any(test))
    };
    let first_word = |word: &str| first(&|step| step.say.contains(word));
    assert_eq!(first_member(|it| it.piece.classes() == "leader"), first_word("leader"));
    assert_eq!(first_member(|it| !it.log.is_empty()), first_word(" log"));
    assert_eq!(first_member(|it| it.notes.concat().contains("term")), first_word("term"));
    assert_eq!(first_member(|it| it.piece.classes() == "candidate"), first_word("candidate"));
    assert_eq!(first_member(|it| it.timer.is_some()), first_word("timer"));
    assert_eq!(first(&|step| step.board.voters > 0), first_word("majority"));

    let questions =
        Vec::from_iter(steps.iter().map(|step| &step.choices).filter(|it| !it.is_empty()));
    let is_right = |choice: &Choice| choice.why_not.is_empty();
    assert!(questions.iter().all(|choices| choices.iter().filter(|it| is_right(it)).count() == 1));
    let strategies: [Strategy; 5] = [
        |choices| choices.first(),
        |choices| choices.get(1),
        |choices| choices.last(),
        |choices| choices.iter().max_by_key(|choice| choice.say.len()),
        |choices| choices.iter().min_by_key(|choice| choice.say.len()),
    ];
    let wins = strategies
        .map(|choose| questions.iter().filter(|it| choose(it).is_some_and(is_right)).count());
    assert!(
        wins.iter().all(|wins| wins * 100 <= questions.len() * 45),
        "{wins:?} of {}",
        questions.len()
    );

    // 200 words a minute, each frame in full, and five seconds for the picture and the click.
    let seconds = |step: &LessonStep| {
        let choices = step.choices.iter().flat_map(|choice| [&choice.say, &choice.why_not]);
        let words = choices.chain([&step.say, &step.ask]).flat_map(|text| text.split_whitespace());
        words.count() as f64 * 0.3 + step.frames.len() as f64 * 0.75 + 5.0
    };
    let minutes = steps.iter().map(seconds).sum::<f64>() / 60.0;
    println!(
        "{} steps, {minutes:.1} minutes; blind wins: {wins:?} of {}",
        steps.len(),
        questions.len()
    );
    assert!(minutes <= 20.0);
}

/// A message named "entry 2 of term 3" beside an entry 3 of term 2, and two entries had one name.
fn numbers_of_entries_are_no_terms() {
    for step in lessons().iter().flat_map(|name| play(name).steps) {
        let Board { members, messages, .. } = &step.board;
        let entries = Vec::from_iter(members.iter().flat_map(|member| &member.log));
        for entry in &entries {
            let mut namesakes = entries.iter().filter(|other| other.text == entry.text);
            assert!(namesakes.all(|other| other.term == entry.term), "{}", step.say);
        }
        if messages.iter().any(|message| !message.note.is_empty()) {
            let highest = members.iter().map(|member| member.log.len() as u64).max();
            assert!(entries.iter().all(|entry| Some(entry.term) > highest), "{}", step.say);
        }
    }
}

/// A crashed member is a voter that does not count. A removed one is no voter.
fn sides_count_the_voters() {
    let count = |step: &LessonStep| {
        (step.board.members.iter().filter(|member| member.counts).count(), step.board.voters)
    };
    assert_eq!(play("why-copies").steps.last().map(count), Some((2, 3)));
    let shrinking = Vec::from_iter(play("one-at-a-time").steps.iter().map(count));
    assert_eq!(shrinking, [(5, 5), (5, 5), (5, 5), (4, 4), (4, 4), (3, 3)]);
    for name in &lessons()[1..] {
        assert!(play(name).steps.iter().all(|step| step.board.voters > 0), "{name}");
    }
}

fn mistakes_are_named() {
    let text = file("one-election");
    for (old, new, cause) in [
        ("\"timeout m2\"]", "\"timeout m1\"]", "step 4: `timeout m1` is not possible"),
        ("\"timeout m2\"]", "\"timeout m3\"]", "this timer does not end first"),
        ("\"wait\"]", "\"timeout m2\"]", "step 2: `timeout m2` is not possible"),
        ("members = 3", "members = 3\nterm = 1", "begins in term 2 to 9"),
        ("\"crash m1\"]", "\"crash m4\"]", "does not name members"),
        ("members = 3", "members = 0", "1 to 5 members"),
        ("entries = [2]", "entries = [9]", "no log has an entry 9"),
        ("voted_for = 2", "voted_for = 1", "there is no VotedFor(1)"),
        ("setup", "set_up", "unknown field `set_up`"),
    ] {
        let why = play_lesson(text.replace(old, new).as_bytes()).err().unwrap_or_default();
        assert!(why.contains(cause), "{cause}: {why}");
    }
}
