//! Reads the metrics of a member.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;

use crate::wait::{TIMEOUT, wait_for};

/// The metrics of a member at one moment.
#[derive(Debug)]
pub struct Scrape {
    /// The page.
    pub text: String,
    /// Type of each metric, by name.
    pub types: BTreeMap<String, String>,
    /// All series, in the order of the page.
    pub series: Vec<Series>,
}

/// One line of the page.
#[derive(Debug)]
pub struct Series {
    /// Name; for a histogram with the suffix `_bucket`, `_sum` or `_count`.
    pub name: String,
    /// Labels as on the page, such as `To="a1",le="0.1"`.
    pub labels: String,
    /// Value.
    pub value: f64,
}

impl Scrape {
    /// Reads the metrics from a URL or an address without TLS.
    ///
    /// # Panics
    /// If the page has a line that is no series.
    pub fn of(url: &str) -> io::Result<Self> {
        let text = http_get(url, "/metrics")?;
        let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
        let types = types.map(|(name, kind)| (name.to_owned(), kind.to_owned())).collect();
        let series = text.lines().filter(|line| !line.starts_with('#'));
        let series = series.map(|line| Series::parse(line).expect(line)).collect();
        Ok(Self { text, types, series })
    }

    /// Repeats the scrape until the [`sum`](Self::sum) of `selector` is as expected.
    ///
    /// # Panics
    /// If that takes more than a minute.
    pub fn wait_for(url: &str, selector: &str, is_expected: impl Fn(f64) -> bool) -> Self {
        wait_for(&format!("{selector} at {url}"), || {
            match Self::of(url).map(|scrape| (scrape.sum(selector), scrape)) {
                Ok((Some(sum), scrape)) if is_expected(sum) => Ok(scrape),
                other => Err(other.map(|(sum, _)| sum)),
            }
        })
    }

    /// Returns the sum of the selected series; `None` if there is none. `selector` is a name and
    /// some labels, with spaces between them: `grpc_server_handled_total grpc_code="OK"`.
    pub fn sum(&self, selector: &str) -> Option<f64> {
        let mut words = selector.split_whitespace();
        let name = words.next()?;
        let selected = self.series.iter().filter(|series| {
            let has = |label| series.labels.split(',').any(|own| own == label);
            series.name == name && words.clone().all(has)
        });
        selected.map(|series| series.value).reduce(|sum, value| sum + value)
    }
}

impl Series {
    fn parse(line: &str) -> Option<Self> {
        let (series, value) = line.rsplit_once(' ')?;
        let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
        let labels = labels.strip_suffix('}')?.to_owned();
        Some(Self { name: name.to_owned(), labels, value: value.parse().ok()? })
    }
}

/// Returns the body of a page, from a URL or an address without TLS.
pub fn http_get(url: &str, path: &str) -> io::Result<String> {
    let address = url.trim_start_matches("http://");
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let (_, body) = response.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(body.to_owned())
}
