//! Determines whether a call of a task needed a person or was denied, and because of which policies.

use std::fmt;

use contracts::{
    confirmation::ConfirmationMethod,
    event::Event,
    ids::{PrincipalId, SkillKey},
    plan::Verdict,
};
use domain::{execution::ExecutionState, record};

/// A group of calls that the statistics count.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostCall {
    pub skill: SkillKey,
    pub host: PrincipalId,
    /// The call's first interruption.
    pub interruption: Option<Interruption>,
    /// The policies of the verdict that caused the interruption.
    pub policy_ids: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Interruption {
    Prompt,
    Approval,
    Denial,
    /// Only trial mode prevented a prompt or an approval request.
    Trial,
}

impl Interruption {
    const ALL: [Self; 4] = [Self::Prompt, Self::Approval, Self::Denial, Self::Trial];

    const fn as_str(self) -> &'static str {
        match self {
            Self::Prompt => "prompt",
            Self::Approval => "approval",
            Self::Denial => "denial",
            Self::Trial => "trial",
        }
    }
}

impl HostCall {
    /// Describes an execution after an event. Returns `None` unless it is an in-process call in a host's task, and the
    /// event is a decision on it.
    pub fn after(event: &Event, execution: &ExecutionState) -> Option<Self> {
        let requester = execution.requester();
        let host = requester.task.and(requester.via.as_ref())?;
        let mut steps = execution.compiled()?.plan.steps.iter();
        let step = steps.find(|it| it.runs_in_caller)?;
        let verdict = record::verdict(execution, &step.id)?;
        let offered = execution.intent.confirmation.as_ref().map(|it| it.method);
        let interruption = if matches!(event, Event::PlanVerified(_) | Event::StepJudged(_)) {
            (verdict.verdict == Verdict::Blocked).then_some(Interruption::Denial)
        } else if matches!(event, Event::StepBlocked(_)) {
            Some(Interruption::Approval)
        } else if !matches!(event, Event::StepStarted(_)) {
            return None;
        } else if verdict.confirmation == Some(ConfirmationMethod::Prompt) {
            Some(Interruption::Prompt)
        } else if verdict.waived.is_some() && offered != Some(ConfirmationMethod::Always) {
            Some(Interruption::Trial)
        } else {
            None
        };
        let policy_ids = match interruption {
            None => Vec::new(),
            Some(Interruption::Denial) => verdict.denied_by.clone(),
            Some(Interruption::Prompt | Interruption::Approval | Interruption::Trial) => {
                verdict.policy_ids.clone()
            }
        };
        Some(Self {
            skill: step.uses.key.clone(),
            host: host.clone(),
            interruption,
            policy_ids,
        })
    }

    pub fn parse(name: &str) -> Option<Self> {
        let (skill, rest) = name.split_once(':')?;
        let (kind, rest) = rest.split_once(':')?;
        let (policy_ids, host) = rest.split_once(':')?;
        Some(Self {
            skill: skill.parse().ok()?,
            host: host.parse().ok()?,
            interruption: Interruption::ALL.into_iter().find(|it| it.as_str() == kind),
            policy_ids: policy_ids.split_terminator(',').map(Into::into).collect(),
        })
    }
}

/// The host is last, because only its name can contain a colon.
impl fmt::Display for HostCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.interruption.map_or("", Interruption::as_str);
        let policy_ids = self.policy_ids.join(",");
        write!(f, "{}:{kind}:{policy_ids}:{}", self.skill, self.host)
    }
}
