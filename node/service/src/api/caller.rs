//! Finds the user who has sent a request, and makes reads in the name of this user.
//!
//! A read is checked under the same lock of the store as the first step of the read itself.

use std::sync::Arc;

use sha2::{Digest, Sha256};
use tonic::Request;
use tonic::metadata::AsciiMetadataValue;

use super::error::ClientError;
use super::readiness::Need;
use super::state::ApiState;
use node_core::kv::{Access, AuthError, ReadError, Store, StreamUser, TokenDigest, User};

/// Extension of a request: the common name in the verified certificate of its connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateName(pub Arc<str>);

/// The proof in a request of who has sent it. A token has priority over a certificate.
#[derive(Clone, Default)]
pub struct Credentials {
    token: Option<AsciiMetadataValue>,
    certificate: Option<CertificateName>,
}

impl Credentials {
    /// Returns the credentials of a request.
    pub fn of<T>(request: &Request<T>) -> Self {
        let metadata = request.metadata();
        Self {
            token: metadata.get("token").or_else(|| metadata.get("authorization")).cloned(),
            certificate: request.extensions().get().cloned(),
        }
    }

    /// Separates a request into its credentials and its message.
    pub fn split<T>(request: Request<T>) -> (Self, T) {
        (Self::of(&request), request.into_inner())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.token.is_none() && self.certificate.is_none()
    }

    /// Returns the user of a stream, from the result of [`ApiState::identify`]. A certificate counts
    /// also while authentication is off, so that its streams can go on after `auth enable`.
    pub(super) fn stream_user(&self, user: Option<User>, store: &Store) -> Option<StreamUser> {
        match (&self.token, &self.certificate) {
            (None, Some(CertificateName(name))) => Some(StreamUser::of_certificate(name)),
            _ => user.map(|user| StreamUser::of_token(user, store.auth())),
        }
    }

    /// The token. One that is not text is returned as empty, and so is invalid.
    fn token(&self) -> Option<&str> {
        let token = self.token.as_ref()?.to_str().unwrap_or_default();
        let scheme = token.split_once(' ').filter(|(word, _)| word.eq_ignore_ascii_case("bearer"));
        Some(scheme.map_or(token, |(_, token)| token))
    }
}

/// A simple token: `SECRET.INDEX`. A member knows it after it has applied the log up to `INDEX`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SimpleToken<'a> {
    /// Random text.
    pub secret: &'a str,
    /// A log index at or after the login.
    pub index: u64,
}

impl<'a> SimpleToken<'a> {
    /// Returns `None` if the text has another form.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (secret, index) = text.split_once('.')?;
        Some(Self { secret, index: index.parse().ok()? })
    }

    pub(super) fn digest(secret: &str) -> TokenDigest {
        Sha256::digest(secret).into()
    }
}

impl ApiState {
    /// Whether clients must say who they are.
    pub fn auth_enabled(&self) -> bool {
        self.handle.status().auth_enabled()
    }

    /// Returns the sender; `None` if the request has no credentials or authentication is off.
    pub fn identify(&self, store: &Store, from: &Credentials) -> Result<Option<User>, AuthError> {
        if !store.auth().is_enabled() {
            return Ok(None);
        }
        let user = |name: &str| User {
            name: name.into(),
            revision: store.auth().revision(),
            signed: false,
        };
        let Some(token) = from.token() else {
            return Ok(from.certificate.as_ref().map(|CertificateName(name)| user(name)));
        };
        let shared = self.shared();
        let user = match self.secrets.signed_tokens() {
            Some(tokens) => tokens.verify(token, shared.clock.wall_millis() / 1000),
            None => SimpleToken::parse(token).and_then(|token| {
                let digest = SimpleToken::digest(token.secret);
                shared.tokens.lock().renew(&digest, shared.clock.now_micros()).map(user)
            }),
        };
        let user = user.ok_or(AuthError::InvalidToken)?;
        if user.signed && store.auth().has_changed_since(&user.name, user.revision) {
            return Err(AuthError::OldRevision);
        }
        Ok(Some(user))
    }

    /// Returns the user of a stream that is opened now. Before each response, the stream must check
    /// its rights again with [`Store::stream_access`].
    pub fn stream_user(&self, from: &Credentials) -> Result<Option<StreamUser>, ClientError> {
        let store = self.handle.store();
        Ok(from.stream_user(self.identify(&store, from)?, &store))
    }

    /// Catches up if the token is from a login that this member may not have applied yet.
    pub async fn wait_for_login(&self, from: &Credentials) -> Result<(), ClientError> {
        let token = from.token().and_then(SimpleToken::parse);
        if token.is_some_and(|token| token.index > self.handle.status().applied().0) {
            self.catch_up().await?;
        }
        Ok(())
    }

    /// Reads the local store. `read` gets the checks for the sender.
    pub async fn read_as<T>(
        &self,
        from: &Credentials,
        read: impl FnOnce(&Store, Access<'_>) -> Result<T, ReadError>,
    ) -> Result<T, ClientError> {
        self.wait_until_ready(Need::Data).await?;
        self.wait_for_login(from).await?;
        self.read(|store| read(store, store.access(self.identify(store, from)?.as_ref())))
    }

    /// Allows every user to see the status and the members. Unlike [`authorize`](Self::authorize),
    /// this does not wait for a member that is only behind.
    pub async fn authorize_status(&self, from: &Credentials) -> Result<(), ClientError> {
        self.wait_until_ready(Need::Revision).await?;
        self.wait_for_login(from).await?;
        self.read(|store| Ok(store.access(self.identify(store, from)?.as_ref()).any_user()?))
    }

    /// Checks the rights of the sender in the local state.
    pub async fn authorize(
        &self,
        from: &Credentials,
        check: impl FnOnce(Access<'_>) -> Result<(), AuthError>,
    ) -> Result<(), ClientError> {
        self.read_as(from, |_, access| Ok(check(access)?)).await
    }

    /// Like [`authorize`](Self::authorize), for a request that needs the leader in any case. It
    /// catches up before it refuses, because the right may have been granted through another member.
    pub(super) async fn authorize_with_leader(
        &self,
        from: &Credentials,
        check: impl Fn(Access<'_>) -> Result<(), AuthError>,
    ) -> Result<(), ClientError> {
        self.allowed(from, check).await.map(drop)
    }

    /// Returns the sender, if it passes the check now or after this member has caught up.
    ///
    /// The sender has the revision of this check, also with a signed token. So its command is
    /// refused if the log has a new password that this member has not applied yet.
    pub(super) async fn allowed(
        &self,
        from: &Credentials,
        check: impl Fn(Access<'_>) -> Result<(), AuthError>,
    ) -> Result<Option<User>, ClientError> {
        let check = || -> Result<_, AuthError> {
            let store = self.handle.store();
            let user = self.identify(&store, from)?;
            check(store.access(user.as_ref()))?;
            let revision = store.auth().revision();
            Ok(user.map(|user| User { revision, signed: false, ..user }))
        };
        self.wait_for_login(from).await?;
        match check() {
            Ok(user) => Ok(user),
            Err(AuthError::InvalidToken) => Err(AuthError::InvalidToken.into()),
            Err(_) => {
                self.catch_up().await?;
                Ok(check()?)
            }
        }
    }
}
