//! The page after the lessons of the first path: the rules of Raft under the names of its paper, each
//! with its puzzle.

use yew::prelude::*;

use super::course::{CourseProps, render_top};
use crate::model::course::{Entry, Track};

/// Renders the page.
pub fn render_rules(props: &CourseProps) -> Html {
    let CourseProps { course, progress, .. } = props;
    let last = course.paths().first().and_then(|path| path.entries.last());
    let open_puzzle = last.filter(|last| last.is_puzzle && progress.of(&last.name).is_none());
    let next_path = course.paths().get(1).and_then(|path| path.entries.first());
    html! {
        <div class="start">
            {render_top(Html::default())}
            <main>
                <h1>{"The rules of Raft"}</h1>
                <p class="lead">{"Raft reaches consensus by these rules. The headings are the names in its paper."}</p>
                <div class="rules">{for course.topics.iter().map(|topic| render_topic(topic, props))}</div>
                <div class="beside">
                    if let Some(puzzle) = open_puzzle {
                        <a class="button strong" href={puzzle.link()}>{"End this path with a puzzle"}</a>
                    }
                    if let Some(next) = next_path {
                        <a class={classes!("button", open_puzzle.is_none().then_some("strong"))} href={next.link()}>
                            {"Next path: how it fails"}
                        </a>
                    }
                    <a class="button" href="#course">{"All lessons, drills and puzzles"}</a>
                </div>
            </main>
        </div>
    }
}

fn render_topic(topic: &Track, props: &CourseProps) -> Html {
    html! {
        <section class="card">
            <h2 class="question">{topic.title.clone()}</h2>
            <p class="sub">{topic.about.clone()}</p>
            <ul>{for topic.entries.iter().map(|rule| render_rule(rule, props))}</ul>
        </section>
    }
}

fn render_rule(rule: &Entry, CourseProps { course, progress, .. }: &CourseProps) -> Html {
    let puzzle = course.puzzles.iter().find(|puzzle| puzzle.name == rule.name);
    html! {
        <li>
            <span>{rule.title.clone()}</span>
            if let Some(puzzle) = puzzle {
                <a class={classes!("sub", progress.of(&puzzle.name).map(|_| "holds"))} href={puzzle.link()}>
                    {format!("Puzzle: {}", puzzle.title)}
                </a>
            }
        </li>
    }
}
