//! Grants: what a credential allows.

use std::{fmt, str::FromStr};

use crate::facts::{Actor, ActorType};

/// A text that is not a grant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown grant `{0}`")]
pub struct UnknownGrant(String);

macro_rules! grants {
    ($($(#[$doc:meta])* $name:ident = $text:literal;)+) => {
        /// A permission that a principal can hold.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Grant { $($(#[$doc])* $name),+ }

        impl Grant {
            pub const ALL: [Self; [$($text),+].len()] = [$(Self::$name),+];

            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text),+ }
            }
        }
    };
}

grants! {
    IntentSubmit = "intent.submit";
    PlanCompile = "plan.compile";
    /// Everything that an outside planner needs: it may offer a draft if one is awaited.
    PlanDraft = "plan.draft";
    PlanVerify = "plan.verify";
    ExecutionStart = "execution.start";
    /// Permits votes, for or against.
    ExecutionApprove = "execution.approve";
    ExecutionCancel = "execution.cancel";
    /// Permits holding a run back and letting it go on.
    ExecutionPause = "execution.pause";
    ExecutionRetry = "execution.retry";
    /// Permits holding back everything that is new in a workspace, or a part of it, and lifting that.
    HoldSet = "hold.set";
    /// Permits having intents submitted at set times. They still need `intent.submit` at each of them.
    ScheduleCreate = "schedule.create";
    ScheduleList = "schedule.list";
    /// Permits ending schedules, also those of others.
    ScheduleDisable = "schedule.disable";
    /// Permits saying what became of a step that failed or may have been done.
    ExecutionResolve = "execution.resolve";
    /// Permits sending signals to executions.
    ExecutionSignal = "execution.signal";
    /// Permits commenting on executions. `execution.signal` and `execution.approve` each include it.
    ExecutionComment = "execution.comment";
    /// Permits reporting the outcome of a step, with the token of its call.
    StepReport = "step.report";
    ExecutionRead = "execution.read";
    TraceRead = "trace.read";
    /// Permits reading the payloads of a trace, which contain personal data.
    TracePayloads = "trace.payloads";
    /// Permits reading whole histories, with every byte and all the facts behind their decisions.
    EvidenceRead = "evidence.read";
    /// Permits looking at the state of the services.
    HealthRead = "health.read";
    /// Permits saying that the cause of an incident is removed.
    IncidentResolve = "incident.resolve";
    PolicyActivate = "policy.activate";
    PolicyRead = "policy.read";
    /// Permits choosing who is told of what, and sending a test message.
    NoticeSet = "notice.set";
    NoticeRead = "notice.read";
    SkillInstall = "skill.install";
    SkillDisable = "skill.disable";
    SkillRead = "skill.read";
    /// Permits naming someone else as the acting principal.
    ActAs = "act-as";
}

impl Grant {
    /// An agent never votes and never says what became of a step, whatever its credential says.
    pub const fn may_be_held_by(self, kind: ActorType) -> bool {
        !matches!(
            (self, kind),
            (
                Self::ExecutionApprove | Self::ExecutionResolve,
                ActorType::Agent
            )
        )
    }

    /// The other grants that include this one.
    pub const fn included_in(self) -> &'static [Self] {
        if matches!(self, Self::ExecutionComment) {
            &[Self::ExecutionSignal, Self::ExecutionApprove]
        } else {
            &[]
        }
    }

    pub fn is_held_by(self, actor: &Actor) -> bool {
        let is_included = self.included_in().iter().any(|it| it.is_held_by(actor));
        is_included || (self.may_be_held_by(actor.kind) && actor.grants.contains(self.as_str()))
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Grant {
    type Err = UnknownGrant;

    fn from_str(text: &str) -> Result<Self, UnknownGrant> {
        Self::ALL
            .into_iter()
            .find(|grant| grant.as_str() == text)
            .ok_or_else(|| UnknownGrant(text.chars().take(64).collect()))
    }
}
