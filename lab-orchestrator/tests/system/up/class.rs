//! A scripted class: hidden votes, their table, and viewers that can change nothing.

use std::fs;
use std::net::TcpStream;
use std::sync::Arc;

use base64::Engine as _;
use lab_protocol::state::{ClassRequest, ClientFrame, Pace, ServerFrame, TrackQuestion};
use lab_protocol::{Command, MemberNo, Prediction};
use serde_json::json;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::course::{LESSON, show, skip_questions};
use super::process::{Page, Up, exchange, json, status};

const VIEWERS: u32 = 30;

/// The class listener of a lab, as its printed lines describe it.
struct ClassLink {
    /// The address in the link, without the token.
    origin: String,
    address: String,
    token: String,
}

impl ClassLink {
    fn of(lab: &Up) -> Self {
        let word_after = |words| {
            let (_, rest) = lab.greeting.split_once(words).expect(words);
            rest.split_whitespace().next().expect(words).trim_end_matches(';')
        };
        let (origin, token) = word_after("the class").split_once("/#token=").expect("a token");
        Self {
            origin: origin.into(),
            address: word_after("listens at").into(),
            token: token.into(),
        }
    }

    /// The headers that a browser sends, without cookies.
    fn headers(&self) -> String {
        let (_, host) = self.origin.split_once("://").expect("a scheme");
        format!("Host: {host}\r\nOrigin: {}\r\n", self.origin)
    }

    fn request(&self, line: &str, headers: &str, body: &str) -> String {
        let stream = TcpStream::connect(&self.address).expect("it listens");
        exchange(stream, line, &(self.headers() + headers), body)
    }

    /// Signs in with the cookies that the browser has. Returns the new cookies.
    fn sign_in(&self, cookies: &str) -> String {
        let body = json!({ "token": self.token }).to_string();
        let response = self.request("POST /api/session", &format!("Cookie: {cookies}\r\n"), &body);
        let lines = response.lines().filter_map(|line| line.strip_prefix("set-cookie: "));
        lines.filter_map(|line| line.split(';').next()).collect::<Vec<_>>().join("; ")
    }

    /// Opens a viewer's websocket, and receives the frames up to the state.
    fn page(&self, cookies: &str) -> Page {
        let headers = [("origin", self.origin.as_str()), ("cookie", cookies)];
        let mut page = Page::connect(&self.address, &headers).expect("it opens");
        assert!(
            matches!(page.receive(), Some(ServerFrame::Class(it)) if it.is_viewer && it.link.is_empty())
        );
        assert!(matches!(page.receive(), Some(ServerFrame::Hello { may_command: false, .. })));
        page.wait("the state", |page| page.state.seq > 0);
        page
    }
}

fn vote(page: &mut Page, choice: u32) {
    page.send(&ClientFrame::Class(ClassRequest::Vote { question: 0, choice }));
}

/// Sends a command and returns its refusal. The lab has then handled all earlier frames.
fn submit(page: &mut Page, command: Command) -> String {
    page.send(&ClientFrame::Command { ticket: 77, command });
    page.until("the answer", |frame, _| match frame {
        ServerFrame::Answer { ticket: 77, refused } => Some(refused),
        _ => None,
    })
}

/// Lets each page do something in its own thread, so that all receive their frames meanwhile.
fn each(pages: &mut [Page], work: impl Fn(&mut Page, u32) + Sync) {
    std::thread::scope(|scope| {
        for (page, number) in pages.iter_mut().zip(0..) {
            let work = &work;
            scope.spawn(move || work(page, number));
        }
    });
}

#[test]
fn thirty_viewers_vote_and_watch_a_lesson() {
    let lab = Up::start(&["--class=127.0.0.1:0"]);
    let link = ClassLink::of(&lab);
    let cookies: Vec<_> = (0..VIEWERS).map(|_| link.sign_in("")).collect();
    let connect_all = || cookies.iter().map(|cookies| link.page(cookies)).collect::<Vec<_>>();
    let mut viewers = connect_all();
    each(&mut viewers, |page, _| page.wait("the free lab", |page| page.state.leader().is_some()));

    show(&lab, Some(LESSON));
    viewers.into_iter().for_each(Page::until_closed);
    let (mut viewers, mut teacher) = (connect_all(), lab.page());
    let voted = |page: &Page| page.class.votes.first().map(|votes| votes.voted);
    each(&mut viewers, |page, number| {
        page.wait("the questions", |page| page.state.lesson.is_some());
        let name = if number == 0 { "=1+1".to_owned() } else { format!("Jürgen \"{number}\"") };
        page.send(&ClientFrame::Class(ClassRequest::Name(name)));
        page.send(&ClientFrame::Class(ClassRequest::ShowVotes(true)));
        vote(page, 0);
        vote(page, u32::from(number >= 10));
        assert_ne!(submit(page, Command::UndoFaults), "");
        page.wait("all votes", |page| voted(page) == Some(VIEWERS));
        assert!(page.class.votes[0].by_choice.is_empty());
    });
    vote(&mut teacher, 0);
    teacher.wait("all votes", |page| voted(page) == Some(VIEWERS) && page.class.viewers == VIEWERS);
    assert!(
        teacher.class.votes[0].by_choice.is_empty() && teacher.class.link.ends_with(&link.token)
    );

    assert!(!link.sign_in(&cookies[29]).contains("viewer"), "a reload keeps the identity");
    viewers[29] = link.page(&cookies[29]);
    assert_eq!(
        (&*viewers[29].class.name, viewers[29].class.votes[0].own),
        ("Jürgen \"29\"", Some(1))
    );

    teacher.send(&ClientFrame::Class(ClassRequest::ShowVotes(true)));
    skip_questions(&mut teacher);
    each(&mut viewers, |page, _| {
        page.wait("the run", |page| {
            page.state.lesson.as_ref().is_some_and(|it| it.guesses.is_some())
        });
        vote(page, 0);
        page.wait("the answers", |page| {
            page.state.lesson.as_ref().is_some_and(|it| it.reveal.is_some())
        });
        let by_choice = &page.class.votes[0].by_choice;
        assert!(by_choice.starts_with(&[10, 20]), "{by_choice:?}");
    });

    let lesson = viewers[0].state.lesson.clone().expect("a lesson");
    show(&lab, Some(LESSON));
    let mut teacher = lab.page();
    teacher.wait("the next run's questions", |page| voted(page) == Some(0));
    assert!(!teacher.class.are_votes_shown && teacher.class.votes[0].by_choice.is_empty());

    let response = lab.get("/api/class/answers.csv");
    let (_, csv) = response.split_once("\r\n\r\n\u{feff}\"name\",").expect("a byte order mark");
    let rows: Vec<_> = csv.split_terminator("\r\n").skip(1).collect();
    // The predictions, and the transfer question.
    assert_eq!(rows.len(), VIEWERS as usize * (lesson.brief.questions.len() + 1));
    assert!(
        rows[0].starts_with("\"'=1+1\",") && csv.contains("\r\n\"Jürgen \"\"29\"\"\","),
        "{csv}"
    );
    // On a busy machine, the run can take another path.
    let expected = match lesson.reveal.expect("the answers").answers[0].was {
        Some(Prediction::Choice(0)) => (10, 20),
        Some(Prediction::Choice(1)) => (20, 10),
        Some(_) => (0, 30),
        None => (0, 0),
    };
    assert_eq!((csv.matches(",\"right\",").count(), csv.matches(",\"wrong\",").count()), expected);
    lab.end();
}

#[test]
fn a_viewer_votes_on_the_teachers_question_of_the_first_track() {
    let lab = Up::start(&["--members=1", "--no-workload", "--class=127.0.0.1:0"]);
    let link = ClassLink::of(&lab);
    let (mut viewer, mut teacher) = (link.page(&link.sign_in("")), lab.page());
    let send = |page: &mut Page, request| page.send(&ClientFrame::Class(request));
    let ask = |name: &str| {
        let question = TrackQuestion {
            name: name.into(),
            title: lab.token.clone(),
            ask: "=Q".into(),
            choices: vec!["no".into(), "yes".into()],
            is_open: true,
        };
        ClassRequest::Ask { question, right: 1 }
    };
    let votes = |page: &Page| page.class.track.clone().map(|track| track.votes);
    send(&mut teacher, ask("a/1"));
    viewer.wait("the question", |page| votes(page).is_some());
    assert!(!format!("{:?}", viewer.class).contains(&lab.token));

    // Only the teacher can ask, or show the votes.
    for request in [ask("a/2"), ClassRequest::ShowVotes(true)] {
        send(&mut viewer, request);
    }
    send(&mut viewer, ClassRequest::VoteInTrack { name: "a/1".into(), choice: 1 });
    for page in [&mut viewer, &mut teacher] {
        page.wait("the vote", |page| votes(page).is_some_and(|votes| votes.voted == 1));
        assert_eq!(votes(page).map(|votes| votes.by_choice), Some(vec![]));
    }
    send(&mut teacher, ClassRequest::ShowVotes(true));
    viewer.wait("the bars", |page| votes(page).is_some_and(|votes| votes.by_choice == [0, 1]));

    drop(teacher);
    viewer.wait("the end of the question", |page| votes(page).is_none());
    let csv = lab.get("/api/class/answers.csv").replace('"', "");
    assert!(csv.ends_with(",'=Q,yes,yes,right,track/a/1,1\r\n"), "{csv}");
    lab.end();
}

#[test]
fn a_viewer_changes_nothing_and_never_gets_the_owners_token() {
    let home = tempfile::tempdir().expect("a folder");
    let arguments =
        ["--members=1", "--no-workload", "--class=127.0.0.1:0", "--class-url=https://class.test"];
    let lab = Up::start_with(&[("XDG_STATE_HOME", home.path())], &arguments);
    let link = ClassLink::of(&lab);
    assert_eq!(link.origin, "https://class.test");
    let cookies = link.sign_in("");
    let run = json(&lab.get("/api/state"))["run"].clone();
    let bearer = |token: &str| format!("Authorization: Bearer {token}\r\n");
    let credentials = [format!("Cookie: {cookies}\r\n"), bearer(&link.token)];
    for (line, body) in [
        ("POST /api/command", json!("StartOver")),
        ("POST /api/do", json!({ "actions": ["start over"] })),
        ("POST /api/clients", json!({ "name": "a" })),
        ("GET /api/calls", json!(null)),
        ("POST /api/run", json!({ "scenario": LESSON })),
        ("POST /api/progress", json!({ "name": LESSON, "score": 1, "of": 1 })),
        ("GET /api/progress", json!(null)),
        ("POST /api/play", json!({ "request": "" })),
        ("GET /api/class/answers.csv", json!(null)),
        ("GET /api/class/link.svg", json!(null)),
        ("GET /api/state", json!(null)),
        ("GET /api/events", json!(null)),
        ("GET /api/members/m1/output", json!(null)),
    ] {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        assert_eq!(status(&link.request(line, &bearer(&lab.token), &body)), 401, "{line}");
        for credential in &credentials {
            assert_eq!(status(&link.request(line, credential, &body)), 403, "{line}");
            let at_owner = format!("Host: {0}\r\nOrigin: http://{0}\r\n{credential}", lab.address);
            let stream = TcpStream::connect(&lab.address).expect("it listens");
            assert_eq!(status(&exchange(stream, line, &at_owner, &body)), 401, "{line}");
        }
    }
    let token_body = |token: &str| json!({ "token": token }).to_string();
    assert_eq!(status(&link.request("POST /api/session", "", &token_body(&lab.token))), 401);
    assert_eq!(status(&lab.request("POST", "/api/session", &token_body(&link.token))), 401);
    let shown = json(&link.request("GET /api/run", &credentials[0], ""));
    assert_eq!(shown, json!({ "course": false, "scenario": null }));
    let stream = TcpStream::connect(&link.address).expect("it listens");
    assert_eq!(status(&exchange(stream, "GET /", "Host: other.test\r\n", "")), 421);
    let foreign = [("origin", "https://other.test"), ("cookie", &cookies)];
    assert_eq!(Page::connect(&link.address, &foreign).err(), Some(403));

    let mut viewer = link.page(&cookies);
    for frame in [
        ClientFrame::Pace(Pace { paused: true, percent: 1 }),
        ClientFrame::Step,
        ClientFrame::Branch { at_micros: 0 },
        ClientFrame::Switch { number: 2 },
        ClientFrame::SkipPlanned,
        ClientFrame::Share { at_micros: 0 },
    ] {
        viewer.send(&frame);
    }
    let typed = |line: &str| Command::Type { line: line.to_owned() };
    for command in [Command::Crash { member: MemberNo(1) }, Command::StartOver, typed("ls")] {
        assert!(submit(&mut viewer, command).contains("cannot change"));
    }
    assert!(!lab.get("/api/events").contains("\"Asked\""), "no command has reached the lab");
    assert_eq!(json(&lab.get("/api/state"))["run"], run);
    assert_eq!(json(&lab.get("/api/progress")), json!({}));

    submit(&mut lab.page(), typed(&format!("cat {}", lab.token)));
    let terminal = |page: &Page| format!("{:?}", page.state.terminal);
    for page in [&mut viewer, &mut link.page(&cookies)] {
        page.wait("the teacher's line", |page| terminal(page).contains("cat ****"));
        assert!(!format!("{:?}", page.state).contains(&lab.token));
    }

    for _ in 0..500 {
        vote(&mut viewer, 0);
    }
    viewer.until_closed();
    lab.end();
}

#[test]
#[expect(deprecated, reason = "the lab is built only with ring")]
fn with_a_certificate_the_class_speaks_only_tls() {
    let folder = tempfile::tempdir().expect("a folder");
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let pem_file = |label: &str, der: &[u8]| {
        let (path, text) =
            (folder.path().join(label), base64::prelude::BASE64_STANDARD.encode(der));
        fs::write(&path, format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n"))
            .expect("written");
        path.display().to_string()
    };
    let certificate = pem_file("CERTIFICATE", made.cert.der());
    let key = pem_file("PRIVATE KEY", &made.signing_key.serialize_der());
    let lab = Up::start(&[
        "--members=1",
        "--class=127.0.0.1:0",
        "--class-cert",
        &certificate,
        "--class-key",
        &key,
    ]);
    let link = ClassLink::of(&lab);
    assert_eq!(link.origin, format!("https://{}", link.address));
    assert!(!link.request("GET /", "", "").contains("HTTP/"));

    let mut roots = RootCertStore::empty();
    roots.add(made.cert.der().clone()).expect("a certificate");
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().expect("TLS 1.3");
    let config = builder.with_root_certificates(roots).with_no_client_auth();
    let client = ClientConnection::new(Arc::new(config), "127.0.0.1".try_into().expect("a name"));
    let stream = TcpStream::connect(&link.address).expect("it listens");
    let stream = StreamOwned::new(client.expect("a client"), stream);
    let body = json!({ "token": link.token }).to_string();
    let response = exchange(stream, "POST /api/session", &link.headers(), &body);
    assert!(status(&response) == 204 && response.matches("; Secure").count() == 2, "{response}");
    lab.end();
}
