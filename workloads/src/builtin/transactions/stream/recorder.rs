//! Adds events to the checker's compact representation.

use super::events::EventLine;
use super::text::{Cursor, Word, flat_list};
use crate::Datum;
use crate::builtin::transactions::decode::is_plain_name;
use crate::builtin::transactions::lost::Clock;
use crate::builtin::transactions::marks::Marks;
use crate::builtin::transactions::names::Names;
use checker::transactions::{self, DataType, Operations, Outcome, TxnId, ValueId};
use history::{Kind, Nanos};
use std::collections::HashMap;

/// The state of a process.
enum Client {
    Idle,
    /// The process has an open transaction, with these requested micro-operations.
    Open(TxnId, String),
    /// The last transaction has an unknown outcome, so the number of the process must not be used again.
    Retired,
}

/// The transactions that were read so far.
pub(super) struct Recorder {
    pub(super) data_type: DataType,
    pub(super) transactions: transactions::History,
    pub(super) names: Names,
    pub(super) clock: Clock,
    /// For each transaction, how many events came before its invocation.
    pub(super) positions: Vec<u32>,
    pub(super) ok: u64,
    pub(super) fail: u64,
    /// Whether any read returned a result.
    pub(super) has_observations: bool,
    clients: HashMap<u64, Client>,
}

impl Recorder {
    pub(super) fn new(data_type: DataType) -> Self {
        Self {
            data_type,
            transactions: transactions::History::new(data_type),
            names: Names::default(),
            clock: Clock::default(),
            positions: Vec::new(),
            ok: 0,
            fail: 0,
            has_observations: false,
            clients: HashMap::new(),
        }
    }

    /// Records that a process began the transaction `txn`, and what it requested.
    ///
    /// Returns `None` if the process has an open transaction, or had an unknown outcome.
    pub(super) fn invoke(
        &mut self,
        position: u32,
        event: &EventLine<'_>,
        txn: TxnId,
    ) -> Option<()> {
        let client = self.clients.entry(event.process?).or_insert(Client::Idle);
        if !matches!(client, Client::Idle) {
            return None;
        }
        *client = Client::Open(txn, event.value.to_owned());
        self.positions.push(position);
        self.clock.invoke(txn, Nanos(event.time));
        Some(())
    }

    /// Returns the open transaction of a process.
    pub(super) fn open(&self, process: u64) -> Option<TxnId> {
        match self.clients.get(&process) {
            Some(Client::Open(txn, _)) => Some(*txn),
            _ => None,
        }
    }

    /// Records the end of a transaction.
    pub(super) fn complete(&mut self, event: &EventLine<'_>) -> Option<()> {
        // Events of the nemesis have no process.
        let Some(process) = event.process else { return Some(()) };
        let client = self.clients.get_mut(&process)?;
        let next = if event.kind == Kind::Info { Client::Retired } else { Client::Idle };
        let Client::Open(txn, asked) = std::mem::replace(client, next) else { return None };
        match event.kind {
            Kind::Ok => {
                self.ok += 1;
                self.add(txn, Outcome::Ok, &asked, Some(event.value))
            }
            Kind::Fail => {
                self.fail += 1;
                self.add(txn, Outcome::Fail, &asked, None)
            }
            Kind::Info | Kind::Invoke => self.add(txn, Outcome::Info, &asked, None),
        }
    }

    /// Adds the transactions that never ended.
    pub(super) fn finish(&mut self) -> Option<()> {
        let mut open: Vec<(TxnId, String)> = std::mem::take(&mut self.clients)
            .into_values()
            .filter_map(|client| match client {
                Client::Open(txn, asked) => Some((txn, asked)),
                Client::Idle | Client::Retired => None,
            })
            .collect();
        open.sort_unstable();
        open.iter().try_for_each(|(txn, asked)| self.add(*txn, Outcome::Info, asked, None))
    }

    /// Adds the operations of a transaction that has ended. The answer must repeat the request.
    ///
    /// Walks both texts side by side. Without an answer, only the writes are added. Returns `None` if the texts
    /// differ or are not supported.
    fn add(
        &mut self,
        txn: TxnId,
        outcome: Outcome,
        asked: &str,
        answered: Option<&str>,
    ) -> Option<()> {
        let mut asked = Cursor::new(asked);
        asked.expect("[")?;
        let mut answered = answered.map(Cursor::new);
        if let Some(answered) = &mut answered {
            answered.expect("[")?;
        }

        let mut operations = self.transactions.complete(txn, outcome);
        loop {
            asked.skip_separators();
            let is_end = asked.skip("]");
            if let Some(answered) = &mut answered {
                answered.skip_separators();
                if answered.skip("]") != is_end {
                    return None;
                }
            }
            if is_end {
                return Some(());
            }

            let micro = Micro::begin(&mut asked, self.data_type)?;
            let key = self.names.key(micro.key.text);
            match (&mut answered, micro.is_write) {
                (None, true) => {
                    operations.write(key, value(asked.word()?, &mut self.names)?);
                }
                (None, false) => skip_argument(&mut asked)?,
                (Some(answered), is_write) => {
                    if Micro::begin(answered, self.data_type)? != micro {
                        return None;
                    }
                    if is_write {
                        let word = asked.word()?;
                        if answered.word()? != word {
                            return None;
                        }
                        operations.write(key, value(word, &mut self.names)?);
                    } else {
                        skip_argument(&mut asked)?;
                        let names = &mut self.names;
                        read(self.data_type, &mut operations, key, answered, names)?;
                        self.has_observations = true;
                    }
                    answered.expect("]")?;
                }
            }
            asked.expect("]")?;
        }
    }
}

/// The beginning of a micro-operation.
#[derive(PartialEq, Eq)]
struct Micro<'a> {
    is_write: bool,
    key: Word<'a>,
}

impl<'a> Micro<'a> {
    /// Reads the function and the key.
    #[inline]
    fn begin(cursor: &mut Cursor<'a>, data_type: DataType) -> Option<Self> {
        cursor.expect("[")?;
        let function = cursor.word()?;
        let is_write = match (function.text, data_type) {
            ("r", _) => false,
            ("append", DataType::List) | ("w", DataType::Register) => true,
            _ => return None,
        };
        cursor.skip_separators();
        let key = cursor.word()?;
        cursor.skip_separators();
        let is_natural = || {
            let mut digits = Cursor::new(key.text);
            digits.natural().is_some() && digits.rest.is_empty()
        };
        // The general reader handles all other keys.
        let is_plain = if key.is_name { is_plain_name(key.text) } else { is_natural() };
        (function.is_name && is_plain).then_some(Self { is_write, key })
    }
}

/// Skips the argument of a read, which may be absent. Marked reads are left to the general reader.
#[inline]
fn skip_argument(asked: &mut Cursor<'_>) -> Option<()> {
    if asked.rest.starts_with(']') {
        return Some(());
    }
    let argument = asked.value()?;
    if Marks::may_be_in(argument) { None } else { Some(()) }
}

/// Adds what a read returned. Returns `None` if its text is not supported.
#[inline]
fn read(
    data_type: DataType,
    operations: &mut Operations<'_>,
    key: u32,
    answered: &mut Cursor<'_>,
    names: &mut Names,
) -> Option<()> {
    if data_type == DataType::Register {
        let word = answered.word()?;
        let read = if word.is_null() { None } else { Some(value(word, names)?) };
        operations.read_register(key, read);
        return Some(());
    }

    if !answered.rest.starts_with('[') {
        // Some systems answer null for a list that was never appended to.
        if !answered.word()?.is_null() {
            return None;
        }
        operations.read_list(key, &[]);
        return Some(());
    }

    let list = flat_list(answered)?;
    let mut is_understood = true;
    // The closure parses the next element, and returns its id and the number of bytes consumed.
    operations.read_text(key, list.as_bytes(), |rest| {
        let blanks = rest.iter().take_while(|byte| b" ,\t".contains(byte)).count();
        let rest = &rest[blanks..];
        let length = word_length(rest)?;
        let word =
            std::str::from_utf8(&rest[..length]).ok().and_then(|text| Cursor::new(text).word());
        let value = word.and_then(|word| value(word, names));
        is_understood &= value.is_some();
        Some((value?, blanks + length))
    });
    is_understood.then_some(())
}

/// Returns the length of the first word in the rest of a list, or `None` at the end of the list.
#[inline]
fn word_length(text: &[u8]) -> Option<usize> {
    let is_string = *text.first()? == b'"';
    let end = match is_string {
        // The length includes both quotes.
        true => text[1..].iter().position(|byte| *byte == b'"').map(|end| end + 2),
        false => text.iter().position(|byte| b" ,\t".contains(byte)),
    };
    Some(end.unwrap_or(text.len()))
}

/// Returns the id of a value. Only integers and names are supported.
#[inline]
fn value(word: Word<'_>, names: &mut Names) -> Option<ValueId> {
    if word.is_name {
        return Some(names.value(&Datum::Text(format!("\"{}\"", word.text).into())));
    }
    let mut cursor = Cursor::new(word.text.trim_prefix('-'));
    let magnitude = i64::try_from(cursor.natural()?).ok()?;
    let is_negative = word.text.starts_with('-');
    let is_minus_zero = is_negative && magnitude == 0;
    let is_plain = cursor.rest.is_empty() && !is_minus_zero;
    is_plain.then(|| names.value(&Datum::Integer(if is_negative { -magnitude } else { magnitude })))
}
