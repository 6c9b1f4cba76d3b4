//! Writes the lines of a history in each format.

use crate::store::{Access, Sample};

impl Access {
    fn function(&self) -> &'static str {
        if self.is_write { "write" } else { "read" }
    }

    /// Returns the argument and the answer. `absent` is the word of the format for no value.
    fn cells(&self, absent: &str) -> (String, String) {
        let value = self.value.map_or(absent.to_owned(), |value| value.to_string());
        if self.is_write { (value, absent.to_owned()) } else { (absent.to_owned(), value) }
    }
}

/// Returns the time, type, access and value of each invocation and completion, in order.
fn timeline(sample: &Sample, absent: &str) -> Vec<(u64, &'static str, Access, String)> {
    let mut events = Vec::new();
    for access in &sample.accesses {
        let (argument, answer) = access.cells(absent);
        events.push((
            access.end,
            "ok",
            *access,
            if access.is_write { argument.clone() } else { answer },
        ));
        events.push((access.start, "invoke", *access, argument));
    }
    events.sort_by_key(|(time, ..)| *time);
    events
}

pub(crate) fn events(sample: &Sample) -> Vec<String> {
    let mut lines = vec![r#"{"history":2,"workload":"kv"}"#.to_owned()];
    for (index, (time, kind, access, value)) in timeline(sample, "null").into_iter().enumerate() {
        let (Access { client, key, .. }, f) = (access, access.function());
        lines.push(format!(
            r#"{{"index":{index},"time":{time},"process":{client},"type":"{kind}","f":"{f}","key":"k{key}","value":{value}}}"#
        ));
    }
    lines
}

pub(crate) fn edn(sample: &Sample) -> Vec<String> {
    let mut lines = Vec::new();
    for (index, (time, kind, access, value)) in timeline(sample, "nil").into_iter().enumerate() {
        let (Access { client, key, .. }, f) = (access, access.function());
        lines.push(format!(
            "{{:index {index}, :time {time}, :type :{kind}, :process {client}, :f :{f}, :value [{key} {value}]}}"
        ));
    }
    lines
}

pub(crate) fn table(sample: &Sample) -> Vec<String> {
    let mut lines = vec!["client,op,key,value,result,start,end".to_owned()];
    for access @ Access { client, key, start, end, .. } in &sample.accesses {
        let (argument, answer) = access.cells("");
        lines.push(format!(
            "{client},{},{key},{argument},{answer},{start},{end}",
            access.function()
        ));
    }
    lines
}

pub(crate) fn records(sample: &Sample) -> Vec<String> {
    let mut lines = Vec::new();
    for access @ Access { client, key, start, end, .. } in &sample.accesses {
        let (argument, answer) = access.cells("null");
        let op = access.function();
        lines.push(format!(
            r#"{{"client":{client},"op":"{op}","key":{key},"value":{argument},"result":{answer},"start":{start},"end":{end}}}"#
        ));
    }
    lines
}
