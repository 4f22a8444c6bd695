//! Sends each request of a client port to the gRPC services, the JSON gateway or the HTTP pages.

use std::{future::ready, sync::Arc};

use axum::response::{IntoResponse, Response as Page};
use futures_util::{FutureExt, future::BoxFuture};
use http::{Method, Request, Response, StatusCode, Version, header::CONTENT_TYPE};
use hyper::body::Incoming;
use tonic::{Status, body::Body};
use tower::Service;

use super::access::Access;
use super::call_metrics::CallMetrics;
use super::gateway;
use super::services::{ResponseFuture, Services};
use crate::tls::Encrypted;
use node_service::api::ApiState;
use node_service::config::Config;

/// Handles all requests of a connection. Cheap to clone.
#[derive(Clone)]
pub struct Dispatch {
    services: Arc<Services>,
    pages: axum::Router,
    access: Arc<Access>,
    has_gateway: bool,
    protocols: Protocols,
}

/// The protocols that a port serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protocols {
    Both,
    Grpc,
    Http,
}

impl Dispatch {
    /// Creates the services of a member, with the default settings. `pages` handles the HTTP
    /// requests that are not for the gateway.
    pub fn new(api: &Arc<ApiState>, pages: axum::Router, metrics: CallMetrics) -> Self {
        Self {
            services: Arc::new(Services::new(api, metrics)),
            // Makes cloning the router cheap.
            pages: pages.with_state(()),
            access: Arc::default(),
            has_gateway: true,
            protocols: Protocols::Both,
        }
    }

    /// Applies `--enable-grpc-gateway`, `--cors` and `--host-whitelist`.
    #[must_use]
    pub fn with_config(self, config: &Config) -> Self {
        let access = Arc::new(Access::new(&config.cors, &config.host_whitelist));
        Self { access, has_gateway: config.enable_gateway, ..self }
    }

    /// Refuses HTTP: for `--listen-client-urls` if `--listen-client-http-urls` is set.
    #[must_use]
    pub fn only_grpc(self) -> Self {
        Self { protocols: Protocols::Grpc, ..self }
    }

    /// Refuses gRPC: for `--listen-client-http-urls`.
    #[must_use]
    pub fn only_http(self) -> Self {
        Self { protocols: Protocols::Http, ..self }
    }

    /// Returns a future that is ready when the member has stopped and the tasks of all requests
    /// have ended.
    pub fn wait_for_tasks(&self) -> impl Future<Output = ()> + Send + use<> {
        let (stop, tasks) = (self.services.api.stop.clone(), self.services.tasks.clone());
        async move {
            stop.cancelled().await;
            tasks.close();
            tasks.wait().await;
        }
    }

    fn answer_http(&self, request: Request<Incoming>) -> BoxFuture<'static, Page> {
        let refuse =
            |code: StatusCode, text: &str| ready((code, format!("{text}\n")).into_response());
        if self.protocols == Protocols::Grpc {
            let text = "this port serves only gRPC: use a URL of --listen-client-http-urls";
            return refuse(StatusCode::NOT_FOUND, text).boxed();
        }
        let over_tls = request.extensions().get::<Encrypted>().is_some();
        if let Err(text) = self.access.check_host(&request, over_tls) {
            return refuse(StatusCode::MISDIRECTED_REQUEST, &text).boxed();
        }
        if request.method() == Method::OPTIONS {
            return ready(StatusCode::OK.into_response()).boxed();
        }
        if !etcd_api::json::is_gateway_path(request.uri().path()) {
            return self.pages.clone().call(request).map(IntoResponse::into_response).boxed();
        }
        if !self.has_gateway {
            let text = "the JSON gateway is off: start the member with --enable-grpc-gateway";
            return refuse(StatusCode::NOT_FOUND, text).boxed();
        }
        if let Err(text) = self.access.check_origin(&request, over_tls) {
            return refuse(StatusCode::FORBIDDEN, &text).boxed();
        }
        gateway::answer(self.services.clone(), request.map(axum::body::Body::new)).boxed()
    }
}

impl hyper::service::Service<Request<Incoming>> for Dispatch {
    type Response = Response<Body>;
    type Error = !;
    type Future = ResponseFuture;

    fn call(&self, request: Request<Incoming>) -> ResponseFuture {
        if !is_grpc(&request) {
            let cors_headers = self.access.cors_headers(request.headers());
            let page = self.answer_http(request).map(|mut page| {
                page.headers_mut().extend(cors_headers);
                Ok(page.map(Body::new))
            });
            return ResponseFuture::Page(page.boxed());
        }
        if self.protocols == Protocols::Http {
            let text = "this port serves only HTTP: use a URL of --listen-client-urls for gRPC";
            return ResponseFuture::Immediate(ready(Ok(Status::unimplemented(text).into_http())));
        }
        self.services.call(request.map(Body::new))
    }
}

/// Whether a request is a gRPC call. The path alone must not decide this: a web page can send a
/// POST request with any path and body, but not with this content type and version.
fn is_grpc(request: &Request<Incoming>) -> bool {
    let kind = request.headers().get(CONTENT_TYPE);
    request.version() == Version::HTTP_2
        && kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}
