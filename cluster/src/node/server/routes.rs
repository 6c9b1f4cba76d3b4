//! Routes requests on the client port to one of two services.
//!
//! A path prefix check is enough for two services. tonic's own router supports any number of
//! services and paths, but it boxes and clones the services several times for each request.

use std::convert::Infallible;
use std::task::{Context, Poll};

use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{BoxFuture, Service};
use tonic::server::NamedService;

/// The services for clients and for operators on one port.
#[derive(Clone)]
pub(super) struct Routes<K, A> {
    pub(super) kv: K,
    pub(super) admin: A,
}

/// Checks whether a path (`/package.Service/Method`) belongs to service `S`.
fn is_for<S: NamedService>(path: &str) -> bool {
    let path = path.strip_prefix('/').and_then(|path| path.strip_prefix(S::NAME));
    path.is_some_and(|method| method.starts_with('/'))
}

type ResponseFuture = BoxFuture<Response<Body>, Infallible>;

impl<K, A> Service<Request<Body>> for Routes<K, A>
where
    K: Service<
            Request<Body>,
            Response = Response<Body>,
            Error = Infallible,
            Future = ResponseFuture,
        >,
    A: Service<
            Request<Body>,
            Response = Response<Body>,
            Error = Infallible,
            Future = ResponseFuture,
        > + NamedService,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = ResponseFuture;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // Both services are always ready, but callers must poll them before each call.
        if self.kv.poll_ready(context)?.is_pending() {
            return Poll::Pending;
        }
        self.admin.poll_ready(context)
    }

    /// Passes a request to its service. If the path belongs to neither service, the key-value
    /// service answers "unimplemented".
    fn call(&mut self, request: Request<Body>) -> ResponseFuture {
        if is_for::<A>(request.uri().path()) {
            self.admin.call(request)
        } else {
            self.kv.call(request)
        }
    }
}
