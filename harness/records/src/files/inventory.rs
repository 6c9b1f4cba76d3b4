//! `inventory.json`: how many entries each record had when the run was judged.
//!
//! A file that has lost its last lines looks like that of a shorter run, and a missing file like one that was never
//! needed. The inventory tells them apart.
//!
//! Without an inventory, the files are compared with the counts in
//! verdict.json, which do not cover disks.json or waits.jsonl.

use crate::record::read_json;
use crate::{Record, ResultsError, RunFolder, write_json};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const FORMAT: u32 = 1;

/// The number of entries by the name of the file. A file may grow after the verdict.
pub type Inventory = BTreeMap<String, u64>;

#[derive(Serialize, Deserialize)]
struct InventoryFile {
    inventory: u32,
    entries: Inventory,
}

pub fn write(folder: &RunFolder, entries: Inventory) -> Result<(), ResultsError> {
    write_json(&folder.inventory(), &InventoryFile { inventory: FORMAT, entries })
}

pub fn read(folder: &RunFolder) -> Record<Inventory> {
    read_json::<InventoryFile>(&folder.inventory(), "inventory", FORMAT).map(|file| file.entries)
}
