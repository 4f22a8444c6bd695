//! Plays every file of `scenarios/puzzles`: its solution, no moves, and random moves.

mod timers;
mod track;

use std::path::Path;

use lab_protocol::Judgement;
use lab_protocol::state::puzzle::Twin;
use lab_puzzle::{Game, PuzzleSession, Rule, perform};
use lab_scenario::{Puzzle, Scenario, check_file};
use libtest_mimic::{Arguments, Trial};
use node_core::training::BROKEN_RULES;
use rand::{SeedableRng as _, seq::IndexedRandom as _};
use rand_chacha::ChaCha8Rng;

/// The tests make many small, short-lived allocations, for which mimalloc is fast.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Clone)]
struct File {
    name: String,
    bytes: Vec<u8>,
    scenario: Scenario,
    puzzle: Puzzle,
}

fn main() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios/puzzles");
    let mut files: Vec<_> = std::fs::read_dir(folder)
        .expect("a folder")
        .map(|it| read(&it.expect("a file").path()))
        .collect();
    files.sort_by(|a, b| a.name.cmp(&b.name));
    let test = |name: &str, file: &File, check: fn(&File)| {
        let file = file.clone();
        Trial::test(format!("puzzles::{}::{name}", file.name), move || {
            check(&file);
            Ok(())
        })
    };
    let named = |name: &str| files.iter().find(|file| file.name == name).expect(name);
    let mut tests = vec![
        test("mistakes_are_named", named("P-01-no-majority"), mistakes_are_named),
        test("true_refusal", named("P-02-vote-twice"), true_refusal),
        test("no_false_commit", named("P-10-no-fsync"), no_false_commit),
        test("last_log", named("P-14-two-changes"), last_log),
        test("stuck_disk_and_majority", named("P-10-no-fsync"), stuck_disk_and_majority),
        test("changed_voters_and_majority", named("P-14-two-changes"), changed_voters_and_majority),
    ];
    for (position, file) in files.iter().enumerate() {
        tests.push(test("solution", file, solution));
        tests.push(test("long_games", file, long_games));
        tests.extend((position >= 2).then(|| test("luck_is_not_enough", file, luck_is_not_enough)));
    }
    tests.push(Trial::test("puzzles::every_rule_has_one", move || {
        for (bug, _) in BROKEN_RULES {
            assert!(
                files.iter().any(|it| it.scenario.cluster.bug.as_deref() == Some(bug)),
                "{bug}"
            );
        }
        Ok(())
    }));
    tests.extend(track::tests());
    tests.extend(timers::tests());
    libtest_mimic::run(&Arguments::from_args(), tests).exit();
}

fn read(path: &Path) -> File {
    let bytes = std::fs::read(path).expect("a file");
    let checked = check_file(path, &bytes).unwrap_or_else(|mistakes| panic!("{mistakes}"));
    assert_eq!(checked.warnings, []);
    let name = path.file_stem().expect("a name").display().to_string();
    File {
        name,
        bytes,
        puzzle: checked.scenario.puzzle.clone().expect("a puzzle"),
        scenario: checked.scenario,
    }
}

/// The solution wins only with the rule off, and also after an undo. Doing nothing loses.
fn solution(File { name, bytes, scenario, puzzle }: &File) {
    let mut story = String::new();
    let verdict = perform(name, scenario, &mut |line| story.extend([line, "\n"]));
    assert_eq!(verdict.judgement, Judgement::Valid, "{story}{verdict:?}");
    assert_eq!(puzzle.hints.len(), 3);

    let mut idle = Game::start(scenario, Rule::Off).expect("it starts");
    if puzzle.offers(&"wait".parse().expect("a move")) {
        idle.play(&"wait".parse().expect("a move"));
    }
    assert_eq!(idle.harm(), None);

    let moves: Vec<_> = puzzle.solution.iter().map(ToString::to_string).collect();
    let mut session = PuzzleSession::open(bytes).expect("it opens");
    let won = session.show(&moves.join(","));
    assert_eq!(session.show(&moves[0]).harm, "");
    assert_eq!(session.show(&moves.join(",")), won);
    let twin = session.catch_up().and_then(|view| view.twin);
    let explains = |twin: Twin| twin.move_number > 0 && !twin.board.story.is_empty();
    assert_eq!(twin.is_some_and(explains), !puzzle.rule.is_empty());
}

/// The story gave the rule that is switched off as the reason of a refusal.
fn true_refusal(File { bytes, .. }: &File) {
    let mut session = PuzzleSession::open(bytes).expect("it opens");
    let story = session.show("timeout m2,timeout m3,deliver m2>m1").board.story;
    assert_eq!(story[0].text, "m1 refuses m2: its own log is newer.");
}

/// The leader's question to a silent follower was drawn as "it is committed".
fn no_false_commit(File { bytes, .. }: &File) {
    let mut session = PuzzleSession::open(bytes).expect("it opens");
    session.show("write m1,power m2,power m1,restart m2,timeout m3");
    let twin = session.catch_up().and_then(|view| view.twin).expect("a twin");
    let messages = twin.frames.iter().flat_map(|frame| &frame.messages);
    let texts = Vec::from_iter(messages.map(|message| message.text.as_str()));
    assert!(texts.contains(&"do you have it?") && !texts.contains(&"it is committed"), "{texts:?}");
}

/// A leader that had ended in the middle of a move was drawn with its log from before that move.
fn last_log(File { bytes, puzzle, .. }: &File) {
    let moves: Vec<_> = puzzle.solution.iter().map(ToString::to_string).collect();
    let board = PuzzleSession::open(bytes).expect("it opens").show(&moves.join(",")).board;
    assert_eq!(board.members[1].log.last().expect("an entry").text, "new term 3");
}

/// A member with a stuck disk counts only while the rule is off, because it then confirms entries.
fn stuck_disk_and_majority(File { scenario, .. }: &File) {
    for (rule, counts) in [(Rule::Off, true), (Rule::On, false)] {
        let mut game = Game::start(scenario, rule).expect("it starts");
        game.play(&"write m1".parse().expect("a move"));
        let board = game.board();
        assert_eq!((board.voters, board.members[1].counts), (3, counts));
        assert_eq!(board.clients[0].detail == "OK", counts);
    }
}

/// Sides have no label while the members have different lists of the voters.
fn changed_voters_and_majority(File { bytes, .. }: &File) {
    let mut session = PuzzleSession::open(bytes).expect("it opens");
    assert_eq!(session.show("remove m3").board.voters, 3);
    assert_eq!(session.show("remove m3,deliver m1>m2,deliver m2>m1").board.voters, 0);
}

/// Makes random moves. Returns them if they win.
fn random_game(scenario: &Scenario, rule: Rule, seed: u64, length: usize) -> Option<Vec<String>> {
    let (mut game, mut random) =
        (Game::start(scenario, rule).expect("it starts"), ChaCha8Rng::seed_from_u64(seed));
    let mut moves = Vec::new();
    while moves.len() < length {
        let one = game.offers().choose(&mut random)?.clone();
        assert!(game.play(&one));
        moves.push(one.to_string());
        // In a browser, the panic of a member would end the whole game.
        let story = game.board().story;
        assert!(
            story.iter().all(|line| !line.text.contains("panicked")),
            "{moves:?}: {:?}",
            story.iter().map(|it| &it.text).collect::<Vec<_>>()
        );
        if game.harm().is_some() {
            return Some(moves);
        }
    }
    None
}

fn luck_is_not_enough(File { scenario, puzzle, .. }: &File) {
    let fewest = puzzle.solution.len();
    let wins: Vec<_> =
        (0..100).filter_map(|seed| random_game(scenario, Rule::Off, seed, fewest)).collect();
    assert!(wins.len() < 5 && wins.iter().all(|moves| moves.len() == fewest), "{wins:?}");
}

/// No member panics, and no moves do harm while the rule is on. `RAFTLAB_SEEDS` sets more games.
fn long_games(File { scenario, puzzle, .. }: &File) {
    let seeds = std::env::var("RAFTLAB_SEEDS").map_or(5, |it| it.parse().expect("a number"));
    for seed in 0..seeds {
        let won = random_game(scenario, Rule::Off, seed, 30);
        assert!(won.as_ref().is_none_or(|moves| moves.len() >= puzzle.solution.len()), "{won:?}");
        if !puzzle.rule.is_empty() {
            assert_eq!(random_game(scenario, Rule::On, seed, 30), None);
        }
    }
}

fn mistakes_are_named(File { bytes, .. }: &File) {
    let text = String::from_utf8_lossy(bytes);
    for (old, new, cause) in [
        ("own-vote-wins", "apply-skips", "choose one of own-vote-wins"),
        ("\"crash m1\"", "\"restart m1\"", "`restart m1` is not possible"),
        ("\"crash m1\"", "\"crsh m1\"", "did you mean `crash`"),
        ("\"crash m1\"", "\"crash m7\"", "m1 to m3"),
        ("\"timeout m3\"", "\"lock m3\"", "add it to `moves`"),
        ("[cluster]", "[cluster]\nflags = ['--nothing']", "do not start"),
        ("[cluster]", &"#".repeat(40_000), "32 KiB"),
    ] {
        let why = PuzzleSession::open(text.replace(old, new).as_bytes()).err().unwrap_or_default();
        assert!(why.contains(cause), "{cause}: {why}");
    }
    let mut session = PuzzleSession::open(bytes).expect("it opens");
    for wrong in ["timeout-m9", "timeout", "<b>", "timeout-m1"] {
        let view = session.show(&format!("TIMEOUT-M2,,{wrong},timeout-m3"));
        assert!(view.moves.len() == 1 && view.problem.contains("Move 2"), "{wrong}");
    }
    let view = session.show(&"heal-m2-m3,cut-m2-m3,".repeat(40));
    assert!(view.moves.len() == Puzzle::MAX_MOVES && view.problem.contains("at most 60"));
}
