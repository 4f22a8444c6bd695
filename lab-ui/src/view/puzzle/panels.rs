//! The parts of a puzzle's page: task, board, moves, and the twin after a win.

use lab_state::puzzle::{Board, Piece, Twin};
use yew::Html;

use super::PuzzlePage;
use crate::view::board::{
    Controls, button, link, render_lines, render_logs, render_ring, tag, text, with,
};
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
                text("p", "sub", &format!("Moves: {count}. The solution has {}.", view.fewest)),
                tag("ol", "clues", hints),
            ],
        )
    }

    fn render_board(&self, props: &CourseProps) -> Html {
        let view = &self.view;
        let is_won = !view.harm.is_empty() && !self.film.is_playing();
        let mut top = vec![text(
            "p",
            "sub",
            "Time stands still until you move. Click a member. Waiting messages and round buttons on links have moves too.",
        )];
        for offer in view.offers.iter().filter(|offer| offer.place.is_empty()) {
            top.push(button("button strong", &["move:", &offer.id].concat(), &offer.text));
        }
        if self.film.is_playing() {
            top.push(button("button", "skip:", "Skip"));
        }
        let legend = "A filled entry is committed: its member takes it as final. An outlined one is on \
            disk, a dashed one only in memory. Colour and number are the term. Each leader begins with \
            “new term”.";
        let parts = vec![
            if is_won { self.render_win(props) } else { tag("div", "beside", top) },
            match &view.twin {
                Some(twin) if is_won => self.render_pair(twin),
                _ => self.render_scene(),
            },
            text("p", "sub", legend),
            if is_won { self.render_explanation(props) } else { Html::default() },
        ];
        tag("div", "table", parts)
    }

    /// Renders the cluster with its clients, and the effects of the last move.
    fn render_scene(&self) -> Html {
        let view = &self.view;
        let board = self.film.board(&view.frames, &view.board);
        let has_moved = !view.moves.is_empty() && !self.film.is_playing();
        let is_quiet = has_moved && board.story.is_empty();
        let news = vec![
            heading(if board.clients.is_empty() { "" } else { "Clients" }),
            render_lines(&board.clients),
            heading(if has_moved { "After your last move" } else { "" }),
            render_lines(&board.story),
            text("p", "sub", if is_quiet { "Nothing else has happened." } else { "" }),
        ];
        let controls =
            Controls { offers: &view.offers, open: &self.open, pointed: None, has_fields: true };
        let scene =
            vec![render_ring(board, controls), with(tag("div", "", news), "aria-live", "polite")];
        tag("div", self.film.class(), vec![tag("div", "scene", scene), render_logs(board)])
    }

    /// Renders the harm beside the same game with the rule on.
    fn render_pair(&self, twin: &Twin) -> Html {
        let card = |[title, caption]: [&str; 2], story: &[Piece], board: &Board, class| {
            let ring = tag("div", class, vec![render_ring(board, Controls::default())]);
            let below = vec![render_logs(board), render_lines(&board.clients)];
            let parts = vec![
                text("h3", "", title),
                render_lines(story),
                text("p", "sub picture-title", caption),
                ring,
                tag("div", "", below),
            ];
            tag("div", "card", parts)
        };
        let with_rule = self.twin_film.board(&twin.frames, &twin.board);
        let cards = vec![
            card(
                ["Rule off: that move", "The picture at the end of your game:"],
                &twin.story_with_rule_off,
                &self.view.board,
                "",
            ),
            card(
                ["Rule on: that move", "The picture after that move:"],
                &with_rule.story,
                with_rule,
                self.twin_film.class(),
            ),
        ];
        let title =
            self.view.moves.get(twin.move_number.wrapping_sub(1)).map(|one| {
                format!("The rule changes your move {}: {}", twin.move_number, one.text)
            });
        tag("div", "", vec![heading(&title.unwrap_or_default()), tag("div", "pair", cards)])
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
            "Why does the rule help?"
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
        if !self.lesson.is_empty() {
            let (address, words) = props.course.after_lesson(&self.lesson);
            return link("button", &address, words);
        }
        match self.position.and_then(|at| props.course.puzzles.get(at + 1)) {
            Some(next) => link("button", &next.link(), "Next puzzle"),
            None => link("button", "#course", "All lessons, drills and puzzles"),
        }
    }

    fn render_explanation(&self, props: &CourseProps) -> Html {
        let mut parts = vec![text("h2", "question", "The explanation")];
        for (at, paragraph) in self.view.explanation.iter().enumerate() {
            parts.push(text("p", if at == 0 { "" } else { "sub" }, paragraph));
        }
        parts.push(self.render_next(props));
        with(with(tag("div", "contrast", parts), "id", "why"), "tabindex", "-1")
    }

    /// Renders the links to share, and the ways to other puzzles.
    fn render_others(&self, CourseProps { course, progress, .. }: &CourseProps) -> Html {
        let page = web_sys::window().and_then(|it| it.location().href().ok()).unwrap_or_default();
        let address = [page.split('#').next().unwrap_or_default(), "#", &self.address].concat();
        let share = |id: &str, address: String, words: &'static str| {
            let field = yew::html! { <input class="seen-by-readers" tabindex="-1" id={id.to_owned()} readonly=true aria-label="Address" value={address} /> };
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
        parts = vec![tag("div", "beside", parts)];
        parts.push(with(with(tag("p", "sub", Vec::new()), "id", "copied"), "role", "status"));
        let (mut chapters, mut count) = (Vec::new(), 0);
        for chapter in &course.chapters {
            let mut row = vec![text("span", "sub", &chapter.title)];
            for entry in &chapter.entries {
                let is_current = self.position == Some(count);
                count += 1;
                let tick = if progress.of(&entry.name).is_some() { "✓" } else { "" };
                let number = link("button", &entry.link(), &format!("{count}{tick}"));
                let number = with(number, "title", &entry.title);
                row.push(with(number, "aria-current", &is_current.to_string()));
            }
            chapters.push(tag("div", "levels", row));
        }
        let file = yew::html! { <input type="file" class="seen-by-readers" id="puzzle-file" /> };
        parts.extend([
            heading("All puzzles"),
            tag("nav", "", chapters),
            tag(
                "div",
                "beside",
                vec![
                    tag("label", "button", vec!["Open a file".into(), file]),
                    link("sub", "book/authors.html#write-a-puzzle", "Write your own puzzle"),
                ],
            ),
        ]);
        tag("div", "others", parts)
    }
}
