//! Tests how the lab attaches `strace` to a process, which gives etcd its disk faults.

use std::process::Command;

use lab_orchestrator::engine::strace::Tracer;
use lab_protocol::{Fault, MemberNo};
use testkit::Process;

const STUCK: [Fault; 1] = [Fault::StuckSync { member: MemberNo(1) }];

#[tokio::test]
async fn a_process_is_traced_and_released() {
    let process = Process::start(Command::new("sleep").arg("600"));
    let is_traced = || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", process.id()));
        !status.expect("it runs").contains("TracerPid:\t0\n")
    };
    let tracer = Tracer::attach(process.id(), &STUCK).await.expect("strace may trace it");
    assert!(is_traced());
    tracer.expect("it runs").detach().await;
    assert!(!is_traced());
}

#[tokio::test]
async fn an_ended_process_is_not_traced() {
    let tracer = Tracer::attach(u32::MAX / 4, &STUCK).await.expect("no error");
    assert!(tracer.is_none());
}
