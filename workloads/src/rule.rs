//! The rules that a history can break, so that callers need not read the message of a violation.

use checker::Violation;

/// The name that reports use for the check that finds impossible answers.
pub(crate) const IMPOSSIBLE: &str = "the answer itself";

/// Declares [`Rule`]. Each row has a variant, its code and its summary.
macro_rules! rules {
    ($($rule:ident $code:literal $summary:literal)*) => {
        /// What a violation shows, if a built-in workload found it without searching for a legal order.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Rule {
            $(#[doc = $summary] $rule,)*
        }

        const RULES: &[(Rule, &str, &str)] = &[$((Rule::$rule, $code, $summary),)*];
    };
}

rules! {
    ImpossibleAnswer "impossible-answer" "an answer is impossible"
    DependencyCycle "dependency-cycle" "transactions depend on each other in a cycle"
    ForbiddenRead "forbidden-read" "a transaction read what its isolation level forbids"
    LostCommit "lost-commit" "an acknowledged commit is lost"
    IssuedTwice "issued-twice" "a token or lease was issued twice"
    ReleasedTwice "released-twice" "a token was released twice"
    TokenRevived "token-revived" "a token was accepted after it had become invalid"
    LeaseRevived "lease-revived" "a lease was accepted after it had become invalid"
    LeaseEndedEarly "lease-ended-early" "a lease ended before its time"
    LateWrite "late-write" "the value from a previous holder replaced a newer one"
    UnissuedToken "unissued-token" "a token was valid before it was issued"
    ChangeRepeated "change-repeated" "a watch repeated a change or sent it out of order"
    ChangeSkipped "change-skipped" "a watch skipped a change"
    ChangeInvented "change-invented" "a watch sent a change that did not happen"
    RevisionDisputed "revision-disputed" "clients disagree about a revision"
    RevisionWentBack "revision-went-back" "revisions went back"
    PollWentBack "poll-went-back" "a poll went back"
    SendWentBack "send-went-back" "the sends of a client went back"
    OffsetReused "offset-reused" "an offset has two messages"
    MessageDuplicated "message-duplicated" "a message has two offsets"
    PollSkipped "poll-skipped" "a poll skipped a message"
    CommitSkipped "commit-skipped" "the committed offset skips a message"
    UnsentMessage "unsent-message" "a poll returned a message that was not sent"
    WrongAccounts "wrong-accounts" "a read lacks an account, or has an unknown one"
    WrongTotal "wrong-total" "a read has a wrong total"
    NegativeBalance "negative-balance" "a read has a balance below zero"
    ElementLost "element-lost" "an acknowledged element is missing at the end"
    InitialElementLost "initial-element-lost" "an initial element is missing at the end"
    NeverAdded "never-added" "a read shows an element that no client added"
    AddFailed "add-failed" "a read shows an element whose add had failed"
    AddedLater "added-later" "a read shows an element that was added only later"
    WrongSum "wrong-sum" "a read shows a wrong sum"
    WrongEcho "wrong-echo" "an answer did not match the request"
    DuplicateId "duplicate-id" "an id was handed out twice"
    UnwrittenValue "unwritten-value" "a read returned a value that had not been written"
    ReplacedValue "replaced-value" "a read returned a value that had been replaced"
    LostWrite "lost-write" "an acknowledged write is missing at the end"
    Diverged "diverged" "the final reads disagree"
    NoCommonOrder "no-common-order" "no single order explains what all clients read"
    TornTransaction "torn-transaction" "only a part of a transaction is visible"
    UncommittedPoll "uncommitted-poll" "a poll returned a message that was not committed"
    MessageLost "message-lost" "a message is lost"
    MessageRepeated "message-repeated" "a message was delivered too often"
    MessageUnexpected "message-unexpected" "a message came out that had not been enqueued"
    MessageOvertaken "message-overtaken" "a message overtook an older one"
    OrderDisputed "order-disputed" "reads disagree about the order of messages"
    StateDiffers "state-differs" "an object at rest does not stay the same"
}

impl Rule {
    /// Returns the rule that a violation breaks. `None` if the checker found that no order is legal.
    #[must_use]
    pub fn of(violation: &Violation) -> Option<Self> {
        let is_impossible = violation.by == IMPOSSIBLE;
        Self::from_code(violation.by).or(is_impossible.then_some(Self::ImpossibleAnswer))
    }

    /// Returns the rule that has this code.
    #[must_use]
    pub fn from_code(code: &str) -> Option<Self> {
        RULES.iter().find(|(_, known, _)| *known == code).map(|(rule, ..)| *rule)
    }

    /// Returns the name of the rule in files and in [`Violation::by`]. It never changes.
    #[must_use]
    pub fn code(self) -> &'static str {
        let (_, code, _) = RULES[self as usize];
        code
    }

    /// Says in a few words what went wrong, without keys and values.
    #[must_use]
    pub fn summary(self) -> &'static str {
        let (.., summary) = RULES[self as usize];
        summary
    }
}
