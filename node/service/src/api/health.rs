//! gRPC's health service. Like etcd, it reports `SERVING` for as long as the member answers.

use etcd_api::health::{
    HealthCheckRequest, HealthCheckResponse, health_check_response::ServingStatus,
    health_server::Health,
};
use futures_util::{StreamExt, stream};
use tonic::{Request, Response, Status, async_trait};

use super::state::{ApiState, ResponseStream};

fn serving() -> HealthCheckResponse {
    HealthCheckResponse { status: ServingStatus::Serving.into() }
}

/// The only known service name is the empty one, which stands for the whole server.
fn check_name(request: &HealthCheckRequest) -> Result<(), Status> {
    if request.service.is_empty() { Ok(()) } else { Err(Status::not_found("unknown service")) }
}

#[async_trait]
impl Health for ApiState {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        check_name(request.get_ref())?;
        Ok(Response::new(serving()))
    }

    type WatchStream = ResponseStream<HealthCheckResponse>;

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        check_name(request.get_ref())?;
        // The status changes only when the member stops. The stream stays open until then.
        let stop = self.stop.clone();
        let first = stream::once(async { Ok(serving()) });
        let last = stream::once(async move {
            stop.cancelled_owned().await;
            Ok(HealthCheckResponse { status: ServingStatus::NotServing.into() })
        });
        Ok(Response::new(first.chain(last).boxed()))
    }
}
