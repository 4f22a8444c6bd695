//! The page: a Raft cluster that can be seen and broken.
//!
//! ```text
//!  start ──► app ──► view ──► paint ──► scene ──► model     feed: the connection to the lab
//! ```
//!
//! [`model`] holds the lab's state and time. [`scene`] turns them into a list of shapes and texts,
//! and finds the member or link under the pointer. Both are pure and tested on the host. Only
//! [`paint`] uses a canvas. [`view`] has the text and the controls (Yew), [`feed`] the websocket,
//! and [`files`] opens and saves runs. [`start`] chooses between the start page and a lab, [`course`]
//! reads the course and keeps the progress, and [`language`] translates the page.
//!
//! Three canvases are painted from the model in each animation frame. Yew renders a summary of the
//! model, at most ten times a second and only when it has changed.
//!
//! A click only sends a command. The page changes later, when an event reports the effect.

pub mod app;
pub mod course;
pub mod feed;
pub mod files;
pub mod language;
pub mod model;
pub mod paint;
pub mod reload;
pub mod scene;
pub mod settings;
pub mod start;
pub mod view;
