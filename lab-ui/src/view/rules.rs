//! The last page of the first track: the rules of Raft under the names of its paper, each with its
//! puzzle.

use yew::Html;

use super::board::{link, tag, text};
use super::course::{CourseProps, render_top};

/// Renders the page.
pub fn render_rules(CourseProps { course, progress, .. }: &CourseProps) -> Html {
    let mut topics = Vec::new();
    for topic in &course.topics {
        let mut rules = Vec::new();
        for rule in &topic.entries {
            let puzzle = course.puzzles.iter().find(|puzzle| puzzle.name == rule.name);
            let class = if progress.of(&rule.name).is_some() { "sub holds" } else { "sub" };
            let words = puzzle.map(|puzzle| format!("Puzzle: {}", puzzle.title));
            let way = link(class, &rule.link(), &words.unwrap_or_default());
            rules.push(tag("li", "", vec![text("span", "", &rule.title), way]));
        }
        let parts = vec![
            text("h2", "question", &topic.title),
            text("p", "sub", &topic.about),
            tag("ul", "", rules),
        ];
        topics.push(tag("section", "card", parts));
    }
    let next = course.tracks.get(1).and_then(|track| track.entries.first());
    let ways = vec![
        next.map(|next| link("button strong", &next.link(), "Next track: see it fail"))
            .unwrap_or_default(),
        link("button", "#course", "All lessons, drills and puzzles"),
    ];
    let lead = "The first track ends here. Raft reaches consensus by these rules. The headings are the \
        names in its paper.";
    let main = vec![
        text("h1", "", "The rules of Raft"),
        text("p", "lead", lead),
        tag("div", "rules", topics),
        tag("div", "beside", ways),
    ];
    tag("div", "start", vec![render_top(Html::default()), tag("main", "", main)])
}
