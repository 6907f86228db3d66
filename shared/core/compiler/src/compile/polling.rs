//! Validates steps that poll.

use contracts::manifest::Effect;

use super::ResolvedStep;
use crate::{batch::size_bound, draft::Findings};

/// The maximum number of polls in a plan. Each stores up to four events, which count toward the execution's limit.
const PLAN_POLLS_MAX: u64 = 2000;

pub(super) fn check(all: &[ResolvedStep<'_>], findings: &mut Findings) {
    let mut polls = 0;
    for step in all {
        let Some(poll) = &step.step.control.poll else {
            continue;
        };
        polls += u64::from(poll.max_polls) * u64::from(step.batch.as_ref().map_or(1, size_bound));
        if step.action.is_some_and(|(skill, action)| {
            action.effect != Effect::Read || skill.entry_point.is_wait_only()
        }) {
            let message = "only a call with the effect `read` can poll: start the work in one step, and poll its status in another";
            findings.add(format!("{}/poll", step.step.path), "POLL_INVALID", message);
        }
    }
    if polls > PLAN_POLLS_MAX {
        let message = format!(
            "the plan can poll {polls} times; the limit is {PLAN_POLLS_MAX}: lower `maxPolls` and raise `intervalMs`"
        );
        findings.add("/steps", "POLL_INVALID", message);
    }
}
