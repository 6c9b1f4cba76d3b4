//! Other schemas for the same tables, so that the server takes other paths for the same statements.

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

#[cfg(test)]
mod tests {
    use super::*;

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
