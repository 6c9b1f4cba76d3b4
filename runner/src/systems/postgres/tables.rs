//! Creates the tables on servers that the harness has not set up itself.
//!
//! The tables lie in a schema of their own, so they cannot collide with those of the user.

use super::connection::{Connection, SqlError};
use super::statements;
use crate::systems::SetUpError;
use history::NodeId;
use std::time::Duration;

/// The timeout of one attempt to create the tables.
pub(super) const SET_UP_LIMIT: Duration = Duration::from_secs(10);
const SCHEMA: &str = "harness_test";
/// The settings of every session. They keep a client that is cut off from blocking the others for long.
const OPTIONS: &str = "-c idle_in_transaction_session_timeout=1s -c lock_timeout=1500ms";
/// Resolves the frequent conflicts quickly. Only a superuser may set it.
const SUPERUSER_OPTIONS: &str = "-c deadlock_timeout=20ms -c log_min_messages=log";

/// Returns the settings of a session that uses these tables.
pub(super) fn session_options(is_superuser: bool) -> String {
    let more = if is_superuser { SUPERUSER_OPTIONS } else { "" };
    format!("-c search_path={SCHEMA} {OPTIONS} {more}")
}

/// Creates the schema anew, in one transaction.
pub(super) async fn create(sql: &Connection) -> Result<(), SqlError> {
    let tables = statements::schema().replace('\n', ";");
    let create =
        format!("drop schema if exists {SCHEMA} cascade; create schema {SCHEMA}; {tables}");
    sql.query(&create).await.map(drop)
}

/// Converts the error of a node. `advice` says what to do if the node refuses the login.
pub(super) fn explain(node: NodeId, error: &SqlError, advice: &str) -> SetUpError {
    // The classes for a refused login and for missing rights.
    let is_refusal = |state: &str| state.starts_with("28") || state == "42501";
    let is_final = matches!(error, SqlError::Server { state, .. } if is_refusal(state));
    let why =
        if is_final { format!("{node}: {error}; {advice}") } else { format!("{node}: {error}") };
    SetUpError { why, is_final }
}
