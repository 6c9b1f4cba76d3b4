//! The tables, and the statements of each operation between `begin` and `commit`.
//!
//! Each key is a row in one of several tables. Reads and writes take different paths through the server: by index or
//! by scan, as an upsert or as an update followed by an insert. The path is derived from the numbers in the
//! transaction, so the seed determines it. Statements contain only numbers and names that a generator has produced.
//!
//! Every table is named with its schema, so no search path can lead a statement to a table of the user.

use super::connection::{Connection, SqlError};
use crate::ballast::Ballast;
use records::values::secrets::masked;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Number, Value, json};
use std::time::Duration;
use systems::Isolation;
use workloads::Invocation;

pub(super) const SCHEMA: &str = "harness_test";
const NUMBERS: &str = "harness_test.numbers";
const ACCOUNTS: &str = "harness_test.accounts";
/// Maintenance leaves this table alone. Its rewrites would fill more log than the primary keeps for its replicas.
const BALLAST: &str = "harness_test.ballast";
const TABLES: u64 = 3;
/// One in this many transactions reads by an unindexed column, which forces a scan.
const TRANSACTIONS_PER_SCAN: u64 = 11;
/// The exclusive upper bound of the pause after a statement. Without pauses, transactions would rarely overlap.
const PAUSE_LIMIT_MS: u64 = 7;

/// Returns the statements that create the schema with its [`tables`], one on each line.
pub(super) fn schema() -> String {
    format!("create schema {SCHEMA}\n{}", tables())
}

/// Returns the statements that create the tables of all workloads, one on each line.
pub(super) fn tables() -> String {
    let columns = "id bigint primary key, unindexed bigint";
    let create = |key| format!("create table {} ({columns}, value text)\n", table_of(key));
    let balances = workloads::by_name("bank").map(|bank| bank.initial()).unwrap_or_default();
    (0..TABLES).map(create).collect::<String>()
        + &format!("create table {NUMBERS} ({columns})\n")
        + &format!("create table {ACCOUNTS} (name text primary key, balance bigint)\n")
        + &format!(
            "insert into {ACCOUNTS} select key, value::bigint from json_each_text('{balances}')\n"
        )
}

/// Returns the names of all [`tables`], separated by commas.
pub(super) fn table_names() -> String {
    format!("{}, {ACCOUNTS}", keyed_tables().join(", "))
}

/// Returns the names of the tables with the columns `id` and `unindexed`.
pub(super) fn keyed_tables() -> Vec<String> {
    (0..TABLES).map(table_of).chain([NUMBERS.to_owned()]).collect()
}

fn table_of(key: u64) -> String {
    format!("{SCHEMA}.txn{}", key % TABLES)
}

/// Returns the line that creates the table for [`store_ballast`].
pub(super) fn ballast_table() -> String {
    format!("create table {BALLAST} (value text)\n")
}

/// Adds ballast to an open transaction. Cold rows lie among those of lists and registers, under negative keys.
pub(super) async fn store_ballast(sql: &mut Connection, ballast: Ballast) -> Result<(), SqlError> {
    if let Some(value) = ballast.value {
        sql.change(&format!("insert into {BALLAST} values ('{value}')")).await?;
    }
    let keys = ballast.cold_keys;
    if !keys.is_empty() {
        let table = table_of(keys.start.into());
        let numbers = format!("generate_series({}, {})", keys.start + 1, keys.end);
        sql.change(&format!("insert into {table} select -n, -n, '' from {numbers} n")).await?;
    }
    Ok(())
}

/// An operation of a workload.
pub(super) enum Transaction {
    /// Steps on lists or registers, each with a function, a key and a value.
    Steps {
        steps: Vec<(String, u64, Option<u64>)>,
        has_lists: bool,
    },
    /// The steps of the workload `predicate`.
    Rows(Vec<Value>),
    Transfer(Transfer),
    ReadBalances,
}

/// The argument of a transfer.
#[derive(Deserialize, serde::Serialize)]
pub(super) struct Transfer {
    from: String,
    to: String,
    amount: i64,
}

impl Transaction {
    pub(super) fn from_invocation(workload: &str, invocation: &Invocation) -> Option<Self> {
        Some(match invocation.f {
            "txn" if workload == "predicate" => Self::Rows(invocation.value.as_array()?.clone()),
            "txn" => Self::Steps {
                steps: Vec::deserialize(&invocation.value).ok()?,
                has_lists: workload == "append",
            },
            "transfer" => Self::Transfer(Transfer::deserialize(&invocation.value).ok()?),
            "read" => Self::ReadBalances,
            _ => return None,
        })
    }

    pub(super) fn writes(&self) -> bool {
        match self {
            Self::Steps { steps, .. } => steps.iter().any(|(f, ..)| f != "r"),
            Self::Rows(steps) => steps.iter().any(|step| step[0] != "r"),
            Self::Transfer(_) => true,
            Self::ReadBalances => false,
        }
    }

    /// Executes the statements in an open transaction. Returns the answer for the history.
    pub(super) async fn execute(
        &self,
        sql: &mut Connection,
        isolation: Isolation,
    ) -> Result<Value, SqlError> {
        let has_snapshot = isolation != Isolation::ReadCommitted;
        match self {
            Self::Steps { steps, has_lists } => {
                // The sum stands in for a random draw: it selects the path of reads and the pause.
                let choice: u64 =
                    steps.iter().map(|(_, key, value)| key + value.unwrap_or(0)).sum();

                let mut results = Vec::new();
                for (f, key, value) in steps {
                    let result = match value {
                        None => read(sql, *key, *has_lists, choice).await?,
                        Some(value) => write(sql, *key, *value, *has_lists).await?,
                    };
                    results.push(json!([f, key, result]));
                    tokio::time::sleep(Duration::from_millis(choice % PAUSE_LIMIT_MS)).await;
                }
                Ok(results.into())
            }
            Self::Rows(steps) => on_rows(sql, steps.clone()).await,
            Self::Transfer(transfer) => {
                add(sql, &transfer.from, -transfer.amount, has_snapshot).await?;
                add(sql, &transfer.to, transfer.amount, has_snapshot).await?;
                Ok(json!(transfer))
            }
            Self::ReadBalances => balances(sql, has_snapshot).await,
        }
    }
}

/// Reads a list or a register. `choice` decides between the index and a scan.
async fn read(
    sql: &mut Connection,
    key: u64,
    is_list: bool,
    choice: u64,
) -> Result<Value, SqlError> {
    let column = if choice.is_multiple_of(TRANSACTIONS_PER_SCAN) { "unindexed" } else { "id" };
    let rows =
        sql.select(&format!("select value from {} where {column} = {key}", table_of(key))).await?;
    match (&rows[..], is_list) {
        ([], false) => Ok(Value::Null),
        ([], true) => Ok(json!([])),
        ([value], false) => parse(value).map(Value::Number),
        ([list], true) => list.split(',').map(parse::<Number>).collect(),
        _ => Err(SqlError::WrongAnswer(format!("{} rows for the key {key}", rows.len()))),
    }
}

/// Appends to a list or sets a register.
async fn write(
    sql: &mut Connection,
    key: u64,
    value: u64,
    is_list: bool,
) -> Result<Value, SqlError> {
    let new = &if is_list { format!("t.value || ',{value}'") } else { format!("'{value}'") };
    upsert(sql, key, value, new).await?;
    Ok(json!(value))
}

/// Sets the row of `key` to the expression `new`, or inserts it with `value`. An even value takes one statement. An odd
/// value is an update, followed by an insert if the row is missing.
async fn upsert(sql: &mut Connection, key: u64, value: u64, new: &str) -> Result<(), SqlError> {
    let table = format!("{} as t", table_of(key));
    let insert = format!("insert into {table} values ({key}, {key}, '{value}')");
    let update = format!("update {table} set value = {new} where id = {key} returning id");
    if value.is_multiple_of(2) {
        sql.change(&format!("{insert} on conflict (id) do update set value = {new}")).await?;
    } else if sql.select(&update).await?.is_empty() {
        sql.change(&insert).await?;
    }
    Ok(())
}

/// Executes the steps of the workload `predicate`, and fills in the rows that each read found.
async fn on_rows(sql: &mut Connection, mut steps: Vec<Value>) -> Result<Value, SqlError> {
    // A step is `["insert", row]`, `["delete", row]` or `["r", [low, high], rows]`.
    // The sum of the rows and upper bounds stands in for a random draw: it selects scan or index, and the pause.
    let row_or_upper_bound = |step: &Value| step[1].as_u64().or(step[1][1].as_u64());
    let choice: u64 = steps.iter().filter_map(row_or_upper_bound).sum();
    let column = if choice.is_multiple_of(TRANSACTIONS_PER_SCAN) { "unindexed" } else { "id" };

    for step in &mut steps {
        let action = &step[0];
        let argument = &step[1];
        if action == "insert" {
            let row = argument;
            sql.change(&format!("insert into {NUMBERS} values ({row}, {row})")).await?;
        } else if action == "delete" {
            let row = argument;
            let delete = format!("delete from {NUMBERS} where {column} = {row} returning id");
            if sql.select(&delete).await?.is_empty() {
                return Err(SqlError::NoSuchRow);
            }
        } else {
            let low = &argument[0];
            let high = &argument[1];
            let select =
                format!("select id from {NUMBERS} where {column} between {low} and {high}");
            let rows = sql.select(&select).await?;
            step[2] = rows.iter().map(|id| parse::<Number>(id)).collect::<Result<_, _>>()?;
        }
        tokio::time::sleep(Duration::from_millis(choice % PAUSE_LIMIT_MS)).await;
    }

    Ok(steps.into())
}

/// Reads a balance, adds `amount` in the client, and writes the result. Read committed allows lost updates, so at
/// that level the read must lock the row.
async fn add(
    sql: &mut Connection,
    account: &str,
    amount: i64,
    has_snapshot: bool,
) -> Result<(), SqlError> {
    let lock = if has_snapshot { "" } else { "for update" };
    let select = format!("select balance from {ACCOUNTS} where name = '{account}' {lock}");
    let rows = sql.select(&select).await?;
    // Unless there is exactly one row, the joined text is no number, and parsing fails.
    let balance = parse::<i64>(&rows.join(","))?.saturating_add(amount);
    if balance < 0 {
        return Err(SqlError::InsufficientFunds);
    }
    sql.change(&format!("update {ACCOUNTS} set balance = {balance} where name = '{account}'")).await
}

/// Reads all balances in two statements. At read committed, uses a single statement, because each statement gets its
/// own snapshot.
async fn balances(sql: &mut Connection, has_snapshot: bool) -> Result<Value, SqlError> {
    let parts: &[&str] = if has_snapshot { &["name < 'e'", "name >= 'e'"] } else { &["true"] };
    let mut columns = Vec::new();
    for part in parts {
        let select = format!("select name, balance from {ACCOUNTS} where {part}");
        columns.extend(sql.select(&select).await?);
    }
    let mut balances = Map::new();
    for [name, balance] in columns.as_chunks().0 {
        if balances.insert(name.clone(), parse::<i64>(balance)?.into()).is_some() {
            return Err(SqlError::WrongAnswer(format!("two rows for the account {name}")));
        }
    }
    Ok(balances.into())
}

fn parse<T: DeserializeOwned>(text: &str) -> Result<T, SqlError> {
    let parsed = history::parse_value(text).ok().and_then(|value| T::deserialize(value).ok());
    parsed.ok_or_else(|| SqlError::WrongAnswer(format!("the value {:?}", masked(text))))
}
