//! The rules that must hold, and how a violation is reported.

use contracts::{ids::ExecutionId, time::Timestamp};

/// A rule that a history can break. The displayed text says what must hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Rule {
    /// `services/README.md`, "Appending": the broker stores a version only if nothing stands at it.
    #[error("every version of an aggregate is stored once, and none is left out")]
    Versions,
    /// `services/README.md`, "Envelope and hash": `ce-prevhash` is the hash of the version before.
    #[error("every event names the hash of the version before it")]
    Chain,
    /// `services/README.md`, "Envelope and hash": `ce-time` is the later of the clock and the time
    /// of the event before.
    #[error("the times of an aggregate's events never run backwards")]
    Times,
    /// `services/README.md`, "Events": the table names the writer of each event.
    #[error("every event is written by the service whose event it is")]
    Writer,
    /// `services/README.md`, "States": the states of an execution and of its steps. At most five
    /// drafts are taken.
    #[error("an event stands only where its state lets it")]
    OutOfTurn,
    /// `services/README.md`, "States": only a retry follows an end, and not after every code.
    /// `shared/skills/README.md`, "What happens when a call has no answer": a report that comes
    /// after the end is still recorded.
    #[error("nothing follows the end of an execution but what was done, and a retry where it may")]
    AfterTheEnd,
    /// `services/README.md`, "States": a stopping execution starts nothing new, neither another
    /// step nor a takeover.
    #[error("nothing new begins after an execution was told to stop")]
    AfterAStop,
    /// `services/README.md`, "Undoing": one step at a time, and only what was done.
    #[error("what was done last is undone first")]
    UndoneOutOfOrder,
    /// `services/README.md`, "Undoing": a run ends once nothing is left to undo.
    #[error("a run that fails has undone what it did, or given that up")]
    NotUndone,
    /// A paused run begins no step. An attempt that is under way may still be taken over.
    #[error("nothing new begins while a run is paused")]
    WhilePaused,
    /// While a hold covers a step, it is neither started nor asked about. Only a step that a hold covers
    /// waits for it.
    #[error("nothing new begins that a hold covers")]
    WhileHeld,
    /// `shared/policy/README.md`, "Limits over time".
    #[error("the effects that workers had stay within their budget")]
    OverLimit,
    #[error(
        "an effect that needs approval was shown to an approver who neither requested nor wrote it"
    )]
    SeparationOfDuties,
    #[error("without an approver, a compensation returns no more than was charged")]
    RefundedTooMuch,
    #[error("without a person, nothing is compensated beside an effect that was never reported")]
    CompensatedInDoubt,
    #[error(
        "a conditional step has an effect only if its condition is true for the measured values"
    )]
    ConditionFalse,
    #[error("a step has a second effect under a new key only if an operator requested that")]
    RepeatedUnasked,
    /// A run has the id `<executionId>:<n>`, and the events of a step name the run under way.
    #[error("what happens to a step belongs to the run that is under way")]
    OtherRun,
    /// `services/README.md`, "Plans": the hash is that of the plan's bytes. The id comes from the
    /// execution and the hash.
    #[error("a plan has the hash and the id that are recorded for it")]
    PlanHash,
    /// A run needs a verdict that is not blocked, and its mode is no looser than the intent's.
    #[error("a run begins only on a verdict that permits it, in a mode that was asked for")]
    StartUnpermitted,
    /// Attempts keep counting across the runs of an execution.
    #[error("the attempts of a step count one by one, over all its runs")]
    AttemptNumbers,
    /// A step has one attempt at a time, and starts after the steps that it needs.
    #[error(
        "a step is started only while no attempt of it is under way, and what it needs is done"
    )]
    StartUnready,
    /// `services/README.md`, "States": the condition is decided before anybody is asked about the
    /// step.
    #[error(
        "nobody asks about a step, or starts it, whose condition is false or that needs a skipped one"
    )]
    StartNeedless,
    /// `services/README.md`, "States": there are two reasons to skip a step.
    #[error(
        "a step is skipped only if its condition is false, or if it needs one that was skipped"
    )]
    SkippedWithoutReason,
    /// `shared/skills/README.md`, "What an action says of its effect": a retry waits for its
    /// backoff.
    #[error("a step is not tried again before the instant that its failure recorded")]
    StartEarly,
    /// `services/README.md`, "Driving an execution": `step.started` names the wake-up that led to
    /// it. Otherwise no other process could take the attempt over. Checked once
    /// [`super::Auditor::delivered`] reports who received what.
    #[error("what is started names a wake-up that its owner received")]
    StartUncaused,
    /// `services/README.md`, "Driving an execution": only an attempt that is under way can be taken
    /// over.
    #[error("only an attempt that is under way, and that is a process's, is taken over")]
    TakeoverOfNothing,
    /// `services/README.md`, "Driving an execution": a process may take an attempt over if it
    /// received the wake-up in the attempt's `causationid`, in any delivery. Checked once
    /// [`super::Auditor::delivered`] reports who received what.
    #[error("only who received the wake-up of an attempt takes it over from another process")]
    TakeoverByForeignWake,
    /// A process that works on an attempt does not take it over from itself.
    #[error("a process does not take over from itself what it has dispatched")]
    TakeoverFromItself,
    /// `services/README.md`, "Plans": the idempotency key comes from execution, step and
    /// generation.
    #[error("the attempts of a step share one idempotency key, and no other step has it")]
    IdempotencyKey,
    /// `services/README.md`, "Plans": each step names a skill's exact content. Its inputs are
    /// checked against the plan.
    #[error("what is started and sent is what the plan says")]
    OtherThanPlanned,
    /// `services/README.md`, "States": a step is judged again before it starts if its inputs come
    /// from outputs, or if its verdict rests on another policy.
    #[error("a step starts only on a verdict on its inputs under the policy that it names")]
    Unjudged,
    /// `services/README.md`, "States": only the answer to the last proposal counts.
    #[error("a second verdict answers the last proposal of its step, with its inputs")]
    JudgedUnasked,
    /// Policy answers two questions: whether the step may run by itself, and whether it may run
    /// with approval. A step is blocked if both answers are no.
    #[error("a step that policy blocks never starts")]
    StartBlocked,
    /// `services/README.md`, "States": a step needs enough votes of eligible people, all for the
    /// same rule, tier, inputs and plan.
    #[error("a step that needs people starts only when enough of them approved exactly that")]
    StartUnapproved,
    /// `services/README.md`, "Plans": the code ensures this, and no policy can change it.
    #[error("high risk is never autonomous")]
    HighAlone,
    /// The effect and the risk that an action declares set the lowest tier that its step may have.
    #[error("a step is judged at least as risky as what it declares")]
    TierTooLow,
    /// The verdict on a plan is that of its strictest step.
    #[error("a plan is judged as strictly as its strictest step")]
    VerdictNotStrictest,
    /// A block names the voters, the inputs and the time limit that the step's verdict asks for.
    #[error("a block asks for what the verdict asks for")]
    BlockUnlikeVerdict,
    /// `services/README.md`, "States": when a vote counts. This is decided under the version guard,
    /// so no race can store a vote that does not count.
    #[error("a vote is stored only where it counts")]
    VoteCannotCount,
    /// `services/README.md`, "States": the first success that is stored for a step's key counts,
    /// and no other end may follow it.
    #[error("a step is completed at most once, and a failure after that is none")]
    OneEnd,
    /// `shared/skills/README.md`, "What happens when a call has no answer": after an unknown
    /// outcome the call is repeated only if the worker is known to remember keys, if the effect can
    /// be undone, or if a person decides so.
    #[error("what may have been done and cannot be undone is repeated only by a person's decision")]
    RepeatedInDoubt,
    /// `services/README.md`, "States": a person says what became of a step that failed or may have been
    /// done. Of a step that people approve, the requester does not say it, and an agent never does.
    #[error("a person may say what became of a step, and only of one that failed or is in doubt")]
    ResolvedUnpermitted,
    /// `services/README.md`, "States": the execution goes on without another call of the worker.
    #[error("what a person said to be done is not done again")]
    DoneByWord,
    /// `schemas/plans.md`, "Signals": a step takes the first message under its name.
    #[error("a message counts once, and a step that waits for one brings exactly that")]
    Signal,
    /// Every effect is recorded, however late its report comes.
    #[error("what was reported to be done is completed in the record, also after the end")]
    ReportLost,
    /// `services/README.md`, "Rules for everything": the start of a step is stored before the step
    /// is dispatched.
    #[error("what ends was started")]
    EndWithoutStart,
    /// A failure counts only for the attempt that is under way.
    #[error("an attempt that another one has followed does not fail")]
    SupersededFailure,
    /// `shared/skills/README.md`, "What an action says of its effect", has the number of tries.
    /// `services/README.md`, "Driving an execution": a takeover does not count as one.
    #[error(
        "a retryable failure is tried again exactly while tries are left, takeovers not counted"
    )]
    Tries,
    /// `services/README.md`, "States": the codes of `execution.failed`.
    #[error("an execution stops and fails for the reason that its history gives")]
    Reason,
    /// `services/README.md`, "States": a stopping execution waits for the ends of what is in
    /// flight. A completed one has done every step.
    #[error(
        "an execution ends only when nothing of it is under way, and completes only when all is done"
    )]
    EndedUnderWay,
    /// `services/README.md`, "The loop": facts are confirmed after the message was received, or at
    /// most half a second before the decision.
    #[error("what is decided on the catalogue is decided on a fresh one")]
    StaleFacts,
    /// A decision is made on facts at least as new as those that the history names. With older
    /// facts, the executor would ask for a verdict under a policy that the verifier no longer uses,
    /// and would repeat that for as long as it shares those facts.
    #[error("nothing is decided on an older catalogue than the history before it names")]
    FactsBackwards,
    /// `services/README.md`, "The loop": the event names the position of the facts that it was
    /// decided on.
    #[error("a verdict names the policy and the trust that its position of the catalogue has")]
    OtherPolicy,
    /// A plan is compiled only with skills that can run.
    #[error("a plan is compiled, and a step started, only with skills that are enabled")]
    SkillDisabled,
    /// `services/README.md`, "The loop": when a step is dispatched, the facts of its start still
    /// hold, or held a moment ago.
    #[error("nothing is dispatched on a policy or a skill that changed well before")]
    StaleDispatch,
    /// `services/README.md`, "Rules for everything": a process dispatches only after its own
    /// `step.started` is stored.
    #[error("nothing is dispatched before its start is stored")]
    DispatchWithoutStart,
    /// `services/README.md`, "Driving an execution": only the process that `step.started` names
    /// dispatches the attempt.
    #[error("nothing is dispatched whose attempt has ended or was taken over")]
    DispatchSuperseded,
    /// An attempt is dispatched once, and again only if the worker answered that it is still busy.
    #[error("an attempt is dispatched once")]
    DispatchedTwice,
    /// `services/README.md`, "Rules for everything": no effect without a stored event.
    #[error("no effect happens that was not dispatched")]
    EffectUnasked,
    /// An idempotency key has one effect, unless the outcome of an attempt was unknown.
    #[error("an effect happens once, unless what became of an earlier attempt was unknown")]
    EffectTwice,
    /// `services/README.md`, "States": the outcome is `not_done` only if the effect has certainly
    /// not happened.
    #[error("what is recorded as not done has not happened")]
    DoneAfterAll,
    /// A step is recorded as completed only if its effect has happened.
    #[error("what is recorded as completed has happened")]
    CompletedWithoutEffect,
    /// A caller is told of a success only after the event that says so is stored.
    #[error("what was answered is in the log")]
    AnsweredUnstored,
    /// `services/README.md`, "States": an accepted cancel is the reason for the end.
    #[error("what was cancelled ends as cancelled")]
    CancelLost,
    /// `services/README.md`, "Rules for everything": nothing is parked silently.
    #[error("once the faults have stopped everything ends")]
    NeverEnded,
    /// `services/README.md`, "States": a deadline acts in every state that has not ended.
    #[error("nothing is begun once the deadline of the intent has passed")]
    AfterTheDeadline,
    /// An attempt whose `timeoutAt` has passed fails, and is not taken over.
    #[error("an attempt is taken over before its time is out, and then it fails")]
    TakeoverTooLate,
    /// Applies only while every clock is right.
    #[error("what is given up because its time is over was given all of it")]
    GivenUpEarly,
    /// `services/README.md`, "Rules for everything": an execution that waits has a wake-up that
    /// will come.
    #[error("whatever waits has a message pending for it, or the timer armed that it waits for")]
    Parked,
    /// `services/README.md`, "Driving an execution": the process that drives an execution writes
    /// nothing while another has its turn.
    #[error("a request gets its turn, however quick the steps of an execution are")]
    KeptOut,
    /// The time limit starts when the faults have stopped.
    #[error("once the faults have stopped everything comes to rest in time")]
    Stuck,
    /// `schemas/plans.md`, "Lists": each item has a step of its own.
    #[error("no item of a list is doubled or left out")]
    ItemOnce,
    /// `schemas/schedules.md`: each time of a schedule has one execution, whatever dies on the way.
    #[error("a schedule runs once at each of its times, and never else")]
    ScheduledOnce,
    /// `schemas/schedules.md`: what is missed is made up for, or told in an incident.
    #[error("no time of a schedule is forgotten")]
    ScheduleForgets,
    /// `schemas/schedules.md`: a run is left out while an earlier one is under way.
    #[error("a schedule that runs one at a time never has two runs under way")]
    OneAtATime,
    /// `schemas/README.md`, "HTTP": another body under the same `Idempotency-Key` is a conflict.
    #[error("a key that was used means the same request for ever")]
    KeyReused,
    /// `services/README.md`, "Rules for everything": stored events stay readable.
    #[error("everything that is stored or sent can be read")]
    Unreadable,
    /// `services/README.md`, "Reading": `controlplane replay` decides everything again from the log
    /// and compares.
    #[error("every decision is derived again from what is stored")]
    Replay,
    /// `services/README.md`, "Reading": the projector writes the SQL rows from the log.
    #[error("the read model says what the log says")]
    ReadModel,
    /// `services/README.md`, "The loop": an incident is raised for what can never be read, and
    /// these worlds have nothing of that kind.
    #[error("nothing happens that an operator has to look at")]
    Incident,
}

/// The first rule that was broken, and where.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub rule: Rule,
    pub execution: Option<ExecutionId>,
    /// The details, with versions and values.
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

/// A broken rule, and what broke it.
#[derive(Debug)]
pub(super) struct Fault {
    pub rule: Rule,
    pub detail: String,
}

pub(super) type Check<T = ()> = Result<T, Fault>;

pub(super) fn ensure(holds: bool, rule: Rule, detail: impl FnOnce() -> String) -> Check {
    if holds {
        Ok(())
    } else {
        broken(rule, detail())
    }
}

pub(super) fn broken<T>(rule: Rule, detail: impl Into<String>) -> Check<T> {
    Err(Fault {
        rule,
        detail: detail.into(),
    })
}
