//! Tests the ports, processes and waits that other tests rely on.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, test_kill_process};
use testkit::{Process, free_ports, wait_within};

#[test]
fn a_port_is_given_once_and_refuses_clients_until_a_member_listens() {
    let ports = [free_ports(5), free_ports(5)].concat();
    assert_eq!(ports.iter().collect::<BTreeSet<_>>().len(), 10);
    let address = ("127.0.0.1", ports[0]);
    UdpSocket::bind(address).expect_err("another test cannot reserve it");
    TcpStream::connect(address).expect_err("no member listens");
    let _member = TcpListener::bind(address).expect("a member can listen");
    TcpStream::connect(address).expect("the member is reached");
}

#[test]
fn a_process_has_its_output_recorded_and_ends_when_it_is_dropped() {
    let script = "echo out; echo error >&2; exec sleep 600";
    let mut process = Process::start(Command::new("sh").args(["-c", script]));
    assert_eq!(process.wait_for_output("error"), "out\nerror\n");
    assert!(process.is_running());
    let id = Pid::from_child(&process);
    drop(process);
    test_kill_process(id).expect_err("the process has ended");
}

#[test]
fn the_children_of_a_group_end_with_it() {
    let mut shell = Command::new("sh");
    shell.args(["-c", "sleep 600 & echo started; wait"]).stdout(Stdio::piped());
    let mut process = Process::spawn_group(&mut shell);
    let mut output = BufReader::new(process.stdout.take().expect("a pipe"));
    output.read_line(&mut String::new()).expect("the child is started");
    drop(process);
    // The pipe ends only when `sleep` has ended too.
    assert_eq!(output.read(&mut [0]).expect("the end"), 0);
}

#[test]
#[should_panic(expected = "for a leader; last seen: \"a candidate\"")]
fn a_wait_that_fails_says_what_it_awaited_and_what_it_saw() {
    wait_within(Duration::ZERO, "a leader", || Err::<(), _>("a candidate"));
}
