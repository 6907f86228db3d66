//! A script: the actions of a simulation and their times. It is generated from a seed or written manually.
//!
//! A failure prints its script as text, and scenarios are stored in the same format. Each line has one action,
//! preceded by its time in seconds, or by the event that it waits for and the delay in seconds after that event.

mod plan;
mod text;
mod words;

pub use plan::Plan;
pub use text::InvalidScript;

use contracts::{
    event::{EventName, Service},
    plan::Mode,
};

/// Everything that determines the outcome of a simulation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Script {
    /// The seed for latencies, worker behavior, and the messages that an outage drops.
    pub seed: u64,
    pub latency: LatencyProfile,
    pub workers: Workers,
    pub ending: EndingBehavior,
    /// The number of streams over which executions are spread.
    pub streams: u8,
    /// The actions in time order. Those that wait for an event come last.
    pub actions: Vec<TimedAction>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimedAction {
    pub when: When,
    pub action: Action,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum When {
    /// Milliseconds since the simulation started.
    At(u64),
    /// Milliseconds since an event with this name was first stored for an execution.
    After {
        of: ExecutionName,
        event: EventName,
        ms: u64,
    },
}

/// The latency of messages between a process and the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LatencyProfile {
    Prompt,
    /// Usually immediate, sometimes delayed, and in rare cases by seconds.
    Noisy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workers {
    /// Workers perform every request immediately.
    Honest,
    /// Workers may fail, respond late, or never respond.
    Moody,
}

/// The behavior of users after the faults have stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndingBehavior {
    /// Users respond to every pending request, such as an approval.
    Responsive,
    /// Users never respond, so every pending request expires.
    Silence,
}

/// A process of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instance {
    pub service: Service,
    /// The number of the process, 1 or 2.
    pub number: u8,
}

/// The name of an execution: `e1`, `e2` and so on, in order of first submission.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ExecutionName(pub u8);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// A request about an execution, sent to intake process `via`.
    Execution {
        of: ExecutionName,
        request: ExecutionRequest,
        via: u8,
    },
    /// A change to the catalog, sent to intake process `via`.
    Catalogue {
        request: CatalogueRequest,
        via: u8,
    },
    Fault(Fault),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExecutionRequest {
    Submit(Submit),
    /// Sends the same submission again, or a different one with the same idempotency key.
    Repeat {
        other_body: bool,
    },
    /// `plan.compile` with a draft.
    OfferDraft(Plan),
    /// `plan.compile` without a draft.
    GetPlan,
    Vote(Vote),
    Cancel(Person),
    Start(Option<Mode>),
    Verify,
    /// Pauses, resumes, retries or aborts the active run, or else the last one, by its run ID.
    Control(Control),
    /// Resolves a step that failed or has an unknown outcome.
    Resolve(Person, SubmittedResolution),
    /// Sends a signal, comment, caller report or correction.
    Message(MessageKind),
    /// A command by the agent Kit, regardless of who requested the execution.
    Agent(AgentCommand),
    /// Requests or cancels the erasure of the execution or its task, or changes a legal hold on it.
    Erasure(ErasureCommand),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CatalogueRequest {
    Activate(Bundle),
    Install(Skill),
    Disable(Skill),
    Hold(HoldTarget),
    Lift(HoldTarget),
    /// Creates a schedule that runs every minute. With `skips`, a run is skipped while an earlier one is active.
    Schedule {
        plan: Plan,
        skips: bool,
    },
    Unschedule,
    Principal(PrincipalRequest, Person),
    Task(TaskRequest),
    /// Sets the retention period.
    Retain {
        ms: u64,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErasureCommand {
    Request,
    /// A request that includes unknown outcomes and open incidents.
    Force,
    Cancel,
    Hold,
    HoldAll,
    Release,
}

/// A request about a task of the agent Tod. Only the latest task is addressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TaskRequest {
    Open,
    /// Opens a task whose end user answers through the host.
    OpenAsking,
    /// Opens a task whose end user also answers through its token.
    OpenEliciting,
    /// Declares one call of `shop/change`.
    Declare,
    /// Declares two calls of `shop/pay`.
    DeclarePayments,
    Continue,
    /// Replaces Tod's token with that of a subtask.
    Subtask,
    /// Revokes the latest standing approval.
    Revoke,
    Close,
}

/// A request about a principal that is managed through the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PrincipalRequest {
    Add,
    /// Replaces the principal's role with `viewer`.
    Demote,
    /// Restores the principal's role.
    Promote,
    /// Issues a new token, and revokes the earlier ones at once.
    Rotate,
    Revoke,
    /// Lifts the hold that a revocation placed.
    LiftHold,
    /// Sends a request with every token that was ever issued under the name.
    TryTokens,
}

/// The commands that the role `agent` allows on one's own executions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AgentCommand {
    GetPlan,
    Verify,
    Start,
    Cancel,
    CancelMany,
    Abort,
    Shutdown,
    Signal,
    Comment,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// Kills a process, as `kill -9` does.
    Crash { process: Instance, at: CrashSite },
    /// Pauses a process, as SIGSTOP and a later SIGCONT do.
    Pause { process: Instance, ms: u64 },
    /// Pauses a process just before its next append.
    Hesitate { process: Instance, ms: u64 },
    /// Stops a process, as SIGTERM does, and starts a new one.
    Restart { process: Instance },
    /// Changes the wall clock of one process.
    StepClock { process: Instance, ms: i64 },
    /// Simulates a broker leader change: no request gets a response, although some appends are still stored.
    Outage { ms: u64 },
    /// The broker is out of storage and rejects all writes.
    Full { ms: u64 },
    /// The responses to the next appends of a process are lost.
    LoseResponses { process: Instance, count: u32 },
    /// The next acknowledgments of a process are lost.
    LoseAcks { process: Instance, count: u32 },
    /// Messages are redelivered to any process: either the unacknowledged ones, or all of them.
    Redeliver(RedeliveryScope),
    /// Reads from replicas miss this many of the latest events.
    Lag { events: u32 },
    /// Every connection is lost and restored.
    Reconnect,
    /// The whole system pauses at once, including the broker.
    Jump { ms: u64 },
    /// Kills all processes, erases the data that is due, and starts them again.
    Erase,
    /// Erases the data that is due while the processes run.
    EraseOnline,
    /// The backup cannot be written.
    StorageOutage { ms: u64 },
    /// The machine is lost, and the backup is restored after this time. Later actions are not performed.
    Restore { ms: u64 },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Submit {
    pub by: Person,
    pub plan: Plan,
    pub keyed: bool,
    pub manual_start: bool,
    pub mode: Mode,
    /// The time from the submission to the deadline.
    pub deadline_ms: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Vote {
    pub by: Person,
    pub approves: bool,
    /// The delay between reading the approval request and voting.
    pub delay_ms: u64,
    pub reviewed: ReviewedContent,
    /// Whether an approval also covers later calls in the task.
    pub is_standing: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Control {
    Pause,
    Resume,
    Retry,
    /// A retry that also repeats the first step.
    Again,
    Abort,
}

/// The resolution that a person submits for a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SubmittedResolution {
    Done,
    /// Done, with an output that is invalid for the step's action.
    Misfit,
    NotDone,
    Again,
}

/// The content that a voter claims to have reviewed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReviewedContent {
    /// The actual plan, inputs and approval request.
    Everything,
    Nothing,
    OtherPlan,
    OtherInputs,
    OtherBlock,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RedeliveryScope {
    Held,
    /// Every message, as if the broker had lost the acknowledgments of its consumers.
    Everything,
}

/// The point at which a process crashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CrashSite {
    Now,
    BeforeAppend,
    AfterAppend,
    BeforeDispatch,
    AfterDispatch,
    BeforeArm,
    AfterArm,
    BeforeAck,
    /// After a change to the slots of a concurrency limit, and before the event or timer that follows from it.
    AfterSlotsStored,
    /// After a task has recorded a call, and before the verdict that allows it.
    AfterCallRecorded,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Person {
    /// Submits intents and can vote, except on her own executions.
    Ada,
    /// Submits intents and cannot vote.
    Bob,
    Grace,
    Heidi,
    /// Can only submit drafts.
    Pat,
    /// Operates runs, policies, skills and principals.
    Root,
    /// An agent that submits intents and starts executions.
    Bot,
    /// A worker that reports its results.
    Walt,
    /// Places holds on all workspaces.
    Olga,
    /// An approver who is added through the API.
    Ivy,
    /// An agent with the role `agent`, which is added through the API.
    Kit,
    /// An agent that uses the token of a task.
    Tod,
}

/// The kind of message that is sent to an execution.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MessageKind {
    Signal,
    /// A signal with the same name as `Signal` but different data.
    Other,
    Comment,
    /// The requester disconnects, and then collects the result if there is one.
    Caller,
    /// New inputs for a step that is pending approval.
    Correction,
    /// A retry with new inputs for a failed step.
    CorrectedRetry,
    /// A retry that drops a failed item.
    DroppingRetry,
    /// A retry from a failed step, which the run may have continued after.
    ReopeningRetry,
    /// A rejection of the first item of the batch that is pending approval.
    DropFirst,
    DropLast,
    /// The host reports that the end user confirmed the step that is pending approval.
    Confirm,
    Decline,
    /// Like `Confirm`, with the task's token.
    AgentConfirm,
    /// Grace approves the pending step, and extends her vote to its folder.
    ApproveFolder,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Bundle {
    Base,
    /// Requires two approvers instead of one, and has a lower threshold for large payments.
    Strict,
    /// Requires approval for every step that writes, and blocks payments.
    Closed,
    /// Allows only a few `shop/note` steps a day to run automatically.
    Limited,
    /// Lets Grace vote as a deputy during a fixed period, and Heidi after half of the voting time has elapsed.
    Deputies,
    /// Limits the daily total of payments.
    Budgeted,
    /// Combines the budget of `Budgeted` with the approvers of `Deputies`.
    BudgetedDeputies,
    /// Allows one call to the `shop` skill at a time.
    Serial,
    /// Allows one call to `shop/note` at a time, and two to the rest of the skill.
    Throttled,
    /// A bundle that fails validation.
    Broken,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Skill {
    Shop,
    /// A newer version of the `shop` skill.
    Shop2,
    Mail,
    /// A manifest signed with an untrusted key.
    Forged,
}

/// What a hold covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HoldTarget {
    All,
    /// The shop skill.
    Shop,
    /// The publisher of both skills.
    Publisher,
    /// Ada's executions.
    Ada,
    /// Everything in all workspaces.
    Everywhere,
}

impl Action {
    /// The keyword that starts each action in a script's text form.
    pub const VERBS: [&str; 51] = [
        "submit",
        "repeat",
        "offer-draft",
        "ask-plan",
        "approve",
        "reject",
        "cancel",
        "start",
        "verify",
        "pause-run",
        "resume-run",
        "retry-run",
        "redo-run",
        "abort-run",
        "tell",
        "resolve",
        "agent",
        "activate",
        "install",
        "disable",
        "hold",
        "lift",
        "schedule",
        "unschedule",
        "add",
        "demote",
        "promote",
        "rotate",
        "revoke",
        "lift-revoked",
        "try-tokens",
        "task",
        "crash",
        "pause",
        "hesitate",
        "restart",
        "step-clock",
        "outage",
        "full",
        "lose-answers",
        "lose-acks",
        "deliver-again",
        "lag",
        "reconnect",
        "jump",
        "erasure",
        "retain",
        "erase-due",
        "erase-online",
        "storage-outage",
        "restore",
    ];
}

impl From<Fault> for Action {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl Vote {
    /// Returns an immediate approval of the actual plan and inputs.
    pub const fn approval(by: Person) -> Self {
        Self {
            by,
            approves: true,
            delay_ms: 0,
            reviewed: ReviewedContent::Everything,
            is_standing: false,
        }
    }
}

impl When {
    pub const fn after(of: ExecutionName, event: EventName, ms: u64) -> Self {
        Self::After { of, event, ms }
    }
}

impl CrashSite {
    /// The points that a process reaches under any policy.
    pub const COMMON: &[Self] = &[
        Self::Now,
        Self::BeforeAppend,
        Self::AfterAppend,
        Self::BeforeDispatch,
        Self::AfterDispatch,
        Self::BeforeArm,
        Self::AfterArm,
        Self::BeforeAck,
    ];
}

impl Bundle {
    pub const fn has_payment_budget(self) -> bool {
        matches!(self, Self::Budgeted | Self::BudgetedDeputies)
    }
}

impl Instance {
    pub const fn of(service: Service, number: u8) -> Self {
        Self { service, number }
    }
}

/// Every simulated process.
pub const INSTANCES: [Instance; 8] = [
    Instance::of(Service::Intake, 1),
    Instance::of(Service::Intake, 2),
    Instance::of(Service::Planner, 1),
    Instance::of(Service::Planner, 2),
    Instance::of(Service::Verifier, 1),
    Instance::of(Service::Verifier, 2),
    Instance::of(Service::Executor, 1),
    Instance::of(Service::Executor, 2),
];
