//! Turns the model into pictures. A picture is a list of *marks*: shapes and texts. The code uses
//! no browser, so tests can read the pictures.
//!
//! ```text
//!  model and time ──► ring, log lanes, tape ──► Picture (a list of marks) ──► paint
//!                            └──► hit: the member or link under the pointer
//! ```
//!
//! Coordinates are CSS pixels from the canvas's top left corner. Marks are painted in the order of
//! the list, so later marks cover earlier ones.

pub mod flight;
pub mod geometry;
pub mod hit;
pub mod labels;
pub mod log_lanes;
pub mod palette;
pub mod picture;
pub mod ring;
pub mod tape;
pub mod twins;

pub use geometry::Point;
pub use palette::{Colour, Theme};
pub use picture::{Mark, Picture};
