//! The invariants that the simulation checks, and how a violation is reported.

use contracts::{ids::ExecutionId, time::Timestamp};

/// An invariant that a history can violate. The display text states the invariant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Rule {
    /// `shared/docs/internals/event-log.md`, "Appending": the broker stores a version only if it does not exist yet.
    #[error("the versions of an aggregate must have no duplicates or gaps")]
    Versions,
    /// `shared/docs/internals/event-log.md`, "Envelope and hash": `ce-prevhash` is the hash of the previous version.
    #[error("every event must contain the hash of the previous version")]
    Chain,
    /// `shared/docs/internals/event-log.md`, "Envelope and hash": `ce-time` is the later of the clock and the time of the previous
    /// event.
    #[error("the times of an aggregate's events must not decrease")]
    Times,
    /// `shared/docs/internals/architecture.md`, "Events": the table lists the writer of each event.
    #[error("every event must be written by the service that owns it")]
    Writer,
    /// `shared/docs/internals/executions.md`, "The execution state machine": the states of an execution and its steps. At most five drafts are accepted.
    #[error("every event must be valid in the current state")]
    WrongState,
    /// `shared/docs/internals/executions.md`, "The execution state machine": only a retry may follow a final event,
    /// and only for some failure codes. `shared/docs/concepts/failures.md`, "Unknown outcomes": a result that is
    /// reported after the execution has finished is still recorded.
    #[error("only late results and permitted retries may follow the end of an execution")]
    AfterTheEnd,
    /// `shared/docs/internals/executions.md`, "The execution state machine": a stopping execution neither starts
    /// another step nor takes over an attempt.
    #[error("a stopping execution must not start new work")]
    AfterAStop,
    /// `shared/docs/internals/executions.md`, "Compensation": steps are compensated one at a time, and only if they were performed.
    #[error("steps must be compensated in reverse order of completion")]
    CompensationOrder,
    /// `shared/docs/internals/executions.md`, "Compensation": a run finishes when nothing is left to compensate.
    #[error("a run must complete or abandon its compensations before it fails")]
    NotCompensated,
    /// A paused run starts no steps. Another executor process may still take over a running attempt.
    #[error("a paused run must not start new work")]
    WhilePaused,
    /// While a hold covers a step, the step is not started, proposed for evaluation or submitted for approval.
    /// Other steps do not wait for the hold. A revocation places a hold on the principal's executions.
    #[error("a step must wait for a hold if and only if the hold covers it")]
    WhileHeld,
    /// `shared/docs/operations/users.md`: a revocation takes effect on every replica within a second.
    #[error("a token must be accepted until it is revoked, and rejected a second later")]
    TokenValidity,
    /// `shared/docs/operations/users.md`, "Revoke a principal".
    #[error("an unused vote must lapse if and only if its approver was revoked or lost the grant")]
    VoteLapse,
    /// `shared/docs/operations/users.md`, "Limit agents to their own work" and "Reuse a name".
    #[error("an agent must reach its own executions, and no others")]
    Ownership,
    /// Only attempts that started under a limit count toward it, until they finish or a worker accepts them.
    #[error("the running attempts of a skill or action must stay within its concurrency limit")]
    OverConcurrency,
    #[error(
        "a step may be queued only for its backup, or for the concurrency limit that applies to it"
    )]
    QueuedWithoutLimit,
    /// `shared/docs/guides/tasks.md`: a task has the labels of a result before the result exists.
    #[error("a task must record a call before the call starts")]
    CallUnrecorded,
    #[error("a declared step or standing approval must not cover more calls than it allows")]
    OverAllowance,
    #[error("the end user may answer only where the host and policy allow it, and only once")]
    InvalidAnswer,
    #[error("a path must be in the user's request, in an approved folder, or decided by a person")]
    OutOfScope,
    #[error("a task must not declare steps after it has read untrusted content")]
    LateDeclaration,
    /// `shared/docs/guides/budgets.md`, "Set budgets".
    #[error("the effects of workers must stay within their budget")]
    OverBudget,
    #[error(
        "an effect that needs approval must be shown to an approver who neither requested nor wrote it"
    )]
    SeparationOfDuties,
    #[error("without approval, a compensation must not refund more than was charged")]
    RefundedTooMuch,
    #[error(
        "without a person's decision, no step may be compensated while an effect is unreported"
    )]
    CompensatedUnknownOutcome,
    #[error(
        "a conditional step may have an effect only if its condition is true for the measured values"
    )]
    ConditionFalse,
    #[error("a step may have a second effect under a new key only at an operator's request")]
    UnrequestedRepeat,
    #[error("no call may be sent once a hold has taken effect")]
    SentDuringHold,
    /// `shared/docs/operations/backup.md`, "Executions that the backup lacks".
    #[error("a restore must not repeat a call that is unsafe to repeat")]
    RepeatedAfterRestore,
    #[error("a cancellation that was confirmed without a warning must outlast a restore")]
    CancellationLost,
    #[error("a task may repeat a payment only with a vote, however its account is spelled")]
    PaidTwice,
    #[error("a drafted plan may do only what policy allows to both its requester and its drafter")]
    BorrowedAuthority,
    #[error("a policy that names the version it replaces must not replace another one")]
    LostUpdate,
    /// A run has the ID `<executionId>:<n>`, and the events of a step refer to the active run.
    #[error("the events of a step must refer to the active run")]
    OtherRun,
    /// `shared/docs/internals/executions.md`, "Plans": the hash covers the plan's bytes. The ID is derived from the execution and
    /// the hash.
    #[error("a plan must match its recorded hash and ID")]
    PlanHash,
    /// A run requires a plan verdict other than `blocked`, and a mode at least as strict as the intent's.
    #[error("a run may start only with a verdict that permits it, in the requested mode")]
    StartUnpermitted,
    /// Attempt numbers keep increasing across the runs of an execution.
    #[error("the attempts of a step must be numbered consecutively across runs")]
    AttemptNumbers,
    /// A step has one attempt at a time, and starts after the steps that it needs.
    #[error("a step may start only when it has no running attempt and its dependencies are done")]
    StartUnready,
    /// `shared/docs/internals/executions.md`, "The execution state machine": a step's condition is evaluated before
    /// the step is proposed for evaluation or submitted for approval.
    #[error("a step must be skipped if its condition is false or a step that it needs was skipped")]
    NotSkipped,
    /// `shared/docs/internals/executions.md`, "The execution state machine": there are two reasons to skip a step.
    #[error(
        "a step may be skipped only if its condition is false or a step that it needs was skipped"
    )]
    SkippedWithoutReason,
    /// `shared/docs/reference/manifest.md`, "Actions": a retry waits for its
    /// backoff.
    #[error("a step must not be retried before the time that its failure recorded")]
    StartEarly,
    /// `shared/docs/internals/executor.md`, "The executor": `step.started` refers to the message that triggered it,
    /// whose redelivery lets another process take over the attempt. Checked only if deliveries are reported to
    /// [`super::Auditor::on_delivered`].
    #[error("an attempt must refer to a wake-up that its owner received")]
    StartUncaused,
    /// `shared/docs/internals/executor.md`, "The executor": only a running attempt can be taken over.
    #[error("only a running attempt that a process owns may be taken over")]
    TakeoverOfNothing,
    /// `shared/docs/internals/executor.md`, "The executor": a process may take over an attempt if it received any
    /// delivery of the triggering message, which the attempt's `causationid` identifies. Checked only if deliveries
    /// are reported to [`super::Auditor::on_delivered`].
    #[error(
        "only a process that received an attempt's wake-up may take it over from another process"
    )]
    TakeoverByForeignWake,
    /// A process that is working on an attempt does not take it over from itself.
    #[error("a process must not take over an attempt that it dispatched itself")]
    TakeoverFromItself,
    /// `shared/docs/internals/executions.md`, "Plans": the idempotency key is derived from the execution, step and generation.
    #[error("the attempts of a step must share one idempotency key that no other step has")]
    IdempotencyKey,
    /// `shared/docs/internals/executions.md`, "Plans": each step pins the exact content of a skill. Its inputs are checked against
    /// the plan.
    #[error("started and dispatched steps must match the plan")]
    PlanMismatch,
    /// `shared/docs/internals/executions.md`, "The execution state machine": a step is reevaluated before it starts if its inputs depend on outputs, or
    /// if its verdict is based on a different policy.
    #[error("a step may start only with a verdict on its inputs under the active policy")]
    NoVerdict,
    /// `shared/docs/internals/executions.md`, "The execution state machine": only the verdict on a step's latest
    /// proposal counts.
    #[error("a step's verdict must match its last proposal and that proposal's inputs")]
    UnrequestedVerdict,
    /// Policy decides whether the step may run automatically, and whether it may run with approval. A step is
    /// blocked if neither is allowed.
    #[error("a step that policy blocks must not start")]
    StartBlocked,
    /// `shared/docs/internals/executions.md`, "The execution state machine": a step needs a quorum of eligible approvers, all voting on the same rule,
    /// tier, inputs and plan.
    #[error("a step that requires approval may start only after a quorum approved that exact step")]
    StartUnapproved,
    /// `shared/docs/internals/executions.md`, "Plans": this is enforced in code, and no policy can override it.
    #[error("a high-risk step must not be autonomous")]
    AutonomousHighRisk,
    /// An action's declared effect and risk determine the minimum tier of its step.
    #[error("a step's risk tier must be at least the declared one")]
    TierTooLow,
    /// A plan has the verdict of its strictest step.
    #[error("a plan must have the verdict of its strictest step")]
    VerdictNotStrictest,
    /// An approval request (a block) specifies the approvers, inputs and expiry that the step's verdict requires.
    #[error("a block must match the requirements of the verdict")]
    BlockUnlikeVerdict,
    /// `shared/docs/internals/executions.md`, "The execution state machine" defines which votes are valid. Votes
    /// are validated under the optimistic concurrency check, so a race cannot store an invalid vote.
    #[error("only valid votes may be stored")]
    InvalidVote,
    /// `shared/docs/internals/executions.md`, "The execution state machine": the first success that is stored for a
    /// step's idempotency key counts, and no other result may follow it.
    #[error("a step must complete at most once, and must not fail afterward")]
    OneEnd,
    /// `shared/docs/concepts/failures.md`, "Unknown outcomes": after an unknown outcome, the call is
    /// repeated only if the worker is known to deduplicate by key, the effect is reversible, or a person decides
    /// so.
    #[error(
        "an irreversible step with an unknown outcome may be repeated only by a person's decision"
    )]
    UnsafeRepeat,
    /// `shared/docs/internals/executions.md`, "The execution state machine": a person resolves a step that failed or has an unknown outcome. The
    /// requester cannot resolve a step that requires approval, and an agent cannot resolve any step.
    #[error(
        "only a permitted person may resolve a step, and only if it failed or has an unknown outcome"
    )]
    ResolvedUnpermitted,
    /// `shared/docs/internals/executions.md`, "The execution state machine": after a person resolves a step as
    /// done, the execution continues without calling the worker again.
    #[error("a step that was resolved as done must not run again")]
    RanAfterResolution,
    /// `shared/docs/reference/plans.md`, "Signals": a `core.signal` step receives the first signal with the name
    /// that it waits for.
    #[error("a signal must count once, and a step that waits for it must output that signal")]
    Signal,
    /// Every effect is recorded, however late it is reported.
    #[error("a reported success must be recorded, even after the execution has finished")]
    ReportLost,
    /// `shared/docs/internals/architecture.md`, "Invariants": the start of a step is stored before the step
    /// is dispatched.
    #[error("an attempt must start before it finishes")]
    EndWithoutStart,
    /// Only the current attempt can fail.
    #[error("a superseded attempt must not fail")]
    SupersededFailure,
    /// `shared/docs/reference/manifest.md`, "Actions", specifies the number of tries.
    /// `shared/docs/internals/executor.md`, "The executor": a takeover does not count as a try.
    #[error(
        "a retryable failure must be retried if and only if tries remain, not counting takeovers"
    )]
    Tries,
    /// `shared/docs/internals/executions.md`, "The execution state machine": the codes of `execution.failed`.
    #[error("the reason for which an execution stops or fails must match its history")]
    Reason,
    /// `shared/docs/internals/executions.md`, "The execution state machine": a stopping execution waits for its running attempts to finish. In a
    /// completed execution, every step is done.
    #[error(
        "an execution may finish only when no attempt is running, and complete only when all steps are done"
    )]
    FinishedInFlight,
    /// `shared/docs/internals/architecture.md`, "The processing loop": the catalog is confirmed to be current after
    /// the triggering message was received, or at most half a second before the decision.
    #[error("decisions must use a fresh catalog")]
    StaleFacts,
    /// A decision uses a catalog at least as new as those that the execution's earlier events used. With an older
    /// catalog, the executor would request a verdict under a policy that the verifier has replaced, and would
    /// repeat the request until it refreshes its catalog.
    #[error("a decision must not use an older catalog than earlier events did")]
    FactsBackwards,
    /// `shared/docs/internals/architecture.md`, "The processing loop": a verdict event contains the catalog
    /// position that it is based on.
    #[error("a verdict must specify the policy and trust that were active at its catalog position")]
    OtherPolicy,
    /// A plan is compiled only with skills that can run.
    #[error("plans may be compiled, and steps started, only with enabled skills")]
    SkillDisabled,
    /// `shared/docs/internals/architecture.md`, "The processing loop": when a step is dispatched, the policy and
    /// skill that it was started with are still current, or changed only a moment earlier.
    #[error("a step must not be dispatched on a stale policy or skill")]
    StaleDispatch,
    /// `shared/docs/internals/architecture.md`, "Invariants": a process dispatches only after its own
    /// `step.started` is stored.
    #[error("an attempt must not be dispatched before its start is stored")]
    DispatchWithoutStart,
    /// `shared/docs/internals/executor.md`, "The executor": only the owner in `step.started` dispatches the attempt.
    #[error("an attempt must not be dispatched after it finished or was taken over")]
    DispatchSuperseded,
    /// An attempt is dispatched again only if the worker responded that it is still busy.
    #[error("an attempt must be dispatched only once")]
    DispatchedTwice,
    /// `shared/docs/internals/architecture.md`, "Invariants": no effect without a stored event.
    #[error("every effect must follow a dispatch")]
    UnrequestedEffect,
    /// An idempotency key has one effect, unless the outcome of an attempt was unknown.
    #[error(
        "an effect must happen only once, unless the outcome of an earlier attempt was unknown"
    )]
    EffectTwice,
    /// `shared/docs/internals/executions.md`, "The execution state machine": the outcome is `not_done` only if the effect has definitely not happened.
    #[error("an attempt that is recorded as not done must have had no effect")]
    UnexpectedEffect,
    /// A step is recorded as completed only if its effect has happened.
    #[error("a step that is recorded as completed must have had its effect")]
    CompletedWithoutEffect,
    /// A caller receives a success response only after the corresponding event is stored.
    #[error("every confirmed request must be in the log")]
    NotStored,
    /// `shared/docs/internals/executions.md`, "The execution state machine": an accepted cancellation determines the final status.
    #[error("a cancelled execution must finish as cancelled")]
    CancelLost,
    /// `shared/docs/internals/architecture.md`, "Invariants": no execution stalls without being reported.
    #[error("everything must finish after the faults have stopped")]
    NeverEnded,
    /// `shared/docs/internals/executions.md`, "The execution state machine": a deadline applies in every state that is not final.
    #[error("no work may start after the intent's deadline")]
    AfterTheDeadline,
    /// An attempt whose `timeoutAt` has passed fails, and is not taken over.
    #[error("an attempt may be taken over only before it times out")]
    TakeoverTooLate,
    /// No timeout or expiry takes effect early. Checked only while all clocks are correct.
    #[error("nothing may expire before it is due")]
    ExpiredEarly,
    /// `shared/docs/internals/architecture.md`, "Invariants": a waiting execution always has a pending message or
    /// timer that will resume it.
    #[error("a waiting execution must have a pending message or the timers that it waits for")]
    Parked,
    /// `shared/docs/internals/executor.md`, "The executor": the process that runs an execution pauses its writes
    /// while another writer has priority, so that API requests are not starved by write conflicts.
    #[error("a request must get its turn, however fast the execution's steps are")]
    Starved,
    /// The system must become idle within a time limit, which starts when fault injection stops.
    #[error("the system must become idle in time after the faults have stopped")]
    Stuck,
    /// `shared/docs/reference/plans.md`, "Lists": each item has its own step.
    #[error("each item of a list must have exactly one step")]
    ItemOnce,
    /// `shared/docs/reference/batches.md`.
    #[error("a dropped or skipped item must not run")]
    ItemExcluded,
    #[error("a batch must not have more than `maxParallel` items in flight")]
    OverParallel,
    /// `shared/docs/reference/control-flow.md`, "Continue after a failure".
    #[error(
        "a run may continue after a failure only with `onFailure`, and never after a write with an unknown outcome"
    )]
    ContinuedUnpermitted,
    /// `shared/docs/reference/control-flow.md`, "Poll".
    #[error(
        "a step must poll at its interval until its condition is true, at most `maxPolls` times"
    )]
    Poll,
    /// `shared/docs/guides/schedules.md`: each scheduled time has one execution, even if processes crash.
    #[error("a schedule must run once at each scheduled time, and at no other time")]
    ScheduledOnce,
    /// `shared/docs/guides/schedules.md`: a missed run is caught up or reported in an incident.
    #[error("no scheduled time may be lost")]
    MissedRun,
    /// `shared/docs/guides/schedules.md`: a run is skipped while an earlier one is active.
    #[error("a schedule that skips overlapping runs must not have two active runs")]
    OneAtATime,
    /// `shared/docs/reference/api.md`, "HTTP": a different body with the same `Idempotency-Key` is a conflict.
    #[error("an idempotency key must always identify the same request")]
    KeyReused,
    /// `shared/docs/operations/erasure.md`
    #[error(
        "a run must erase exactly the finished data that is due and not held, and it must stay erased"
    )]
    Erasure,
    /// `shared/docs/internals/architecture.md`, "Invariants": stored events stay readable.
    #[error("everything that is stored or sent must be readable")]
    Unreadable,
    /// `shared/docs/internals/architecture.md`, "Queries": `controlplane replay` derives every decision from the log again and
    /// compares the results.
    #[error("replay must reproduce every decision")]
    Replay,
    /// `shared/docs/internals/architecture.md`, "Queries": the projector writes the SQL rows from the log.
    #[error("the read model must match the log")]
    ReadModel,
    /// `shared/docs/internals/architecture.md`, "The processing loop": an incident is raised for permanently unreadable data, and the simulation
    /// has none.
    #[error("no unexpected incident may be raised")]
    Incident,
    /// `shared/docs/operations/incidents.md`: a service contains a panic, but every panic is a bug.
    #[error("no service may violate an invariant")]
    Invariant,
}

/// The first rule violation, and where it occurred.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub rule: Rule,
    pub execution: Option<ExecutionId>,
    /// A description of the violation, including the versions and values involved.
    pub detail: String,
    pub at: Timestamp,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}, but {}", self.rule, self.detail)?;
        if let Some(execution) = self.execution {
            write!(f, " (execution {execution})")?;
        }
        write!(f, " at {}", self.at)
    }
}

/// A violated rule, with details.
#[derive(Debug)]
pub struct CheckFailure {
    pub rule: Rule,
    pub detail: String,
}

pub type Check<T = ()> = Result<T, CheckFailure>;

pub fn ensure(holds: bool, rule: Rule, detail: impl FnOnce() -> String) -> Check {
    if holds {
        Ok(())
    } else {
        violated(rule, detail())
    }
}

/// Returns `value`, whose absence violates `rule`.
pub(super) fn require<T>(
    value: Option<T>,
    rule: Rule,
    detail: impl FnOnce() -> String,
) -> Check<T> {
    value.map_or_else(|| violated(rule, detail()), Ok)
}

pub(super) fn violated<T>(rule: Rule, detail: impl Into<String>) -> Check<T> {
    Err(CheckFailure {
        rule,
        detail: detail.into(),
    })
}
