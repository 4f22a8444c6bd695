//! The parts of a puzzle's page: task, board, moves, and the twins after a win.

use yew::Html;

use super::PuzzlePage;
use crate::view::board::{button, link, render_lines, render_logs, render_ring, tag, text, with};
use crate::view::course::{CourseProps, render_top};

fn heading(words: &str) -> Html {
    text("h2", "heading", words)
}

impl PuzzlePage {
    pub(super) fn render(&self, props: &CourseProps) -> Html {
        let crumb = match self.position {
            Some(at) => format!("Break Raft / {} of {}", at + 1, props.course.puzzles.len()),
            None => "Break Raft".into(),
        };
        let mut parts = vec![self.render_task()];
        if !self.view.title.is_empty() {
            parts.extend([self.render_board(props), self.render_moves()]);
        }
        parts.push(self.render_others(props));
        tag("div", "", vec![render_top(text("span", "muted", &crumb)), tag("main", "", parts)])
    }

    fn render_task(&self) -> Html {
        let view = &self.view;
        let title = match (&*view.title, &*view.problem) {
            ("", "") => "The puzzle is loading…",
            ("", _) => "The puzzle did not start",
            (title, _) => title,
        };
        let mut parts =
            vec![text("h1", "", title), with(text("p", "banner", &view.problem), "role", "alert")];
        if !view.title.is_empty() {
            parts.extend([
                match view.rule.is_empty() {
                    true => text("h2", "heading holds", "Every rule is on"),
                    false => text("h2", "heading fault", "This rule is switched off"),
                },
                text("p", "rule-off", &view.rule),
                heading("Your goal"),
                text("p", "question", &view.goal),
                text("p", "sub", &view.about),
            ]);
        }
        tag("div", "mission", parts)
    }

    fn render_moves(&self) -> Html {
        let (view, count) = (&self.view, self.view.moves.len());
        let (mut moves, mut hints) = (Vec::new(), Vec::new());
        for one in &view.moves {
            moves.push(text("li", "", &one.text));
        }
        for hint in view.hints.iter().take(self.hints) {
            hints.push(with(text("li", "card", hint), "tabindex", "-1"));
        }
        let act = |action: &str, words, is_off: bool| {
            with(button("button", action, words), "aria-disabled", &is_off.to_string())
        };
        let buttons = vec![
            act(&format!("back:{}", count.saturating_sub(1)), "Undo", count == 0),
            act("back:", "Start over", count == 0),
            act(
                "hint:",
                if self.hints + 1 == view.hints.len() { "Last hint" } else { "Hint" },
                self.hints == view.hints.len(),
            ),
        ];
        tag(
            "div",
            "played-moves",
            vec![
                tag("div", "beside", buttons),
                tag("ol", "numbered", moves),
                text("p", "sub", &format!("Moves: {count}. It can be done in {}.", view.fewest)),
                tag("ol", "clues", hints),
            ],
        )
    }

    fn render_board(&self, props: &CourseProps) -> Html {
        let (view, board) = (&self.view, &self.view.board);
        let mut top = vec![text(
            "p",
            "sub",
            "Time stands still until you move. Click a member. Waiting messages and round buttons on links have moves too.",
        )];
        for offer in view.offers.iter().filter(|offer| offer.place.is_empty()) {
            top.push(button("button strong", &["move:", &offer.id].concat(), &offer.text));
        }
        let is_quiet = board.story.is_empty() && !view.moves.is_empty();
        let news = vec![
            heading(if board.clients.is_empty() { "" } else { "Clients" }),
            render_lines(&board.clients),
            heading(if view.moves.is_empty() { "" } else { "After your last move" }),
            render_lines(&board.story),
            text("p", "sub", if is_quiet { "Nothing else has happened." } else { "" }),
        ];
        tag(
            "div",
            "table",
            vec![
                if view.harm.is_empty() {
                    tag("div", "beside", top)
                } else {
                    self.render_win(props)
                },
                tag(
                    "div",
                    "scene",
                    vec![
                        render_ring(board, &view.offers, &self.open),
                        with(tag("div", "", news), "aria-live", "polite"),
                    ],
                ),
                heading("Logs"),
                render_logs(board),
                text(
                    "p",
                    "sub",
                    "A filled entry is committed: its member takes it as final. An outlined one is on \
                disk, a dashed one only in memory. Colour and number are the term. Each leader begins \
                with “new term”. A revision counts the changes of keys.",
                ),
                self.render_twins(props),
            ],
        )
    }

    fn render_win(&self, props: &CourseProps) -> Html {
        let title = if self.view.rule.is_empty() {
            "You did it, with every rule on"
        } else {
            "You broke it"
        };
        let words = vec![
            with(with(text("h2", "question holds", title), "id", "won"), "tabindex", "-1"),
            text("p", "", &self.view.harm),
        ];

        let why = if self.view.rule.is_empty() {
            "Why is that allowed?"
        } else {
            "See it with the rule on"
        };
        tag(
            "div",
            "card beside victory",
            vec![
                tag("div", "", words),
                button("button strong", "why:", why),
                self.render_next(props),
            ],
        )
    }

    fn render_next(&self, props: &CourseProps) -> Html {
        match self.position.and_then(|at| props.course.puzzles.get(at + 1)) {
            Some(next) => link("button", &next.link(), "Next puzzle"),
            None => link("button", "#course", "All lessons, drills and puzzles"),
        }
    }

    fn render_twins(&self, props: &CourseProps) -> Html {
        let view = &self.view;
        if view.harm.is_empty() {
            return Html::default();
        }
        let title = match view.twins_move {
            0 => "The explanation".into(),
            number => {
                format!("The rule changes your move {number}: {}", view.moves[number - 1].text)
            }
        };
        let mut parts = vec![text("h2", "question", &title)];
        for (at, paragraph) in view.explanation.iter().enumerate() {
            parts.push(text("p", if at == 0 { "" } else { "sub" }, paragraph));
        }
        let mut twins = Vec::new();
        for (board, title) in view.twins.iter().zip(["Rule off", "Rule on"]) {
            twins.push(tag(
                "div",
                "card",
                vec![
                    text("h3", "", title),
                    render_lines(&board.story),
                    render_ring(board, &[], ""),
                    render_logs(board),
                ],
            ));
        }
        parts.extend([tag("div", "pair", twins), self.render_next(props)]);
        with(with(tag("div", "contrast", parts), "id", "why"), "tabindex", "-1")
    }

    /// Renders the links to share, and the ways to other puzzles.
    fn render_others(&self, CourseProps { course, progress, .. }: &CourseProps) -> Html {
        let page = web_sys::window().and_then(|it| it.location().href().ok()).unwrap_or_default();
        let address = [page.split('#').next().unwrap_or_default(), "#", &self.address].concat();
        let share = |id: &str, address: String, words: &'static str| {
            let field = yew::html! { <input class="field" id={id.to_owned()} readonly=true aria-label="Address" value={address} /> };
            tag("div", "beside", vec![button("button", &["copy:", id].concat(), words), field])
        };
        let mut parts = Vec::new();
        if !self.view.harm.is_empty() {
            parts.push(share(
                "solution-link",
                [&address, "&solution=", &self.first_moves(usize::MAX)].concat(),
                "Copy your solution",
            ));
        }
        if !self.view.title.is_empty() {
            parts.push(share("puzzle-link", address, "Copy the challenge"));
        }
        let mut numbers = Vec::new();
        for (at, entry) in course.puzzles.iter().enumerate() {
            let is_done = progress.of(&entry.name).is_some();
            let number = link(
                "button",
                &entry.link(),
                &format!("{}{}", at + 1, if is_done { "✓" } else { "" }),
            );
            numbers.push(with(
                with(number, "title", &entry.title),
                "aria-current",
                &(self.position == Some(at)).to_string(),
            ));
        }
        let file = yew::html! { <input type="file" class="seen-by-readers" id="puzzle-file" /> };
        parts.extend([
            with(with(tag("p", "sub", Vec::new()), "id", "copied"), "role", "status"),
            heading("All puzzles"),
            tag("nav", "levels", numbers),
            tag(
                "div",
                "beside",
                vec![
                    tag("label", "button", vec!["Open a file".into(), file]),
                    link("sub", "book/puzzles.html#write-a-puzzle", "Write your own puzzle"),
                ],
            ),
        ]);
        tag("div", "others", parts)
    }
}
