//! A small replicated store, which `docs/testing.md` tests from `cargo test`: `store OWN PRIMARY DATA`.
//!
//! The primary keeps the data in a log, and the other nodes pass requests on to it. A request is a line such as
//! `cas k1 [3,4]`, and its answer is `ok`, `mismatch` or a value.
//!
//! The variable `STORE_CACHE` plants a bug: a node that cannot reach the primary answers reads from its cache.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

const PORT: u16 = 7000;
const TIMEOUT: Duration = Duration::from_millis(200);

struct Node {
    /// `None` on the primary itself.
    primary: Option<SocketAddr>,
    /// The data on the primary, and the cache on other nodes.
    values: Mutex<HashMap<String, String>>,
    log: File,
}

impl Node {
    fn serve(&self, mut stream: &TcpStream) -> io::Result<()> {
        for line in BufReader::new(stream).lines() {
            let line = line?;
            let [f, key, value] = line.split(' ').collect::<Vec<_>>()[..] else { break };
            let answer = match self.primary {
                None => self.apply(f, key, value)?,
                Some(primary) => self.cached(f, key, forward(primary, &line))?,
            };
            stream.write_all(format!("{answer}\n").as_bytes())?;
        }
        Ok(())
    }

    fn apply(&self, f: &str, key: &str, value: &str) -> io::Result<String> {
        let mut values = self.values.lock().unwrap_or_else(PoisonError::into_inner);
        let current = values.get(key).map_or("null", String::as_str);
        let new = match (f, value.trim_matches(['[', ']']).split_once(',')) {
            ("read", _) => return Ok(current.to_owned()),
            ("cas", Some((from, _))) if from != current => return Ok("mismatch".to_owned()),
            ("cas", Some((_, to))) => to,
            // The value of a delete is `null`.
            _ => value,
        };
        (&self.log).write_all(format!("{key} {new}\n").as_bytes())?;
        values.insert(key.to_owned(), new.to_owned());
        Ok("ok".to_owned())
    }

    fn cached(&self, f: &str, key: &str, answer: io::Result<String>) -> io::Result<String> {
        if f != "read" || std::env::var_os("STORE_CACHE").is_none() {
            return answer;
        }
        let mut cache = self.values.lock().unwrap_or_else(PoisonError::into_inner);
        let fresh = answer.inspect(|value| drop(cache.insert(key.to_owned(), value.clone())));
        fresh.or_else(|error| cache.get(key).cloned().ok_or(error))
    }
}

fn forward(primary: SocketAddr, request: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect_timeout(&primary, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(format!("{request}\n").as_bytes())?;
    BufReader::new(stream).lines().next().unwrap_or(Err(io::ErrorKind::UnexpectedEof.into()))
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [own, primary, data] = &std::env::args().skip(1).collect::<Vec<_>>()[..] else {
        return Err("usage: store OWN PRIMARY DATA".into());
    };
    let log = File::options().read(true).append(true).create(true).open(format!("{data}/log"))?;
    let text = io::read_to_string(&log)?;
    let entries = text.lines().filter_map(|line| line.split_once(' '));
    let values = Mutex::new(entries.map(|(k, v)| (k.to_owned(), v.to_owned())).collect());
    let primary = (own != primary).then_some(SocketAddr::new(primary.parse()?, PORT));
    let node = &Node { primary, values, log };
    let listener = TcpListener::bind((own.as_str(), PORT))?;
    std::thread::scope(|scope| {
        for stream in listener.incoming().flatten() {
            // An error closes the connection, which leaves the outcome unknown to the client.
            scope.spawn(move || node.serve(&stream));
        }
    });
    Ok(())
}
