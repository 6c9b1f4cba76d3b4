//! Message rules as plain values: what a rule does, the fate of each message, and the counters.

use crate::network::link::Link;
use crate::random::Random;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The highest allowed loss probability. For more loss, cut the link instead.
const MAX_LOSS: f64 = 0.5;
/// The longest allowed delay, in milliseconds.
const MAX_DELAY_MS: u64 = 2000;
/// Probabilities are rounded to millionths before they are compared with a random number.
const MILLION: u64 = 1_000_000;
/// A bit that is set in the numbers of replies, to distinguish them from requests.
const REPLY_BIT: u64 = 1 << 63;

/// The faults to apply to each message on a link, independently of other messages.
/// [`crate::Entry::how`] holds these fields for the class `message`. Probabilities are between 0
/// and 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MessageRule {
    /// The probability of dropping a request message. If it is the only message, the whole call is lost.
    pub drop_request: f64,
    /// The probability of dropping a reply message. The request has taken effect by then.
    pub drop_reply: f64,
    /// The probability of duplicating a request message. If it is the only message, the call is made twice.
    pub duplicate: f64,
    /// The minimum and maximum delay of request messages and of whole replies, in milliseconds. Each gets its own
    /// random delay, so they overtake each other.
    pub delay_ms: [u64; 2],
    /// Whether old messages are occasionally replayed. A whole call is only replayed if it was
    /// made under this rule.
    pub replay: bool,
}

impl MessageRule {
    /// Checks that the rule is valid and has an effect.
    ///
    /// # Errors
    /// Says what is wrong with the rule, as a sentence fragment.
    pub fn check(&self) -> Result<(), String> {
        let within = |word: &str, value: f64, most: f64| {
            let fits = (0.0..=most).contains(&value);
            if fits { Ok(()) } else { Err(format!("`{word}` must be from 0 to {most}")) }
        };
        within("drop_request", self.drop_request, MAX_LOSS)?;
        within("drop_reply", self.drop_reply, MAX_LOSS)?;
        within("duplicate", self.duplicate, 1.0)?;
        let [low, high] = self.delay_ms;
        if low > high || high > MAX_DELAY_MS {
            return Err(format!("`delay_ms` must be [least, most], at most {MAX_DELAY_MS}"));
        }
        let disturbed = self.drop_request + self.drop_reply + self.duplicate;
        // A constant delay reorders nothing, and messages that are only late do not count as an effect.
        if disturbed == 0.0 && low == high && !self.replay {
            return Err("its `how` has no observable effect".to_owned());
        }
        Ok(())
    }

    /// Returns the fate of message `number` on `link`. It depends only on the rule and these arguments.
    pub fn fate(&self, seed: u64, link: Link, number: u64) -> MessageFate {
        let mut random = stream(seed, link, number & !REPLY_BIT);
        let drop = happens(&mut random, self.drop_request);
        let duplicate = happens(&mut random, self.duplicate);
        let [low, high] = self.delay_ms.map(Duration::from_millis);
        MessageFate { drop, duplicate, delay: random.between(low, high) }
    }

    /// Returns whether reply `number` on `link` is lost.
    pub fn loses_reply(&self, seed: u64, link: Link, number: u64) -> bool {
        happens(&mut stream(seed, link, number | REPLY_BIT), self.drop_reply)
    }
}

/// Returns the random stream for one message.
pub fn stream(seed: u64, link: Link, number: u64) -> Random {
    let pair = u64::from(link.from.0) << 32 | u64::from(link.to.0);
    // Multiplying by 2^64 divided by the golden ratio spreads the pair over all bits.
    Random::new(seed ^ pair.wrapping_mul(0x9E37_79B9_7F4A_7C15), number)
}

fn happens(random: &mut Random, probability: f64) -> bool {
    // Both numbers are integers below 2^53, so the conversion is exact.
    (random.below(MILLION) as f64) < (probability * MILLION as f64).round()
}

/// What happens to one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageFate {
    /// Whether it is lost.
    pub drop: bool,
    /// Whether it is sent twice.
    pub duplicate: bool,
    /// How long it is kept back.
    pub delay: Duration,
}

/// Counters of what happened to messages. They are updated when a message is actually affected, not when its fate is
/// decided.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageCounts {
    /// Request messages that arrived.
    pub requests: u64,
    /// Reply messages that arrived.
    pub replies: u64,
    /// Request messages that were lost.
    pub dropped_requests: u64,
    /// Reply messages that were lost.
    pub dropped_replies: u64,
    /// Messages that were sent a second time.
    pub duplicated: u64,
    /// Messages that were sent with a delay.
    pub delayed: u64,
    /// Delayed messages that were overtaken by a later message of the same method, and overtaken replies.
    pub reordered: u64,
    /// Old messages that were sent again.
    pub replayed: u64,
}

impl MessageCounts {
    /// Returns how many messages were lost, duplicated, reordered or replayed.
    #[must_use]
    pub fn touched(&self) -> u64 {
        let lost = self.dropped_requests + self.dropped_replies;
        lost + self.duplicated + self.reordered + self.replayed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::NodeId;

    const RULE: MessageRule = MessageRule {
        drop_request: 0.2,
        drop_reply: 0.1,
        duplicate: 0.3,
        delay_ms: [5, 90],
        replay: false,
    };

    #[test]
    fn a_fate_depends_on_seed_link_and_number_alone() {
        let link = Link::new(NodeId(1), NodeId(2));
        let fates = |seed, link| -> Vec<MessageFate> {
            (0..100).map(|number| RULE.fate(seed, link, number)).collect()
        };
        assert_eq!(fates(1, link), fates(1, link));
        assert_ne!(fates(1, link), fates(2, link));
        assert_ne!(fates(1, link), fates(1, link.reversed()));
        let first: Vec<u128> = fates(7, link).iter().take(6).map(|f| f.delay.as_millis()).collect();
        assert_eq!(first, [88, 85, 26, 41, 78, 41], "these values never change");
    }

    #[test]
    fn fates_are_as_frequent_as_asked() {
        let link = Link::new(NodeId(3), NodeId(1));
        let fates: Vec<MessageFate> =
            (0..10_000).map(|number| RULE.fate(9, link, number)).collect();
        let count =
            |is: &dyn Fn(&MessageFate) -> bool| fates.iter().filter(|fate| is(fate)).count();

        assert!(
            (1800..2200).contains(&count(&|fate| fate.drop)),
            "the rule drops 20% of the messages"
        );
        assert!(
            (2800..3200).contains(&count(&|fate| fate.duplicate)),
            "the rule duplicates 30% of the messages"
        );
        let delays = Duration::from_millis(5)..=Duration::from_millis(90);
        assert!(fates.iter().all(|fate| delays.contains(&fate.delay)));

        // The rule loses 10% of the replies.
        let lost = (0..10_000).filter(|&number| RULE.loses_reply(9, link, number)).count();
        assert!((850..1150).contains(&lost), "{lost}");
    }

    #[test]
    fn rules_that_ask_for_too_much_or_nothing_are_refused() {
        assert_eq!(RULE.check(), Ok(()));
        let refused = |rule: MessageRule| assert!(rule.check().is_err(), "{rule:?}");
        refused(MessageRule::default());
        refused(MessageRule { drop_request: 0.6, ..RULE });
        refused(MessageRule { drop_reply: -0.1, ..RULE });
        refused(MessageRule { duplicate: f64::NAN, ..RULE });
        refused(MessageRule { delay_ms: [9, 3], ..RULE });
        refused(MessageRule { delay_ms: [0, 5000], ..RULE });
    }
}
