//! Routes the requests on a port to its services.
//!
//! A path prefix check is enough for a few services. tonic's own router supports any number of
//! services and paths, but it boxes and clones the services several times for each request.

use std::convert::Infallible;
use std::task::{Context, Poll};

use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{BoxFuture, Service};

use super::backup::BackupService;
use super::client::ClientService;
use super::layers::LayersService;
use super::members::MembersService;
use super::peer::PeerService;
use super::shards::ShardsService;
use crate::proto::admin_server::{self, AdminServer};
use crate::proto::backup_server::{self, BackupServer};
use crate::proto::kv_server::KvServer;
use crate::proto::layers_server::{self, LayersServer};
use crate::proto::members_server::{self, MembersServer};
use crate::proto::peer_server::PeerServer;
use crate::proto::shards_server::{self, ShardsServer};

/// The services of a port. Both ports use this one type, because the whole HTTP server is compiled
/// again for each type of service.
#[derive(Clone)]
pub(super) enum Routes {
    /// The services for clients and for operators.
    Clients(
        KvServer<ClientService>,
        AdminServer<ClientService>,
        MembersServer<MembersService>,
        BackupServer<BackupService>,
        ShardsServer<ShardsService>,
    ),
    /// The services for the other nodes.
    Peers(PeerServer<PeerService>, LayersServer<LayersService>),
}

/// Checks whether a path (`/package.Service/Method`) belongs to a service.
fn is_for(service: &str, path: &str) -> bool {
    let path = path.strip_prefix('/').and_then(|path| path.strip_prefix(service));
    path.is_some_and(|method| method.starts_with('/'))
}

impl Service<Request<Body>> for Routes {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Response<Body>, Infallible>;

    /// The generated services are always ready.
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    /// Passes a request to its service. A service answers "unimplemented" to an unknown path.
    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let path = request.uri().path();
        match self {
            Routes::Clients(_, admin, ..) if is_for(admin_server::SERVICE_NAME, path) => {
                admin.call(request)
            }
            Routes::Clients(_, _, members, ..) if is_for(members_server::SERVICE_NAME, path) => {
                members.call(request)
            }
            Routes::Clients(.., backup, _) if is_for(backup_server::SERVICE_NAME, path) => {
                backup.call(request)
            }
            Routes::Clients(.., shards) if is_for(shards_server::SERVICE_NAME, path) => {
                shards.call(request)
            }
            Routes::Clients(kv, ..) => kv.call(request),
            Routes::Peers(_, layers) if is_for(layers_server::SERVICE_NAME, path) => {
                layers.call(request)
            }
            Routes::Peers(peer, _) => peer.call(request),
        }
    }
}
