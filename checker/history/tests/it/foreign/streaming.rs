//! Tests that blocks, threads and several files do not change what is read.

use super::{all_said, options};
use history::{ForeignOptions, ForeignReader, Format, History, HistoryError, read_foreign};

/// Enough writes to fill several blocks in every format.
const WRITES: usize = 60_000;

#[test]
fn blocks_may_end_anywhere() {
    let edn = "{:process #, :type :invoke, :f :write, :value \"é\n#\"}";
    let json = r#"{"client":#,"op":"write","value":"é\n#","start":#,"end":#}"#;
    let pretty = json.replace(',', ",\n");
    for (format, before, operation, between, after) in [
        (Format::Edn, "[", edn, " ; ]\n", "]"),
        (Format::Records, "", json, "\n", ""),
        (Format::Records, "[", json, ",", "]"),
        (Format::Records, r#"{"ops":["#, &pretty, ",\n", r#"],"seed":1}"#),
        (Format::Csv, "client,op,value,start,end\n", "#,write,\"é\n#\",#,#", "\n", ""),
        (Format::Txt, "", "#\t:invoke\t:write\t\"é\\n#\"\terror\n  at a.b", "\n", "\n"),
    ] {
        let operations = (0..WRITES).map(|number| operation.replace('#', &number.to_string()));
        let text = format!("{before}{}{after}", Vec::from_iter(operations).join(between));
        let options = ForeignOptions { threads: 3, ..options(format) };

        let history = read_foreign(text.as_bytes(), &options).unwrap();
        let values = history.operations.iter().map(|write| write.input.clone());
        assert!(values.eq((0..WRITES).map(|number| format!("é\n{number}"))), "{operation}");

        let damaged = [text.as_bytes(), b"\xff"].concat();
        let mut error = read_foreign(&damaged, &options).unwrap_err();
        let last_line = text.split('\n').count() as u64;
        assert_eq!(error.line_mut().copied(), Some(last_line), "{operation}");
    }
}

fn joined(files: &[&str]) -> Result<History, HistoryError> {
    let options = ForeignOptions { is_joined: true, ..options(Format::Csv) };
    let mut reader = ForeignReader::new(&options);
    for file in files {
        reader.add(Format::detect(file.as_bytes()).unwrap(), &mut file.as_bytes())?;
    }
    reader.finish().map(|(history, _)| history)
}

#[test]
fn joined_files_are_merged_by_time() {
    let table = "client,op,value,start,end\n0,write,2,3,4\n";
    let record = r#"{"client":1,"op":"write","value":1,"start":1,"end":2}"#;
    let history = joined(&[table, record]).unwrap();
    assert_eq!(all_said(&history), ["1 write - 1 → ok null", "0 write - 2 → ok null"]);

    let event = |time| format!("{{:process {time}, :type :invoke, :f :w, :value 1, :time {time}}}");
    let history = joined(&[&event(2), &event(1)]).unwrap();
    assert_eq!(all_said(&history), ["1 write - 1 → open", "2 write - 1 → open"]);

    let sessions = joined(&["w 1 1\n", "r 1 1\n"]).unwrap().operations;
    assert_ne!(sessions[0].process, sessions[1].process, "each file of AWDIT has its own sessions");

    let txt = "0\t:invoke\t:write\t1\n";
    for (files, why) in [
        ([&*event(1), &event(2).replace(":time", ":at")], "an event has no time"),
        ([txt, txt], "the format has no times"),
        ([table, &event(1)], "records and events do not mix"),
    ] {
        assert!(joined(&files).is_err(), "{why}");
    }
}
