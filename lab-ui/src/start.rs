//! Starts the page: reads the address, and renders the start page or a lab.
//!
//! | fragment | the page shows |
//! |---|---|
//! | none | the start page, unless the server has no course or performs a scenario |
//! | `#start` | the start page |
//! | `#course` | the list of all lessons, drills and puzzles |
//! | `#puzzle=NAME`, `#puzzles` | this puzzle, or the first one that is not solved |
//! | `#lab` | the free lab |
//! | `#secured` | a temporary free lab with TLS and users |
//! | `#scenario=NAME` | a new run of this lesson, drill or scenario |
//! | any other | the run that the server shows, or the simulated run that the fragment describes |

use crate::{
    app::App,
    course::{self, Served},
    feed::{has_no_server, replace_fragment, sign_in},
    language,
    model::fragment,
    view::{
        course::{CoursePage, CourseProps},
        home::StartPage,
        puzzle::PuzzlePage,
    },
};

/// Renders the page that the address asks for.
pub async fn start() {
    sign_in().await;
    language::start().await;
    let hash = web_sys::window().and_then(|window| window.location().hash().ok());
    let hash = hash.unwrap_or_default();
    let served = if has_no_server() { Served::FreeLab } else { course::served().await };
    let is_puzzle = fragment::is(&hash, "puzzles") || fragment::value(&hash, "puzzle").is_some();
    let has_course = served != Served::NoCourse;
    let is_start = has_course && fragment::is(&hash, "start")
        || served == Served::FreeLab && fragment::is(&hash, "") && !is_framed();
    let problem = match has_course && !has_no_server() {
        true => change_run(&hash).await.err(),
        false => None,
    };
    let is_list = has_course && fragment::is(&hash, "course") || problem.is_some();
    if !(is_puzzle || is_start || is_list) {
        yew::Renderer::<App>::new().render();
        return;
    }
    let course = course::read().await;
    let progress = course.carry_over(course::progress().await);
    let props = CourseProps { course, progress, problem };
    if is_list {
        yew::Renderer::<CoursePage>::with_props(props).render();
    } else if is_puzzle {
        yew::Renderer::<PuzzlePage>::with_props(props).render();
    } else {
        yew::Renderer::<StartPage>::with_props(props).render();
    }
}

/// Lets the server start the run that the fragment names.
async fn change_run(hash: &str) -> Result<(), String> {
    if let Some(name) = fragment::value(hash, "scenario") {
        course::start_run(Some(name), false).await?;
        // A reload must continue this run, not start another one.
        replace_fragment("run");
    } else if ["lab", "secured", "start"].iter().any(|word| fragment::is(hash, word)) {
        course::start_run(None, fragment::is(hash, "secured")).await?;
    }
    Ok(())
}

/// Returns whether the page is part of another page, which wants only the picture.
fn is_framed() -> bool {
    let search = web_sys::window().and_then(|window| window.location().search().ok());
    search.is_some_and(|search| search.contains("embed=1"))
}
