//! Makes PostgreSQL recycle its log, evict pages and rewrite tables within a short run.

use super::connection::{Connection, SqlError};
use super::schemas;
use super::statements::{SCHEMA, table_names};
use faults::{OwnClass, Random, Target};
use std::time::Duration;
use systems::Choice;

const CHECKPOINT: &str = "checkpoint";
const REINDEX: &str = "reindex";
/// The options of a plain vacuum that all versions have.
const VACUUM_OPTIONS: [&str; 5] =
    ["freeze", "analyze", "disable_page_skipping", "index_cleanup", "truncate"];
/// The largest legal `vacuum_freeze_min_age`.
const OLDEST_FREEZE: u64 = 1_000_000_000;
/// The pause between two looks at whether other maintenance has ended.
const TURN_PAUSE: Duration = Duration::from_millis(20);

pub(super) fn classes(primary: Target) -> Vec<&'static OwnClass> {
    [CHECKPOINT, "vacuum", REINDEX]
        .map(|name| OwnClass::new(name, None, false, Some(primary), None))
        .into()
}

/// Carries out one of the [`classes`] in a session of its own, and says what it did.
pub(super) async fn perform(
    mut sql: Connection,
    class: &str,
    mut random: Random,
) -> Result<String, SqlError> {
    if class == CHECKPOINT {
        if random.chance(50) {
            sql.query("select pg_switch_wal() where not pg_is_in_recovery()").await?;
        }
        return sql.query(CHECKPOINT).await.map(|_| "wrote a checkpoint".to_owned());
    }

    // An advisory lock lets one maintenance session run at a time. It is polled, because a statement that waits for a
    // lock holds a snapshot, and a concurrent reindex would deadlock with it.
    while sql.query("select pg_try_advisory_lock(0)").await? != ["t"] {
        tokio::time::sleep(TURN_PAUSE).await;
    }

    // In a conflict with a client, the client gives way.
    sql.query("set lock_timeout = '5s'; set deadlock_timeout = '5s'").await?;
    sql.query(&format!("set vacuum_freeze_min_age = {}", random.extreme(OLDEST_FREEZE))).await?;
    drop_invalid_indexes(&mut sql).await?;

    let statement = draw_statement(class, &mut random);
    for table in table_names().split(", ") {
        let index = format!("{}_pkey", table.rsplit('.').next().unwrap_or(table));
        sql.query(&statement.replace("TABLE", table).replace("INDEX", &index)).await?;
    }
    Ok(format!("ran `{statement}` for each table"))
}

/// Returns a statement in which `TABLE` and `INDEX` stand for a table and its primary key.
fn draw_statement(class: &str, random: &mut Random) -> String {
    match (class, random.below(4)) {
        (REINDEX, 0) => "reindex table TABLE".to_owned(),
        (REINDEX, _) => format!("reindex index concurrently {SCHEMA}.INDEX"),
        (_, 0) => "vacuum full TABLE".to_owned(),
        (_, 1) => "cluster TABLE using INDEX".to_owned(),
        _ => {
            let options = VACUUM_OPTIONS.map(|option| format!("{option} {}", random.chance(50)));
            format!("vacuum ({}) TABLE", options.join(", "))
        }
    }
}

/// Drops what an interrupted concurrent reindex has left behind, as the manual advises.
async fn drop_invalid_indexes(sql: &mut Connection) -> Result<(), SqlError> {
    // The workload `api` may be building an index on another table.
    let tables = format!(
        "select unnest(array[oid, reltoastrelid]) from pg_class where oid = any('{{{}}}'::regclass[])",
        table_names()
    );
    let invalid = format!(
        "select indexrelid::regclass from pg_index where not indisvalid and indrelid in ({tables})"
    );
    for index in sql.query(&invalid).await? {
        sql.query(&format!("drop index {index}")).await?;
    }
    Ok(())
}

/// None of these weakens isolation or durability, and all versions accept them.
pub(super) fn thresholds(_version: Option<&str>) -> Vec<Choice> {
    vec![
        Choice::new("--max_wal_size", &["2MB", "8MB", "64MB"]),
        Choice::new("--shared_buffers", &["1MB", "16MB"]),
        Choice::new("--wal_buffers", &["32kB", "512kB"]),
        Choice::new("--wal_compression", &["off", "on"]),
        Choice::new("--wal_recycle", &["on", "off"]),
        Choice::new("--hot_standby_feedback", &["off", "on"]),
        schemas::schema_choice(),
    ]
}
