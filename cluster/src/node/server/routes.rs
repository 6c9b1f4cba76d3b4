//! Routes the requests on a port to its services.
//!
//! A path prefix check is enough for a few services. tonic's own router supports any number of
//! services and paths, but it boxes and clones the services several times for each request.

use std::convert::Infallible;
use std::sync::Arc;

use hyper::body::Incoming;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{BoxFuture, Service};

use super::backup::BackupService;
use super::client::ClientService;
use super::layers::LayersService;
use super::members::MembersService;
use super::peer::PeerService;
use super::shards::ShardsService;
use super::unary;
use crate::proto::admin_server::{self, AdminServer};
use crate::proto::backup_server::{self, BackupServer};
use crate::proto::kv_server::KvServer;
use crate::proto::layers_server::{self, LayersServer};
use crate::proto::members_server::{self, MembersServer};
use crate::proto::peer_server::PeerServer;
use crate::proto::shards_server::{self, ShardsServer};

/// The services of a port. Both ports use this one type, because the whole HTTP server is compiled
/// again for each type of service.
pub(super) enum Routes {
    /// The services for clients and for operators.
    Clients {
        service: Arc<ClientService>,
        kv: KvServer<ClientService>,
        admin: AdminServer<ClientService>,
        members: MembersServer<MembersService>,
        backup: BackupServer<BackupService>,
        shards: ShardsServer<ShardsService>,
    },
    /// The services for the other nodes.
    Peers { peer: PeerServer<PeerService>, layers: LayersServer<LayersService> },
}

/// Checks whether a path (`/package.Service/Method`) belongs to a service.
fn is_for(service: &str, path: &str) -> bool {
    let path = path.strip_prefix('/').and_then(|path| path.strip_prefix(service));
    path.is_some_and(|method| method.starts_with('/'))
}

impl Routes {
    /// Passes a request to its service. A service answers "unimplemented" to an unknown path.
    pub(super) fn call(&self, request: Request<Incoming>) -> BoxFuture<Response<Body>, Infallible> {
        let path = request.uri().path();
        match self {
            Routes::Clients { service, .. } if unary::is_execute(&request) => {
                Box::pin(unary::execute(Arc::clone(service), request.into_body()))
            }
            Routes::Clients { admin, .. } if is_for(admin_server::SERVICE_NAME, path) => {
                admin.clone().call(request)
            }
            Routes::Clients { members, .. } if is_for(members_server::SERVICE_NAME, path) => {
                members.clone().call(request)
            }
            Routes::Clients { backup, .. } if is_for(backup_server::SERVICE_NAME, path) => {
                backup.clone().call(request)
            }
            Routes::Clients { shards, .. } if is_for(shards_server::SERVICE_NAME, path) => {
                shards.clone().call(request)
            }
            Routes::Clients { kv, .. } => kv.clone().call(request),
            Routes::Peers { layers, .. } if is_for(layers_server::SERVICE_NAME, path) => {
                layers.clone().call(request)
            }
            Routes::Peers { peer, .. } => peer.clone().call(request),
        }
    }
}
