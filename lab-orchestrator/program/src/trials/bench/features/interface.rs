//! Sends one call through gRPC or through the JSON gateway. The answer is received, but not decoded,
//! so the time is mostly that of the member.

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use bytes::Bytes;
use etcd_api::etcdserverpb::WatchResponse;
use etcd_api::json::{Route, read_message};
use http::uri::PathAndQuery;
use http_body_util::{BodyExt as _, Full};
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use lab_orchestrator::workload::Connection;
use prost_reflect::DynamicMessage;
use serde_json::Value;
use tonic::Streaming;
use tonic_prost::ProstCodec;

use crate::trials::bench::target::Target;

/// A request in both of its forms.
#[derive(Clone, Debug)]
pub(super) struct Call {
    path: &'static str,
    json: Bytes,
    grpc_path: &'static str,
    message: DynamicMessage,
    /// For a watch, the number of events to wait for. Any other answer is read to its end.
    events: Option<usize>,
}

impl Call {
    /// Panics unless `path`, such as `kv/put`, is one of the gateway and `json` is its request.
    pub(super) fn new(path: &'static str, json: &Value) -> Self {
        let Route { grpc_path, method } = Route::of(&format!("/v3/{path}")).expect("a known path");
        let json = Bytes::from(json.to_string());
        let message = read_message(&method.input(), &json).expect("a request of this method");
        Self { path, json, grpc_path, message, events: None }
    }

    /// Returns the call that creates a watch, and ends with this number of events.
    pub(super) fn watch(json: &Value, events: usize) -> Self {
        Self { events: Some(events), ..Self::new("watch", json) }
    }
}

/// Returns bytes as JSON has them.
pub(super) fn encoded(bytes: impl AsRef<[u8]>) -> String {
    base64::prelude::BASE64_STANDARD.encode(bytes)
}

/// The way of a call to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interface {
    Grpc,
    Json,
}

impl Interface {
    /// Returns its name in the results.
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Grpc => "gRPC",
            Self::Json => "JSON",
        }
    }
}

/// One connection of each interface to one member.
#[derive(Clone)]
pub(super) struct Caller {
    pub(super) connection: Connection,
    http: Client<HttpConnector, Full<Bytes>>,
    endpoint: String,
    /// The token of a user.
    pub(super) token: Option<String>,
}

impl Caller {
    /// Connects to the first member of a target.
    pub(super) async fn connect(target: &Target) -> Result<Self> {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        Ok(Self {
            connection: target.connect(0).await?,
            http: Client::builder(TokioExecutor::new()).build(connector),
            endpoint: target.url(),
            token: None,
        })
    }

    /// Sends the calls one after the other.
    pub(super) async fn send(&self, interface: Interface, calls: &[Call]) -> Result<()> {
        for call in calls {
            let sent = match interface {
                Interface::Grpc => self.send_grpc(call).await,
                Interface::Json => self.send_json(call).await,
            };
            sent.with_context(|| format!("call {}", call.path))?;
        }
        Ok(())
    }

    async fn send_grpc(&self, call: &Call) -> Result<()> {
        let Some(mut missing) = call.events else {
            let mut answers = self.open::<()>(call).await?;
            while answers.message().await?.is_some() {}
            return Ok(());
        };
        let mut answers = self.open::<WatchResponse>(call).await?;
        while missing > 0 {
            let answer = answers.message().await?.filter(|answer| !answer.canceled);
            missing = missing.saturating_sub(answer.context("keep the watch open")?.events.len());
        }
        Ok(())
    }

    /// On the wire, each of the calls is a stream with one request.
    async fn open<Answer>(&self, call: &Call) -> Result<Streaming<Answer>>
    where
        Answer: prost::Message + Default + 'static,
    {
        let mut request = tonic::Request::new(call.message.clone());
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.parse()?);
        }
        let mut grpc =
            tonic::client::Grpc::with_origin(self.connection.clone(), self.endpoint.parse()?)
                .max_decoding_message_size(usize::MAX);
        let path = PathAndQuery::from_static(call.grpc_path);
        Ok(grpc.server_streaming(request, path, ProstCodec::default()).await?.into_inner())
    }

    async fn send_json(&self, call: &Call) -> Result<()> {
        let mut request = http::Request::post(format!("{}/v3/{}", self.endpoint, call.path));
        if let Some(token) = &self.token {
            request = request.header(http::header::AUTHORIZATION, token);
        }
        let answer = self.http.request(request.body(Full::new(call.json.clone()))?).await?;
        let (status, mut body) = (answer.status(), answer.into_body());
        ensure!(status.is_success(), "get an answer: {:?}", body.collect().await?.to_bytes());
        let Some(mut missing) = call.events else {
            while body.frame().await.transpose()?.is_some() {}
            return Ok(());
        };
        let mut lines = Vec::new();
        while missing > 0 {
            let frame = body.frame().await.context("keep the watch open")??;
            lines.extend_from_slice(&frame.into_data().unwrap_or_default());
            if lines.ends_with(b"\n") {
                missing = missing.saturating_sub(str::from_utf8(&lines)?.matches("\"kv\"").count());
                lines.clear();
            }
        }
        Ok(())
    }
}
