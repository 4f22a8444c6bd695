//! Turns the model into pictures. A picture is a list of *marks*: shapes and texts. The code uses
//! no browser, so tests can read the pictures.
//!
//! ```text
//!  model and time ──► ring, log lanes, tape ──► Picture (a list of marks) ──► paint
//!                            └──► hit: the member or link under the pointer
//! ```
//!
//! Coordinates start at the canvas's top left corner. A *pixel* here is 1/16 rem: one CSS pixel at
//! the usual text size, and more with larger text. Marks are painted in the order of the list, so
//! later marks cover earlier ones. Texts are English; they are translated when they are measured or
//! painted.

pub mod callout;
pub mod clients;
pub mod flight;
pub mod geometry;
pub mod hit;
pub mod labels;
pub mod log_lanes;
pub mod palette;
pub mod picture;
pub mod ring;
pub mod ring_view;
pub mod tape;
pub mod twins;

pub use geometry::Point;
pub use palette::{Colour, Theme};
pub use picture::{Mark, Picture};
