//! Writes a verdict document with the list of its failures. The released struct cannot get a field for that list.

use super::{DistinctFailure, failures};
use crate::verdicts::VerdictDocument;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};

#[derive(Serialize)]
struct ListedFailure {
    id: String,
    #[serde(flatten)]
    failure: DistinctFailure,
}

impl Serialize for VerdictDocument {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { format, verdict, provisional, checks, counts, coverage, harness, seconds, run } =
            self;
        let listed =
            failures(self).into_iter().map(|failure| ListedFailure { id: failure.id(), failure });
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("format", format)?;
        map.serialize_entry("verdict", verdict)?;
        if *provisional {
            map.serialize_entry("provisional", provisional)?;
        }
        map.serialize_entry("failures", &Vec::from_iter(listed))?;
        map.serialize_entry("checks", checks)?;
        map.serialize_entry("counts", counts)?;
        map.serialize_entry("coverage", coverage)?;
        map.serialize_entry("harness", harness)?;
        map.serialize_entry("seconds", seconds)?;
        map.serialize_entry("run", run)?;
        map.end()
    }
}
