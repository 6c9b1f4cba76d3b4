use harness::testing::{Answer, Client, Invocation, Result, Test};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

struct Connection(BufReader<TcpStream>);

impl Client for Connection {
    fn invoke(&mut self, op: &Invocation) -> Result<Answer> {
        let request = format!("{} {} {}\n", op.f, op.key.as_deref().unwrap_or(""), op.value);
        self.0.get_mut().write_all(request.as_bytes())?;
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        Ok(match line.trim() {
            "ok" => Answer::Done,
            "mismatch" => Answer::Mismatch,
            value => Answer::Value(value.parse()?),
        })
    }
}

#[test]
fn the_store_is_linearizable() {
    Test::from_file("tests/store.toml")
        .bin(env!("CARGO_BIN_EXE_store"))
        .client(|address| Ok(Connection(BufReader::new(TcpStream::connect(address)?))))
        .nodes(3)
        .workload("register")
        .faults(["partition", "kill"])
        .time(Duration::from_secs(6))
        .seed(1)
        .run()
        .assert_valid();
}
