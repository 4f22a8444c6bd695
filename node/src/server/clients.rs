//! Starts to serve the ports for clients, metrics and telemetry.

use std::sync::Arc;

use hyper_util::service::TowerToHyperService;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::DRAIN_TIMEOUT;
use super::ports::ClientPorts;
use crate::api::{self, CallMetrics, ConnectionLimits, Dispatch};
use node_service::api::ApiState;
use node_service::config::Config;

/// Spawns a task for each port. `pages` are the HTTP pages for operators.
pub(super) fn serve(
    ports: ClientPorts,
    config: &Config,
    api: &Arc<ApiState>,
    pages: &axum::Router,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) {
    let (limits, telemetry) = (ConnectionLimits::from(config), &api.shared().telemetry);
    let metrics = CallMetrics::new(&api.shared().metrics, config.extensive_metrics);
    let dispatch = Dispatch::new(api, pages.clone(), metrics).with_config(config);
    tasks.spawn(dispatch.wait_for_tasks());
    let for_http = dispatch.clone().only_http();
    let for_api = if ports.http.is_empty() { dispatch } else { dispatch.only_grpc() };
    for (ports, dispatch) in [(ports.api, for_api), (ports.http, for_http)] {
        for port in ports {
            let dispatch = dispatch.clone();
            tasks.spawn(api::serve(
                port,
                dispatch,
                limits,
                api.budget.clone(),
                stop.clone(),
                DRAIN_TIMEOUT,
            ));
        }
    }
    let serve_pages = |port, router| {
        let router = TowerToHyperService::new(router);
        let limits = ConnectionLimits::default();
        tasks.spawn(api::serve(
            port,
            router,
            limits,
            api.budget.clone(),
            stop.clone(),
            DRAIN_TIMEOUT,
        ));
    };
    for port in ports.metrics {
        serve_pages(port, pages.clone());
    }
    // The lab shows the keys of its own members, and has their credentials in any case.
    let is_in_lab = config.lab_control.is_some();
    let needs_certificate = config.tls.clients.requires_certificate();
    for (port, hosts) in ports.telemetry {
        let api = api.clone();
        let hides_keys = Arc::new(move || !is_in_lab && (needs_certificate || api.auth_enabled()));
        let router = crate::admin::telemetry(
            telemetry.clone(),
            hosts,
            hides_keys,
            stop.clone(),
            tasks.clone(),
        );
        serve_pages(port, router);
    }
}
