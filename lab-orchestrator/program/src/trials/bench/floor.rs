//! A gRPC server that does nothing. It shows what the clients and the libraries alone cost.

use anyhow::{Context, Result};
use etcd_api::etcdserverpb::{RangeRequest, RangeResponse};
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use lab_orchestrator::workload::Dialler;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::load::Load;
use super::samples::Figures;
use super::target::Target;

/// Measures a load of ranges on a new server, which has a thread of its own.
pub(super) async fn measure(load: Load, dialler: &Dialler) -> Result<Figures> {
    let listener = TcpListener::bind("127.0.0.1:0").await.context("listen on loopback")?;
    let endpoint = format!("http://{}", listener.local_addr()?).parse()?;
    let (listener, stop) = (listener.into_std()?, CancellationToken::new());
    let running = stop.clone().drop_guard();
    let server = tokio::task::spawn_blocking(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(stop.run_until_cancelled(serve(listener))).unwrap_or(Ok(()))
    });
    let target = Target::at(vec![endpoint], dialler);
    let figures = load.measure(&target).await;
    target.end().await;
    drop(running);
    server.await?.context("run the empty server")?;
    figures
}

async fn serve(listener: std::net::TcpListener) -> Result<()> {
    let (listener, mut connections) = (TcpListener::from_std(listener)?, JoinSet::new());
    let service = hyper::service::service_fn(|request| async {
        let nothing = tower::service_fn(|_: tonic::Request<RangeRequest>| {
            std::future::ready(Ok(tonic::Response::new(RangeResponse::default())))
        });
        let mut grpc = tonic::server::Grpc::new(tonic_prost::ProstCodec::default());
        Ok::<_, !>(grpc.unary(nothing, request).await)
    });
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder.auto_date_header(false);
        let stream = node_tls::BatchingStream::new(stream);
        connections.spawn(builder.serve_connection(TokioIo::new(stream), service));
    }
}
