//! Reads the file formats of the published histories.

use crate::recorded::{Event, Op, Recorded, Transaction};
use checker::transactions::{DataType, Outcome};
use std::collections::HashMap;

/// A JSON or EDN value. Maps are lists of keys and values.
#[derive(Clone, Debug, PartialEq)]
enum Value {
    Atom(String),
    List(Vec<Value>),
}

impl Value {
    fn text(&self) -> &str {
        if let Self::Atom(text) = self { text } else { "" }
    }

    fn items(&self) -> &[Value] {
        if let Self::List(items) = self { items } else { &[] }
    }

    fn field(&self, name: &str) -> Option<&Value> {
        let (pairs, _) = self.items().as_chunks();
        pairs.iter().find(|[key, _]| key.text() == name).map(|[_, value]| value)
    }
}

/// Parses values up to a closing bracket. Colons and commas count as spaces, which suits JSON and
/// EDN.
fn parse(text: &mut std::iter::Peekable<std::str::Chars<'_>>) -> Vec<Value> {
    let mut values = Vec::new();
    while let Some(next) = text.next() {
        match next {
            '[' | '{' | '(' => values.push(Value::List(parse(text))),
            ']' | '}' | ')' => return values,
            '"' => {
                let mut string = String::new();
                while let Some(next) = text.next_if(|next| *next != '"') {
                    string.push(if next == '\\' { text.next().unwrap_or(next) } else { next });
                }
                text.next();
                values.push(Value::Atom(string));
            }
            next if next.is_whitespace() || ":,#".contains(next) => {}
            next => {
                let mut atom = String::from(next);
                while let Some(next) =
                    text.next_if(|next| !next.is_whitespace() && !":,]})".contains(*next))
                {
                    atom.push(next);
                }
                values.push(Value::Atom(atom));
            }
        }
    }
    values
}

/// Assigns a number to each name, starting at 0.
#[derive(Default)]
struct Numbers(HashMap<String, u32>);

impl Numbers {
    fn of(&mut self, name: &str) -> u32 {
        let next = self.0.len() as u32;
        *self.0.entry(name.to_owned()).or_insert(next)
    }
}

/// Reads a history of Elle or elle-cli.
pub(crate) fn elle(text: &str, data_type: DataType) -> Recorded {
    let text: Vec<_> = text.lines().filter(|line| !line.starts_with(';')).collect();
    let mut events = parse(&mut text.join("\n").chars().peekable());
    if let [Value::List(items)] = &events[..]
        && items.iter().all(|item| item.field("type").is_some())
    {
        events = items.clone();
    }

    let mut keys = Numbers::default();
    let mut values = Numbers::default();
    let mut recorded = Recorded { data_type, transactions: Vec::new(), events: Vec::new() };
    let mut open = HashMap::new();
    for event in &events {
        let named = event.field("process").map(|process| process.text().parse().ok());
        if named == Some(None) {
            continue; // the nemesis
        }
        let named = named.flatten();
        // In a history without processes, each transaction gets its own.
        let process = named.unwrap_or(recorded.transactions.len() as u64 - open.len() as u64);

        let ops = event.field("value").map_or(&[][..], Value::items).iter().map(|op| {
            let [function, key, value] = op.items() else { panic!("not an operation: {op:?}") };
            let key = keys.of(key.text());
            match (function.text(), value) {
                ("r", Value::List(list)) => {
                    Op::Read(key, list.iter().map(|value| values.of(value.text())).collect())
                }
                ("r", value) if ["nil", "null"].contains(&value.text()) => {
                    Op::Read(key, Vec::new())
                }
                ("r", value) => Op::Read(key, vec![values.of(value.text())]),
                _ => Op::Write(key, values.of(value.text())),
            }
        });
        let ops: Vec<Op> = ops.collect();

        let outcome = match event.field("type").map_or("", Value::text) {
            "invoke" => {
                open.insert(process, recorded.transactions.len());
                recorded.events.push(Event::Invoke(recorded.transactions.len()));
                recorded.transactions.push(Transaction { process, outcome: Outcome::Info, ops });
                continue;
            }
            "ok" => Outcome::Ok,
            "fail" => Outcome::Fail,
            _ => Outcome::Info,
        };

        let txn = open.remove(&process).unwrap_or_else(|| panic!("no invocation: {event:?}"));
        recorded.events.push(Event::Complete(txn));
        recorded.transactions[txn] = Transaction { process, outcome, ops };
    }

    recorded.events.extend(open.into_values().map(Event::Complete));
    recorded
}

/// Reads a history that has sessions but no times. The transactions run one after another.
fn sessions(accesses: impl Iterator<Item = (bool, u32, u32, u64, String)>) -> Recorded {
    let mut recorded =
        Recorded { data_type: DataType::Register, transactions: Vec::new(), events: Vec::new() };
    let mut last = None;
    for (is_write, key, value, process, txn) in accesses {
        if last.as_ref() != Some(&(process, txn.clone())) {
            last = Some((process, txn));
            let place = recorded.transactions.len();
            recorded.events.extend([Event::Invoke(place), Event::Complete(place)]);
            recorded.transactions.push(Transaction {
                process,
                outcome: Outcome::Ok,
                ops: Vec::new(),
            });
        }
        let op = if is_write { Op::Write(key, value) } else { Op::Read(key, vec![value]) };
        recorded.transactions.last_mut().expect("a transaction").ops.push(op);
    }
    recorded
}

/// Reads the format of AWDIT: lines such as `w 0 1`, with separators between transactions and
/// between sessions.
pub(crate) fn awdit(text: &str) -> Recorded {
    let mut process = 0;
    let mut txn = 0;
    let accesses = text.lines().filter_map(|line| {
        if line.starts_with("====") {
            process += 1;
        } else if line.starts_with("----") {
            txn += 1;
        } else if let [function, key, value] = line.split_whitespace().collect::<Vec<_>>()[..] {
            let number = |text: &str| text.parse().expect("a number");
            return Some((function == "w", number(key), number(value), process, txn.to_string()));
        }
        None
    });
    sessions(accesses.collect::<Vec<_>>().into_iter())
}

/// Reads the format of IsoVista: `w(key,value,session,transaction)`.
pub(crate) fn isovista(text: &str) -> Recorded {
    sessions(text.lines().filter_map(|line| {
        let (function, rest) = line.split_once('(')?;
        let [key, value, session, txn] =
            rest.trim_end().trim_end_matches(')').split(',').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let number = |text: &str| text.parse().expect("a number");
        Some((
            function == "w",
            number(key),
            number(value),
            session.parse().expect("a number"),
            txn.to_owned(),
        ))
    }))
}
