//! The latency samples of a benchmark, and their exact percentiles.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

/// A kind of call whose latency is also reported alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum CallKind {
    Read,
    Write,
    /// All pages of a list.
    List,
}

/// Latencies of one or many clients, microseconds.
#[derive(Clone, Debug, Default)]
pub(super) struct Samples {
    micros: Vec<u32>,
    /// The samples that have a kind, once more.
    by_kind: BTreeMap<CallKind, Samples>,
    /// Number of calls without an answer or with an error.
    pub(super) errors: u64,
}

/// The results of one case on one side in one round.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Figures {
    /// Number of answers per second.
    pub(crate) per_second: f64,
    /// Median latency, milliseconds.
    pub(crate) p50_millis: f64,
    /// 99th percentile of the latency, milliseconds.
    pub(crate) p99_millis: f64,
    /// Highest latency, milliseconds.
    pub(crate) max_millis: f64,
    /// Number of answers.
    pub(crate) answers: usize,
    /// Number of calls without an answer or with an error.
    pub(super) errors: u64,
    /// Number of cores that the members used. `None` if the members were not started for the
    /// measurement, or if the system does not report it.
    pub(super) member_cores: Option<f64>,
    /// Number of cores that this program used.
    pub(super) client_cores: Option<f64>,
    /// Number of idle cores. Other programs used the cores that are not in these three numbers.
    pub(super) idle_cores: Option<f64>,
    /// The figures of each kind of call, if the load tells them apart.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) by_kind: BTreeMap<CallKind, Figures>,
}

impl Figures {
    /// Processor time of all members for one answer, microseconds.
    pub(super) fn member_micros(&self) -> Option<f64> {
        Some(self.member_cores? * 1e6 / self.per_second)
    }
}

impl Samples {
    pub(super) fn add(&mut self, took: Duration) {
        self.micros.push(u32::try_from(took.as_micros()).unwrap_or(u32::MAX));
    }

    pub(super) fn add_of_kind(&mut self, kind: CallKind, took: Duration) {
        self.add(took);
        self.by_kind.entry(kind).or_default().add(took);
    }

    pub(super) fn merge(&mut self, other: Self) {
        self.micros.extend(other.micros);
        for (kind, samples) in other.by_kind {
            self.by_kind.entry(kind).or_default().merge(samples);
        }
        self.errors += other.errors;
    }

    /// Computes the figures. `seconds` is the time in which the samples were taken.
    pub(super) fn figures(mut self, seconds: f64) -> Figures {
        self.micros.sort_unstable();
        let kinds = self.by_kind.into_iter();
        let by_kind = kinds.map(|(kind, samples)| (kind, samples.figures(seconds))).collect();
        let millis = |share: f64| percentile(&self.micros, share).unwrap_or(f64::NAN) / 1000.0;
        Figures {
            per_second: self.micros.len() as f64 / seconds,
            p50_millis: millis(0.5),
            p99_millis: millis(0.99),
            max_millis: millis(1.0),
            answers: self.micros.len(),
            errors: self.errors,
            member_cores: None,
            client_cores: None,
            idle_cores: None,
            by_kind,
        }
    }
}

/// Returns the smallest sample for which at least this share of all samples is lower or equal.
///
/// `sorted` is ascending; `share` is above 0 and at most 1. Returns `None` if there are no samples.
fn percentile(sorted: &[u32], share: f64) -> Option<f64> {
    let rank = (share * sorted.len() as f64).ceil() as usize;
    sorted.get(rank.saturating_sub(1)).map(|micros| f64::from(*micros))
}

/// Returns the median; for an even count the mean of the two middle values.
pub(super) fn median(figures: impl IntoIterator<Item = f64>) -> f64 {
    let mut figures: Vec<_> = figures.into_iter().collect();
    figures.sort_by(f64::total_cmp);
    match figures.len() {
        0 => f64::NAN,
        odd if odd % 2 == 1 => figures[odd / 2],
        even => f64::midpoint(figures[even / 2 - 1], figures[even / 2]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_one_of_the_samples() {
        let sorted: Vec<_> = (1..=100).collect();
        for (share, expected) in [(0.5, 50.0), (0.99, 99.0), (1.0, 100.0), (0.001, 1.0)] {
            assert_eq!(percentile(&sorted, share), Some(expected));
        }
        assert_eq!(percentile(&[7], 0.5), Some(7.0));
        assert_eq!(percentile(&[], 0.5), None);
    }

    #[test]
    fn a_sample_counts_for_its_kind_and_for_all() {
        let mut all = Samples::default();
        for (kind, millis) in [(CallKind::Read, 1), (CallKind::List, 9), (CallKind::Read, 2)] {
            let mut of_client = Samples::default();
            of_client.add_of_kind(kind, Duration::from_millis(millis));
            all.merge(of_client);
        }
        let figures = all.figures(1.0);
        let slowest = figures.by_kind.iter().map(|(kind, figures)| (*kind, figures.max_millis));
        assert_eq!(Vec::from_iter(slowest), [(CallKind::Read, 2.0), (CallKind::List, 9.0)]);
        assert_eq!((figures.answers, figures.p50_millis), (3, 2.0));
    }

    #[test]
    fn the_median_of_an_even_number_of_samples_is_the_mean_of_the_middle_two() {
        assert_eq!(median([3.0, 1.0, 2.0]), 2.0);
        assert_eq!(median([4.0, 1.0, 2.0, 3.0]), 2.5);
        assert!(median([]).is_nan());
    }
}
