//! Paints a [`Picture`] on a canvas. No other module uses a canvas.
//!
//! Two things save time: consecutive marks with the same look are painted as one path, and a
//! setting of the canvas's context, such as its colour, is set only when it changes.

use wasm_bindgen::{JsCast as _, intern};
use web_sys::{CanvasRenderingContext2d, HtmlCanvasElement};

use crate::language::translated;
use crate::scene::{
    Colour, Mark, Picture, Point, Theme,
    picture::{Align, Dash, Face, Look, Shape},
};

/// One canvas with its context and size.
#[derive(Debug)]
pub struct Surface {
    canvas: HtmlCanvasElement,
    context: CanvasRenderingContext2d,
    /// Size in the units of the picture.
    size: (f32, f32),
    /// Pixels of the bitmap per unit of the picture.
    scale: f64,
    no_dash: js_sys::Array,
    /// Lengths of strokes and gaps; the same array is used for all patterns.
    dash_pattern: js_sys::Array,
    settings: ContextSettings,
}

/// Current settings of the context.
#[derive(Debug, Default)]
struct ContextSettings {
    face: Option<Face>,
    fill: Option<&'static str>,
    stroke: Option<&'static str>,
    align: Option<Align>,
    alpha: Option<f32>,
    dash: Option<Dash>,
}

impl Surface {
    /// Wraps a canvas; `None` if the browser provides no context.
    pub fn new(canvas: HtmlCanvasElement) -> Option<Self> {
        let context = canvas.get_context("2d").ok()??;
        let context = context.dyn_into::<CanvasRenderingContext2d>().ok()?;
        Some(Self {
            canvas,
            context,
            size: (0.0, 0.0),
            scale: 0.0,
            no_dash: js_sys::Array::new(),
            dash_pattern: js_sys::Array::of2(&0.into(), &0.into()),
            settings: ContextSettings::default(),
        })
    }

    /// Returns the canvas.
    pub fn canvas(&self) -> &HtmlCanvasElement {
        &self.canvas
    }

    /// Returns the size in the units of the picture.
    pub fn size(&self) -> (f32, f32) {
        self.size
    }

    /// Gives the bitmap the size of the element. A unit of the picture has `zoom` CSS pixels, and a
    /// CSS pixel has `pixel_ratio` pixels of the bitmap. Returns whether the size changed.
    pub fn measure(&mut self, zoom: f32, pixel_ratio: f64) -> bool {
        let (width, height) = (self.canvas.client_width(), self.canvas.client_height());
        let size = (width as f32 / zoom, height as f32 / zoom);
        let scale = f64::from(zoom) * pixel_ratio;
        if size == self.size && scale == self.scale {
            return false;
        }
        self.size = size;
        self.scale = scale;
        self.canvas.set_width((f64::from(width) * pixel_ratio).round().max(1.0) as u32);
        self.canvas.set_height((f64::from(height) * pixel_ratio).round().max(1.0) as u32);
        self.settings = ContextSettings::default();
        true
    }

    /// Clears the canvas and paints the picture.
    pub fn paint(&mut self, picture: &Picture, theme: Theme) {
        let (width, height) = (f64::from(self.size.0), f64::from(self.size.1));
        self.context.set_transform(self.scale, 0.0, 0.0, self.scale, 0.0, 0.0).ok(); // Cannot fail.
        self.context.clear_rect(0.0, 0.0, width, height);
        // The look of the shapes in the current path; `None` if there is no path.
        let mut path_look: Option<Look> = None;
        for mark in &picture.marks {
            match mark {
                Mark::Shape(shape, look) => {
                    // Shapes with both a fill and a line can overlap, so each has its own path.
                    let joins_path =
                        path_look == Some(*look) && !(look.fill.is_some() && look.line.is_some());
                    if !joins_path {
                        self.paint_path(path_look.take(), theme);
                        self.context.begin_path();
                        path_look = Some(*look);
                    }
                    self.add_to_path(*shape);
                }
                Mark::Text { at, content, face, colour, align } => {
                    self.paint_path(path_look.take(), theme);
                    self.alpha(1.0);
                    self.fill(colour.css(theme));
                    self.face(*face);
                    self.align(*align);
                    let (x, y) = (f64::from(at.x), f64::from(at.y));
                    // A text that would leave the canvas is made narrower.
                    let room = match align {
                        Align::Start => width - x,
                        Align::Middle => 2.0 * x.min(width - x),
                        Align::End => x,
                    };
                    let text = translated(content);
                    // Cannot fail.
                    self.context.fill_text_with_max_width(&text, x, y, room - 2.0).ok();
                }
            }
        }
        self.paint_path(path_look, theme);
    }

    /// Fills and strokes the current path.
    fn paint_path(&mut self, look: Option<Look>, theme: Theme) {
        let Some(look) = look else { return };
        self.alpha(look.alpha());
        if let Some(colour) = look.fill {
            self.fill(colour.css(theme));
            self.context.fill();
        }
        if let Some(pen) = look.line {
            self.stroke(pen.colour, theme);
            self.context.set_line_width(f64::from(pen.width));
            self.dash(pen.dash);
            self.context.stroke();
        }
    }

    /// Adds a shape to the current path.
    fn add_to_path(&self, shape: Shape) {
        let context = &self.context;
        let move_to = |point: Point| context.move_to(point.x.into(), point.y.into());
        let line_to = |point: Point| context.line_to(point.x.into(), point.y.into());
        match shape {
            Shape::Line(from, to) => {
                move_to(from);
                line_to(to);
            }
            Shape::Circle(centre, radius) => {
                move_to(Point::new(centre.x + radius, centre.y));
                let turn = std::f64::consts::TAU;
                // The radius is not negative.
                context.arc(centre.x.into(), centre.y.into(), radius.into(), 0.0, turn).ok();
            }
            Shape::Rect(corner, width, height, radius) => {
                let radius = f64::from(radius.min(width / 2.0).min(height / 2.0).max(0.0));
                context
                    .round_rect_with_f64(
                        corner.x.into(),
                        corner.y.into(),
                        width.into(),
                        height.into(),
                        radius,
                    )
                    .ok(); // The radius is not negative.
            }
        }
    }

    fn alpha(&mut self, alpha: f32) {
        if self.settings.alpha != Some(alpha) {
            self.context.set_global_alpha(f64::from(alpha.clamp(0.0, 1.0)));
            self.settings.alpha = Some(alpha);
        }
    }

    fn fill(&mut self, css: &'static str) {
        if self.settings.fill != Some(css) {
            self.context.set_fill_style_str(intern(css));
            self.settings.fill = Some(css);
        }
    }

    fn stroke(&mut self, colour: Colour, theme: Theme) {
        let css = colour.css(theme);
        if self.settings.stroke != Some(css) {
            self.context.set_stroke_style_str(intern(css));
            self.settings.stroke = Some(css);
        }
    }

    fn dash(&mut self, dash: Dash) {
        if self.settings.dash == Some(dash) {
            return;
        }
        let (on, off) = match dash {
            Dash::Solid => {
                self.context.set_line_dash(&self.no_dash).ok(); // An empty pattern is allowed.
                self.settings.dash = Some(dash);
                return;
            }
            Dash::Dashed(on, off) => (on, off),
        };
        self.dash_pattern.set(0, f64::from(on).into());
        self.dash_pattern.set(1, f64::from(off).into());
        self.context.set_line_dash(&self.dash_pattern).ok(); // Two positive numbers are allowed.
        self.settings.dash = Some(dash);
    }

    fn face(&mut self, face: Face) {
        if self.settings.face == Some(face) {
            return;
        }
        let (weight, size, family) = match face {
            Face::Sans(weight, size) => (weight, size, "Inter, system-ui, sans-serif"),
            Face::Mono(weight, size) => (weight, size, "'JetBrains Mono', ui-monospace, monospace"),
        };
        // The size is in half pixels. It is printed without floats, whose formatting would make the
        // page larger.
        let (whole, half) = (size.0 / 2, size.0 % 2 * 5);
        self.context.set_font(intern(&format!("{weight} {whole}.{half}px {family}")));
        self.settings.face = Some(face);
    }

    fn align(&mut self, align: Align) {
        if self.settings.align != Some(align) {
            self.context.set_text_align(match align {
                Align::Start => "left",
                Align::Middle => "center",
                Align::End => "right",
            });
            self.settings.align = Some(align);
        }
    }
}
