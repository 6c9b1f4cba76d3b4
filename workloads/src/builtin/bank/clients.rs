//! The bank's clients, which transfer small amounts between a few accounts and read all balances.

use crate::client::store::{self, Store, StoreEntry, StoreStep};
use crate::generator::random::WorkerStreams;
use crate::{Caller, ClientError, Generator, Invocation};
use history::NodeId;
use serde_json::{Value, json};

const ACCOUNTS: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
/// The opening balance of each account. It is small, so that accounts often run dry.
const FIRST_BALANCE: i64 = 10;
const LARGEST_AMOUNT: u64 = 5;

/// Returns the balances at the start of a run.
pub(super) fn first_balances() -> Value {
    ACCOUNTS.iter().map(|account| (*account, FIRST_BALANCE)).collect()
}

fn read() -> Invocation {
    Invocation { f: "read", key: None, value: Value::Null }
}

fn transfer(from: u64, to: u64, amount: u64) -> Invocation {
    let [from, to] = [from, to].map(|number| ACCOUNTS[number as usize % ACCOUNTS.len()]);
    Invocation {
        f: "transfer",
        key: None,
        value: json!({"from": from, "to": to, "amount": amount}),
    }
}

/// Returns a transfer and a read. Each attempt withdraws from a different account, because an account may
/// be empty.
pub(super) fn recovery(node: NodeId, attempt: u64) -> Vec<Invocation> {
    let from = 2 * u64::from(node.0) + attempt;
    vec![transfer(from, from + 1, 1), read()]
}

/// Generates transfers and reads.
pub(super) struct BankGenerator(pub(super) WorkerStreams);

impl Generator for BankGenerator {
    fn next(&mut self, caller: &Caller) -> Invocation {
        let random = self.0.of(caller.worker);
        if caller.reads_only || random.below(3) == 0 {
            return read();
        }
        let accounts = ACCOUNTS.len() as u64;
        let from = random.below(accounts);
        // `transfer` wraps the number around, so this is any account other than `from`.
        let to = from + 1 + random.below(accounts - 1);
        let amount = 1 + random.below(LARGEST_AMOUNT);
        transfer(from, to, amount)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![read()]
    }
}

/// Performs an operation on a store. Each account is a key, and a missing key has the opening
/// balance.
pub(super) async fn perform(
    store: &mut dyn Store,
    invocation: &Invocation,
    allows_overdraft: bool,
) -> Result<Value, ClientError> {
    if invocation.f == "read" {
        let entries = store::read(store, &ACCOUNTS.map(str::to_owned)).await?;
        return Ok(ACCOUNTS.into_iter().zip(balances(&entries)?).collect());
    }

    let input = &invocation.value;
    let keys: [String; 2] = [store::argument(&input["from"])?, store::argument(&input["to"])?];
    let amount: i64 = store::argument(&input["amount"])?;

    let (entries, guards) = store::read_for_update(store, &keys).await?;
    let before = balances(&entries)?;
    let from_balance = before[0];
    let to_balance = before[1];
    if from_balance < amount && !allows_overdraft {
        return Err(ClientError::definite("insufficient-funds", "insufficient funds"));
    }

    let after = [from_balance.saturating_sub(amount), to_balance.saturating_add(amount)];
    let writes =
        keys.into_iter().zip(after).map(|(key, sum)| StoreStep::Write(key, sum.to_string()));
    store::commit(store, guards, writes.collect()).await?;
    Ok(input.clone())
}

fn balances(entries: &[Option<StoreEntry>]) -> Result<Vec<i64>, ClientError> {
    entries.iter().map(|entry| Ok(store::parse(entry.as_ref())?.unwrap_or(FIRST_BALANCE))).collect()
}
