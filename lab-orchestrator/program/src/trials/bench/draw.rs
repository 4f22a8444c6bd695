//! Draws as SVG: the chart of a curve, and the bars of a benchmark.

use anyhow::{Result, anyhow};
use plotters::coord::ranged1d::{AsRangedCoord, ValueFormatter};
use plotters::prelude::*;

use super::cluster::Side;

/// Width and height of a picture, pixels.
const SIZE: (u32, u32) = (720, 360);

/// Width and height of a bar, pixels.
const BAR_SIZE: (u32, u32) = (272, 13);

/// Colours of lines and bars: readable on white, and distinct for colour-blind readers.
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

/// Draws the bar of a side up to its median, with a dot for each round. The full width is
/// `highest`.
pub(super) fn bar(side: Side, median: f64, rounds: &[f64], highest: f64) -> Result<String> {
    let colour = if side == Side::Etcd { COLOURS[1] } else { COLOURS[0] };
    let x = |value: f64| (value / highest * f64::from(BAR_SIZE.0)).round() as i32;
    let height = BAR_SIZE.1.cast_signed();
    let mut svg = String::new();
    {
        let area = SVGBackend::with_string(&mut svg, BAR_SIZE).into_drawing_area();
        area.draw(&Rectangle::new([(0, 0), (x(median), height)], colour.filled()))?;
        for value in rounds {
            let centre = (x(*value), height / 2);
            area.draw(&Circle::new(centre, 3, WHITE.filled()))?;
            area.draw(&Circle::new(centre, 3, BLACK))?;
        }
        area.present()?;
    }
    Ok(svg)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_ends_at_the_median_and_has_a_dot_for_each_round() {
        let svg = bar(Side::Etcd, 2.0, &[1.0, 2.0, 4.0], 4.0).expect("drawn");
        for part in [r#"width="136""#, "#BE5000", r#"cx="68""#, r#"cx="136""#, r#"cx="272""#] {
            assert!(svg.contains(part), "{part} in {svg}");
        }
    }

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
