//! The workload `api` on PostgreSQL. An object is a table, with its partitions and indexes.
//!
//! There are no sequences and no unlogged tables, because a crash may change them.

use super::connection::{Connection, SqlError};
use super::statements::SCHEMA;
use crate::offer::{Pool, Row, request, requests};
use serde_json::{Value, json};

/// In all statements, `TABLE` stands for the table with its schema.
const CREATE: &str = "create table TABLE (id int, n int default 1, m int default 2, t text default 'a', a int[] default array[1], r int4range default '[1,3)'){layout}";
const REQUESTS: &[Row] = &[
    ("insert", 2, "insert into TABLE (id, n, t) values ({id}, {number}, {text})"),
    (
        "insert-many",
        2,
        "insert into TABLE select i, i % 3, i / 2, chr(97 + i % 2), array[i % 3, i], int4range(i % 5, 5) from generate_series(3, {last}) i on conflict do nothing",
    ),
    ("upsert", 1, "insert into TABLE (id) values ({id}) on conflict (id) do update set {change}"),
    ("update", 2, "update TABLE set {change} where {rows}"),
    ("delete", 1, "delete from TABLE where {rows}"),
    (
        "merge",
        1,
        "merge into TABLE using (values ({id}), (4)) s (k) on id = k when matched and n = 0 then delete when matched then update set {change} when not matched then insert (id) values (k)",
    ),
    (
        "reinsert",
        1,
        "with gone as (delete from TABLE where {rows} returning id) insert into TABLE select id from gone",
    ),
    (
        "savepoint",
        1,
        "begin; select from TABLE for {lock}; savepoint s; update TABLE set {change}; {undo} s; delete from TABLE where {rows}; {end}",
    ),
    ("truncate", 1, "begin; truncate TABLE; insert into TABLE values ({id}); {end}"),
    ("create-index", 3, "create {build} {index}"),
    ("create-unique-index", 1, "create unique {build} {object}_unique on TABLE (id)"),
    ("drop-index", 1, "drop {build} TABLE_{name}"),
    ("reindex", 1, "reindex {rebuild} TABLE"),
    ("cluster", 1, "cluster TABLE using {object}_{name}"),
    ("vacuum", 1, "vacuum ({vacuum}) TABLE"),
    ("add-column", 1, "alter table TABLE add x {column}"),
    ("drop-column", 1, "alter table TABLE drop x"),
    (
        "alter",
        1,
        "begin; alter table TABLE {alteration}; update TABLE set {change} where {rows}; {end}",
    ),
    ("partition", 1, "alter table TABLE {partition}"),
];
const POOLS: &[Pool] = &[
    (
        "layout",
        &[
            "",
            " with (fillfactor = 20)",
            " partition by range (id); create table TABLE_low partition of TABLE for values from (0) to (3); create table TABLE_rest partition of TABLE default",
        ],
    ),
    ("id", &["1", "2", "3"]),
    ("last", &["4", "6", "500"]),
    ("number", &["0", "1", "null"]),
    // The long text is stored outside its row.
    (
        "text",
        &[
            "'a'",
            "'b'",
            "null",
            "(select string_agg(md5(i::text), '') from generate_series(1, 200) i)",
        ],
    ),
    (
        "change",
        &[
            "id = {object}.id + 1",
            "n = 0",
            "n = 2",
            "m = 2",
            "m = null",
            "t = 'a'",
            "t = 'b'",
            "a = array[1, 2]",
            "a = null",
            "r = '[0,2)'",
            "r = 'empty'",
        ],
    ),
    ("rows", &["id = 1", "id > 3", "id % 2 = 0", "n = 1", "true"]),
    ("lock", &["update", "share", "key share"]),
    ("undo", &["rollback to", "release"]),
    ("end", &["commit", "commit", "rollback"]),
    ("build", &["index", "index", "index concurrently"]),
    ("rebuild", &["table", "table concurrently"]),
    ("name", &["unique", "btree", "gist"]),
    (
        "index",
        &[
            "{object}_btree on TABLE (n desc) include (m)",
            "{object}_hash on TABLE using hash (t)",
            "{object}_brin on TABLE using brin (m) with (pages_per_range = 1)",
            "{object}_gin on TABLE using gin (a)",
            "{object}_gist on TABLE using gist (r)",
            "{object}_spgist on TABLE using spgist (point(n, m))",
            "{object}_partial on TABLE ((n + m)) where t <> 'b'",
        ],
    ),
    ("vacuum", &["full", "freeze", "analyze", "index_cleanup false"]),
    (
        "column",
        &["int default 7", "float default random()", "int generated always as (id * 2) stored"],
    ),
    (
        "alteration",
        &[
            "alter n type bigint",
            "alter m type int using m + 1",
            "alter n set not null",
            "alter m set default 3",
            "alter t set storage external",
            "add check (id > 0)",
            "set (fillfactor = 50)",
        ],
    ),
    (
        "partition",
        &["detach partition TABLE_low", "attach partition TABLE_low for values from (0) to (3)"],
    ),
];
/// For each index, a condition that no other index serves. A query cannot name its index.
const CONDITIONS: [(&str, &str); 8] = [
    ("unique", "id > 0"),
    ("btree", "n >= 0"),
    ("hash", "t = 'a'"),
    ("brin", "m = 2"),
    ("gin", "a && array[1, 2]"),
    ("gist", "r && '[1,4)'"),
    ("spgist", "point(n, m) <@ box '(0,0),(1,99)'"),
    ("partial", "n + m > 0 and t <> 'b'"),
];
const SCANS: [&str; 3] = ["seqscan", "indexscan", "bitmapscan"];
/// The parts of a table's definition. An index is invalid if its concurrent build was interrupted.
const DEFINITION: [(&str, &str); 5] = [
    (
        "columns",
        "concat_ws(' ', attnum, attname, atttypid::regtype, attnotnull, attstorage, pg_get_expr(adbin, adrelid)) from pg_attribute left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum) where attnum > 0 and attrelid",
    ),
    ("constraints", "pg_get_constraintdef(oid) from pg_constraint where conrelid"),
    ("indexes", "pg_get_indexdef(indexrelid) from pg_index where indisvalid and indrelid"),
    ("options", "unnest(reloptions) from pg_class where oid"),
    ("partitions", "inhrelid::regclass::text from pg_inherits where inhparent"),
];
/// The beginnings of the SQLSTATEs with which the server rejects a request for its content or for a conflict.
const REJECTIONS: [&str; 10] = ["0A", "21", "22", "23", "2B", "40001", "40P01", "42", "54", "55"];
/// The same for an internal error, corrupt data and a missing file.
const DAMAGE: [&str; 2] = ["XX", "58P01"];

pub(super) fn offer() -> Value {
    let offer = json!({ "table": {
        "create": request(CREATE, POOLS),
        "drop": request("drop table if exists TABLE, TABLE_low", POOLS),
        "requests": requests(REQUESTS, POOLS),
        "show": "select * from TABLE",
    }});
    let text = offer.to_string().replace("TABLE", &format!("{SCHEMA}.{{object}}"));
    serde_json::from_str(&text).expect("the name of the table needs no escapes")
}

/// Sends a request. It first ends the open transaction, because some statements cannot run in one.
pub(super) async fn send(sql: &mut Connection, command: &str) -> Result<Value, SqlError> {
    sql.rollback().await?;
    match sql.autocommit(command).await {
        Err(SqlError::Server { state, message }) if is_among(&state, &REJECTIONS) => {
            Ok(workloads::api::rejected(&message))
        }
        outcome => outcome.map(|()| Value::Null),
    }
}

/// Reads the state of a table, and ends the open transaction. A table that has become unreadable has changed too.
pub(super) async fn read(sql: &mut Connection, object: &str) -> Result<Value, SqlError> {
    let state = match describe(sql, object).await {
        Err(SqlError::Server { state, message }) if is_among(&state, &DAMAGE) => message.into(),
        state => state?,
    };
    sql.rollback().await?;
    Ok(state)
}

fn is_among(state: &str, beginnings: &[&str]) -> bool {
    beginnings.iter().any(|beginning| state.starts_with(beginning))
}

async fn describe(sql: &mut Connection, object: &str) -> Result<Value, SqlError> {
    let table = format!("{SCHEMA}.{object}");
    // A disabled kind of scan makes a plan look costly enough to be compiled.
    if sql.select(&format!("set local jit = off; select to_regclass('{table}')")).await? == ["NULL"]
    {
        return Ok(Value::Null);
    }

    let mut state = json!({ "rows": sql.select(&summary(object, &table)).await?.concat() });
    for (part, query) in DEFINITION {
        state[part] =
            sql.select(&format!("select {query} = '{table}'::regclass order by 1")).await?.into();
    }

    let indexes = state["indexes"].to_string();
    for (index, condition) in CONDITIONS {
        if !indexes.contains(&format!("{object}_{index} ")) {
            continue;
        }

        let query = summary("id", &format!("{table} where {condition}"));
        // Run the same query with only one kind of scan enabled at a time. The results must agree.
        for scan in SCANS {
            let settings =
                SCANS.map(|other| format!("set local enable_{other} = {}; ", other == scan));
            state["must_agree"][index][scan] =
                sql.select(&(settings.concat() + &query)).await?.concat().into();
        }
    }

    Ok(state)
}

/// Returns a query for the sorted values of a column, or for their number and digest if they are long.
fn summary(column: &str, source: &str) -> String {
    let all = format!("coalesce(string_agg({column}::text, ' ' order by {column}::text), '')");
    format!(
        "select case when length({all}) < 200 then {all} else count(*) || ' rows, md5 ' || md5({all}) end from {source}"
    )
}
