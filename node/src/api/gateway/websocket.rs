//! Calls of the gateway over a websocket, for clients that cannot write a request's body while they
//! read its response. Each answer is one text message.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::ws::{Message, Utf8Bytes, WebSocket, WebSocketUpgrade},
    response::Response,
};
use futures_util::{FutureExt, SinkExt, StreamExt, stream::SplitStream};
use http::{
    HeaderMap, HeaderValue,
    header::{AUTHORIZATION, SEC_WEBSOCKET_PROTOCOL},
};
use tokio::{sync::mpsc, time::sleep};
use tokio_stream::wrappers::ReceiverStream;

use super::call::{Call, Transport};
use crate::api::services::Services;
use crate::api::stalls::{hold_frame, stalled};
use node_core::warning;
use node_service::api::{ClientConnection, Upload};

/// The subprotocol with which a browser sends its token: `Bearer, TOKEN`.
const TOKEN_PROTOCOL: &str = "Bearer";

/// Time limit for sending the last answer when the member stops.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(250);

/// Takes the token from the list of subprotocols, because a browser cannot set other headers of a
/// websocket.
pub(super) fn move_token_to_authorization(headers: &mut HeaderMap) {
    let token = || {
        let (protocol, token) =
            headers.get(SEC_WEBSOCKET_PROTOCOL)?.to_str().ok()?.split_once(',')?;
        HeaderValue::from_str(token.trim()).ok().filter(|_| protocol == TOKEN_PROTOCOL)
    };
    if let Some(token) = token() {
        headers.insert(AUTHORIZATION, token);
    }
}

/// Accepts a websocket, and serves `call` on it.
pub(super) fn open(upgrade: WebSocketUpgrade, call: Call, services: &Services) -> Response {
    let stop = services.api.stop.clone();
    // The library serves the socket in a new task. The tracker waits until it drops the token.
    let token = services.tasks.token();
    let upgrade = upgrade.protocols([TOKEN_PROTOCOL]);
    let max_bytes = call.max_json_bytes();
    let client = ClientConnection::current().expect("the listener has set it");
    upgrade.max_message_size(max_bytes).max_frame_size(max_bytes).on_upgrade(|socket| async move {
        tokio::select! {
            () = client.clone().scope(serve(socket, call, &client)) => {}
            why = stalled(&client) => warning!(StalledClient, from = %client.address(), why),
            () = async { stop.cancelled().await; sleep(CLOSE_TIMEOUT).await } => {}
        }
        drop(token);
    })
}

/// Returns when the call has ended or the client is gone.
async fn serve(socket: WebSocket, call: Call, client: &Arc<ClientConnection>) {
    let (mut outgoing, mut incoming) = socket.split();
    // If the channel is full, the socket is not read until the call has taken the message.
    let (chunks, received) = mpsc::channel(1);
    let receive = async move {
        while let Some(message) = next_message(&mut incoming, client).await {
            // The library answers pings and close messages.
            if matches!(message, Message::Text(_) | Message::Binary(_)) {
                // A call with only one request drops the receiver after it.
                chunks.send(Ok(message.into_data())).await.ok();
            }
        }
    };
    let kind = call.kind();
    let mut answers = call.answers(ReceiverStream::new(received).boxed(), Transport::Websocket);
    let send = async move {
        while let Some(answer) = answers.next().await {
            let text = Utf8Bytes::try_from(answer.into_bytes()).expect("JSON is UTF-8");
            let _hold = hold_frame(client, kind, text.len());
            outgoing.send(Message::Text(text)).await?;
        }
        outgoing.close().await
    };
    tokio::select! {
        () = receive => {}
        // An error means that the client is gone.
        _ = send => {}
    }
}

/// Returns the next message; `None` if the client is gone or the message is refused. The library
/// keeps an incomplete message to itself, so the bytes of the socket stand for its size.
async fn next_message(
    incoming: &mut SplitStream<WebSocket>,
    client: &ClientConnection,
) -> Option<Message> {
    let mut upload = Upload::begin();
    let mut bytes = 0;
    loop {
        tokio::select! {
            biased;
            message = incoming.next() => {
                // These bytes must not count for the next message.
                client.received_bytes().now_or_never();
                return message?.ok();
            }
            more = client.received_bytes() => bytes += more,
        }
        upload.grow_to(bytes).ok()?;
    }
}
