//! The permission check of the Watch service.
//!
//! A watch is checked when it is created, and again after each change of users or roles. It
//! continues if its token expires. A member creates no watch before it has caught up.

use bytes::Bytes;
use etcd_api::etcdserverpb::{WatchRequest, WatchResponse, watch_request::RequestUnion};

use super::caller::Credentials;
use super::error::ClientError;
use super::readiness::Need;
use super::state::ApiState;
use node_core::handle::Refusal;
use node_core::kv::{AuthError, ReadError, Right};
use node_core::watch::{Polled, WatchStream};

impl ApiState {
    /// Handles a request on a watch stream, and returns the immediate responses.
    pub async fn watch_request(
        &self,
        from: &Credentials,
        watches: &mut WatchStream,
        request: WatchRequest,
    ) -> Result<Vec<WatchResponse>, ClientError> {
        // A watch has no time limit, and Go clients do not open it again after a timeout.
        while let Err(error) = self.wait_until_ready(Need::CaughtUp).await {
            if !matches!(error, ClientError::Refused(Refusal::TimedOut | Refusal::DeadlineExceeded))
            {
                return Err(error);
            }
        }
        let Some(RequestUnion::CreateRequest(create)) = &request.request_union else {
            return Ok(watches.request(request, &self.handle.store()));
        };
        self.wait_for_login(from).await?;
        let key =
            if create.key.is_empty() { Bytes::from_static(b"\0") } else { create.key.clone() };
        let store = self.handle.store();
        let allowed = self.identify(&store, from).and_then(|user| {
            store.access(user.as_ref()).keys(Right::Read, &key, &create.range_end)?;
            if let Some(user) = from.stream_user(user, &store) {
                watches.set_user(user);
            }
            Ok(())
        });
        // etcd refuses a negative revision first.
        if let (Err(error), 0..) = (allowed, create.start_revision) {
            // Go clients compare the whole text, to decide whether to log in again.
            let (code, text) = ClientError::from(error).client_error();
            let reason = format!("rpc error: code = {code:?} desc = {text}");
            return Ok(vec![WatchStream::refusal(&reason, &store)]);
        }
        Ok(watches.request(request, &store))
    }

    /// Returns the next responses of a watch stream. After an error the stream must end.
    pub fn poll_watches(&self, watches: &mut WatchStream) -> Result<Polled, ClientError> {
        let polled = self.read(|store| {
            let cancelled = watches.cancel_forbidden(store)?;
            if !cancelled.is_empty() {
                return Ok(Polled { responses: cancelled, more: true });
            }
            watches.poll(store).map_err(ReadError::Rows)
        });
        polled.map_err(|error| match error == AuthError::UserEmpty.into() {
            true => ClientError::AuthEnabled,
            false => error,
        })
    }
}
