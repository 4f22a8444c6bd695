//! The content of a canvas: a list of shapes and texts.

use std::rc::Rc;

use super::{
    Colour, Point,
    geometry::{Area, Curve},
};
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
    /// Length of strokes and gaps, and offset of the pattern, in pixels.
    Moving(f32, f32, f32),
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
    /// Curve of a link.
    Curve(Curve),
    /// Circle: centre, radius.
    Circle(Point, f32),
    /// Arc: centre, radius, start and end as parts of a turn (0 to 1), clockwise from the top.
    Arc(Point, f32, f32, f32),
    /// Rectangle: top left corner, width, height, radius of the corners.
    Rect(Point, f32, f32, f32),
    /// Square that stands on a corner: centre, distance from the centre to a corner.
    Diamond(Point, f32),
    /// Arrowhead: tip, direction, length.
    Arrow(Point, Point, f32),
    /// ×: centre, half of its width.
    Cross(Point, f32),
    /// +: centre, half of its width.
    Plus(Point, f32),
    /// −: centre, half of its width.
    Minus(Point, f32),
    /// Diagonal lines in a rectangle: top left corner, width, height.
    Hatch(Point, f32, f32),
}

impl Area {
    /// Returns the area as a shape, with corners of this radius.
    pub fn shape(self, radius: f32) -> Shape {
        let corner = Point::new(self.left, self.top);
        Shape::Rect(corner, self.right - self.left, self.bottom - self.top, radius)
    }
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

    /// Estimates the area of a text that is written at this point.
    pub fn area(self, text: &str, at: Point, align: Align) -> Area {
        let width = self.width(text);
        let left = match align {
            Align::Start => at.x,
            Align::Middle => at.x - width / 2.0,
            Align::End => at.x - width,
        };
        Area::new(Point::new(left, at.y - self.size() * 0.8), width, self.size())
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

/// Content of a text.
#[derive(Clone, Debug, PartialEq)]
pub enum TextContent {
    /// Constant.
    Fixed(&'static str),
    /// Made while the page runs. The cache of texts (`Labels`) can share it.
    Shared(Rc<str>),
}

impl TextContent {
    /// Returns the text.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Fixed(text) => text,
            Self::Shared(text) => text,
        }
    }
}

impl From<&'static str> for TextContent {
    fn from(text: &'static str) -> Self {
        Self::Fixed(text)
    }
}

impl From<Rc<str>> for TextContent {
    fn from(text: Rc<str>) -> Self {
        Self::Shared(text)
    }
}

impl From<String> for TextContent {
    fn from(text: String) -> Self {
        Self::Shared(text.into())
    }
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
        content: TextContent,
        /// Typeface.
        face: Face,
        /// Colour.
        colour: Colour,
        /// Alignment.
        align: Align,
        /// Opacity, 0 to 1.
        alpha: f32,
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
        content: impl Into<TextContent>,
        face: Face,
        colour: Colour,
        align: Align,
    ) {
        let content = content.into();
        self.marks.push(Mark::Text { at, content, face, colour, align, alpha: 1.0 });
    }

    /// Adds a text with this opacity.
    pub fn faint_text(
        &mut self,
        at: Point,
        content: impl Into<TextContent>,
        (face, colour, align): (Face, Colour, Align),
        alpha: f32,
    ) {
        let content = content.into();
        self.marks.push(Mark::Text { at, content, face, colour, align, alpha });
    }

    /// Returns the estimated areas of all texts.
    pub fn text_areas(&self) -> Vec<Area> {
        let area = |mark: &Mark| match mark {
            Mark::Text { at, content, face, align, .. } => {
                Some(face.area(content.as_str(), *at, *align))
            }
            Mark::Shape(..) => None,
        };
        self.marks.iter().filter_map(area).collect()
    }

    /// Returns all texts, for tests.
    pub fn words(&self) -> Vec<&str> {
        self.marks
            .iter()
            .filter_map(|mark| match mark {
                Mark::Text { content, .. } => Some(content.as_str()),
                Mark::Shape(..) => None,
            })
            .collect()
    }
}
