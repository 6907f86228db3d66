//! Checks for the timers that an idle execution needs.

use std::collections::BTreeSet;

use contracts::{
    ids::{ExecutionId, StepId},
    plan::{Start, Verdict},
    time::Timestamp,
};

use super::{
    auditor::Auditor,
    execution::{Execution, Stage},
    rule::{Check, Rule, ensure, violated},
    step::{State, Step},
};

impl Auditor {
    /// Checks an execution that has no pending messages. `timers` are the armed timers, which must cover everything
    /// that the execution waits for.
    pub fn check_idle(&mut self, at: Timestamp, execution: ExecutionId, timers: &BTreeSet<String>) {
        self.check(at, Some(execution), |auditor| {
            let idle = auditor.executions.get(&execution);
            idle.map_or(Ok(()), |idle| idle.check_timers(timers))
        });
    }
}

impl Execution {
    fn check_timers(&self, timers: &BTreeSet<String>) -> Check {
        // A process that stores an outcome without holding a message first arms this timer. It resumes the execution,
        // whatever that outcome has made ready.
        if timers.contains("go-on") {
            return Ok(());
        }
        let required = self.required_timers()?;
        let missing: Vec<_> = required.difference(timers).cloned().collect();
        ensure(missing.is_empty(), Rule::Parked, || {
            format!(
                "no message is pending and timer `{}` is not armed",
                missing.join("`, `")
            )
        })?;
        // A paused execution needs no timer, because it waits for an operator to resume it.
        ensure(self.paused || !required.is_empty(), Rule::Parked, || {
            format!(
                "no message is pending and no timer is expected in stage {:?}",
                self.stage
            )
        })
    }

    /// Returns the timers that the execution needs.
    fn required_timers(&self) -> Check<BTreeSet<String>> {
        let mut required = BTreeSet::new();
        match self.stage {
            Stage::AwaitingDraft { .. } => {
                required.insert("draft".to_owned());
            }
            Stage::Verified if self.awaits_manual_start() => {
                required.insert("start".to_owned());
            }
            Stage::Running => {
                for (id, step) in &self.steps {
                    required.extend(self.required_step_timer(id, step)?);
                }
            }
            // Another service must act next, but no pending message will trigger it, so the execution is stuck.
            // Return no timers, which makes the check fail.
            Stage::Received { .. }
            | Stage::Drafted { .. }
            | Stage::DraftRejected
            | Stage::Compiled { .. }
            | Stage::Verified
            | Stage::Ended(_) => return Ok(required),
        }
        if self.deadline.is_some() && self.stop.is_none() {
            required.insert("deadline".to_owned());
        }
        Ok(required)
    }

    fn awaits_manual_start(&self) -> bool {
        let verdict = self.verdict.as_ref().map(|verdict| verdict.verdict);
        self.start == Start::Manual
            && self.next_mode.is_none()
            && self.stop.is_none()
            && verdict != Some(Verdict::Blocked)
    }

    fn required_step_timer(&self, id: &StepId, step: &Step) -> Check<Option<String>> {
        let stops = self.stop.is_some() && step.compensates.is_none();
        let is_paused = self.paused && self.stop.is_none();
        match step.state {
            State::Started(_) if step.is_wait() && !stops => Ok(Some(format!("elapsed-{id}"))),
            // A process that is working on the attempt would have an unacknowledged message. There is none, so a
            // timer must fail the attempt when it times out.
            State::Started(number) => Ok(Some(format!("left-{id}-{number}"))),
            State::Accepted(_) => Ok(Some(format!("accepted-{id}"))),
            State::Waiting if stops => Ok(None),
            // A paused execution needs this timer too: approvers can still vote, so the approval request can still
            // expire.
            State::Waiting if step.open_block().is_some() => Ok(Some(format!("approval-{id}"))),
            State::Waiting if is_paused || self.waits_within_batch(id, step) => Ok(None),
            // Lifting the hold fires this timer.
            State::Waiting if step.is_held => Ok(Some("hold-lifted".to_owned())),
            State::Waiting if step.proposal.is_some() => violated(
                Rule::Parked,
                format!("no message is pending and step `{id}` is waiting for its verdict"),
            ),
            // This timer is the execution's place in the limit's queue.
            State::Waiting if step.queued_for.is_some() && self.are_dependencies_done(step) => {
                Ok(step.queued_for.as_ref().map(|of| format!("slot:{of}")))
            }
            State::Waiting if step.not_before.is_some() => Ok(Some(format!("retry-{id}"))),
            State::Waiting if self.are_dependencies_done(step) => violated(
                Rule::Parked,
                format!("no message is pending and step `{id}` is ready to start"),
            ),
            State::Waiting | State::Completed | State::Failed | State::Skipped => Ok(None),
        }
    }
}
