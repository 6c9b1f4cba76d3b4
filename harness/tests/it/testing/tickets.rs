use harness::testing::workloads::{Argument, Linearizable, SequentialSpec, Spec};

/// A ticket machine hands out each number once, in order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Tickets(u64);

impl SequentialSpec for Tickets {
    type Op = ();
    type Ret = u64;
    fn invoke(&mut self, (): &()) -> u64 {
        self.0 += 1;
        self.0
    }
}

impl Spec for Tickets {
    fn describe((): &(), ticket: Option<&u64>) -> String {
        ticket.map_or("draw".to_owned(), |ticket| format!("draw → {ticket}"))
    }
    fn describe_state(&self) -> String {
        format!("{} drawn", self.0)
    }
}

pub(crate) static TICKETS: Linearizable<Tickets> = Linearizable::new(
    "tickets",
    &[("draw", 1, Argument::None)], // each function, its relative frequency, and its argument
    || Tickets(0),                  // the state of each key at the start
    |_function, _argument| Some(()), // converts an operation to an `Op`
    |_op, answer| answer.as_u64(),  // converts an answer to a `Ret`
);
