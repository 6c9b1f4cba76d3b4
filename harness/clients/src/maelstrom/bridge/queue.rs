//! Bounded queues of messages, which drop the oldest message when they are full.
//!
//! The queues are short, because a slow node would otherwise only see outdated messages. A network
//! may lose messages, so the bridge drops what does not fit. Dropped messages are counted, logged
//! and reported with the verdict ([`Log::dropped`]), because a node that never resends may look
//! faulty as a result. Adding a message never blocks, so the bridge reads a node's output at full
//! speed even if a receiver is slow.

use super::log::Log;
use crate::maelstrom::line::LIMIT_BYTES;
use parking_lot::Mutex;
use recording::ring::{self, MessageId, RingStep};
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::Notify;

/// The maximum number of messages in a queue.
const MAX_MESSAGES: usize = 1_000;
/// The maximum size of the messages in a queue, in bytes. The longest line fits.
const MAX_BYTES: usize = LIMIT_BYTES;

/// A queue of messages: lines without their newline.
#[derive(Debug)]
pub(super) struct Queue {
    /// The name of the receiver, for the log.
    name: String,
    log: Arc<Log>,
    state: Mutex<QueueState>,
    filled: Notify,
}

/// Which recorded message a line is, if any. The record learns when the line is dropped or delivered.
#[derive(Clone, Copy, Debug)]
pub(super) enum Trace {
    None,
    /// The line leaves this queue for the network.
    Outgoing(MessageId),
    /// The line leaves this queue for the node's program.
    Incoming(MessageId),
}

#[derive(Debug, Default)]
struct QueueState {
    lines: VecDeque<(Vec<u8>, Trace)>,
    bytes: usize,
    dropped: u64,
}

impl Queue {
    pub(super) fn new(name: String, log: Arc<Log>) -> Arc<Self> {
        Arc::new(Self { name, log, state: Mutex::default(), filled: Notify::new() })
    }

    /// Adds a line, and drops the oldest lines if the queue is full.
    pub(super) fn push(&self, line: Vec<u8>) {
        self.push_traced(line, Trace::None);
    }

    /// Appends a line, and drops the oldest lines while the queue is over its limits. The new line always stays.
    /// `trace` identifies the line among the recorded messages, so that its loss can be recorded.
    pub(super) fn push_traced(&self, line: Vec<u8>, trace: Trace) {
        let (newly_dropped, total_to_log) = {
            let mut state = self.state.lock();
            state.bytes += line.len();
            state.lines.push_back((line, trace));

            let dropped_before = state.dropped;
            while state.lines.len() > MAX_MESSAGES
                || (state.bytes > MAX_BYTES && state.lines.len() > 1)
            {
                let Some((oldest, trace)) = state.lines.pop_front() else { break };
                if let Trace::Outgoing(id) | Trace::Incoming(id) = trace {
                    ring::ended(RingStep::Dropped, id);
                }
                state.bytes -= oldest.len();
                state.dropped += 1;
            }

            // Log the total only when it reaches another power of two.
            let has_reached_power_of_two =
                dropped_before.checked_ilog2() != state.dropped.checked_ilog2();
            (state.dropped - dropped_before, has_reached_power_of_two.then_some(state.dropped))
        };

        self.log.dropped(newly_dropped);
        self.filled.notify_one();
        if let Some(dropped) = total_to_log {
            let name = &self.name;
            self.log.write_line(&format!(
                "the queue is full for {name}: {dropped} messages dropped so far"
            ));
        }
    }

    /// Removes the oldest line, waiting if the queue is empty. Must not be called concurrently.
    pub(super) async fn take(&self) -> Vec<u8> {
        loop {
            if let Some(line) = self.try_take() {
                return line;
            }
            self.filled.notified().await;
        }
    }

    /// Removes the oldest line, if there is one.
    pub(super) fn try_take(&self) -> Option<Vec<u8>> {
        let mut state = self.state.lock();
        let (line, trace) = state.lines.pop_front()?;
        if let Trace::Incoming(id) = trace {
            ring::ended(RingStep::Delivered, id);
        }
        state.bytes -= line.len();
        Some(line)
    }
}

#[cfg(test)]
mod tests {
    use super::{Log, MAX_BYTES, MAX_MESSAGES, Queue};

    #[test]
    fn lines_come_out_in_order_and_the_oldest_make_room() {
        let (log, said) = Log::kept();
        let queue = Queue::new("n2".to_owned(), std::sync::Arc::clone(&log));
        for number in 0..MAX_MESSAGES + 3 {
            queue.push(number.to_string().into_bytes());
        }

        // The log counts the dropped messages of all queues of a bridge together.
        let other = Queue::new("n3".to_owned(), std::sync::Arc::clone(&log));
        (0..=MAX_MESSAGES).for_each(|_| other.push(Vec::new()));

        assert_eq!(queue.try_take(), Some(b"3".to_vec()), "the three oldest lines were dropped");
        assert_eq!(queue.try_take(), Some(b"4".to_vec()));

        log.ended();
        let said = said();
        let told: Vec<&str> = said.lines().collect();
        let dropped =
            |name, count| format!("the queue is full for {name}: {count} messages dropped so far");
        assert_eq!(told[..3], [dropped("n2", 1), dropped("n2", 2), dropped("n3", 1)]);
        assert!(told[3].ends_with(r#"{"broken":0,"too_long":0,"dropped":4}"#), "{said}");
    }

    #[test]
    fn a_few_large_lines_are_too_much_too_and_the_newest_always_stays() {
        let queue = Queue::new("n2".to_owned(), Log::kept().0);
        let half = MAX_BYTES / 2;
        for letter in *b"abc" {
            queue.push(vec![letter; half]);
        }
        assert_eq!(queue.try_take().map(|line| line[0]), Some(b'b'), "only two halves fit");

        queue.push(vec![b'd'; 2 * MAX_BYTES]);
        assert_eq!(queue.try_take().map(|line| line[0]), Some(b'd'));
        assert_eq!(queue.try_take(), None, "the oversized line has displaced all others");

        queue.push(b"e".to_vec());
        assert_eq!(
            queue.try_take(),
            Some(b"e".to_vec()),
            "the count of bytes came back to nothing"
        );
    }

    #[tokio::test]
    async fn whoever_waits_for_a_line_gets_it() {
        let queue = Queue::new("n2".to_owned(), Log::kept().0);
        let taking = queue.take();
        let (line, ()) = tokio::join!(taking, async { queue.push(b"late".to_vec()) });
        assert_eq!(line, b"late");
    }
}
