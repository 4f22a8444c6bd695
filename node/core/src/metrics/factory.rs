//! Creates metrics and adds them to a registry.

use prometheus::{
    Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
    Registry, core::Collector, exponential_buckets,
};

/// Creates metrics in a registry. Each function panics if the name is invalid or already there.
pub struct MetricFactory<'a>(pub &'a Registry);

impl MetricFactory<'_> {
    /// Registers a metric of any type.
    pub fn add<C: Collector + Clone + 'static>(&self, metric: Result<C, prometheus::Error>) -> C {
        let metric = metric.expect("all names and buckets are valid constants");
        self.0.register(Box::new(metric.clone())).expect("each name is registered once");
        metric
    }

    /// Registers a counter.
    pub fn counter(&self, name: &str, help: &str) -> IntCounter {
        self.add(IntCounter::new(name, help))
    }

    /// Registers counters with labels.
    pub fn counters(&self, name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
        self.add(IntCounterVec::new(Opts::new(name, help), labels))
    }

    /// Registers a gauge.
    pub fn gauge(&self, name: &str, help: &str) -> IntGauge {
        self.add(IntGauge::new(name, help))
    }

    /// Registers gauges with labels.
    pub fn gauges(&self, name: &str, help: &str, labels: &[&str]) -> IntGaugeVec {
        self.add(IntGaugeVec::new(Opts::new(name, help), labels))
    }

    /// Registers a histogram of durations with [`doubling_buckets`].
    pub fn seconds(&self, name: &str, help: &str, first: f64, count: usize) -> Histogram {
        let buckets = doubling_buckets(first, count);
        self.add(Histogram::with_opts(HistogramOpts::new(name, help).buckets(buckets)))
    }

    /// Registers histograms with labels.
    pub fn histograms(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
        buckets: Vec<f64>,
    ) -> HistogramVec {
        self.add(HistogramVec::new(HistogramOpts::new(name, help).buckets(buckets), labels))
    }

    /// Registers a gauge that is always 1 and provides information in its labels.
    pub fn info(&self, name: &str, help: &str, labels: &[(&str, &str)]) {
        let (label_names, values): (Vec<&str>, Vec<&str>) = labels.iter().copied().unzip();
        self.gauges(name, help, &label_names).with_label_values(&values).set(1);
    }
}

/// Returns the upper limits of `count` buckets: `first`, and each next one twice as large.
pub fn doubling_buckets(first: f64, count: usize) -> Vec<f64> {
    exponential_buckets(first, 2.0, count).expect("a positive first bucket")
}
