//! The lab's web server: the page, the book, REST, and one websocket for each browser.
//!
//! ```text
//!  every request ─► access (Host, Origin, method, token) ─► { page | book | api | websocket }
//! ```
//!
//! The server controls processes. It listens on loopback only, but any web page can make a browser
//! on this machine send requests to it. So every route, static files included, requires a `Host`
//! that names this lab. Every `/api` route requires the run's token as a bearer, or the cookie,
//! except the request for this cookie. A request that could change something, and the websocket,
//! also need this lab's `Origin`, or the bearer token and no `Origin`. GET changes nothing. No
//! answer has a CORS header.
//!
//! A class has a second listener with the same checks, but with its own token and only with routes
//! that change no lab. Only this listener may be bound beyond loopback.
//!
//! Invariants: this module only submits commands and follows the journal. No events are queued for
//! a browser: it has only a cursor in the journal, and if it is too far behind, it gets the whole
//! state. The token is never logged and never part of a path or query.

mod access;
mod api;
mod assets;
mod class;
mod course;
mod hosts;
mod listener;
mod own_tests;
mod play;
mod player_thread;
mod progress;
mod responses;
mod serve;
mod served;
mod session;
mod socket;
mod stall;
mod state;
mod websocket;

pub use class::{Class, ClassListener, ClassOptions};
pub use hosts::AllowedHosts;
pub use listener::ListenError;
pub(crate) use progress::Achieved;
pub use progress::ProgressFile;
pub use serve::{Listening, listen};
pub use served::ServedRun;
pub use session::Token;
pub use state::{OpenPages, RUN_REQUESTS_CAPACITY, RunRefusal, RunRequest, Site, WantedRun};
