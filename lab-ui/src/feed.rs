//! The websocket to the lab: receives frames, sends commands, reconnects.
//!
//! A page without a server has a simulated lab in a Web Worker. The page exchanges the same frames
//! with it, but without a websocket.
//!
//! The lab prints a link that ends with the run's token (`#token=…`). The page exchanges the token
//! for a cookie and removes it from the address, so that it does not stay in the browser's history.
//!
//! When the connection is lost, the page reconnects after 0.25 s, then after longer pauses of up to
//! 4 s. On each new connection the lab first sends its whole state.
//!
//! After a reload, a simulated lab repeats its commands (`ServerFrame::Resume`), and a real lab
//! sends the lesson's events again.

use std::cell::RefCell;
use std::rc::Rc;

use js_sys::{ArrayBuffer, Uint8Array};
use lab_protocol::Command;
use lab_protocol::state::{ClientFrame, ServerFrame};
use wasm_bindgen::{JsCast as _, JsValue, closure::Closure};
use wasm_bindgen_futures::{JsFuture, spawn_local};
use web_sys::{
    BinaryType, MessageEvent, RequestInit, WebSocket, Worker, WorkerOptions, WorkerType,
};

use crate::model::{Connection, Store, fragment, store::Reaction};
use crate::reload;

/// Pause before the first retry.
const FIRST_PAUSE_MILLIS: i32 = 250;

/// Longest pause between retries.
const LONGEST_PAUSE_MILLIS: i32 = 4_000;

/// A lab sends a frame at least once a second. After this time without one, it counts as lost.
const SILENCE_MILLIS: f64 = 3_000.0;

/// The callback for a message of the lab.
type OnMessage = Closure<dyn FnMut(MessageEvent)>;

/// The connection to the lab; clones share it.
#[derive(Clone)]
pub struct Feed {
    inner: Rc<RefCell<Inner>>,
}

struct Inner {
    store: Rc<RefCell<Store>>,
    socket: Option<Socket>,
    /// The simulated lab of a page without a server.
    simulated: Option<SimulatedLab>,
    /// Pause before the next attempt to connect.
    pause_millis: i32,
    /// Number of the newest command. The lab repeats it in its answer.
    ticket: u64,
    /// Called if the server shows a recording.
    on_replay: Rc<dyn Fn()>,
    /// Called if slow motion can begin.
    on_fault: Rc<dyn Fn()>,
    /// The page's time at the last frame.
    received_millis: f64,
    /// The page's time at the last call of [`Feed::notice_silence`].
    checked_millis: f64,
    /// The page no longer shows this lab.
    stopped: bool,
}

/// A Web Worker with a simulated lab, and its callbacks, which must live as long as the worker.
struct SimulatedLab {
    worker: Worker,
    _message: OnMessage,
    _error: Closure<dyn FnMut()>,
}

/// A socket and its callbacks, which must live as long as the socket.
struct Socket {
    socket: WebSocket,
    _message: OnMessage,
    _close: Closure<dyn FnMut()>,
}

impl std::fmt::Debug for Feed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Feed")
    }
}

/// Returns the milliseconds since the page was loaded; never decreases.
pub fn page_millis() -> f64 {
    web_sys::window().and_then(|window| window.performance()).map_or(0.0, |clock| clock.now())
}

impl Feed {
    /// Connects. If the server shows a recording, the feed stops and calls `on_replay`. It calls
    /// `on_fault` as soon as the user's own fault has stopped the leader.
    pub fn start(
        store: Rc<RefCell<Store>>,
        on_replay: Rc<dyn Fn()>,
        on_fault: Rc<dyn Fn()>,
    ) -> Self {
        let (socket, simulated) = (None, None);
        let pause_millis = FIRST_PAUSE_MILLIS;
        let inner = Inner {
            store,
            socket,
            simulated,
            pause_millis,
            ticket: 0,
            on_replay,
            on_fault,
            received_millis: 0.0,
            checked_millis: 0.0,
            stopped: false,
        };
        let feed = Self { inner: Rc::new(RefCell::new(inner)) };
        if has_no_server() {
            feed.start_worker();
            return feed;
        }
        feed.open();
        feed
    }

    /// Sends a command. Its result arrives as an event.
    pub fn send_command(&self, command: Command) {
        let mut inner = self.inner.borrow_mut();
        inner.ticket += 1;
        let ticket = inner.ticket;
        inner.send(&ClientFrame::Command { ticket, command });
    }

    /// Sends a frame that has no answer.
    pub fn send(&self, frame: &ClientFrame) {
        self.inner.borrow().send(frame);
    }

    /// Requests the whole state, because a hidden page can miss events.
    pub fn resync(&self) {
        self.send(&ClientFrame::Resync);
    }

    /// Reports a lost connection if the socket is open but the lab sends nothing, for example
    /// because its process was stopped. The next frame makes the connection live again.
    pub fn notice_silence(&self) {
        let (mut inner, now) = (self.inner.borrow_mut(), page_millis());
        // If the page itself did not run, frames may be waiting for it.
        if now - std::mem::replace(&mut inner.checked_millis, now) > 1_000.0 {
            inner.received_millis = now;
        }
        let mut store = inner.store.borrow_mut();
        let is_silent = inner.socket.is_some() && now - inner.received_millis > SILENCE_MILLIS;
        if is_silent && store.connection == Connection::Live {
            store.disconnect(now);
        }
    }

    /// Closes the connection for ever, or ends the simulated lab.
    pub fn stop(&self) {
        let mut inner = self.inner.borrow_mut();
        inner.stopped = true;
        if let Some(SimulatedLab { worker, .. }) = &inner.simulated.take() {
            worker.set_onmessage(None);
            worker.set_onerror(None);
            worker.terminate();
        }
        if let Some(open) = &inner.socket {
            open.socket.close().ok(); // Fails only for an invalid code.
        }
        inner.detach();
    }

    /// Starts the simulated lab.
    fn start_worker(&self) {
        let options = WorkerOptions::new();
        options.set_type(WorkerType::Module);
        let fragment = web_sys::window().and_then(|window| window.location().hash().ok());
        options.set_name(&reload::get("address").or(fragment).unwrap_or_default());
        let Ok(worker) = Worker::new_with_options("worker.js", &options) else { return };
        let feed = self.clone();
        let message = Closure::<dyn FnMut(MessageEvent)>::new(move |event: MessageEvent| {
            feed.receive(&event);
        });
        let feed = self.clone();
        let error = Closure::<dyn FnMut()>::new(move || {
            feed.inner.borrow().store.borrow_mut().disconnect(page_millis());
            // The simulated members ended with the worker. The reloaded page starts new ones.
            reload::set("address", "");
            reload_once();
        });
        worker.set_onmessage(Some(message.as_ref().unchecked_ref()));
        worker.set_onerror(Some(error.as_ref().unchecked_ref()));
        let simulated = SimulatedLab { worker, _message: message, _error: error };
        self.inner.borrow_mut().simulated = Some(simulated);
    }

    fn open(&self) {
        if self.inner.borrow().stopped {
            return;
        }
        let Some(window) = web_sys::window() else { return };
        let location = window.location();
        let scheme = match location.protocol().as_deref() {
            Ok("https:") => "wss",
            _ => "ws",
        };
        let Ok(host) = location.host() else { return };
        let Ok(socket) = WebSocket::new(&format!("{scheme}://{host}/api/socket")) else {
            self.reconnect_later();
            return;
        };
        socket.set_binary_type(BinaryType::Arraybuffer);
        let feed = self.clone();
        let message = Closure::<dyn FnMut(MessageEvent)>::new(move |event: MessageEvent| {
            feed.receive(&event);
        });
        let feed = self.clone();
        let close = Closure::<dyn FnMut()>::new(move || feed.handle_close());
        socket.set_onmessage(Some(message.as_ref().unchecked_ref()));
        socket.set_onclose(Some(close.as_ref().unchecked_ref()));
        self.inner.borrow_mut().socket = Some(Socket { socket, _message: message, _close: close });
    }

    fn receive(&self, event: &MessageEvent) {
        let Ok(buffer) = event.data().dyn_into::<ArrayBuffer>() else { return };
        let bytes = Uint8Array::new(&buffer).to_vec();
        let mut inner = self.inner.borrow_mut();
        inner.received_millis = page_millis();
        let reaction = match ServerFrame::decode(&bytes) {
            Ok(ServerFrame::Resume(fragment)) => return reload::set("address", &fragment),
            Ok(frame) => inner.store.borrow_mut().receive(frame, page_millis()),
            // Most likely the lab has another version.
            Err(_) => Reaction::Reload,
        };
        if inner.store.borrow().has_fault_to_replay() {
            (inner.on_fault)();
        }
        match reaction {
            Reaction::Nothing => {}
            Reaction::Acknowledge(seq) => {
                inner.pause_millis = FIRST_PAUSE_MILLIS;
                inner.send(&ClientFrame::Seen { seq });
            }
            Reaction::Resync => inner.send(&ClientFrame::Resync),
            Reaction::Reload => reload_once(),
            Reaction::OpenRecording => {
                let on_replay = Rc::clone(&inner.on_replay);
                drop(inner);
                self.stop();
                on_replay();
            }
        }
    }

    /// Handles a closed or refused socket: reconnects, or finds out that the lab refuses this
    /// browser.
    fn handle_close(&self) {
        {
            let mut inner = self.inner.borrow_mut();
            inner.detach();
            inner.store.borrow_mut().disconnect(page_millis());
        }
        // The browser does not report why a socket was refused, so send a plain request. A lab
        // that was started again has another token.
        let feed = self.clone();
        spawn_local(async move {
            if is_without_session().await && !feed.inner.borrow().stopped {
                let inner = feed.inner.borrow();
                let mut store = inner.store.borrow_mut();
                store.connection = Connection::NoSession;
                store.version += 1;
            }
            feed.reconnect_later();
        });
    }

    /// Reconnects after a growing pause.
    fn reconnect_later(&self) {
        let pause_millis = {
            let mut inner = self.inner.borrow_mut();
            let pause_millis = inner.pause_millis;
            inner.pause_millis = (pause_millis * 2).min(LONGEST_PAUSE_MILLIS);
            pause_millis
        };
        let feed = self.clone();
        let again = Closure::once_into_js(move || feed.open());
        if let Some(window) = web_sys::window() {
            window
                .set_timeout_with_callback_and_timeout_and_arguments_0(
                    again.unchecked_ref(),
                    pause_millis,
                )
                .ok(); // Fails only while the window closes.
        }
    }
}

impl Inner {
    fn send(&self, frame: &ClientFrame) {
        if let Some(SimulatedLab { worker, .. }) = &self.simulated {
            let bytes = Uint8Array::from(frame.encode().as_slice());
            worker.post_message(&bytes.buffer()).ok(); // A buffer can always be sent.
            return;
        }
        let open = self.socket.as_ref().filter(|open| open.socket.ready_state() == WebSocket::OPEN);
        if let Some(open) = open {
            // Fails only if the socket is closing. Then `handle_close` is called soon.
            open.socket.send_with_u8_array(&frame.encode()).ok();
        }
    }

    /// Removes a closed socket. Its callbacks are dropped later, because this function is called
    /// from one of them.
    fn detach(&mut self) {
        if let Some(closed) = self.socket.take() {
            closed.socket.set_onmessage(None);
            closed.socket.set_onclose(None);
            spawn_local(async move { drop(closed) });
        }
    }
}

/// Returns whether the page was built for a web server without a lab.
pub fn has_no_server() -> bool {
    let root = web_sys::window().and_then(|window| window.document()?.document_element());
    root.is_some_and(|root| root.has_attribute("data-simulated"))
}

/// Exchanges the token for a cookie, if the address has one.
pub async fn sign_in() {
    if let Some(token) = take_token() {
        // If the token is refused, the socket is refused too, and `handle_close` finds out.
        post_session(&token).await.ok();
    }
}

/// Changes the fragment of the address. The browser's history gets no new entry.
pub fn replace_fragment(fragment: &str) -> Option<()> {
    let window = web_sys::window()?;
    let location = window.location();
    let sign = if fragment.is_empty() { "" } else { "#" };
    let url = format!("{}{}{sign}{fragment}", location.pathname().ok()?, location.search().ok()?);
    window.history().ok()?.replace_state_with_url(&JsValue::NULL, "", Some(&url)).ok()
}

/// Removes `#token=…` from the address and returns the token.
fn take_token() -> Option<String> {
    let hash = web_sys::window()?.location().hash().ok()?;
    let token = fragment::value(&hash, "token")?.to_owned();
    replace_fragment(&fragment::with(&hash, "token", ""))?;
    Some(token)
}

async fn post_session(token: &str) -> Result<(), JsValue> {
    let window = web_sys::window().ok_or(JsValue::NULL)?;
    let headers = web_sys::Headers::new()?;
    headers.set("content-type", "application/json")?;
    let init = RequestInit::new();
    init.set_method("POST");
    init.set_headers(&headers);
    init.set_body(&JsValue::from_str(&serde_json::json!({ "token": token }).to_string()));
    JsFuture::from(window.fetch_with_str_and_init("/api/session", &init)).await?;
    Ok(())
}

/// Returns whether the lab answers but refuses this browser, because it has no valid cookie.
async fn is_without_session() -> bool {
    let Some(window) = web_sys::window() else { return false };
    let Ok(response) = JsFuture::from(window.fetch_with_str("/api/session")).await else {
        return false;
    };
    let status = response.dyn_into::<web_sys::Response>().map(|response| response.status());
    matches!(status, Ok(401 | 403))
}

/// Reloads the page. Does nothing if the page was reloaded in the last 10 s, because another reload
/// would not help.
fn reload_once() {
    let Some(window) = web_sys::window() else { return };
    let Ok(Some(storage)) = window.session_storage() else { return };
    // The time is saved in whole seconds: code that parses a float would add 10 kB to the page.
    let now = (js_sys::Date::now() / 1_000.0) as u64;
    let last = storage.get_item("raftlab.reloaded").ok().flatten();
    let recently =
        last.and_then(|at| at.parse::<u64>().ok()).is_some_and(|at| now.saturating_sub(at) < 10);
    if !recently {
        // If the storage is full, the time is not saved, and the page may reload again.
        storage.set_item("raftlab.reloaded", &now.to_string()).ok();
        window.location().reload().ok(); // Fails only while the window closes.
    }
}
