//! The course and the user's progress in it. Both are read from lines with tabs between the fields.

/// Number of tracks that are paths.
const PATHS: usize = 3;

/// The tracks of the course, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Course {
    /// The three paths, and then the other tracks.
    pub tracks: Vec<Track>,
    /// The puzzles, in order.
    pub puzzles: Vec<Entry>,
    /// The same puzzles, by chapter.
    pub chapters: Vec<Track>,
    /// The rules of Raft, by topic. Each entry has a rule as its title, and names its puzzle.
    pub topics: Vec<Track>,
    /// Lessons and drills that were merged into another one, each with the name of that one.
    merged: Vec<(String, String)>,
}

/// Lessons and drills about one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Track {
    /// Title.
    pub title: String,
    /// Summary in one sentence.
    pub about: String,
    /// Lessons and drills, in order. A path can end with a puzzle.
    pub entries: Vec<Entry>,
}

/// A lesson, a drill or a puzzle.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// Name of its scenario file.
    pub name: String,
    /// Title.
    pub title: String,
    /// Whether it is a drill.
    pub is_drill: bool,
    /// Whether it is a puzzle.
    pub is_puzzle: bool,
    /// Whether it is a lesson that can be played by hand.
    pub is_by_hand: bool,
    /// Difficulty, from 1 to 4.
    pub level: u32,
    /// Usual time that a learner needs.
    pub minutes: u32,
}

/// The result of a lesson (right answers) or of a drill that was won (points).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Achieved {
    /// The result.
    pub score: u32,
    /// The best possible result.
    pub of: u32,
}

/// The best result of each finished lesson and drill.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress(Vec<(String, Achieved)>);

impl Entry {
    /// Returns the address that starts it.
    pub fn link(&self) -> String {
        if self.is_by_hand { format!("#lesson={}", self.name) } else { self.run_link() }
    }

    /// Returns the address that runs it in a lab whose time passes. A puzzle has only one address.
    pub fn run_link(&self) -> String {
        let kind = if self.is_puzzle { "puzzle" } else { "scenario" };
        format!("#{kind}={}", self.name)
    }
}

impl Track {
    /// Returns the first entry that is not finished.
    pub fn first_open(&self, progress: &Progress) -> Option<&Entry> {
        self.entries.iter().find(|entry| progress.of(&entry.name).is_none())
    }

    /// Returns the number of finished entries.
    pub fn count_done(&self, progress: &Progress) -> usize {
        self.entries.iter().filter(|entry| progress.of(&entry.name).is_some()).count()
    }

    /// Returns the usual time that a learner needs for all entries.
    pub fn minutes(&self) -> u32 {
        self.entries.iter().map(|entry| entry.minutes).sum()
    }
}

impl Course {
    /// Reads the file that `xtask` writes. Other lines are ignored.
    pub fn parse(text: &str) -> Self {
        let mut course = Self::default();
        for line in text.lines() {
            course.add_line(&line.split('\t').collect::<Vec<_>>());
        }
        course
    }

    fn add_line(&mut self, fields: &[&str]) -> Option<()> {
        let entry = |name: &str, title: &str, level: &str| Entry {
            name: name.into(),
            title: title.into(),
            level: level.parse().unwrap_or(1),
            ..Entry::default()
        };
        match *fields {
            ["merged", old] => {
                let new = self.tracks.last()?.entries.last()?;
                self.merged.push((old.into(), new.name.clone()));
            }
            ["rule", puzzle, rule] => {
                let rule = Entry { is_puzzle: true, ..entry(puzzle, rule, "") };
                self.topics.last_mut()?.entries.push(rule);
            }
            [kind, title, about] => {
                let list = match kind {
                    "track" => &mut self.tracks,
                    "chapter" => &mut self.chapters,
                    "topic" => &mut self.topics,
                    _ => return None,
                };
                list.push(Track { title: title.into(), about: about.into(), entries: Vec::new() });
            }
            ["puzzle", name, title, level] => {
                let puzzle = Entry { is_puzzle: true, ..entry(name, title, level) };
                self.chapters.last_mut()?.entries.push(puzzle.clone());
                self.puzzles.push(puzzle);
            }
            [kind, name, title, level, minutes] => self.tracks.last_mut()?.entries.push(Entry {
                is_drill: kind == "drill",
                is_puzzle: kind == "last-puzzle",
                is_by_hand: kind == "by-hand",
                minutes: minutes.parse().unwrap_or(0),
                ..entry(name, title, level)
            }),
            _ => {}
        }
        Some(())
    }

    /// Counts the result of a merged lesson for the lesson that has replaced it.
    pub fn carry_over(&self, mut progress: Progress) -> Progress {
        for (old, new) in &self.merged {
            // `Progress::of` finds an own result first.
            progress.0.extend(progress.of(old).map(|result| (new.clone(), result)));
        }
        progress
    }

    /// Returns the paths: how Raft works, how it fails, and how it is recovered.
    pub fn paths(&self) -> &[Track] {
        &self.tracks[..PATHS.min(self.tracks.len())]
    }

    /// Returns the tracks that are not paths.
    pub fn more(&self) -> &[Track] {
        &self.tracks[self.paths().len()..]
    }

    /// Returns the entries of all tracks, in order.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.tracks.iter().flat_map(|track| &track.entries)
    }

    /// Returns the entry that follows the one with this name.
    pub fn after(&self, name: &str) -> Option<&Entry> {
        let name = self.merged.iter().find(|(old, _)| old == name).map_or(name, |(_, new)| new);
        self.entries().skip_while(|entry| entry.name != name).nth(1)
    }

    /// Returns the address that follows a lesson by hand, with the words for its link.
    pub fn after_lesson(&self, name: &str) -> (String, &'static str) {
        match self.after(name).filter(|next| next.is_by_hand) {
            Some(next) => (next.link(), "Next lesson"),
            None => ("#rules".into(), "All rules on one page"),
        }
    }

    /// Returns the first entry that is not finished. Tracks before the first one that the user has
    /// begun come last.
    pub fn first_open(&self, progress: &Progress) -> Option<&Entry> {
        let begun = self.tracks.iter().skip_while(|track| track.count_done(progress) == 0);
        begun.chain(&self.tracks).find_map(|track| track.first_open(progress))
    }
}

impl Progress {
    /// Reads lines with a name and two numbers. Other lines are ignored.
    pub fn parse(text: &str) -> Self {
        let result = |line: &str| {
            let [name, score, of] = line.split('\t').collect::<Vec<_>>()[..] else { return None };
            Some((name.to_owned(), Achieved { score: score.parse().ok()?, of: of.parse().ok()? }))
        };
        Self(text.lines().filter_map(result).collect())
    }

    /// Returns the result of a lesson or drill, if it is finished.
    pub fn of(&self, name: &str) -> Option<Achieved> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, result)| *result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_merged_lesson_keeps_its_result_and_its_place() {
        let course =
            Course::parse("track\tT\tA\nlesson\ta\tA\t1\t2\nmerged\told\nlesson\tb\tB\t1\t2");
        let progress = course.carry_over(Progress::parse("old\t2\t3"));
        assert_eq!(progress.of("a"), Some(Achieved { score: 2, of: 3 }));
        assert_eq!(course.after("old").map(|entry| &*entry.name), Some("b"));
    }

    #[test]
    fn the_lessons_by_hand_end_with_the_rules() {
        let course = Course::parse(
            "track\tT\tA\nby-hand\ta\tA\t1\t2\nby-hand\tb\tB\t1\t2\nlesson\tc\tC\t1\t2\n\
             topic\tVotes\tA\nrule\tp\tVote once.",
        );
        assert_eq!(["a", "b"].map(|name| course.after_lesson(name).0), ["#lesson=b", "#rules"]);
        assert_eq!(course.after("a").map(Entry::run_link).as_deref(), Some("#scenario=b"));
        assert_eq!(course.topics[0].entries[0].link(), "#puzzle=p");
    }

    #[test]
    fn a_path_can_end_with_a_puzzle() {
        let course = Course::parse("track\tT\tA\nby-hand\ta\tA\t1\t2\nlast-puzzle\tp\tP\t2\t5");
        assert_eq!(course.after("a").map(Entry::run_link).as_deref(), Some("#puzzle=p"));
        assert_eq!(course.after_lesson("a").0, "#rules");
        assert_eq!((course.paths()[0].minutes(), course.more()), (7, &[][..]));
    }

    #[test]
    fn the_next_entry_can_be_in_the_next_track() {
        let course = Course::parse(
            "track\tOne\ta\nlesson\tx\tX\t1\t2\n<html>\ntrack\tTwo\tb\ndrill\ty\tY\t2\t10\n",
        );
        let next = course.after("x").expect("the drill");
        assert_eq!((next.link().as_str(), next.is_drill, next.minutes), ("#scenario=y", true, 10));
        assert_eq!((course.after("y"), course.after("other")), (None, None));
        let progress = Progress::parse("x\t1\t2\ny\tundefined\tundefined");
        assert_eq!(progress.of("x"), Some(Achieved { score: 1, of: 2 }));
        assert_eq!(course.first_open(&progress), Some(next));
    }
}
