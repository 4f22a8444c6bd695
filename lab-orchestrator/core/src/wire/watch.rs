//! Conversion of watches.

use etcd_api::etcdserverpb::watch_create_request::FilterType;
use etcd_api::etcdserverpb::watch_request::RequestUnion;
use etcd_api::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest as WireRequest,
    WatchResponse as WireResponse,
};
use etcd_api::mvccpb::{Event, event::EventType};
use lab_protocol::{
    WatchContent, WatchEvent, WatchEventKind, WatchFilter, WatchRequest, WatchResponse,
};

use crate::wire::rows::{range, row};

/// Creates the request that opens a watch. `start_revision` replaces that of `request`: it is
/// higher when the watch is resumed. With `fragment`, the member may split large responses.
pub fn watch_request(request: &WatchRequest, start_revision: i64, fragment: bool) -> WireRequest {
    let (key, range_end) = range(&request.keys);
    let filter = |filter: &WatchFilter| match filter {
        WatchFilter::NoPut => FilterType::Noput.into(),
        WatchFilter::NoDelete => FilterType::Nodelete.into(),
    };
    let create = WatchCreateRequest {
        key,
        range_end,
        start_revision,
        progress_notify: request.progress_notify,
        filters: request.filters.iter().map(filter).collect(),
        prev_kv: request.prev_kv,
        watch_id: 0,
        fragment,
    };
    WireRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
}

/// Creates the request that ends the watch with this id on its stream.
pub fn cancel_request(watch_id: i64) -> WireRequest {
    WireRequest {
        request_union: Some(RequestUnion::CancelRequest(WatchCancelRequest { watch_id })),
    }
}

/// Creates a request for the progress of all watches of a stream.
pub fn progress_request() -> WireRequest {
    let union = RequestUnion::ProgressRequest(WatchProgressRequest {});
    WireRequest { request_union: Some(union) }
}

/// Converts a response. `events` are the events of all its fragments.
pub fn watch_response(response: &WireResponse, events: Vec<Event>) -> WatchResponse {
    let content = match response {
        WireResponse { canceled: true, compact_revision: 1.., .. } => {
            WatchContent::Compacted { compact_revision: response.compact_revision }
        }
        WireResponse { canceled: true, cancel_reason, .. } => {
            WatchContent::Canceled { why: cancel_reason.clone() }
        }
        WireResponse { created: true, .. } => WatchContent::Created,
        _ if events.is_empty() => WatchContent::Progress,
        _ => WatchContent::Events(events.into_iter().filter_map(watch_event).collect()),
    };
    WatchResponse { revision: response.header.unwrap_or_default().revision, content }
}

fn watch_event(event: Event) -> Option<WatchEvent> {
    let kind = match event.r#type() {
        EventType::Put => WatchEventKind::Put,
        EventType::Delete => WatchEventKind::Delete,
    };
    Some(WatchEvent { kind, row: row(event.kv?), prev: event.prev_kv.map(row) })
}

#[cfg(test)]
mod tests {
    use etcd_api::etcdserverpb::ResponseHeader;
    use etcd_api::mvccpb::KeyValue;

    use super::*;

    #[test]
    fn each_kind_of_response_is_recognized() {
        let header = Some(ResponseHeader { revision: 9, ..ResponseHeader::default() });
        let of = |response| {
            let response = WireResponse { header, ..response };
            let events = response.events.clone();
            watch_response(&response, events).content
        };
        let plain = WireResponse::default;
        assert_eq!(of(plain()), WatchContent::Progress);
        assert_eq!(of(WireResponse { created: true, ..plain() }), WatchContent::Created);
        let compacted = WireResponse { canceled: true, compact_revision: 7, ..plain() };
        assert_eq!(of(compacted), WatchContent::Compacted { compact_revision: 7 });
        let canceled = WireResponse { canceled: true, cancel_reason: "w".into(), ..plain() };
        assert_eq!(of(canceled), WatchContent::Canceled { why: "w".into() });
        let kv = KeyValue { key: "w/1".into(), mod_revision: 8, ..KeyValue::default() };
        let event = Event { kv: Some(kv), ..Event::default() };
        let WatchContent::Events(events) = of(WireResponse { events: vec![event], ..plain() })
        else {
            panic!("a response with a change has events");
        };
        assert_eq!((events[0].row.key.as_str(), events[0].row.mod_revision), ("w/1", 8));
    }
}
