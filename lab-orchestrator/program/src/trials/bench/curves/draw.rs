//! Draws the chart of a curve as SVG.

use anyhow::{Result, anyhow};
use plotters::coord::ranged1d::{AsRangedCoord, ValueFormatter};
use plotters::prelude::*;

/// Width and height of a picture, pixels.
const SIZE: (u32, u32) = (720, 360);

/// Colours of the lines: readable on white, and distinct for colour-blind readers.
const COLOURS: [RGBColor; 2] = [RGBColor(0, 90, 160), RGBColor(190, 80, 0)];

/// A picture with axes and lines.
#[derive(Clone, Debug)]
pub(super) struct Picture {
    pub(super) title: &'static str,
    pub(super) x_label: &'static str,
    pub(super) y_label: &'static str,
    /// Whether the axes are logarithmic. Such axes cannot show zero.
    pub(super) log_scale: bool,
    pub(super) lines: Vec<Line>,
}

/// One line of a picture.
#[derive(Clone, Debug)]
pub(super) struct Line {
    pub(super) name: &'static str,
    /// From left to right.
    pub(super) points: Vec<(f64, f64)>,
}

/// Draws the picture as SVG. Points that are not finite are left out: no call was answered in their
/// measurement.
pub(super) fn draw(picture: &Picture) -> Result<String> {
    let mut picture = picture.clone();
    for line in &mut picture.lines {
        line.points.retain(|(x, y)| x.is_finite() && y.is_finite());
    }
    let picture = &picture;
    let points = || picture.lines.iter().flat_map(|line| &line.points);
    let max = |figure: fn(&(f64, f64)) -> f64| points().map(figure).fold(1.0, f64::max);
    let (right, top) = (max(|point| point.0), max(|point| point.1) * 1.1);
    let mut svg = String::new();
    let painted = if picture.log_scale {
        let min = |figure: fn(&(f64, f64)) -> f64| points().map(figure).fold(f64::MAX, f64::min);
        let (left, bottom) = (min(|point| point.0).min(right / 2.0), min(|point| point.1).min(1.0));
        paint(picture, &mut svg, (left..right).log_scale(), (bottom..top).log_scale())
    } else {
        paint(picture, &mut svg, 0.0..right, 0.0..top)
    };
    painted.map_err(|error| anyhow!("{error}"))?;
    Ok(svg)
}

fn paint<X, Y>(
    picture: &Picture,
    svg: &mut String,
    x_range: X,
    y_range: Y,
) -> Result<(), Box<dyn std::error::Error>>
where
    X: AsRangedCoord<Value = f64>,
    Y: AsRangedCoord<Value = f64>,
    X::CoordDescType: ValueFormatter<f64>,
    Y::CoordDescType: ValueFormatter<f64>,
{
    let area = SVGBackend::with_string(svg, SIZE).into_drawing_area();
    area.fill(&WHITE)?;
    let mut chart = ChartBuilder::on(&area)
        .caption(picture.title, ("sans-serif", 18))
        .margin(12)
        .margin_right(30)
        .x_label_area_size(42)
        .y_label_area_size(62)
        .build_cartesian_2d(x_range, y_range)?;
    chart
        .configure_mesh()
        .x_desc(picture.x_label)
        .y_desc(picture.y_label)
        .x_label_formatter(&|figure| figure.to_string())
        .y_label_formatter(&|figure| figure.to_string())
        .label_style(("sans-serif", 13))
        .light_line_style(WHITE)
        .draw()?;
    for (line, colour) in picture.lines.iter().zip(COLOURS) {
        chart
            .draw_series(LineSeries::new(line.points.iter().copied(), colour.stroke_width(2)))?
            .label(line.name)
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 20, y)], colour.stroke_width(2)));
        let dots = line.points.iter().map(|point| Circle::new(*point, 3, colour.filled()));
        chart.draw_series(dots)?;
    }
    chart
        .configure_series_labels()
        .position(SeriesLabelPosition::UpperLeft)
        .label_font(("sans-serif", 13))
        .draw()?;
    area.present()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_picture_has_its_labels_and_a_line_for_each_curve() {
        let line = |name| Line { name, points: vec![(0.5, 1.0), (10.0, 4.0), (20.0, f64::NAN)] };
        let picture = Picture {
            title: "What it costs",
            x_label: "ms",
            y_label: "puts",
            log_scale: true,
            lines: vec![line("p50"), line("p99")],
        };
        for picture in [Picture { log_scale: false, ..picture.clone() }, picture] {
            let svg = draw(&picture).expect("drawn");
            for word in ["What it costs", "p50", "p99", "puts"] {
                assert!(svg.contains(word), "{word} in {svg}");
            }
            assert!(svg.matches("<polyline").count() >= 2, "{svg}");
        }
    }
}
