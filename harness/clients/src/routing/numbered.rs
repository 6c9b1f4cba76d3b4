//! Sends the requests that carry an id, as often as the client's repeater says.

use super::leader::unknown_redirect;
use super::{Call, Reply, RoutingClient, Transport, redirected};
use history::NodeId;
use serde_json::{Value, json};
use systems::described::repeats::{CLIENT, NUMBER, RequestId};
use tokio::time::Instant;
use workloads::{ClientError, WRONG_ANSWER};

/// The function that asks the store for a client id.
pub(crate) const CLIENT_ID: &str = "client_id";

impl<T: Transport> RoutingClient<T> {
    /// Sends one request of an operation under a number of its own, and returns the answer that counts.
    pub(super) async fn deliver(
        &mut self,
        call: &mut Call<'_>,
        end: Instant,
    ) -> Result<(NodeId, Reply), ClientError> {
        let sends_number = self.transport.sends_id(call, NUMBER);
        if !sends_number && !self.transport.sends_id(call, CLIENT) {
            return self.follow(call, end).await;
        }
        match self.deliver_numbered(call, sends_number, end).await {
            Err(error) => match self.asked {
                Some(node) => Ok((node, Reply::Error(error))),
                None => Err(error),
            },
            answered => answered,
        }
    }

    async fn deliver_numbered(
        &mut self,
        call: &Call<'_>,
        sends_number: bool,
        end: Instant,
    ) -> Result<(NodeId, Reply), ClientError> {
        if self.repeater.client_id.is_none() && self.transport.assigns_client_ids() {
            self.repeater.client_id = Some(self.ask_for_client_id(call, end).await?);
        }

        let fields = json!({ "f": call.f, "key": call.key, "value": call.value });
        let mut request = self.repeater.open(fields, sends_number, end);
        if let Some((late, end)) = self.repeater.late_repeat(&request) {
            let call =
                Call { is_repeat: true, ..Call::new(&self.settings, &late.operation, &late.id) };
            late.record(self.send_copy(call, end)).await;
        }

        loop {
            let copy = Call { id: &request.id, is_repeat: request.is_repeat, ..*call };
            let outcome = self.send_copy(copy, end).await;
            // A `cas` without a version was not sent, so it must not be sent later either.
            if matches!(outcome, Ok((_, Reply::Conflict))) {
                return outcome;
            }

            if let Some(outcome) = self.repeater.record(&mut request, outcome).await {
                // Only an executed request has certainly used its number up. After any other, the next one may leave a gap.
                if request.id.has_dense_number() && !is_executed(&outcome) {
                    self.repeater.client_id = None;
                }
                return outcome.inspect(|(node, _)| self.asked = Some(*node));
            }
        }
    }

    /// Sends a request to the node in charge. After an error, a client that is not pinned turns to another node.
    async fn send_copy(
        &mut self,
        mut call: Call<'_>,
        end: Instant,
    ) -> Result<(NodeId, Reply), ClientError> {
        let (node, reply) = self.follow(&mut call, end).await?;
        let error = match reply {
            Reply::Error(error) => error,
            Reply::Redirect { .. } => redirected(),
            Reply::UnknownRedirect { .. } => unknown_redirect(),
            answer => return Ok((node, answer)),
        };
        self.note_error(node, call.f, &error);
        Err(error)
    }

    async fn ask_for_client_id(
        &mut self,
        call: &Call<'_>,
        end: Instant,
    ) -> Result<Value, ClientError> {
        let id = RequestId::of_new_client();
        let call = Call { f: CLIENT_ID, value: &Value::Null, id: &id, ..*call };
        match self.send_copy(call, end).await {
            Ok((_, Reply::Done(id))) if is_client_id(&id) => Ok(id),
            // The operation has not been sent, whatever became of this request.
            Err(error) if error.code != WRONG_ANSWER => {
                Err(ClientError::definite(error.code, error.message))
            }
            _ => {
                let why = "the answer to `client_id` has no id; check its `value` and `refused`";
                Err(ClientError::definite("no-client-id", why))
            }
        }
    }
}

fn is_executed(outcome: &Result<(NodeId, Reply), ClientError>) -> bool {
    matches!(outcome, Ok((_, Reply::Done(result))) if result["rejected"].is_null())
}

/// A refusal may have the field of the id too, with the value of an unset field.
fn is_client_id(id: &Value) -> bool {
    let is_unset = *id == 0 || *id == "0" || *id == "";
    (id.is_number() || id.is_string()) && !is_unset
}
