//! The geometry of the pictures. The code uses no browser, so tests can read its results.
//!
//! [`places`] lays out the cluster, which `view` then renders as elements. [`tape`] turns the run into
//! a [`Picture`], a list of *marks* that `paint` puts on a canvas.
//!
//! On the canvas, coordinates start at the top left corner. A *pixel* there is 1/16 rem: one CSS
//! pixel at the usual text size, and more with larger text. Later marks cover earlier ones. Texts are
//! English; they are translated when they are measured or painted.

mod geometry;
pub mod palette;
pub mod picture;
pub mod places;
pub mod tape;

pub use geometry::Point;
pub use palette::{Colour, Theme};
pub use picture::{Mark, Picture};
