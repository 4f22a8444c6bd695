//! A connection to Chromium in the DevTools protocol: JSON commands, their answers, and events.
//!
//! The checks need about 15 commands. A library with types for the whole protocol takes longer to
//! compile than any package of the workspace.
//!
//! Error texts complete the sentence "failed to …".

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures_util::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio_tungstenite::tungstenite::Message;

/// The limit only ends a command that hangs.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(120);

/// A connection to the browser or to one of its tabs.
pub(crate) struct DevTools {
    /// Commands without their ids. If it is full, the sender waits.
    commands: mpsc::Sender<(Value, oneshot::Sender<Value>)>,
    _task: JoinSet<Option<()>>,
}

impl DevTools {
    /// Connects. `on_event` gets the name and the parameters of each event.
    pub(crate) async fn connect(
        url: &str,
        on_event: impl Fn(&str, &Value) + Send + 'static,
    ) -> Result<Self> {
        let connected = tokio_tungstenite::connect_async_with_config(url, None, true).await;
        let (mut socket, _) = connected.with_context(|| format!("connect to {url}"))?;
        let (commands, mut queue) = mpsc::channel::<(Value, oneshot::Sender<Value>)>(64);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let (mut waiting, mut last_id) = (BTreeMap::new(), 0_u64);
            loop {
                tokio::select! {
                    command = queue.recv() => {
                        let (mut command, answer) = command?;
                        last_id += 1;
                        command["id"] = last_id.into();
                        waiting.insert(last_id, answer);
                        socket.send(Message::text(command.to_string())).await.ok()?;
                    }
                    message = socket.next() => {
                        let message = serde_json::from_slice(&message?.ok()?.into_data());
                        let message: Value = message.unwrap_or_default();
                        if let Some(event) = message["method"].as_str() {
                            on_event(event, &message["params"]);
                        } else if let Some(id) = message["id"].as_u64() {
                            // The caller may have stopped waiting.
                            waiting.remove(&id)?.send(message).ok();
                        }
                    }
                }
            }
        });
        Ok(Self { commands, _task: task })
    }

    /// Sends a command, and returns its result.
    pub(crate) async fn call(&self, method: &str, parameters: Value) -> Result<Value> {
        self.send(method, parameters).await?.await
    }

    /// Sends a command. The returned future waits for its result.
    pub(crate) async fn send(
        &self,
        method: &str,
        parameters: Value,
    ) -> Result<impl Future<Output = Result<Value>>> {
        let (sender, receiver) = oneshot::channel();
        let closed = move || format!("call {method}: Chromium has closed the connection");
        let command = json!({ "method": method, "params": parameters });
        self.commands.send((command, sender)).await.ok().with_context(closed)?;
        Ok(async move {
            let answer = tokio::time::timeout(ANSWER_TIMEOUT, receiver).await;
            let mut answer =
                answer.with_context(|| format!("call {method}"))?.with_context(closed)?;
            ensure!(answer["error"].is_null(), "call {method}: {}", answer["error"]["message"]);
            Ok(answer["result"].take())
        })
    }
}
