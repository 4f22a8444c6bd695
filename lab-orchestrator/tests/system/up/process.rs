//! A `raft-lab up` process, and a program's requests and websockets to it.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use lab_protocol::state::{Applied, ClassSummary, ClientFrame, LabState, ServerFrame};
use rustix::process::{Pid, Signal};
use serde_json::Value;
use testkit::{Process, TIMEOUT, program};
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::{self, Message, WebSocket};

/// A lab that has printed its addresses.
pub(crate) struct Up {
    process: Process,
    /// Its output up to `end          Ctrl-C`.
    pub(crate) greeting: String,
    /// `127.0.0.1:PORT` of the page.
    pub(crate) address: String,
    pub(crate) token: String,
}

impl Up {
    pub(crate) fn start(arguments: &[&str]) -> Self {
        Self::start_with(&[], arguments)
    }

    /// Starts the lab with more variables. `RAFTLAB_PROGRAM` names another build of `raft-lab`.
    pub(crate) fn start_with(variables: &[(&str, &Path)], arguments: &[&str]) -> Self {
        let named = std::env::var_os("RAFTLAB_PROGRAM").map(PathBuf::from);
        let mut up = Command::new(named.unwrap_or_else(|| program("raft-lab")));
        // A drill that is won must not change the progress of the user.
        up.env("XDG_STATE_HOME", env!("CARGO_TARGET_TMPDIR"));
        up.args(["up", "--no-open", "--port=0"]).args(arguments).envs(variables.iter().copied());
        Self::serve(&mut up)
    }

    /// Starts `raft-lab replay` for a recording.
    pub(crate) fn replay(run: &str) -> Self {
        Self::serve(Command::new(program("raft-lab")).args([
            "replay",
            "--no-open",
            "--port=0",
            run,
        ]))
    }

    fn serve(command: &mut Command) -> Self {
        let process = Process::start(command);
        let greeting = process.wait_for_output("Ctrl-C");
        let page =
            greeting.split("http://").find(|rest| rest.contains("/#token=")).expect("an address");
        let page = page.split_whitespace().next().expect("an address");
        let (address, token) = page.split_once("/#token=").expect("a token");
        let (address, token) = (address.to_owned(), token.to_owned());
        Self { process, greeting, address, token }
    }

    pub(crate) fn get(&self, path: &str) -> String {
        self.request("GET", path, "")
    }

    /// Sends a request and returns the whole response.
    pub(crate) fn request(&self, method: &str, path: &str, body: &str) -> String {
        let stream = TcpStream::connect(&self.address).expect("it listens");
        let headers = format!("Host: {}\r\nAuthorization: Bearer {}\r\n", self.address, self.token);
        exchange(stream, &format!("{method} {path}"), &headers, body)
    }

    /// Opens the owner's websocket.
    pub(crate) fn page(&self) -> Page {
        let bearer = format!("Bearer {}", self.token);
        Page::connect(&self.address, &[("authorization", &bearer)]).expect("it opens")
    }

    pub(crate) fn pid(&self) -> Pid {
        Pid::from_child(&self.process)
    }

    pub(crate) fn id(&self) -> u32 {
        self.process.id()
    }

    /// The client URLs of all members, with commas between them.
    pub(crate) fn endpoints(&self) -> String {
        let state = json(&self.get("/api/state"));
        let members = state["members"].as_object().expect("members").values();
        let urls = members.map(|member| member["plan"]["client_url"].as_str().expect("a URL"));
        urls.collect::<Vec<_>>().join(",")
    }

    /// Ends the lab as Ctrl-C does. Returns its output after `greeting`.
    pub(crate) fn end(mut self) -> String {
        self.process.signal(Signal::INT);
        assert!(self.process.wait_for_exit().success());
        self.process.output().split_off(self.greeting.len())
    }
}

/// Sends a request such as `GET /`, and returns the whole response.
pub(crate) fn exchange(
    mut stream: impl Read + Write,
    line: &str,
    headers: &str,
    body: &str,
) -> String {
    let length = body.len();
    let text = format!(
        "{line} HTTP/1.1\r\n{headers}Connection: close\r\nContent-Type: application/json\r\n\
         Content-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(text.as_bytes()).expect("sent");
    let mut answer = Vec::new();
    // The server may close a refused connection at once. Use the answer that came before.
    stream.read_to_end(&mut answer).ok();
    String::from_utf8_lossy(&answer).into_owned()
}

/// Returns the body of a response as JSON.
pub(crate) fn json(response: &str) -> Value {
    let (_, body) = response.split_once("\r\n\r\n").expect("a body");
    serde_json::from_str(body).unwrap_or_else(|_| panic!("not JSON: {response}"))
}

/// Returns the status of a response.
pub(crate) fn status(response: &str) -> u16 {
    response.split(' ').nth(1).and_then(|word| word.parse().ok()).expect(response)
}

/// A websocket that keeps the lab's state, as a page does.
pub(crate) struct Page {
    socket: WebSocket<TcpStream>,
    pub(crate) state: LabState,
    pub(crate) class: ClassSummary,
    has_gaps: bool,
}

impl Page {
    /// Connects with these headers. Returns the status if the server refuses.
    pub(crate) fn connect(address: &str, headers: &[(&'static str, &str)]) -> Result<Self, u16> {
        let mut request =
            format!("ws://{address}/api/socket").into_client_request().expect("a URL");
        for (name, value) in headers {
            request.headers_mut().insert(*name, value.parse().expect("a value"));
        }
        let stream = TcpStream::connect(address).expect("it listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
        match tungstenite::client(request, stream) {
            Ok((socket, _)) => Ok(Self {
                socket,
                state: LabState::default(),
                class: ClassSummary::default(),
                has_gaps: false,
            }),
            Err(tungstenite::HandshakeError::Failure(tungstenite::Error::Http(response))) => {
                Err(response.status().as_u16())
            }
            Err(error) => panic!("{error}"),
        }
    }

    pub(crate) fn send(&mut self, frame: &ClientFrame) {
        // If the lab has closed the connection, the next `receive` shows it.
        self.socket.send(Message::Binary(frame.encode().into())).ok();
    }

    /// Returns the next frame; `None` if the lab has closed the connection.
    pub(crate) fn receive(&mut self) -> Option<ServerFrame> {
        let frame = loop {
            match self.socket.read().ok()? {
                Message::Binary(bytes) => break ServerFrame::decode(&bytes).expect("a frame"),
                Message::Close(_) => return None,
                _ => {}
            }
        };
        match &frame {
            ServerFrame::State { state } => self.state = LabState::clone(state),
            ServerFrame::Events { events, unsent_messages, .. } => {
                for event in events {
                    // Messages that a batch has left out are gaps, also before the next batch.
                    let is_strict = *unsent_messages == 0 && !self.has_gaps;
                    assert_eq!(self.state.apply(event, is_strict), Applied::Yes);
                }
                self.has_gaps |= *unsent_messages > 0;
            }
            ServerFrame::Class(class) => {
                self.class = class.clone();
                return Some(frame);
            }
            _ => return Some(frame),
        }
        self.send(&ClientFrame::Seen { seq: self.state.seq });
        Some(frame)
    }

    /// Receives frames until `find` returns something.
    pub(crate) fn until<T>(
        &mut self,
        what: &str,
        mut find: impl FnMut(ServerFrame, &LabState) -> Option<T>,
    ) -> T {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            assert!(Instant::now() < deadline, "not seen: {what}");
            let frame = self.receive().unwrap_or_else(|| panic!("closed before: {what}"));
            if let Some(found) = find(frame, &self.state) {
                return found;
            }
        }
    }

    /// Receives frames until the state and the class fulfil a condition. They may do so already.
    pub(crate) fn wait(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !holds(self) {
            assert!(Instant::now() < deadline, "not seen: {what}; the class: {:?}", self.class);
            self.receive().unwrap_or_else(|| panic!("closed before: {what}"));
        }
    }

    /// Receives frames until the lab closes the connection.
    pub(crate) fn until_closed(mut self) {
        let deadline = Instant::now() + TIMEOUT;
        while self.receive().is_some() {
            assert!(Instant::now() < deadline, "the connection stays open");
        }
    }
}
