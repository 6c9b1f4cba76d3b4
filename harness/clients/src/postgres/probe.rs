//! A probe that asks a server for its role and its position in the log.

use super::connection::{Connection, Login, SqlError, within};
use super::maintenance;
use std::net::SocketAddr;
use std::time::Duration;
use systems::{NodeStatus, Probe, Role};
use workloads::BoxFuture;

/// A query for four numbers: whether the server is a replica and whether it is read-only (1 or 0), its timeline, and
/// its position in the log.
///
/// A checkpoint may be older than a promotion, so the timeline of a primary is taken from the name of its log file.
const STATUS: &str = "select r::int, current_setting('transaction_read_only')::bool::int, \
    case when r then (pg_control_checkpoint()).timeline_id \
        else ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int end, \
    case when r then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end - '0/0'::pg_lsn \
    from pg_is_in_recovery() r";

/// A query for whether a replica is set up to get its log from nowhere. It is false for users who may not see that.
const FOLLOWS_NOBODY: &str = "select not exists (select from pg_stat_wal_receiver) \
    and (select count(*) = 2 from pg_settings \
        where name in ('primary_conninfo', 'restore_command') and setting = '')";

/// Returns the server's status. A primary is a leader, and its timeline is the term. A replica that follows no server
/// reports only the end of its log, and so does a primary that was made read-only.
async fn status(connection: &mut Connection) -> Result<NodeStatus, SqlError> {
    let columns = connection.query(STATUS).await?;
    let numbers: Vec<u64> = columns.iter().filter_map(|text| text.parse().ok()).collect();
    let [is_replica, is_read_only, timeline, log_position] = numbers[..] else {
        return Err(SqlError::Unanswered(format!("the status {columns:?} is incomplete")));
    };
    let role = if is_read_only == 1 { Role::Follower } else { Role::Leader };
    let follows_nobody = role == Role::Follower
        && (is_replica == 0 || connection.query(FOLLOWS_NOBODY).await? == ["t"]);
    if follows_nobody {
        return Ok(NodeStatus { last: log_position, ..NodeStatus::of(role, timeline) });
    }
    Ok(NodeStatus {
        commit: log_position,
        applied: log_position,
        durable: log_position,
        last: log_position,
        ..NodeStatus::of(role, timeline)
    })
}

/// Probes one server's status, reusing its connection.
pub(super) struct StatusProbe {
    address: SocketAddr,
    login: Login,
    connection: Option<Connection>,
}

impl StatusProbe {
    pub(super) fn new(address: SocketAddr, login: Login) -> Self {
        Self { address, login, connection: None }
    }
}

impl Probe for StatusProbe {
    fn maintain<'a>(
        &'a mut self,
        class: &'a str,
        arguments: faults::Random,
        limit: Duration,
    ) -> BoxFuture<'a, Result<String, String>> {
        let work = async move {
            let connection = Connection::open(self.address, &self.login).await?;
            maintenance::perform(connection, class, arguments).await
        };
        Box::pin(async move { within(limit, work).await.map_err(|error| error.to_string()) })
    }

    fn status(&mut self, limit: Duration) -> BoxFuture<'_, Result<NodeStatus, String>> {
        let ask = async move {
            let mut connection = match self.connection.take() {
                Some(open) => open,
                None => Connection::open(self.address, &self.login).await?,
            };
            let status = match status(&mut connection).await {
                // An unknown function, an unsupported feature, or missing rights: report only the role, with term 0.
                Err(SqlError::Server { state, .. })
                    if ["42883", "0A000", "42501"].contains(&&*state) =>
                {
                    NodeStatus::of(connection.role().await?, 0)
                }
                status => status?,
            };
            self.connection = Some(connection);
            Ok(status)
        };
        Box::pin(async move { within(limit, ask).await.map_err(|error| error.to_string()) })
    }
}
