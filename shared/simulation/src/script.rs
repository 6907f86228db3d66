//! A history before it happens: what is done to the world, and when. It is drawn from a seed or
//! written down.
//!
//! A failure prints its script as text, and a scenario keeps it as text. Each line has one action.
//! Before it stands the instant in seconds, or the event that the action waits for and the seconds
//! since that event.

mod text;

pub use text::InvalidScript;

use contracts::{
    event::{EventName, Service},
    plan::Mode,
};

/// Everything that determines a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Script {
    /// The seed of the noise: latencies, moods of workers, and the messages that an outage
    /// swallows.
    pub seed: u64,
    pub wire: Wire,
    pub workers: Workers,
    pub ending: Ending,
    /// The number of streams over which executions are spread.
    pub streams: u8,
    /// The actions in the order of their instants. Those that wait for an event come last.
    pub actions: Vec<Timed>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timed {
    pub when: When,
    pub action: Action,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum When {
    /// Milliseconds since the world began.
    At(u64),
    /// Milliseconds since an event of this name was first stored for an execution.
    After { of: Name, event: EventName, ms: u64 },
}

/// The delays of messages between a process and the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wire {
    Prompt,
    /// Mostly prompt, sometimes late, rarely by seconds.
    Noisy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workers {
    /// Workers do at once what they are asked.
    Honest,
    /// Workers fail, answer late, or never answer.
    Moody,
}

/// The behaviour of people once the faults have stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// People answer whatever waits for them.
    Promise,
    /// People answer nothing, so that every expiry comes.
    Silence,
}

/// A process of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instance {
    pub service: Service,
    /// The number of the process, 1 or 2.
    pub number: u8,
}

/// The name of an execution: `e1`, `e2` and so on, in the order in which they are first asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(pub u8);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    Submit(Submit),
    /// Sends the same request once more, or another one under its key.
    Repeat {
        of: Name,
        other_body: bool,
        via: u8,
    },
    /// `plan.compile` with a draft.
    OfferDraft {
        of: Name,
        plan: Plan,
        via: u8,
    },
    /// `plan.compile` without one.
    AskPlan {
        of: Name,
        via: u8,
    },
    Vote(Vote),
    Cancel {
        of: Name,
        by: Person,
        via: u8,
    },
    Start {
        of: Name,
        mode: Option<Mode>,
        via: u8,
    },
    Verify {
        of: Name,
        via: u8,
    },
    /// Controls a run by its own id: the run under way, or the last one.
    Control {
        of: Name,
        what: Control,
        via: u8,
    },
    /// Says what became of a step that failed or may have been done.
    Resolve {
        of: Name,
        by: Person,
        said: Said,
        via: u8,
    },
    /// Tells an execution of what happened outside, or says something about it.
    Tell {
        of: Name,
        what: Told,
        via: u8,
    },
    Activate {
        bundle: Bundle,
        via: u8,
    },
    Install {
        skill: Skill,
        via: u8,
    },
    Disable {
        skill: Skill,
        via: u8,
    },
    /// Holds back everything new, or a part of it.
    Hold {
        what: Covered,
        via: u8,
    },
    Lift {
        what: Covered,
        via: u8,
    },
    /// Has something asked for every minute.
    Schedule {
        plan: Plan,
        /// Whether a run is left out while an earlier one is under way.
        skips: bool,
        via: u8,
    },
    Unschedule {
        via: u8,
    },
    /// Kills a process, as `kill -9` does.
    Crash {
        who: Instance,
        at: Point,
    },
    /// Pauses a process, as SIGSTOP and a later SIGCONT do.
    Pause {
        who: Instance,
        ms: u64,
    },
    /// Pauses a process as soon as it is about to store something.
    Hesitate {
        who: Instance,
        ms: u64,
    },
    /// Stops a process, as SIGTERM does, and starts a new one.
    Restart {
        who: Instance,
    },
    /// Changes the wall clock of one process.
    StepClock {
        who: Instance,
        ms: i64,
    },
    /// A change of leaders: nothing is answered, and some of what was sent is stored.
    Outage {
        ms: u64,
    },
    /// The broker has no room, and refuses to store anything.
    Full {
        ms: u64,
    },
    /// The answers to the next appends of a process are lost.
    LoseAnswers {
        who: Instance,
        count: u32,
    },
    /// The next acknowledgements of a process are lost.
    LoseAcks {
        who: Instance,
        count: u32,
    },
    /// Messages are delivered once more, to any process: those that are held, or all of them.
    DeliverAgain {
        what: Again,
    },
    /// Reads from replicas miss this many of the latest events.
    Lag {
        events: u32,
    },
    /// Every connection is lost and restored.
    Reconnect,
    /// Everything stands still at the same time, including the broker.
    Jump {
        ms: u64,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Submit {
    pub name: Name,
    pub by: Person,
    pub plan: Plan,
    pub keyed: bool,
    pub by_hand: bool,
    pub mode: Mode,
    /// The time from the submission to the deadline.
    pub deadline_ms: Option<u64>,
    pub via: u8,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vote {
    pub of: Name,
    pub by: Person,
    pub approves: bool,
    /// The time between looking at the block and voting.
    pub thinks_ms: u64,
    pub shows: Shown,
    pub via: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Control {
    Pause,
    Resume,
    Retry,
    /// A retry that does the first step again too.
    Again,
    Abort,
}

/// What a person says became of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Said {
    Done,
    /// It was done, with an output that its action cannot have.
    Misfit,
    NotDone,
    Again,
}

/// The content that a voter claims to have looked at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shown {
    /// Plan, inputs and block as they were.
    Everything,
    Nothing,
    OtherPlan,
    OtherInputs,
    OtherBlock,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Again {
    Held,
    /// Every message, as after a broker that lost the acknowledgements of its consumers.
    Everything,
}

/// The point at which a process dies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Point {
    Now,
    BeforeAppend,
    AfterAppend,
    BeforeDispatch,
    AfterDispatch,
    BeforeArm,
    AfterArm,
    BeforeAck,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Person {
    /// Submits intents, and may vote, but not on her own.
    Ada,
    /// Submits intents, and may not vote.
    Bob,
    Grace,
    Heidi,
    /// Offers drafts, and may do nothing else.
    Pat,
    /// Operates runs, policies and skills.
    Root,
    /// An agent that submits intents and starts executions.
    Bot,
    /// A worker, which reports what it has done.
    Walt,
    /// Places holds on all workspaces.
    Olga,
}

/// The work that an intent asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Plan {
    /// A built-in step, then a note of its output.
    Echo,
    /// Two steps, one after the other. The second uses the output of the first.
    Chain,
    /// Two steps at the same time, then a third.
    Pair,
    /// A step that runs by itself, and one that a person must approve.
    Change,
    /// A payment. The amount is known only after it has been looked up.
    Pay,
    /// A step that cannot be undone.
    Erase,
    /// Steps that let time pass, a short one and a long one.
    Wait,
    /// A step that is tried again when it fails.
    Retry,
    /// Many steps at the same time, two of which a person must approve.
    Wide,
    /// Steps of a second skill, which may be disabled.
    Mail,
    /// A step that its worker completes later, between two ordinary ones.
    Later,
    /// A step that no bundle permits.
    Forbidden,
    /// A draft that does not compile.
    Broken,
    /// A playbook of the shop.
    Playbook,
    /// No draft, so that an outside planner is asked.
    Absent,
    /// Many quick steps, one after the other.
    Quick,
    /// Steps that run only if something expensive was found, and steps that come after them.
    Choice,
    /// Steps that are undone if a later one fails, which it mostly does.
    Undo,
    /// A step that waits for a message from outside, and one that uses it.
    Gate,
    /// A charge that needs approval, and is refunded when a later step fails.
    Saga,
    /// A payment that is never compensated, and a step that depends on an error rate.
    Payout,
}

/// What an execution is told.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Told {
    Signal,
    /// Another message under the same name.
    Other,
    Comment,
    /// The requester disconnects, and then collects the result if there is one.
    Caller,
    /// Other inputs for a step that waits for votes.
    Correction,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Bundle {
    Base,
    /// Asks for two people instead of one, and lets only smaller payments run by themselves.
    Strict,
    /// Asks a person about every note, and blocks payments.
    Closed,
    /// Lets only a few notes a day run by themselves.
    Limited,
    /// Lets Grace vote for a period, and Heidi once half of the time for votes has passed.
    Deputies,
    /// Limits the sum of the payments of a day.
    Budgeted,
    /// Has that limit, and the approvers of `Deputies`.
    BudgetedDeputies,
    /// A bundle that does not validate.
    Broken,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Skill {
    Shop,
    /// A newer version of the shop.
    Shop2,
    Mail,
    /// A manifest that is signed with a key that nobody trusts.
    Forged,
}

/// What a hold covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Covered {
    All,
    /// The skill of the shop.
    Shop,
    /// The publisher of both skills.
    Publisher,
    /// What Ada asks for.
    Ada,
    /// Everything in all workspaces.
    Everywhere,
}

impl Action {
    /// The first word of each action's text.
    pub const VERBS: [&str; 36] = [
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
        "activate",
        "install",
        "disable",
        "hold",
        "lift",
        "schedule",
        "unschedule",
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
    ];

    /// Returns whether someone asks for the action through an intake. Otherwise it happens to the
    /// world.
    pub const fn is_asked(&self) -> bool {
        match self {
            Self::Submit(_)
            | Self::Repeat { .. }
            | Self::OfferDraft { .. }
            | Self::AskPlan { .. }
            | Self::Vote(_)
            | Self::Cancel { .. }
            | Self::Start { .. }
            | Self::Verify { .. }
            | Self::Control { .. }
            | Self::Resolve { .. }
            | Self::Tell { .. }
            | Self::Activate { .. }
            | Self::Install { .. }
            | Self::Disable { .. }
            | Self::Hold { .. }
            | Self::Lift { .. }
            | Self::Schedule { .. }
            | Self::Unschedule { .. } => true,
            Self::Crash { .. }
            | Self::Pause { .. }
            | Self::Hesitate { .. }
            | Self::Restart { .. }
            | Self::StepClock { .. }
            | Self::Outage { .. }
            | Self::Full { .. }
            | Self::LoseAnswers { .. }
            | Self::LoseAcks { .. }
            | Self::DeliverAgain { .. }
            | Self::Lag { .. }
            | Self::Reconnect
            | Self::Jump { .. } => false,
        }
    }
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

/// Every process of the world.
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
