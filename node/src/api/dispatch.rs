//! Routes each request to its service and counts it for the metrics.
//!
//! This code runs for every request. It is faster than a general router, because one search in the
//! table of gRPC methods finds both the method and its counters. All other paths go to the HTTP
//! pages.

use std::{
    convert::Infallible,
    future::{Ready, ready},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use etcd_api::{
    etcdserverpb::{
        cluster_server::ClusterServer, kv_server::KvServer, lease_server::LeaseServer,
        maintenance_server::MaintenanceServer, watch_server::WatchServer,
    },
    health::health_server::HealthServer,
};
use futures_util::{FutureExt, TryFutureExt, future::BoxFuture};
use http::{HeaderMap, Request, Response, header::CONTENT_TYPE};
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
use tonic::{Code, Status, body::Body};
use tower::Service;

use super::maintenance::MaintenanceService;
use super::watch::WatchService;
use node_core::handle::Refusal;
use node_core::metrics::{Method, MethodKind, Metrics};
use node_service::api::{ApiState, ClientError, LeaseService, grpc_status};

/// Number of bytes by which a message may exceed `--max-request-bytes`. Larger messages are
/// rejected without being read. Same as in etcd.
const OVERHEAD_BYTES: usize = 512 * 1024;

/// Handles all requests of a connection. Cheap to clone.
#[derive(Clone)]
pub struct Dispatch {
    api: Arc<ApiState>,
    kv: KvServer<ApiState>,
    watch: WatchServer<WatchService>,
    lease: LeaseServer<LeaseService>,
    cluster: ClusterServer<ApiState>,
    maintenance: MaintenanceServer<MaintenanceService>,
    health: HealthServer<ApiState>,
    pages: axum::Router,
}

type ServiceResult = Result<Response<Body>, Infallible>;

impl Dispatch {
    /// Creates the services of a member. `pages` handles all other requests.
    pub fn new(api: &Arc<ApiState>, pages: axum::Router) -> Self {
        let max_bytes = api.limits.max_request_bytes.saturating_add(OVERHEAD_BYTES);
        Self {
            api: api.clone(),
            kv: KvServer::from_arc(api.clone()).max_decoding_message_size(max_bytes),
            watch: WatchServer::new(WatchService(api.clone())).max_decoding_message_size(max_bytes),
            lease: LeaseServer::new(LeaseService(api.clone())).max_decoding_message_size(max_bytes),
            cluster: ClusterServer::from_arc(api.clone()).max_decoding_message_size(max_bytes),
            maintenance: MaintenanceServer::new(MaintenanceService(api.clone()))
                .max_decoding_message_size(max_bytes),
            health: HealthServer::from_arc(api.clone()).max_decoding_message_size(max_bytes),
            // Makes cloning the router cheap.
            pages: pages.with_state(()),
        }
    }

    /// Returns an error if the request can be refused by its path and headers alone.
    fn refuse_early(&self, method: Method, headers: &HeaderMap) -> Option<Status> {
        let member = self.api.handle.status();
        if member.is_learner() && !method.learner_answers() {
            return Some(grpc_status(ClientError::Learner));
        }
        let requires_leader = headers.get("hasleader").is_some_and(|value| value == "true");
        if requires_leader && member.leader().is_none() {
            return Some(grpc_status(Refusal::NoLeader));
        }
        None
    }

    fn call_service(
        &self,
        method: Method,
        request: Request<Incoming>,
    ) -> BoxFuture<'static, ServiceResult> {
        match method.service() {
            "etcdserverpb.KV" => self.kv.clone().call(request),
            "etcdserverpb.Watch" => self.watch.clone().call(request),
            "etcdserverpb.Lease" => self.lease.clone().call(request),
            "etcdserverpb.Cluster" => self.cluster.clone().call(request),
            "etcdserverpb.Maintenance" => self.maintenance.clone().call(request),
            "grpc.health.v1.Health" => self.health.clone().call(request),
            other => {
                let status = Status::unimplemented(format!("unknown service {other}"));
                ready(Ok(status.into_http())).boxed()
            }
        }
    }
}

impl hyper::service::Service<Request<Incoming>> for Dispatch {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = ResponseFuture;

    fn call(&self, request: Request<Incoming>) -> ResponseFuture {
        if let Some(method) = Method::of(request.uri().path()) {
            let guard = CallGuard::start(&self.api.shared().metrics, method);
            if let Some(refused) = self.refuse_early(method, request.headers()) {
                guard.finish(refused.code());
                return ResponseFuture::Immediate(ready(Ok(refused.into_http())));
            }
            let answer = self.call_service(method, request);
            return ResponseFuture::Grpc { answer, guard: Some(guard) };
        }
        let is_grpc = request
            .headers()
            .get(CONTENT_TYPE)
            .is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"));
        if is_grpc {
            let path = request.uri().path();
            let (service, method) =
                path.trim_start_matches('/').split_once('/').unwrap_or((path, ""));
            let message = if Method::has_service(service) {
                format!("unknown method {method} for service {service}")
            } else {
                format!("unknown service {service}")
            };
            let status = Status::unimplemented(message);
            return ResponseFuture::Immediate(ready(Ok(status.into_http())));
        }
        let page = self.pages.clone().call(request).map_ok(|page| page.map(Body::new));
        ResponseFuture::Page(page.boxed())
    }
}

/// A response in progress.
pub enum ResponseFuture {
    /// Response of a gRPC service.
    Grpc {
        /// Future of the service.
        answer: BoxFuture<'static, ServiceResult>,
        /// Counts the result; taken when the response has begun.
        guard: Option<CallGuard>,
    },
    /// Response of an HTTP page.
    Page(BoxFuture<'static, ServiceResult>),
    /// Response that needs no waiting.
    Immediate(Ready<ServiceResult>),
}

impl Future for ResponseFuture {
    type Output = ServiceResult;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<ServiceResult> {
        match self.get_mut() {
            Self::Grpc { answer, guard } => {
                let Poll::Ready(answered) = answer.as_mut().poll(context) else {
                    return Poll::Pending;
                };
                let response = match answered {
                    Ok(response) => response,
                    Err(never) => match never {},
                };
                let response = with_go_error_text(response);
                let Some(guard) = guard.take() else { return Poll::Ready(Ok(response)) };
                Poll::Ready(Ok(count_response(response, guard)))
            }
            Self::Page(answer) => answer.as_mut().poll(context),
            Self::Immediate(answer) => Pin::new(answer).poll(context),
        }
    }
}

/// Replaces tonic's error for a request that is too large by the text and code of Go's library,
/// which etcd clients expect.
fn with_go_error_text(response: Response<Body>) -> Response<Body> {
    let go_text = || {
        let status = Status::from_header_map(response.headers())?;
        let sizes =
            status.message().strip_prefix("Error, decoded message length too large: found ")?;
        let (found, limit) = sizes.strip_suffix(" bytes")?.split_once(" bytes, the limit is: ")?;
        Some(format!("grpc: received message larger than max ({found} vs. {limit})"))
    };
    match (grpc_code(response.headers()) == Some(Code::OutOfRange)).then(go_text).flatten() {
        Some(text) => Status::resource_exhausted(text).into_http(),
        None => response,
    }
}

/// Counts a complete response now, and a streamed response when its stream ends.
fn count_response(response: Response<Body>, guard: CallGuard) -> Response<Body> {
    match grpc_code(response.headers()) {
        // An error has no body; its status is in the headers.
        Some(code) => {
            guard.finish(code);
            response
        }
        None if guard.method.kind() == MethodKind::Unary => {
            guard.finish(Code::Ok);
            response
        }
        None => response.map(|stream| Body::new(CountedStream { stream, guard: Some(guard) })),
    }
}

fn grpc_code(headers: &HeaderMap) -> Option<Code> {
    headers.get(Status::GRPC_STATUS).map(|code| Code::from_bytes(code.as_bytes()))
}

/// A started call. If it is dropped before it finishes, it counts as cancelled by the client.
pub struct CallGuard {
    metrics: Arc<Metrics>,
    method: Method,
    finished: bool,
}

impl CallGuard {
    fn start(metrics: &Arc<Metrics>, method: Method) -> Self {
        metrics.count_started(method);
        Self { metrics: metrics.clone(), method, finished: false }
    }

    fn finish(mut self, code: Code) {
        self.finished = true;
        self.metrics.count_handled(self.method, code);
    }
}

impl Drop for CallGuard {
    fn drop(&mut self) {
        if !self.finished {
            self.metrics.count_handled(self.method, Code::Cancelled);
        }
    }
}

/// A streamed response that is counted when it ends.
struct CountedStream {
    stream: Body,
    guard: Option<CallGuard>,
}

impl HttpBody for CountedStream {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let frame = Pin::new(&mut this.stream).poll_frame(context);
        let ended = match &frame {
            Poll::Ready(Some(Ok(frame))) => {
                frame.trailers_ref().map(|trailers| grpc_code(trailers).unwrap_or(Code::Ok))
            }
            Poll::Ready(Some(Err(status))) => Some(status.code()),
            Poll::Ready(None) => Some(Code::Ok),
            Poll::Pending => None,
        };
        if let Some(code) = ended
            && let Some(guard) = this.guard.take()
        {
            guard.finish(code);
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.stream.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.stream.size_hint()
    }
}
