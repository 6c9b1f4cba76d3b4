//! Fuzzes every reader with corrupted histories. For any input, a reader must return a history or
//! an error that names a line. Its memory use must be proportional to the input.
//!
//! The test mutates samples of each format at random. It tries 20,000 inputs, or runs for
//! FUZZ_SECONDS if that is set. Each format must accept some inputs and refuse others, so that a
//! trivial reader cannot pass.

use history::{ForeignOptions, Format, History, HistoryError, read_foreign};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

/// How many inputs are tried if FUZZ_SECONDS is not set.
const INPUTS: u64 = 20_000;

/// The memory limit for the whole test. The longest inputs have about a mebibyte.
const MOST_MEMORY_KIB: u64 = 128 << 10;

const JSONL: &str = r#"{"history":1,"workload":"kv","initial":null,"seed":"5eed"}
{"index":0,"time":10,"process":0,"type":"invoke","f":"write","key":"a","value":3,"node":"n2"}
{"index":1,"time":25,"process":0,"type":"ok","f":"write","key":"a","value":3,"node":"n2"}
{"index":2,"time":30,"process":"nemesis","type":"info","f":"partition","value":{"id":1}}
{"index":3,"time":30,"process":1,"type":"invoke","f":"cas","key":"b","value":[1,2]}
{"index":4,"time":31,"process":1,"type":"fail","f":"cas","key":"b","value":[1,2],"error":"mismatch"}
"#;

const EDN_LINES: &str = r#"; recorded by a test
{:index 0, :time 12, :process 0, :type :invoke, :f :write, :value [1 5]}
#jepsen.history.Op{:index 1, :process 1, :type :invoke, :f :read, :value nil}
{:index 2, :process :nemesis, :type :info, :f :start, :value {"n1" #{"n2" "n3"}, [1 2] 3/4}}
{:index 4, :process 0, :type :info, :f :write, :value [1 5], :error "time\u0020out \\"}
{:index 5, :process 1, :type :ok, :f :read, :value 99999999999999999999N #_ ignored}
{:index 6, :process 0, :type :invoke, :f :write, :value -1.5e3}
"#;

const EDN_VECTOR: &str = r#"[{:process 4, :type :invoke, :value [[:append 9 1] [:r 8 nil]]}
 {:process 4, :type :ok, :value [[:append 9 1] [:r 8 [1 2]]]} ; done
 {:process 5, :type :invoke, :value [[:r 9 nil]]}
 {:process 5, :type :fail, :value #inst "2020-01-01", :error \newline}]
"#;

const TXT: &str = "0\t:invoke\t:add\t1\n0\t:ok\t:add\t1\n1\t:invoke\t:read\tnil\n\
    :nemesis\t:info\t:start\tCut off {:n1}\n1\t:ok\t:read\t#{1 2}\terror here\n";

const TXT_ERRORS: &str = "0\t:invoke\t:write\t1\n0\t:info\t:write\t1\tjava.io.IOException: gone\n\
    \tat a.B.c(B.java:1)\n\nCaused by: x\n1 :invoke :read  nil\n1 :ok     :read  nil\n";

const NEW_LOG: &str = "INFO [2024-01-06 15:07:52,655] jepsen test runner - jepsen.core Relative time\n\
    INFO [2024-01-06 15:07:52,664] jepsen worker 0 - jepsen.util 0\t:invoke\t:broadcast\t0\n\
    INFO [2024-01-06 15:07:52,666] jepsen worker 0 - jepsen.util 0\t:info\t:broadcast\t0\t:net-timeout\n";

const LOG: &str = "INFO  jepsen.core - starting\n\
    INFO  jepsen.util - 0\t:invoke\t:cas\t[1 2]\nINFO  jepsen.util - 1   :invoke :read   nil\n\
    INFO  jepsen.util - 0\t:fail\t:cas\t[1 2]\nINFO  jepsen.util - 1   :fail   :read   :timed-out\n";

const PORCUPINE: &str = r#"{:process 3, :type :invoke, :f :get, :key "0", :value nil}
{:process 1, :type :invoke, :f :append, :key "0", :value "x 1 0 y"}
{:process 3, :type :ok, :f :get, :key "0", :value ""}
{:process 1, :type :ok, :f :append, :key "0", :value "x 1 0 y"}
"#;

const ELLE: &str = r#"[{"process":0,"type":"invoke","f":"acquire","value":null,"index":0},
 {"process":"nemesis","type":"info","f":"kill","value":{"n1":"\u263a"},"index":1},
 {"process":0,"type":"ok","f":"acquire","value":1.5,"index":2,"error":["a",{"b":[]}]}]
"#;

const ELLE_LINES: &str = r#"{"process":0,"type":"invoke","f":"enqueue","value":1}
{"process":0,"type":"ok","f":"enqueue","value":1}
{"process":1,"type":"invoke","f":"dequeue","value":null}
"#;

const ELLE_TIMES: &str = r#"{"process":0,"type":"invoke","f":"generate","time":4}
{"process":1,"type":"invoke","f":"generate","time":4}
{"process":0,"type":"ok","f":"generate","value":123456789012345678901234567890,"time":5}
"#;

const AWDIT: &str = "w 1 5\nr 2 0\n---\nr 1 5\n===\nw 2 7\nr 1 5\n";

const ISOVISTA: &str = "w(1,5,0,0)\nr(2,0,0,0)\nr(1,5,0,1)\nw(2,7,1,2)\n";

const CSV: &str = "client,op,key,value,result,start,end\n0,write,a,3,,10,20\n\
    1,cas,a,\"[3,4]\",true,15,30\n0,read,é,,,40,50\n";

const RECORDS: &str = r#"{"client":0,"op":"write","key":"a","value":3,"start":10,"end":20}
{"client":1,"op":"read","key":"a","result":3,"start":15,"end":30}
"#;

const SAMPLES: [(Format, &str); 15] = [
    (Format::Jsonl, JSONL),
    (Format::Edn, EDN_LINES),
    (Format::Edn, EDN_VECTOR),
    (Format::Txt, TXT),
    (Format::Txt, TXT_ERRORS),
    (Format::Log, LOG),
    (Format::Log, NEW_LOG),
    (Format::Porcupine, PORCUPINE),
    (Format::Elle, ELLE),
    (Format::Elle, ELLE_LINES),
    (Format::Elle, ELLE_TIMES),
    (Format::Awdit, AWDIT),
    (Format::IsoVista, ISOVISTA),
    (Format::Csv, CSV),
    (Format::Records, RECORDS),
];

/// The dictionary of byte strings to insert into samples. Most are syntax tokens.
const WORDS: [&[u8]; 30] = [
    b"{",
    b"}",
    b"[",
    b"]",
    b"(",
    b")",
    b"\"",
    b"\\",
    b"#",
    b"#_",
    b"#{",
    b";",
    b",",
    b":",
    b"\t",
    b"\n",
    b"\r\n",
    b" ",
    b"\0",
    b"\xff",
    b"\xef\xbb\xbf",
    b"nil",
    b"null",
    b":process",
    b":ok",
    b":invoke",
    b"\\u",
    b"\\ud83d",
    b"1/",
    b"-",
];

const NUMBERS: [&str; 8] = [
    "18446744073709551615",
    "18446744073709551616",
    "-9223372036854775809",
    "9223372036854775808",
    "1e999",
    "-0",
    "0x",
    "123456789012345678901234567890M",
];

struct Random(ChaCha8Rng);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        (self.0.next_u64() % bound as u64) as usize
    }

    fn one_in(&mut self, bound: usize) -> bool {
        self.below(bound) == 0
    }

    fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len())]
    }

    /// Returns a random range of these bytes. Most ranges are short.
    fn stretch(&mut self, bytes: &[u8]) -> std::ops::Range<usize> {
        let start = self.below(bytes.len() + 1);
        let longest = if self.one_in(4) { bytes.len() - start } else { 8 };
        start..(start + self.below(longest + 1)).min(bytes.len())
    }
}

/// Makes one random change to the bytes.
fn mutate(bytes: &mut Vec<u8>, draw: &mut Random) {
    let range = draw.stretch(bytes);
    let at = range.start;
    match draw.below(10) {
        // Flip a bit, delete a stretch, or repeat it.
        0 | 1 if at < bytes.len() => bytes[at] ^= 1 << draw.below(8),
        2 => drop(bytes.drain(range)),
        3 => {
            let again = bytes[range].to_vec();
            insert(bytes, at, &again);
        }
        // Put a stretch of another sample in its place.
        4 => {
            let (_, other) = draw.pick(&SAMPLES);
            let other = other.as_bytes();
            let part = draw.stretch(other);
            bytes.splice(range, other[part].iter().copied());
        }
        5 if draw.one_in(3) => bytes.truncate(at),
        // Nest deeply, to provoke a stack overflow.
        6 => {
            let deep = if draw.one_in(10) { 20_000 } else { draw.below(200) };
            let open: &[u8] =
                draw.pick(&[b"[", b"{", b"(", b"#{", b"#_", b"#a ", b"{1 ", b"{\"a\":"]);
            insert(bytes, at, &open.repeat(deep));
        }
        7 => {
            let number = draw.pick(&NUMBERS);
            insert(bytes, at, number.as_bytes());
        }
        // Make the input large, to provoke a high cost in time or memory.
        8 if draw.one_in(20) => {
            let filler: &[u8] =
                draw.pick(&[b"x", b" ", b"7", b"\\\\", b"\t", b"\n", b"{} ", b"[1]", b"1,"]);
            insert(bytes, at, &filler.repeat(100_000));
        }
        _ => {
            let word = draw.pick(&WORDS);
            insert(bytes, at, word);
        }
    }
}

fn insert(bytes: &mut Vec<u8>, at: usize, what: &[u8]) {
    bytes.splice(at..at, what.iter().copied());
}

/// Returns a randomly damaged sample, with the options to read it.
fn input(draw: &mut Random) -> (Vec<u8>, ForeignOptions) {
    let (format, sample) = draw.pick(&SAMPLES);
    let mut bytes = sample.as_bytes().to_vec();
    let changes = if draw.one_in(2) { 1 } else { 1 + draw.below(4) };
    for _ in 0..changes {
        mutate(&mut bytes, draw);
    }
    let format = if draw.one_in(10) { draw.pick(&Format::ALL) } else { format };
    let mut options = ForeignOptions::new(format);
    options.independent = draw.one_in(10);
    options.workload = draw.one_in(2).then(|| "register".to_owned());
    (bytes, options)
}

/// Returns whether an error names a line of the input, or the line after the last one.
fn names_a_line(error: &HistoryError, bytes: &[u8]) -> bool {
    if matches!(error, HistoryError::Empty) {
        return [&b""[..], b"\xef\xbb\xbf", b"\xff\xfe", b"\xfe\xff"].contains(&bytes);
    }
    let lines = 1 + bytes.iter().filter(|byte| **byte == b'\n').count();
    let said = error.to_string();
    let digits = said.strip_prefix("line ").and_then(|rest| rest.split([',', ':']).next());
    digits.and_then(|digits| digits.parse().ok()).is_some_and(|line| (1..=lines).contains(&line))
}

/// Reads the bytes and checks the result: no panic, and every error names a line.
fn checked(number: u64, bytes: &[u8], options: &ForeignOptions) -> Result<History, HistoryError> {
    let shown = || bytes[..bytes.len().min(2000)].escape_ascii().to_string();
    let answer =
        catch_unwind(AssertUnwindSafe(|| (Format::detect(bytes), read_foreign(bytes, options))));
    let (_, answer) = answer.unwrap_or_else(|_| panic!("input {number} {options:?}: {}", shown()));
    if let Err(error) = &answer {
        assert!(names_a_line(error, bytes), "input {number}: {error}: {}", shown());
    }
    answer
}

/// Returns the peak memory of this process, if the system reports it.
fn most_memory_kib() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.trim().strip_suffix(" kB")?.parse().ok()
}

#[test]
fn samples_are_histories() {
    for (format, sample) in SAMPLES {
        let answer = checked(0, sample.as_bytes(), &ForeignOptions::new(format));
        assert!(answer.is_ok(), "{format}: {answer:?}");
        assert_eq!(Format::detect(sample.as_bytes()), Some(format));
    }
}

#[test]
fn damaged_histories_are_read_or_refused_with_a_line() {
    let seconds = std::env::var("FUZZ_SECONDS")
        .ok()
        .map(|seconds| seconds.parse().expect("FUZZ_SECONDS is a whole number of seconds"));
    let until = seconds.map(|seconds| Instant::now() + Duration::from_secs(seconds));
    let goes_on = |number| match until {
        Some(until) => Instant::now() < until,
        None => number < INPUTS,
    };

    let mut draw = Random(ChaCha8Rng::seed_from_u64(12));
    // For each format, the number of accepted and of refused inputs.
    let mut counts = [[0_u64; 2]; Format::ALL.len()];
    let mut number = 0;
    while goes_on(number) {
        let (bytes, options) = input(&mut draw);
        let accepted = checked(number, &bytes, &options).is_ok();
        let format = Format::ALL.iter().position(|format| *format == options.format);
        let [accepted_count, refused_count] = &mut counts[format.unwrap_or_default()];
        if accepted {
            *accepted_count += 1;
        } else {
            *refused_count += 1;
        }
        number += 1;
    }

    for (format, [accepted, refused]) in Format::ALL.into_iter().zip(counts) {
        println!("{format}: {} tried, {accepted} accepted", accepted + refused);
        assert!(accepted > 0 && refused > 0, "{format}: {accepted} accepted, {refused} refused");
    }

    match most_memory_kib() {
        Some(kib) => {
            println!("{number} inputs tried, {} MiB of memory at most", kib >> 10);
            assert!(kib < MOST_MEMORY_KIB, "{kib} KiB of memory for inputs of at most about 1 MiB");
        }
        None => println!("{number} inputs tried; this system does not tell the memory used"),
    }
}
