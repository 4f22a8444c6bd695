//! A websocket to the lab that carries only the messages of a class.
//!
//! It acknowledges no batch, so the lab soon stops sending events on it.

use js_sys::Uint8Array;
use lab_protocol::state::{ClassRequest, ClientFrame, ServerFrame};
use wasm_bindgen::{JsCast as _, closure::Closure};
use wasm_bindgen_futures::spawn_local;
use web_sys::{BinaryType, MessageEvent, WebSocket};
use yew::Callback;

use super::ClassInput;
use crate::feed::has_no_server;

type Listener = Closure<dyn FnMut(MessageEvent)>;

/// The websocket, which is closed when this is dropped.
pub(super) struct ClassConnection {
    socket: WebSocket,
    listeners: Vec<Listener>,
}

impl ClassConnection {
    /// Connects, unless the page has no server. A lab without a class counts as a closed connection.
    pub(super) fn open(send: &Callback<ClassInput>) -> Option<Self> {
        let location = web_sys::window().filter(|_| !has_no_server())?.location();
        let scheme = if location.protocol().ok()? == "https:" { "wss" } else { "ws" };
        let host = location.host().ok()?;
        let socket = WebSocket::new(&format!("{scheme}://{host}/api/socket")).ok()?;
        socket.set_binary_type(BinaryType::Arraybuffer);
        let closed = send.reform(|()| ClassInput::Closed);
        let on_close = Listener::new(move |_| closed.emit(()));
        let send = send.clone();
        let mut has_class = false;
        let on_message = Listener::new(move |event: MessageEvent| {
            match ServerFrame::decode(&Uint8Array::new(&event.data()).to_vec()) {
                Ok(ServerFrame::Class(summary)) => {
                    has_class = true;
                    send.emit(ClassInput::Received(Box::new(summary)));
                }
                // The class is the first frame.
                _ if !has_class => send.emit(ClassInput::Closed),
                _ => {}
            }
        });
        socket.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        socket.set_onclose(Some(on_close.as_ref().unchecked_ref()));
        Some(Self { socket, listeners: vec![on_message, on_close] })
    }

    /// Returns whether the request was sent.
    pub(super) fn send(&self, request: ClassRequest) -> bool {
        self.socket.ready_state() == WebSocket::OPEN
            && self.socket.send_with_u8_array(&ClientFrame::Class(request).encode()).is_ok()
    }
}

impl Drop for ClassConnection {
    fn drop(&mut self) {
        self.socket.set_onmessage(None);
        self.socket.set_onclose(None);
        self.socket.close().ok(); // Fails only for an invalid code.
        // One of the listeners can be running, so drop them later.
        let listeners = std::mem::take(&mut self.listeners);
        spawn_local(async move { drop(listeners) });
    }
}
