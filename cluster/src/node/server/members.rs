//! The service that lists the members for operators.

use tokio::sync::oneshot;
use tonic::{Request as Call, Response as Answer, Status};

use super::DriverHandle;
use crate::node::reply::STOPPING;
use crate::proto::members_server::Members;
use crate::proto::{ListMembersRequest, ListMembersResponse};

/// Passes each request to the driver.
#[derive(Clone)]
pub(super) struct MembersService {
    pub(super) driver: DriverHandle,
}

#[tonic::async_trait]
impl Members for MembersService {
    async fn list(
        &self,
        _: Call<ListMembersRequest>,
    ) -> Result<Answer<ListMembersResponse>, Status> {
        let (reply, answer) = oneshot::channel();
        let busy = |_| Status::resource_exhausted("too many requests for the members are waiting");
        self.driver.members.try_send(reply).map_err(busy)?;
        answer.await.map(Answer::new).map_err(|_| Status::unavailable(STOPPING))
    }
}
