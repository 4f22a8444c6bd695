//! Alarms, defragmentation and leadership transfer.

use etcd_api::etcdserverpb as pb;
use pb::alarm_request::AlarmAction;

use super::Context;
use crate::args::{Alarm, Defrag};
use crate::client::Timeout;
use crate::failure::{Failure, code, error_text, print, print_error};
use crate::quote::parse_uint;
use crate::show::{AlarmOutput, MoveLeaderOutput};

pub(crate) async fn alarm(context: &Context, args: &Alarm) -> Result<(), Failure> {
    match args {
        Alarm::List(args) if !args.words.is_empty() => {
            return Err(Failure::bad_args("alarm list command accepts no arguments"));
        }
        Alarm::Disarm(args) if !args.words.is_empty() => {
            return Err(Failure::bad_args("alarm disarm command accepts no arguments"));
        }
        Alarm::List(_) | Alarm::Disarm(_) => {}
    }
    let response = context.client.alarms(Timeout::Command, pb::AlarmRequest::default()).await?;
    if let Alarm::List(_) = args {
        return context.style.print(&AlarmOutput(&response));
    }
    let mut disarmed = pb::AlarmResponse::default();
    for alarm in response.alarms {
        let request = pb::AlarmRequest {
            action: AlarmAction::Deactivate.into(),
            member_id: alarm.member_id,
            alarm: alarm.alarm,
        };
        let response = context.client.disarm(Timeout::Command, request).await?;
        disarmed.alarms.extend(response.alarms);
    }
    context.style.print(&AlarmOutput(&disarmed))
}

pub(crate) async fn defrag(context: &Context, args: &Defrag) -> Result<(), Failure> {
    if !args.data_dir.is_empty() {
        // Only the member's own program can open its data directory.
        return Err(Failure::bad_args(format!(
            "--data-dir is for the member's own program: stop the member and run raft-node defrag \
             --data-dir {}",
            args.data_dir.display()
        )));
    }
    let mut all_succeeded = true;
    for endpoint in context.endpoints(args.cluster).await? {
        let client = context.client.for_endpoint(&endpoint);
        match client.defragment(Timeout::Command, pb::DefragmentRequest {}).await {
            Ok(_) => print(format!("Finished defragmenting etcd member[{endpoint}]\n"))?,
            Err(status) => {
                all_succeeded = false;
                let why = error_text(&status);
                print_error(&format!("Failed to defragment etcd member[{endpoint}] ({why})"));
            }
        }
    }
    if all_succeeded { Ok(()) } else { Err(Failure::silent(code::ERROR)) }
}

pub(crate) async fn move_leader(context: &Context, words: &[String]) -> Result<(), Failure> {
    let [target] = words else {
        return Err(Failure::bad_args("move-leader command needs 1 argument"));
    };
    let target_id = parse_uint(target, 16).map_err(Failure::bad_args)?;
    for endpoint in context.client.endpoints() {
        let client = context.client.for_endpoint(endpoint);
        let status = client.status(Timeout::Command, pb::StatusRequest {}).await?;
        if status.header.unwrap_or_default().member_id != status.leader {
            continue;
        }
        let request = pb::MoveLeaderRequest { target_id };
        let response = client.move_leader(Timeout::Command, request).await?;
        let moved =
            MoveLeaderOutput { from: status.leader, to: target_id, header: response.header };
        return context.style.print(&moved);
    }
    let endpoints = context.client.endpoints().join(" ");
    Err(Failure::bad_args(format!("no leader endpoint given at [{endpoints}]")))
}
