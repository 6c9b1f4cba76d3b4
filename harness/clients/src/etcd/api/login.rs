//! Logs in with a password. All clients and probes share one token, because a member takes long to check a password.

use super::Stub;
use parking_lot::Mutex;
use prost::Message;
use tonic::metadata::AsciiMetadataValue;
use tonic::{Request, Status};

/// The errors with which a member rejects a token, for example after its restart.
const EXPIRED: [&str; 2] =
    ["etcdserver: invalid auth token", "etcdserver: revision of auth store is old"];

#[derive(Clone, Message)]
#[prost(skip_debug)]
struct AuthenticateRequest {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    password: String,
}

#[derive(Clone, Message)]
struct AuthenticateResponse {
    #[prost(string, tag = "2")]
    token: String,
}

/// A user, its password and its current token.
pub(in super::super) struct Login {
    request: AuthenticateRequest,
    token: Mutex<Option<AsciiMetadataValue>>,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.request.name)
    }
}

impl Login {
    pub(in super::super) fn new(name: String, password: String) -> Self {
        Self { request: AuthenticateRequest { name, password }, token: Mutex::default() }
    }

    /// Returns the token, and asks the member for one if there is none.
    pub(super) async fn token(&self, stub: &mut Stub) -> Result<AsciiMetadataValue, Status> {
        let known = self.token.lock().clone();
        match known {
            Some(token) => Ok(token),
            None => self.renew(stub).await,
        }
    }

    /// Asks the member for a new token.
    pub(in super::super) async fn renew(
        &self,
        stub: &mut Stub,
    ) -> Result<AsciiMetadataValue, Status> {
        let path = "/etcdserverpb.Auth/Authenticate";
        let request = Request::new(self.request.clone());
        let AuthenticateResponse { token } = stub.send(path, request).await?;
        let token = token.parse().map_err(|_| Status::internal("the token is not ASCII"))?;
        Ok(self.token.lock().insert(token).clone())
    }

    /// Forgets the token if a member has rejected it. The next call then logs in again.
    pub(super) fn note(&self, error: &Status) {
        if EXPIRED.contains(&error.message()) {
            *self.token.lock() = None;
        }
    }
}
