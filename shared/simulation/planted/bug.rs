//! Mistakes that the simulation must find. `mistakes.patch` makes them, each where [`is`] is asked; the comment
//! there is the thought that leads to the mistake. This module is part of `contracts` in that copy.
//!
//! A mistake is planted for one thread, as a simulated world has one.

use std::{fmt, str::FromStr};

/// A mistake, and the rule that it breaks. Names in brackets are sections of `services/README.md`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Bug {
    /// A wake-up is acknowledged only when the execution is at rest (Rest).
    AckBeforeRest,
    /// A repeat, or a delivery that appended nothing, arms every timer that the state waits for
    /// (Timers).
    LostTimer,
    /// An attempt is taken over only by a process that holds a delivery of its wake-up (Ownership).
    ForeignWakeUp,
    /// An append counts as one's own after a conflict only if the stored bytes equal the bytes
    /// sent (Appending).
    OwnById,
    /// A message is acknowledged without an append only once the fold has reached its version
    /// (The loop).
    StaleNothing,
    /// A vote counts for the block that it names, and for no other (States).
    VoteWithoutBlock,
    /// Facts are confirmed with the catalogue's leader after the message was received
    /// (The loop, Facts).
    OldBundle,
    /// Every append carries the guard of its version (Appending).
    NoGuard,
    /// A step's idempotency key is never the same for two executions of one plan (Plans).
    KeyForgetsExecution,
    /// Taking an attempt over is not counted as a retry (Ownership).
    TakeoverIsRetry,
    /// Stopping starts nothing new (States).
    SiblingStarts,
    /// The requester of an execution has no vote on it (States).
    RequesterVotes,
    /// A vote counts if its recorded time is before the expiry of its block (States).
    LateVote,
    /// A message that is put off is acknowledged once a timer stands in its place (The loop).
    PutOffForgets,
    /// An append without an answer has an unknown end: the same bytes are sent again (Appending).
    EndWithoutAppend,
    /// The wake-up is still held when a call is sent (Ownership).
    SendsAfterPause,
    /// The driver of an execution writes nothing while another writer has its turn.
    KeepsWriting,
    /// An effect that may have happened and cannot be undone is repeated only by a person's decision
    /// (States).
    RepeatsInDoubt,
    /// A late result is taken into the record, also after the end (States).
    EndForgetsReports,
    /// No worker is no try: the step waits for one (States).
    AbsenceIsTry,
    /// Nothing new begins that a hold covers (States).
    ApprovedUnderHold,
    /// What a person said to be done is not done again (States, Resolving).
    WordIsNothing,
    /// A ready step is skipped if its condition is false (States).
    ForgetsCondition,
    /// A ready step is skipped if a step that it needs was skipped (States).
    SkippedIsDone,
    /// A step begins after another one also if that was skipped (States).
    AwaitsSkipped,
    /// What ended last is undone first (Undoing).
    UndoneAnyhow,
    /// Without a person's word, nobody undoes what may not have been done (Undoing).
    UndoneUnasked,
    /// A message counts also if it came before the step that waits for it (`schemas/plans.md`, Signals).
    EarlySignalLost,
    /// A step that a person has done again has another key (Plans).
    RedoneUnderOldKey,
    /// Each item of a list has exactly one step (`schemas/plans.md`, Lists).
    ItemDoubled,
    /// The id of a scheduled execution follows from its schedule and its time (The loop, Schedules).
    ScheduledTwice,
    /// A deputy votes only within the period (States).
    DeputyAnyTime,
    /// Nobody approves inputs that they wrote. Rules 2 had this fault.
    CorrectorApproves,
    /// A step that runs again counts again in its budgets. Rules 2 had this fault.
    RepetitionIsFree,
    /// The compensation of a corrected step requires approval. Rules 2 had this fault.
    RefundsAsPlanned,
    /// JSON numbers are divided as doubles. Rules 2 had this fault.
    DividesAsIntegers,
}

impl Bug {
    pub const ALL: [Self; 36] = [
        Self::AckBeforeRest,
        Self::LostTimer,
        Self::ForeignWakeUp,
        Self::OwnById,
        Self::StaleNothing,
        Self::VoteWithoutBlock,
        Self::OldBundle,
        Self::NoGuard,
        Self::KeyForgetsExecution,
        Self::TakeoverIsRetry,
        Self::SiblingStarts,
        Self::RequesterVotes,
        Self::LateVote,
        Self::PutOffForgets,
        Self::EndWithoutAppend,
        Self::SendsAfterPause,
        Self::KeepsWriting,
        Self::RepeatsInDoubt,
        Self::EndForgetsReports,
        Self::AbsenceIsTry,
        Self::ApprovedUnderHold,
        Self::WordIsNothing,
        Self::ForgetsCondition,
        Self::SkippedIsDone,
        Self::AwaitsSkipped,
        Self::UndoneAnyhow,
        Self::UndoneUnasked,
        Self::EarlySignalLost,
        Self::RedoneUnderOldKey,
        Self::ItemDoubled,
        Self::ScheduledTwice,
        Self::DeputyAnyTime,
        Self::CorrectorApproves,
        Self::RepetitionIsFree,
        Self::RefundsAsPlanned,
        Self::DividesAsIntegers,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::AckBeforeRest => "ack-before-rest",
            Self::LostTimer => "lost-timer",
            Self::ForeignWakeUp => "foreign-wake-up",
            Self::OwnById => "own-by-id",
            Self::StaleNothing => "stale-nothing",
            Self::VoteWithoutBlock => "vote-without-block",
            Self::OldBundle => "old-bundle",
            Self::NoGuard => "no-guard",
            Self::KeyForgetsExecution => "key-forgets-execution",
            Self::TakeoverIsRetry => "takeover-is-retry",
            Self::SiblingStarts => "sibling-starts",
            Self::RequesterVotes => "requester-votes",
            Self::LateVote => "late-vote",
            Self::PutOffForgets => "put-off-forgets",
            Self::EndWithoutAppend => "end-without-append",
            Self::SendsAfterPause => "sends-after-pause",
            Self::KeepsWriting => "keeps-writing",
            Self::RepeatsInDoubt => "repeats-in-doubt",
            Self::EndForgetsReports => "end-forgets-reports",
            Self::AbsenceIsTry => "absence-is-try",
            Self::ApprovedUnderHold => "approved-under-hold",
            Self::WordIsNothing => "word-is-nothing",
            Self::ForgetsCondition => "forgets-condition",
            Self::SkippedIsDone => "skipped-is-done",
            Self::AwaitsSkipped => "awaits-skipped",
            Self::UndoneAnyhow => "undone-anyhow",
            Self::UndoneUnasked => "undone-unasked",
            Self::EarlySignalLost => "early-signal-lost",
            Self::RedoneUnderOldKey => "redone-under-old-key",
            Self::ItemDoubled => "item-doubled",
            Self::ScheduledTwice => "scheduled-twice",
            Self::DeputyAnyTime => "deputy-any-time",
            Self::CorrectorApproves => "corrector-approves",
            Self::RepetitionIsFree => "repetition-is-free",
            Self::RefundsAsPlanned => "refunds-as-planned",
            Self::DividesAsIntegers => "divides-as-integers",
        }
    }
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("no bug is called `{0}`")]
pub struct UnknownBug(String);

impl FromStr for Bug {
    type Err = UnknownBug;

    fn from_str(text: &str) -> Result<Self, UnknownBug> {
        Self::ALL
            .into_iter()
            .find(|bug| bug.as_str() == text)
            .ok_or_else(|| UnknownBug(text.chars().take(64).collect()))
    }
}

thread_local! {
    static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

/// Makes the mistake, or none, on this thread from now on.
pub fn plant(bug: Option<Bug>) {
    PLANTED.set(bug);
}

/// Returns true if this thread makes the mistake.
pub fn is(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}
