//! The health, status and hash of each endpoint.

use etcd_api::etcdserverpb as pb;
use futures_util::future::join_all;

use super::Context;
use crate::args::{Endpoint, EndpointCommand};
use crate::client::{Client, Timeout};
use crate::failure::{Failure, code, error_text, print_error};
use crate::show::{HashOutput, Health, HealthOutput, StatusOutput, alarm_name};

pub(crate) async fn run(context: &Context, args: &Endpoint) -> Result<(), Failure> {
    let endpoints = context.endpoints(args.cluster).await?;
    match &args.command {
        EndpointCommand::Health(_) => health(context, &endpoints).await,
        EndpointCommand::Status(_) => status(context, &endpoints).await,
        EndpointCommand::Hashkv(args) => hash(context, &endpoints, args.rev).await,
    }
}

/// Checks all endpoints at the same time, so that an unreachable one does not delay the others.
async fn health(context: &Context, endpoints: &[String]) -> Result<(), Failure> {
    let checks = endpoints.iter().map(|endpoint| async {
        check(&context.client.for_endpoint(endpoint), endpoint.clone()).await
    });
    let results = join_all(checks).await;
    let all_healthy = results.iter().all(|health| health.error.is_empty());
    context.style.print(&HealthOutput(results))?;
    if all_healthy { Ok(()) } else { Err(Failure::error("unhealthy cluster")) }
}

/// Checks that a member answers a linearizable read and that no alarm is active.
async fn check(client: &Client, endpoint: String) -> Health {
    let since = client.machine.now();
    let request = pb::RangeRequest { key: "health".into(), ..Default::default() };
    let response = client.range(Timeout::Command, request).await;
    let took = Some(client.machine.now().saturating_sub(since));
    // A member checks the permission only after a majority has confirmed the read, so a member that
    // denies it is healthy.
    let is_denied = matches!(
        &response,
        Err(status) if status.message() == "etcdserver: permission denied"
    );
    let error = match response {
        Err(status) if !is_denied => error_text(&status),
        Ok(_) | Err(_) => alarms(client).await,
    };
    Health { endpoint, took, error }
}

/// Describes the active alarms; empty if there are none.
async fn alarms(client: &Client) -> String {
    match client.alarms(Timeout::Command, pb::AlarmRequest::default()).await {
        Err(_) => "Unable to fetch the alarm list".to_owned(),
        Ok(response) if response.alarms.is_empty() => String::new(),
        Ok(response) => {
            let names: String =
                response.alarms.iter().map(|alarm| format!("{} ", alarm_name(alarm))).collect();
            format!("Active Alarm(s): {names}")
        }
    }
}

async fn status(context: &Context, endpoints: &[String]) -> Result<(), Failure> {
    let mut found = Vec::new();
    for endpoint in endpoints {
        let client = context.client.for_endpoint(endpoint);
        match client.status(Timeout::Command, pb::StatusRequest {}).await {
            Ok(response) => found.push((endpoint.clone(), response)),
            Err(status) => {
                let why = error_text(&status);
                print_error(&format!("Failed to get the status of endpoint {endpoint} ({why})"));
            }
        }
    }
    let all_answered = found.len() == endpoints.len();
    context.style.print(&StatusOutput(found))?;
    if all_answered { Ok(()) } else { Err(Failure::silent(code::ERROR)) }
}

async fn hash(context: &Context, endpoints: &[String], revision: i64) -> Result<(), Failure> {
    let mut found = Vec::new();
    let mut last_failure = None;
    for endpoint in endpoints {
        let client = context.client.for_endpoint(endpoint);
        match client.hash_kv(Timeout::Command, pb::HashKvRequest { revision }).await {
            Ok(response) => found.push((endpoint.clone(), response)),
            Err(status) => {
                let why = error_text(&status);
                print_error(&format!("Failed to get the hash of endpoint {endpoint} ({why})"));
                last_failure = Some(Failure::from(status));
            }
        }
    }
    context.style.print(&HashOutput(found))?;
    // As in etcdctl, the last error is printed once more. `status` does not do this.
    last_failure.map_or(Ok(()), Err)
}
