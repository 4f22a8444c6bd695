//! The owner's listener: binds a loopback port, and routes its requests.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::routing::{get, post};
use tokio_util::sync::CancellationToken;

use super::access::Access;
use super::hosts::{AllowedHosts, loopback_only};
use super::listener::{ListenError, Listener};
use super::player_thread::PlayerThread;
use super::session::{Session, Token};
use super::stall::StallWatch;
use super::state::{AppState, Site};
use super::{api, assets, course, own_tests, play, responses, socket};

/// Maximum size of a request's body, in bytes.
const MAX_BODY_BYTES: usize = 64 * 1024;

/// A bound loopback port that is not served yet.
#[derive(Debug)]
pub struct Listening(Listener);

/// Binds a loopback port.
pub async fn listen(host: &str, port: u16) -> Result<Listening, ListenError> {
    let ip = loopback_only(host).map_err(ListenError::Host)?;
    Listener::bind(SocketAddr::from((ip, port)), None).await.map(Listening)
}

impl Listening {
    /// The bound address.
    pub fn address(&self) -> SocketAddr {
        self.0.address()
    }

    /// Serves until `ended` is cancelled, then closes all connections.
    pub async fn serve(self, site: Site, token: Token, ended: CancellationToken) {
        let port = self.address().port();
        let session = Arc::new(Session::new(token, port));
        let access = Access { hosts: AllowedHosts::loopback(port), session: session.clone() };
        let app = Arc::new(AppState {
            session,
            site,
            stalls: StallWatch::new(),
            player: PlayerThread::default(),
            ended: ended.clone(),
        });
        tokio::select! {
            () = self.0.serve(routes(app.clone()), access, &ended) => {}
            never = app.stalls.run() => match never {},
        }
    }
}

fn routes(app: Arc<AppState>) -> Router {
    Router::new()
        .route("/healthz", get(async || "ok\n"))
        .route("/api/session", get(responses::signed_in).post(api::sign_in))
        .route("/api/run", get(course::run).post(course::change_run))
        .route("/api/run/use", get(course::run_use))
        .route("/api/progress", get(course::progress).post(course::save_progress))
        .route("/api/play", post(play::play))
        .route("/api/state", get(api::state))
        .route("/api/events", get(api::events))
        .route("/api/recording", get(api::recording))
        .route("/api/command", post(api::command))
        .route("/api/do", post(own_tests::perform))
        .route("/api/clients", get(own_tests::clients).post(own_tests::add_client))
        .route("/api/calls", get(own_tests::calls))
        .route("/api/members/{member}/output", get(api::output))
        .route("/api/class/answers.csv", get(api::class_answers))
        .route("/api/class/link.svg", get(api::class_link))
        .route("/api/socket", get(socket::upgrade))
        .route("/api/{*rest}", get(api::unknown).post(api::unknown))
        .fallback(get(assets::asset))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(app)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_book_has_every_route() {
        let page = include_str!("../../../book/src/http-api.md");
        let lines = include_str!("serve.rs").lines().map(str::trim);
        for route in lines.filter_map(|line| line.strip_prefix(".route(\"")) {
            let (path, handlers) = route.split_once('"').expect("a path");
            let path = path.replace("{member}", "m1");
            for method in
                ["get", "post"].into_iter().filter(|it| handlers.contains(&format!("{it}(")))
            {
                let request = format!("`{} {path}", method.to_uppercase());
                assert!(path.contains('*') || page.contains(&request), "{request}");
            }
        }
    }
}
