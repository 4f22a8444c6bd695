//! The content of a canvas: a list of shapes and texts.

use std::borrow::Cow;

use super::{Colour, Point};
use crate::language::translated;

/// Colour, width and pattern of a line.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Pen {
    /// Colour.
    pub colour: Colour,
    /// Width in pixels.
    pub width: f32,
    /// Pattern.
    pub dash: Dash,
}

/// Pattern of a line.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Dash {
    /// No gaps.
    #[default]
    Solid,
    /// Length of strokes and gaps, in pixels.
    Dashed(f32, f32),
}

impl Pen {
    /// Creates a pen for a solid line.
    pub const fn new(colour: Colour, width: f32) -> Self {
        Self { colour, width, dash: Dash::Solid }
    }

    /// Creates a pen for a dashed line.
    pub const fn dashed(colour: Colour, width: f32, on: f32, off: f32) -> Self {
        Self { colour, width, dash: Dash::Dashed(on, off) }
    }
}

/// Fill, outline and opacity of a shape.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Look {
    /// Fill colour.
    pub fill: Option<Colour>,
    /// Pen of the outline.
    pub line: Option<Pen>,
    /// Transparency, from 0 (opaque) to 1 (invisible).
    pub transparency: f32,
}

impl Look {
    /// Creates a look with a fill only.
    pub const fn filled(colour: Colour) -> Self {
        Self { fill: Some(colour), line: None, transparency: 0.0 }
    }

    /// Creates a look with an outline only.
    pub const fn lined(pen: Pen) -> Self {
        Self { fill: None, line: Some(pen), transparency: 0.0 }
    }

    /// Creates a look with fill and outline.
    pub const fn both(fill: Colour, pen: Pen) -> Self {
        Self { fill: Some(fill), line: Some(pen), transparency: 0.0 }
    }

    /// Returns the same look with this opacity.
    pub const fn with_opacity(self, opacity: f32) -> Self {
        Self { transparency: 1.0 - opacity, ..self }
    }

    /// Returns the opacity, 0 to 1.
    pub fn alpha(&self) -> f32 {
        1.0 - self.transparency
    }
}

/// A shape without a look.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Shape {
    /// Line between two points.
    Line(Point, Point),
    /// Circle: centre, radius.
    Circle(Point, f32),
    /// Rectangle: top left corner, width, height, radius of the corners.
    Rect(Point, f32, f32, f32),
}

/// Typeface, weight and size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Face {
    /// Inter, for text: weight and size.
    Sans(u16, FontSize),
    /// JetBrains Mono, for names, numbers and commands: weight and size.
    Mono(u16, FontSize),
}

impl Face {
    /// Returns the font size in pixels.
    fn size(self) -> f32 {
        let (Self::Sans(_, size) | Self::Mono(_, size)) = self;
        f32::from(size.0) / 2.0
    }

    /// Returns the mean width of a letter, in pixels.
    pub fn letter_width(self) -> f32 {
        match self {
            Self::Sans(..) => self.size() * 0.54,
            Self::Mono(..) => self.size() * 0.6,
        }
    }

    /// Estimates the width of an English text in the user's language, in pixels.
    pub fn width(self, text: &str) -> f32 {
        translated(text).chars().count() as f32 * self.letter_width()
    }
}

/// Font size in half pixels. It is an integer, so that two typefaces can be compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FontSize(pub u16);

/// Alignment of a text at its point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Align {
    /// Starts at the point.
    Start,
    /// Centred.
    Middle,
    /// Ends at the point.
    End,
}

/// An element of a picture: a shape or a text.
#[derive(Clone, Debug, PartialEq)]
pub enum Mark {
    /// A shape.
    Shape(Shape, Look),
    /// A text.
    Text {
        /// Point on the baseline.
        at: Point,
        /// Content.
        content: Cow<'static, str>,
        /// Typeface.
        face: Face,
        /// Colour.
        colour: Colour,
        /// Alignment.
        align: Align,
    },
}

/// A list of marks. It is filled again for each frame and keeps its allocation.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Picture {
    /// Marks, from back to front.
    pub marks: Vec<Mark>,
}

impl Picture {
    /// Removes all marks.
    pub fn clear(&mut self) {
        self.marks.clear();
    }

    /// Adds a shape.
    pub fn shape(&mut self, shape: Shape, look: Look) {
        self.marks.push(Mark::Shape(shape, look));
    }

    /// Adds a text.
    pub fn text(
        &mut self,
        at: Point,
        content: impl Into<Cow<'static, str>>,
        face: Face,
        colour: Colour,
        align: Align,
    ) {
        let content = content.into();
        self.marks.push(Mark::Text { at, content, face, colour, align });
    }

    /// Returns all texts, for tests.
    pub fn words(&self) -> Vec<&str> {
        self.marks
            .iter()
            .filter_map(|mark| match mark {
                Mark::Text { content, .. } => Some(&**content),
                Mark::Shape(..) => None,
            })
            .collect()
    }
}
