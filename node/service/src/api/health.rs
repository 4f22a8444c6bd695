//! gRPC's health service. Like etcd, it reports `SERVING` for as long as the member answers.

use etcd_api::health::{
    HealthCheckRequest, HealthCheckResponse, health_check_response::ServingStatus,
    health_server::Health,
};
use futures_util::{StreamExt, stream};
use tonic::{Request, Response, Status, async_trait};

use super::state::{ApiState, ResponseStream};

fn response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}

/// The only known service name is the empty one, which stands for the whole server.
fn is_known(request: &HealthCheckRequest) -> bool {
    request.service.is_empty()
}

#[async_trait]
impl Health for ApiState {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        if !is_known(request.get_ref()) {
            return Err(Status::not_found("unknown service"));
        }
        Ok(Response::new(response(ServingStatus::Serving)))
    }

    type WatchStream = ResponseStream<HealthCheckResponse>;

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        // An unknown service is no error here: gRPC's protocol lets the client wait for it.
        let status = match is_known(request.get_ref()) {
            true => ServingStatus::Serving,
            false => ServingStatus::ServiceUnknown,
        };
        // The status changes only when the member stops. The stream stays open until then.
        let stop = self.stop.clone();
        let first = stream::once(async move { Ok(response(status)) });
        let last = stream::once(async move {
            stop.cancelled_owned().await;
            Ok(response(ServingStatus::NotServing))
        });
        Ok(Response::new(first.chain(last).boxed()))
    }
}
