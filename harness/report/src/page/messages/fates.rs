//! Pairs sent messages with the records of their arrival.
//!
//! Messages have no numbers, so they are paired by content and order. If some of several equal messages are lost, the
//! records may not say which. The pairing is therefore made twice, once with the earliest possible messages and once
//! with the latest. The latest are reported, and a fate is unsure where the two pairings differ.

use records::messages::Fate;
use records::messages::ring::{MessageId, RingRecord, RingStep};
use std::collections::HashMap;

/// A message whose content is not decoded yet. Times are on the run's clock.
#[derive(Clone, Debug)]
pub(super) struct SentMessage {
    pub(super) time: u64,
    pub(super) from: u16,
    pub(super) id: MessageId,
    pub(super) content: Vec<u8>,
    /// How and when the message ended, if that was recorded.
    pub(super) end: Option<(Fate, u64)>,
    pub(super) is_unsure: bool,
}

/// The records of all nodes.
#[derive(Debug, Default)]
pub(super) struct Records {
    sent: Vec<SentMessage>,
    ends: HashMap<MessageId, Vec<(Fate, u64)>>,
}

impl Records {
    pub(super) fn add(&mut self, RingRecord { step, from, id, time, content }: RingRecord<'_>) {
        let fate = match step {
            RingStep::Delivered => Fate::Delivered,
            RingStep::Dropped => Fate::Dropped,
            RingStep::Sent => {
                let content = content.to_vec();
                return self.sent.push(SentMessage {
                    time,
                    from,
                    id,
                    content,
                    end: None,
                    is_unsure: false,
                });
            }
        };
        self.ends.entry(id).or_default().push((fate, time));
    }

    /// Returns the messages with their ends, in the order in which they were sent. An end is a fate and its time.
    pub(super) fn pair(self) -> Vec<SentMessage> {
        let Self { mut sent, ends } = self;
        sent.sort_by_key(|message| message.time);
        let mut equals: HashMap<MessageId, Vec<usize>> = HashMap::new();
        for (at, message) in sent.iter().enumerate() {
            equals.entry(message.id).or_default().push(at);
        }

        for (id, ends) in ends {
            if let Some(equal) = equals.get(&id) {
                pair_equal_messages(&mut sent, equal, ends);
            }
        }
        sent
    }
}

/// Distributes `ends` over messages with the same content. `equal` has their positions in `sent`, in the order of time.
fn pair_equal_messages(sent: &mut [SentMessage], equal: &[usize], mut ends: Vec<(Fate, u64)>) {
    ends.sort_by_key(|(_, time)| *time);
    // Forwards: give each end to the earliest unpaired message, if that had been sent by then.
    let mut earliest = vec![None; equal.len()];
    let mut next = 0;
    for &(fate, ended) in &ends {
        if equal.get(next).is_some_and(|at| sent[*at].time <= ended) {
            earliest[next] = Some((fate, ended));
            next += 1;
        }
    }
    // Backwards: give each message the latest remaining end, unless that precedes it. This pairing is reported.
    for (at, earliest) in equal.iter().zip(earliest).rev() {
        let message = &mut sent[*at];
        message.end = ends.pop_if(|(_, time)| message.time <= *time);
        message.is_unsure = message.end != earliest;
    }
}
