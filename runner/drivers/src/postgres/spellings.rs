//! Other [spellings](crate::spelling) of a read and a write, and other schemas for the same tables.

use super::connection::{Connection, SqlError};
use crate::spelling;
use systems::Choice;

/// The setting that names the schema. The server accepts any setting with a dot in its name, and ignores this one.
const SCHEMA_SETTING: &str = "--harness.schema";
/// The name of each schema, and the statement that it adds for each table.
const SCHEMAS: [(&str, &str); 5] = [
    ("plain", ""),
    ("btree", "create index on TABLE (unindexed)"),
    ("hash", "create index on TABLE using hash (unindexed)"),
    ("brin", "create index on TABLE using brin (unindexed) with (pages_per_range = 1)"),
    ("sparse", "alter table TABLE set (fillfactor = 10, toast_tuple_target = 128)"),
];
/// The first version with `merge`.
const MERGE_VERSION: u32 = 150_000;

/// The first three reads lock their row, which only a transaction that writes may do.
const READS: [&str; 7] = [
    "select value from TABLE where COLUMN = KEY for key share",
    "select value from TABLE where COLUMN = KEY for share",
    "select value from TABLE where COLUMN = KEY for no key update",
    "select value from TABLE where COLUMN between KEY and KEY order by COLUMN desc",
    "select value from TABLE where COLUMN = any (array[KEY, KEY])",
    "select t.value from (values (KEY)) v (k) join TABLE t on t.COLUMN = v.k",
    "select value from TABLE where ctid = any (array(select ctid from TABLE where COLUMN = KEY))",
];
const LOCKING_READS: usize = 3;

pub(super) fn schema_choice() -> Choice {
    Choice::new(SCHEMA_SETTING, &SCHEMAS.map(|(name, _)| name))
}

/// Returns the lines that give `tables` the schema which the server's `arguments` name.
pub(super) fn schema_lines(arguments: &[String], tables: &[String]) -> Result<String, String> {
    let mut words = arguments.iter().rev().filter_map(|word| word.split_once('='));
    let name = words.find(|(setting, _)| *setting == SCHEMA_SETTING).map_or("plain", |word| word.1);
    let Some((_, statement)) = SCHEMAS.iter().find(|(known, _)| *known == name) else {
        let known = SCHEMAS.map(|(known, _)| known).join(", ");
        return Err(format!("`{SCHEMA_SETTING}={name}` is unknown; write one of {known}"));
    };
    if statement.is_empty() {
        return Ok(String::new());
    }
    Ok(tables.iter().map(|table| statement.replace("TABLE", table) + "\n").collect())
}

/// Returns the statement that reads the value of a key.
pub(super) fn read(table: &str, column: &str, key: u64, may_lock: bool) -> String {
    let others = if may_lock { &READS[..] } else { &READS[LOCKING_READS..] };
    let usual = "select value from TABLE where COLUMN = KEY";
    let statement = spelling::choose(others).unwrap_or(usual);
    statement.replace("TABLE", table).replace("COLUMN", column).replace("KEY", &key.to_string())
}

/// How a write differs from the usual one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WriteSpelling {
    /// It runs in a subtransaction.
    Savepoint,
    /// It is made, rolled back to a savepoint, and made again.
    Redone,
    Merge,
}

impl WriteSpelling {
    /// Returns `None` for the usual spelling.
    pub(super) async fn choose(sql: &mut Connection) -> Result<Option<Self>, SqlError> {
        let spelling = spelling::choose(&[Self::Savepoint, Self::Redone, Self::Merge]);
        if spelling != Some(Self::Merge) {
            return Ok(spelling);
        }
        let version = sql.query("show server_version_num").await?.concat();
        let has_merge = version.parse().is_ok_and(|version: u32| version >= MERGE_VERSION);
        Ok(has_merge.then_some(Self::Merge))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_transaction_that_writes_locks_what_it_reads() {
        // The spelling is drawn at random, so try often enough to meet one that locks.
        let locks = |may_lock| (0..50).any(|_| read("t", "id", 1, may_lock).contains(" for "));
        let seen = spelling::offer(Some(1), async { [locks(false), locks(true)] }).await;
        assert_eq!(seen, [false, true]);
    }

    #[test]
    fn the_last_schema_counts_and_a_wrong_one_is_named() {
        let lines = |words: &str| {
            schema_lines(&Vec::from_iter(words.split(' ').map(str::to_owned)), &["t".to_owned()])
        };
        assert_eq!(lines("-F").unwrap(), "");
        let chosen = lines("--harness.schema=hash --harness.schema=btree");
        assert_eq!(chosen.unwrap(), "create index on t (unindexed)\n");
        assert!(lines("--harness.schema=gin").unwrap_err().contains("one of plain, btree"));
    }
}
