//! A client that watches keys of the workload, through one member at a time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use etcd_api::etcdserverpb::WatchRequest as WireRequest;
use futures_util::{StreamExt as _, stream};
use http::Uri;
use lab_protocol::{ClientNo, Event, KeyRange, MemberNo, WatchId, WatchRequest};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use tokio_util::sync::CancellationToken;

use super::{Connection, Dialler};

/// Pause before a client connects to the next member.
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

/// Time between two progress requests.
const PROGRESS_EVERY: Duration = Duration::from_millis(500);

/// One client with one watch. When its stream ends, the client resumes the watch at the next
/// member, after the last change that it has received. If a member has cancelled the watch, the
/// client opens a new one.
#[derive(Debug)]
pub(super) struct Watcher {
    pub(super) client: ClientNo,
    /// Members to which it may connect, its first choice first; never empty.
    pub(super) members: Vec<(MemberNo, Uri)>,
    /// Whether it requests the previous value of each change.
    pub(super) prev_kv: bool,
    /// Whether it sends progress requests.
    pub(super) requests_progress: bool,
    /// Keys to watch.
    pub(super) keys: KeyRange,
    pub(super) dialler: Dialler,
    pub(super) events: mpsc::Sender<Event>,
    /// Number of watches of the run so far.
    pub(super) watch_count: Arc<AtomicU64>,
}

/// An interrupted watch, and the revision from which it can be resumed.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResumePoint {
    watch: WatchId,
    next: i64,
}

impl Watcher {
    /// Watches until `ending` is cancelled. Reports the end of every stream, unless the member has
    /// cancelled the watch.
    pub(super) async fn run(self, ending: CancellationToken) {
        let mut resume_point = None;
        for (member, origin) in self.members.iter().cycle() {
            let followed = self.follow(*member, origin, &mut resume_point, &ending);
            followed.await;
            if ending.run_until_cancelled(tokio::time::sleep(RECONNECT_PAUSE)).await.is_none() {
                return;
            }
        }
    }

    /// Watches through one member until the stream ends or `ending` is cancelled.
    pub(super) async fn follow(
        &self,
        member: MemberNo,
        origin: &Uri,
        resume_point: &mut Option<ResumePoint>,
        ending: &CancellationToken,
    ) {
        let Some(Ok(connection)) = ending.run_until_cancelled(self.dialler.dial(origin)).await
        else {
            return;
        };
        let request = self.request();
        let (watch, start_revision) = match *resume_point {
            Some(ResumePoint { watch, next }) => (watch, next),
            None => (WatchId(self.watch_count.fetch_add(1, Ordering::Relaxed) + 1), 0),
        };
        let event = match resume_point {
            Some(_) => Event::WatchResumed { watch, member, start_revision },
            None => {
                let request = request.clone();
                Event::WatchOpened { watch, client: self.client, member, request }
            }
        };
        // These fail only when the lab is ending.
        self.events.send(event).await.ok();
        let received = self.receive(
            watch,
            &connection,
            lab_core::wire::watch_request(&request, start_revision, false),
            resume_point,
        );
        let why = match ending.run_until_cancelled(received).await {
            Some(None) => return *resume_point = None,
            Some(Some(why)) => why,
            None => "the client stopped watching".into(),
        };
        self.events.send(Event::WatchClosed { watch, why }).await.ok();
    }

    /// Reports the responses of a stream. Returns why it ended; `None` if the member has cancelled
    /// the watch.
    async fn receive(
        &self,
        watch: WatchId,
        connection: &Connection,
        create: WireRequest,
        resume_point: &mut Option<ResumePoint>,
    ) -> Option<String> {
        let mut progress = interval_at(Instant::now() + PROGRESS_EVERY, PROGRESS_EVERY);
        progress.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let requests_progress = self.requests_progress;
        let progress_requests = stream::unfold(progress, move |mut progress| async move {
            if !requests_progress {
                std::future::pending::<()>().await;
            }
            progress.tick().await;
            Some((lab_core::wire::progress_request(), progress))
        });
        // The connection stays open as long as the stream of requests. This token ends the stream
        // of requests when the function returns.
        let end_requests = CancellationToken::new();
        let requests = stream::iter([create])
            .chain(progress_requests)
            .take_until(end_requests.clone().cancelled_owned());
        let _end_requests = end_requests.drop_guard();
        let mut responses = match connection.watches().watch(requests).await {
            Ok(answer) => answer.into_inner(),
            Err(status) => return Some(status.message().to_owned()),
        };
        loop {
            let response = match responses.message().await {
                Ok(Some(mut response)) => {
                    let events = std::mem::take(&mut response.events);
                    lab_core::wire::watch_response(&response, events)
                }
                Ok(None) => return Some("the member ended the stream".into()),
                Err(status) => return Some(status.message().to_owned()),
            };
            let next = response.resume_revision(resume_point.map(|resume_point| resume_point.next));
            // While the lab is slow, this waits and the client reads nothing, as a slow client
            // does.
            self.events.send(Event::WatchHeard { watch, response: Box::new(response) }).await.ok();
            // Without a next revision, the member has cancelled the watch.
            *resume_point = Some(ResumePoint { watch, next: next? });
        }
    }

    fn request(&self) -> WatchRequest {
        WatchRequest {
            keys: self.keys.clone(),
            start_revision: 0,
            filters: Vec::new(),
            prev_kv: self.prev_kv,
            progress_notify: true,
        }
    }
}
