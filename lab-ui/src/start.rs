//! Starts the page: reads the address, and renders the start page or a lab.
//!
//! | fragment | the page shows |
//! |---|---|
//! | none | the start page, unless the server has no course or performs a scenario |
//! | `#course` | the start page |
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
    view::course::{StartPage, StartPageProps},
};

/// Renders the page that the address asks for.
pub async fn start() {
    sign_in().await;
    language::start().await;
    let hash = web_sys::window().and_then(|window| window.location().hash().ok());
    let hash = hash.unwrap_or_default();
    let served = if has_no_server() { Served::FreeLab } else { course::served().await };
    let is_start = match served {
        Served::NoCourse => false,
        Served::Scenario => fragment::is(&hash, "course"),
        Served::FreeLab => fragment::is(&hash, "course") || fragment::is(&hash, "") && !is_framed(),
    };
    let problem = match !is_start && !has_no_server() && served != Served::NoCourse {
        true => change_run(&hash).await.err(),
        false => None,
    };
    if is_start || problem.is_some() {
        let course = course::read().await;
        let progress = course.carry_over(course::progress().await);
        yew::Renderer::<StartPage>::with_props(StartPageProps { course, progress, problem })
            .render();
    } else {
        yew::Renderer::<App>::new().render();
    }
}

/// Lets the server start the run that the fragment names.
async fn change_run(hash: &str) -> Result<(), String> {
    if let Some(name) = fragment::value(hash, "scenario") {
        course::start_run(Some(name), false).await?;
        // A reload must continue this run, not start another one.
        replace_fragment("run");
    } else if fragment::is(hash, "lab") || fragment::is(hash, "secured") {
        course::start_run(None, fragment::is(hash, "secured")).await?;
    }
    Ok(())
}

/// Returns whether the page is part of another page, which wants only the picture.
fn is_framed() -> bool {
    let search = web_sys::window().and_then(|window| window.location().search().ok());
    search.is_some_and(|search| search.contains("embed=1"))
}
