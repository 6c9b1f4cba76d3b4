//! Generates the operations on the queues of a broker.
//!
//! A broker must create each queue, and a fault can leave that half done. So unknown outcomes do not retire a queue,
//! which would create new ones just during faults. A queue that never had a message has none to lose, and is not drained.

use crate::generator::mix::{Argument, MixGenerator};
use crate::{Caller, Completion, Emphasis, Generator, Invocation, Settings};
use std::collections::HashSet;

pub(super) struct BrokerGenerator {
    mix: MixGenerator,
    /// The queues that confirmed or delivered a message.
    used: HashSet<Option<String>>,
}

impl BrokerGenerator {
    pub(super) fn new(settings: &Settings) -> Self {
        let rows = [
            ("enqueue", 11, Argument::Unique),
            ("dequeue", 9, Argument::None),
            ("abandon", 2, Argument::None),
        ];
        let mix = MixGenerator::new(settings, &rows, Some("drain"));
        Self { mix: mix.with_stock("enqueue", "dequeue"), used: HashSet::new() }
    }
}

impl Generator for BrokerGenerator {
    fn next(&mut self, caller: &Caller) -> Invocation {
        self.mix.next(caller)
    }

    fn complete(&mut self, _: &Caller, invocation: &Invocation, completion: &Completion) {
        self.mix.update_stock(invocation, completion);
        if matches!(completion, Completion::Ok(item) if invocation.f == "enqueue" || !item.is_null())
        {
            self.used.insert(invocation.key.clone());
        }
    }

    fn complete_late(&mut self, enqueue: &Invocation, completion: &Completion) {
        if matches!(completion, Completion::Ok(_)) {
            self.used.insert(enqueue.key.clone());
        }
    }

    fn exclude(&mut self, f: &str) {
        self.mix.exclude(f);
    }

    fn emphasize(&mut self, emphasis: Emphasis) {
        self.mix.emphasize(emphasis);
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.mix.final_reads().into_iter().filter(|drain| self.used.contains(&drain.key)).collect()
    }
}
