//! Calls one member by gRPC, with or without a token, and as the user `root`.

use std::time::Instant;

use etcd_api::etcdserverpb::auth_client::AuthClient;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::{AuthenticateRequest, RangeRequest};
use testkit::TIMEOUT;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

/// Password of all users, unless a test changes it.
pub(crate) const PASSWORD: &str = "password";

/// Makes a call with a [`Client`], and returns the response without its metadata.
macro_rules! call {
    ($client:expr, $service:ident.$method:ident, $request:expr) => {{
        let client: &$crate::etcd::grpc::Client = &$client;
        let mut service = $service::new(client.channel.clone());
        let response = Box::pin(service.$method(client.request($request))).await;
        response.map(tonic::Response::into_inner)
    }};
}

/// Makes a call with a [`Root`]. Authenticates again whenever the member asks for it.
macro_rules! as_root {
    ($root:expr, $service:ident.$method:ident, $request:expr) => {{
        let since = std::time::Instant::now();
        loop {
            match $crate::etcd::grpc::call!($root.client, $service.$method, $request) {
                Err(status) if $root.renew_token(&status, since).await => {}
                result => break result,
            }
        }
    }};
}

pub(crate) use {as_root, call};

/// A connection to one member, and the token for its calls.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    endpoint: Endpoint,
    pub(crate) channel: Channel,
    pub(crate) token: Option<String>,
    /// Name of the metadata that contains the token.
    pub(crate) token_field: &'static str,
}

impl Client {
    /// Returns a client without a token. It connects at its first call.
    pub(crate) fn new(url: &str) -> Self {
        let endpoint = Endpoint::from_shared(url.to_owned()).expect("a URL").timeout(TIMEOUT);
        Self { channel: endpoint.connect_lazy(), endpoint, token: None, token_field: "token" }
    }

    /// Replaces the connection by a new one.
    pub(crate) fn reconnect(&mut self) {
        self.channel = self.endpoint.connect_lazy();
    }

    /// Returns a request with the token.
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            let token = token.parse().expect("a token is ASCII");
            request.metadata_mut().insert(self.token_field, token);
        }
        request
    }

    /// Returns a client of the same member with a new token of this user.
    pub(crate) async fn log_in(&self, name: &str, password: &str) -> Result<Self, Status> {
        let anonymous = Self { token: None, ..self.clone() };
        let request = AuthenticateRequest { name: name.into(), password: password.into() };
        let response = call!(anonymous, AuthClient.authenticate, request)?;
        Ok(Self { token: Some(response.token), ..anonymous })
    }
}

/// Waits until the member takes another change of members.
///
/// etcd 3.4 answers a change before its raft knows that the change is applied. Until then raft drops
/// the next change, and the client gets no answer (etcd's issue 15528). A linearizable read passes
/// raft after that, also if it is then refused.
pub(crate) async fn finish_member_change(channel: &Channel) {
    let read = RangeRequest { key: "a".into(), ..RangeRequest::default() };
    KvClient::new(channel.clone()).range(read).await.ok();
}

/// A client for [`as_root`].
#[derive(Debug)]
pub(crate) struct Root {
    pub(crate) client: Client,
}

impl Root {
    /// Gets a new token if `status` asks for one. Returns whether the call, which was first made at
    /// `since`, should be repeated.
    pub(crate) async fn renew_token(&mut self, status: &Status, since: Instant) -> bool {
        let texts = ["invalid auth token", "user name is empty", "is old"];
        if !texts.iter().any(|text| status.message().contains(text)) || since.elapsed() > TIMEOUT {
            return false;
        }
        // While authentication is off, this fails, and no token is needed.
        let client = self.client.log_in("root", PASSWORD).await;
        self.client.token = client.ok().and_then(|client| client.token);
        true
    }
}

/// Returns the code and the text of an error.
pub(crate) fn error_text(status: &Status) -> String {
    format!("{:?}: {}", status.code(), status.message())
}

/// Runs a future on the current thread.
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(future)
}
