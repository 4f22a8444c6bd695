//! Reads etcd's rules and dashboards, and evaluates them with Prometheus' `promtool`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Output};

use serde_json::{Value, json};
use testkit::Scrape;

use super::scenes::Scene;

/// Time between two scrapes for Prometheus, in seconds. etcd's alerts assume this interval.
pub(crate) const SCRAPE_SECONDS: u32 = 30;

/// Renders the mixin. Of the two dashboards of 3.6, the one for Grafana 7 needs no further library
/// and has all queries of the other.
const RENDER: &str = "local mixin = (import 'mixin.libsonnet') + {_config+:: {grafana7x: true}};
    mixin.prometheusAlerts + {dashboards: mixin.grafanaDashboards}";

/// The rules and the queries of one source.
pub(crate) struct Published {
    name: String,
    /// Groups of rules, in the format of Prometheus.
    groups: Vec<Value>,
    queries: BTreeSet<String>,
}

impl Published {
    /// Reads a folder with etcd's sources, or a JSON file.
    pub(crate) fn read(path: &Path) -> Self {
        let name = path.display().to_string();
        let text = if path.is_dir() {
            let mixin = path.join("contrib/mixin");
            let output = run(Command::new("jsonnet").arg("-J").arg(mixin).args(["-e", RENDER]));
            assert!(output.status.success(), "{name}: {}", String::from_utf8_lossy(&output.stderr));
            output.stdout
        } else {
            fs::read(path).expect(&name)
        };
        let mut rendered: Value = serde_json::from_slice(&text).expect(&name);
        let groups = rendered["groups"].take().as_array().cloned().unwrap_or_default();
        let mut queries = BTreeSet::new();
        find_queries(&rendered, &mut queries);
        assert!(!groups.is_empty() || !queries.is_empty(), "{name} has no rule and no query");
        Self { name, groups, queries }
    }

    /// Returns the name of each alerting rule. A name appears once for each severity.
    pub(crate) fn alerts(&self) -> impl Iterator<Item = &str> {
        let rules = self.groups.iter().filter_map(|group| group["rules"].as_array()).flatten();
        rules.filter_map(|rule| rule["alert"].as_str())
    }

    /// Evaluates the rules and queries over a recording, and prints the result. Returns whether it
    /// is as the scene demands.
    pub(crate) fn check(&self, scene: &Scene, scrapes: &[Vec<Option<Scrape>>]) -> bool {
        let (tests, demands): (Vec<_>, Vec<_>) = self.demands(scene).into_iter().unzip();
        if tests.is_empty() {
            return true;
        }
        let folder = tempfile::tempdir().expect("a directory");
        let write = |name: &str, text: &str| {
            let path = folder.path().join(name);
            fs::write(&path, text).expect("a temporary file");
            path
        };
        // The exit code 3 means advice about the names, which are those of etcd.
        let last = scrapes.iter().flatten().flatten().last().expect("a member has answered");
        let page = File::open(write("page", &last.text)).expect("it was just written");
        let parsed = run(Command::new("promtool").args(["check", "metrics"]).stdin(page));
        assert!(matches!(parsed.status.code(), Some(0 | 3)), "invalid page: {parsed:?}");

        // JSON is also YAML.
        let rules = write("rules.yml", &json!({"groups": self.groups}).to_string());
        let test = json!({
            "interval": format!("{SCRAPE_SECONDS}s"),
            "input_series": input_series(scrapes),
            "promql_expr_test": tests.concat(),
        });
        let file = json!({"rule_files": [rules], "evaluation_interval": "1m", "tests": [test]});
        let file = write("test.yml", &file.to_string());
        let output = run(Command::new("promtool").args(["test", "rules"]).arg(file));
        let passed = output.status.success();
        let verdict = if passed { "ok" } else { "FAILED" };
        println!("  {verdict}: {}: {}", self.name, demands.join(", "));
        if !passed {
            println!("{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
        }
        passed
    }

    /// Returns the tests for `promtool`, each group with its description.
    fn demands(&self, scene: &Scene) -> Vec<(Vec<Value>, String)> {
        let test = |expr: &str, value: Option<usize>| {
            let samples = Vec::from_iter(value.map(|n| json!({"labels": "{}", "value": n})));
            json!({"expr": expr, "eval_time": format!("{}m", scene.minutes), "exp_samples": samples})
        };
        let fired =
            |labels: &str| format!(r#"max_over_time(ALERTS{{alertstate="firing"{labels}}}[1d])"#);
        let mut demands = Vec::new();
        if scene.fires.is_empty() && !self.groups.is_empty() {
            let rules = self.alerts().count();
            demands.push((vec![test(&fired(""), None)], format!("none of {rules} rules fires")));
        }
        for alert in scene.fires {
            let severities = self.alerts().filter(|name| name == alert).count();
            if severities > 0 {
                let fired = fired(&format!(r#",alertname="{alert}""#));
                let expr = format!("count(count by (severity) ({fired}))");
                demands.push((vec![test(&expr, Some(severities))], format!("{alert} fires")));
            }
        }
        // The comparison removes the value NaN.
        let has_value = |query: &str| test(&format!("count(({query}) >= 0) > bool 0"), Some(1));
        if scene.fills_dashboards && !self.queries.is_empty() {
            let tests = self.queries.iter().map(|query| has_value(query)).collect();
            demands.push((tests, format!("{} queries have values", self.queries.len())));
        }
        for query in scene.queries.iter().filter(|_| !self.groups.is_empty()) {
            demands.push((vec![has_value(query)], format!("{query} has a value")));
        }
        demands
    }
}

fn run(command: &mut Command) -> Output {
    command.output().unwrap_or_else(|error| {
        let program = command.get_program().display();
        panic!("failed to start {program} (Debian: prometheus, jsonnet): {error}")
    })
}

/// Collects the queries of dashboards, with values for Grafana's variables.
fn find_queries(value: &Value, queries: &mut BTreeSet<String>) {
    if let Some(query) = value["expr"].as_str() {
        queries.insert(query.replace("$cluster", "etcd").replace("$__rate_interval", "5m"));
    }
    let fields = value.as_object().into_iter().flat_map(|fields| fields.values());
    for inner in fields.chain(value.as_array().into_iter().flatten()) {
        find_queries(inner, queries);
    }
}

/// Returns the series that Prometheus would store: with the labels of the target, with `up`, and
/// stale where a scrape does not have them.
fn input_series(scrapes: &[Vec<Option<Scrape>>]) -> Vec<Value> {
    let mut all: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (member, scrapes) in scrapes.iter().enumerate() {
        for (step, scrape) in scrapes.iter().enumerate() {
            let mut set = |name: &str, labels: &str, value: f64| {
                let series = format!(r#"{name}{{job="etcd",instance="m{member}",{labels}}}"#);
                let values =
                    all.entry(series).or_insert_with(|| vec!["stale".into(); scrapes.len()]);
                values[step] = value.to_string();
            };
            set("up", "", f64::from(scrape.is_some()));
            for series in scrape.iter().flat_map(|scrape| &scrape.series) {
                set(&series.name, &series.labels, series.value);
            }
        }
    }
    all.iter()
        .map(|(series, values)| json!({"series": series, "values": values.join(" ")}))
        .collect()
}
