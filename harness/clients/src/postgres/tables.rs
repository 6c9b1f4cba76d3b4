//! Creates the tables on servers that the harness has not set up itself.
//!
//! The tables lie in a schema of their own, so they cannot collide with those of the user.

use super::connection::{Connection, Login, SqlError};
use super::statements::{self, SCHEMA};
use history::NodeId;
use std::time::Duration;
use systems::SetUpError;

/// The timeout of one attempt to create the tables.
pub(super) const SET_UP_LIMIT: Duration = Duration::from_secs(10);
/// What each transaction sets, as far as the server knows the setting and the user may change it.
const SETTINGS: [&str; 5] = [
    // A client that is cut off must not block the others for long.
    "set local idle_in_transaction_session_timeout = '1s'",
    "set local lock_timeout = '1500ms'",
    // A warning can put a commit in doubt.
    "set local client_min_messages = warning",
    // Conflicts are frequent. They are resolved quickly, and not logged.
    "set local deadlock_timeout = '20ms'",
    "set local log_min_messages = log",
];

/// Creates the tables anew, in one transaction, and notes in `login` which settings the server accepts.
pub(super) async fn create(sql: &mut Connection, login: &Login) -> Result<(), SqlError> {
    let settings = accepted_settings(sql).await?;
    // A user may have been given the schema without the right to create one.
    let find = format!("select 1 from pg_catalog.pg_namespace where nspname = '{SCHEMA}'");
    let create = if sql.query(&find).await?.is_empty() {
        statements::schema()
    } else {
        // `cascade` would also drop views and constraints in other schemas.
        format!("drop table if exists {}\n{}", statements::table_names(), statements::tables())
    };
    sql.query(&create.replace('\n', ";")).await?;
    login.settings.get_or_init(|| settings);
    Ok(())
}

/// Returns the [`SETTINGS`] that the server accepts. Each is tried in a transaction that is rolled back.
async fn accepted_settings(sql: &mut Connection) -> Result<Vec<&'static str>, SqlError> {
    let mut accepted = Vec::new();
    for setting in SETTINGS {
        sql.query("begin").await?;
        match sql.query(setting).await {
            Ok(_) => accepted.push(setting),
            Err(SqlError::Server { .. }) => {}
            Err(error) => return Err(error),
        }
        sql.rollback().await?;
    }
    Ok(accepted)
}

/// Converts the error of a node. An error that the user must mend is final and gets advice; any other may be retried.
/// `login_advice` says what to do if the node refuses the login.
pub(super) fn explain(node: NodeId, error: &SqlError, login_advice: &str) -> SetUpError {
    const INSUFFICIENT_PRIVILEGE: &str = "42501";
    const DEPENDENT_OBJECTS_EXIST: &str = "2BP01";
    const INVALID_AUTHORIZATION_CLASS: &str = "28";

    let why = format!("{node}: {error}");
    let SqlError::Server { state, message } = error else {
        return SetUpError { why, is_final: false };
    };

    // PgBouncer has one SQLSTATE for all its errors, so their texts decide.
    let advice = match state.as_str() {
        INSUFFICIENT_PRIVILEGE => {
            &format!("the user must be allowed to create the schema `{SCHEMA}`, or own it")
        }
        DEPENDENT_OBJECTS_EXIST => &format!("nothing may depend on the tables in `{SCHEMA}`"),
        _ if message.contains("statement pooling") => "pool transactions or sessions",
        _ if message.contains("SSL required") => login_advice,
        _ if state.starts_with(INVALID_AUTHORIZATION_CLASS)
            || message.contains("authentication failed") =>
        {
            login_advice
        }
        _ => return SetUpError { why, is_final: false },
    };
    SetUpError { why: format!("{why}; {advice}"), is_final: true }
}
