//! The tables, and the statements of each operation between `begin` and `commit`.
//!
//! Each key is a row in one of several tables. Reads and writes take different paths through the server: by index or
//! by scan, as an upsert or as an update followed by an insert. The path is derived from the numbers in the
//! transaction, so the seed determines it. Statements contain only numbers and names that a generator has produced.

use super::connection::{Connection, SqlError};
use crate::systems::Isolation;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::time::Duration;
use workloads::Invocation;

const TABLES: u64 = 3;
/// One in this many transactions reads by an unindexed column, which forces a scan.
const TRANSACTIONS_PER_SCAN: u64 = 11;
/// The exclusive upper bound of the pause after a statement. Without pauses, transactions would rarely overlap.
const PAUSE_LIMIT_MS: u64 = 7;

/// Returns the statements that create the tables of all workloads, one on each line.
pub(super) fn schema() -> String {
    let table = |number| {
        format!("create table txn{number} (id bigint primary key, unindexed bigint, value text)\n")
    };
    let balances = workloads::by_name("bank").map(|bank| bank.initial()).unwrap_or_default();
    (0..TABLES).map(table).collect::<String>()
        + "create table numbers (id bigint primary key, unindexed bigint)\n"
        + "create table accounts (name text primary key, balance bigint)\n"
        + &format!(
            "insert into accounts select key, value::bigint from json_each_text('{balances}')\n"
        )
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

    /// Begins the transaction and executes its statements. Returns the answer for the history.
    pub(super) async fn execute(
        &self,
        sql: &Connection,
        isolation: Isolation,
    ) -> Result<Value, SqlError> {
        let access = if self.writes() { "read write" } else { "read only" };
        sql.query(&format!("begin isolation level {} {access}", isolation.sql())).await?;
        let has_snapshot = isolation != Isolation::ReadCommitted;
        match self {
            Self::Steps { steps, has_lists } => {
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

async fn read(sql: &Connection, key: u64, is_list: bool, choice: u64) -> Result<Value, SqlError> {
    let column = if choice.is_multiple_of(TRANSACTIONS_PER_SCAN) { "unindexed" } else { "id" };
    let rows =
        sql.query(&format!("select value from txn{} where {column} = {key}", key % TABLES)).await?;
    match (&rows[..], is_list) {
        ([], false) => Ok(Value::Null),
        ([value], false) => parse(value),
        ([] | [_], true) => parse(&format!("[{}]", rows.concat())),
        _ => Err(SqlError::WrongAnswer(format!("{} rows for the key {key}", rows.len()))),
    }
}

async fn write(sql: &Connection, key: u64, value: u64, is_list: bool) -> Result<Value, SqlError> {
    let table = format!("txn{} as t", key % TABLES);
    let new = if is_list { format!("t.value || ',{value}'") } else { format!("'{value}'") };
    let insert = format!("insert into {table} values ({key}, {key}, '{value}')");
    let update = format!("update {table} set value = {new} where id = {key} returning id");
    if value.is_multiple_of(2) {
        sql.query(&format!("{insert} on conflict (id) do update set value = {new}")).await?;
    } else if sql.query(&update).await?.is_empty() {
        sql.query(&insert).await?;
    }
    Ok(json!(value))
}

/// Executes the steps of the workload `predicate`, and fills in the rows that each read found.
async fn on_rows(sql: &Connection, mut steps: Vec<Value>) -> Result<Value, SqlError> {
    let choice: u64 =
        steps.iter().filter_map(|step| step[1].as_u64().or(step[1][1].as_u64())).sum();
    let column = if choice.is_multiple_of(TRANSACTIONS_PER_SCAN) { "unindexed" } else { "id" };
    for step in &mut steps {
        let (row, low, high) = (&step[1], &step[1][0], &step[1][1]);
        let statement = match step[0].as_str() {
            Some("insert") => format!("insert into numbers values ({row}, {row})"),
            Some("delete") => format!("delete from numbers where {column} = {row} returning id"),
            _ => format!("select id from numbers where {column} between {low} and {high}"),
        };
        let rows = sql.query(&statement).await?;
        if step[0] == "r" {
            step[2] = parse(&format!("[{}]", rows.join(",")))?;
        } else if step[0] == "delete" && rows.is_empty() {
            return Err(SqlError::NoSuchRow);
        }
        tokio::time::sleep(Duration::from_millis(choice % PAUSE_LIMIT_MS)).await;
    }
    Ok(steps.into())
}

/// Reads a balance, adds `amount` in the client, and writes the result. Read committed allows lost updates, so at
/// that level the read must lock the row.
async fn add(
    sql: &Connection,
    account: &str,
    amount: i64,
    has_snapshot: bool,
) -> Result<(), SqlError> {
    let lock = if has_snapshot { "" } else { "for update" };
    let rows =
        sql.query(&format!("select balance from accounts where name = '{account}' {lock}")).await?;
    let balance = parse::<i64>(&rows.join(","))?.saturating_add(amount);
    if balance < 0 {
        return Err(SqlError::InsufficientFunds);
    }
    sql.query(&format!("update accounts set balance = {balance} where name = '{account}'"))
        .await
        .map(drop)
}

/// Reads all balances in two statements. At read committed, uses a single statement, because each statement gets its
/// own snapshot.
async fn balances(sql: &Connection, has_snapshot: bool) -> Result<Value, SqlError> {
    let parts: &[&str] = if has_snapshot { &["name < 'e'", "name >= 'e'"] } else { &["true"] };
    let mut columns = Vec::new();
    for part in parts {
        columns
            .extend(sql.query(&format!("select name, balance from accounts where {part}")).await?);
    }
    columns.as_chunks().0.iter().map(|[name, balance]| Ok((name, parse::<i64>(balance)?))).collect()
}

fn parse<T: DeserializeOwned>(text: &str) -> Result<T, SqlError> {
    serde_json::from_str(text).map_err(|_| SqlError::WrongAnswer(format!("the value {text:?}")))
}
