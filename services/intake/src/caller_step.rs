//! `controlPlane.call.authorize` and `.report`: calls whose tool runs in the caller's own process.

pub(crate) mod report;
mod submission;

use std::time::Duration;

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    canonical::Digest,
    events::intake::CallerState,
    facts::StepVerdict,
    ids::ExecutionId,
    operations::{
        call::{AuthorizeInput, AuthorizeOutput, CallDecision},
        execution::WaitingFor,
        intent::Join,
    },
    plan::Status,
    problem::Problem,
    step_error::StepError,
    time::Timestamp,
};
use domain::{
    execution::{
        Execution, ExecutionState,
        intake::{self, CallProgress, ReportedFailure, Resumption},
    },
    record::{self, explanation::explain_execution},
};
use tokio::time::Instant;

use self::{
    report::store_report,
    submission::{CallRequest, step_id},
};
use crate::{
    call::Call,
    error_response::IntoProblem,
    execution::{commit_on_existing, status},
    history::History,
    outcome::Reader,
    repeat,
};

pub(crate) async fn authorize(
    call: &Call<'_>,
    input: AuthorizeInput,
) -> Result<AuthorizeOutput, Problem> {
    let mut request = CallRequest::new(call, &input).await?;
    let mut earlier = input.execution_id;
    loop {
        let (id, history) = if let Some(id) = earlier.take() {
            let check =
                |state: &_, _| intake::check_requester(state, call.actor()).map(|()| Vec::new());
            (id, commit_on_existing(call, id, check).await?)
        } else {
            let submitted = repeat::submit(
                call,
                &request.submission,
                None,
                request.join,
                request.resumed,
            )
            .await?;
            (submitted.output.execution_id, submitted.history)
        };
        let mut authorization = Authorization {
            call,
            request: &request,
            id,
            history,
            has_claimed: false,
        };
        intake::check_requester(authorization.state()?, call.actor())
            .map_err(IntoProblem::problem)?;
        if !request.is_for(authorization.state()?) {
            let message = "belongs to a call with another action or other inputs".to_owned();
            return Err(one_finding("/executionId", INVALID_VALUE, message));
        }
        if let Some(output) = authorization.decide().await? {
            return Ok(output);
        }
        if request.join == Join::Always {
            request.submission.repeats =
                intake::overlapped_call(authorization.state()?).or(request.submission.repeats);
        }
    }
}

/// One request for the execution of a call.
struct Authorization<'a> {
    call: &'a Call<'a>,
    request: &'a CallRequest,
    id: ExecutionId,
    history: History<Execution>,
    /// Whether this request made the claim, so that no earlier response can have allowed the call.
    has_claimed: bool,
}

impl Authorization<'_> {
    /// Claims the step when it is offered, and waits for a decision. Returns `None` if an identical call has used the
    /// execution, so that this call needs its own.
    async fn decide(&mut self) -> Result<Option<AuthorizeOutput>, Problem> {
        let call = self.call;
        let wait_until = call.received + self.request.wait;
        let work_until = wait_until.max(call.received + call.intake.outcome_timeout);
        let mut has_waited = false;
        let mut has_awaited_backup = false;
        let mut reader = Reader::default();
        loop {
            let progress = self.progress(&self.history);
            let (waits, until) = match progress {
                CallProgress::Started(_) if self.needs_another_confirmation()? => {
                    return self.decline().await;
                }
                CallProgress::Started(_) if self.request.claims && !has_awaited_backup => {
                    has_awaited_backup = true;
                    if !self.await_backup().await? {
                        return self.withdraw().await.map(Some);
                    }
                    continue;
                }
                CallProgress::Started(due) if self.request.claims && !self.is_held().await? => {
                    return self.allow(due).map(Some);
                }
                CallProgress::Started(_) | CallProgress::Withdrawn => {
                    return self.withdraw().await.map(Some);
                }
                CallProgress::Finished => return self.finish().await.map(Some),
                CallProgress::Used => {
                    let reason = "this token has already been used for the call: use a new one for each call";
                    return Ok(Some(self.response(CallDecision::Denied, reason)));
                }
                CallProgress::Taken if self.is_own_attempt()? => {
                    if self.state()?.is_finished() {
                        return self.earlier_result().await.map(Some);
                    }
                    (&call.intake.long_waits, wait_until)
                }
                CallProgress::Taken
                    if !intake::is_joinable(
                        self.state()?,
                        self.request.join,
                        call.intake.host.now(),
                    ) =>
                {
                    return Ok(None);
                }
                // Only a claim makes the executor record a hold, whose end the caller can then wait for.
                CallProgress::Claimable if !self.request.claims && !self.is_held().await? => {
                    return self.pending().await.map(Some);
                }
                CallProgress::Claimable
                    if Instant::now() >= work_until
                        || (has_waited && !call.is_still_authenticated().await) =>
                {
                    return self.pending().await.map(Some);
                }
                CallProgress::Claimable => {
                    self.claim().await?;
                    continue;
                }
                // The response must wait until the claim ends, or the step could start with nobody to run it.
                CallProgress::Claimed(expires_at) => {
                    let left = Duration::from_millis(expires_at.since_ms(call.intake.host.now()));
                    (&call.intake.waits, Instant::now() + left)
                }
                CallProgress::Processing => (&call.intake.waits, work_until),
                CallProgress::Delayed | CallProgress::Taken => {
                    (&call.intake.long_waits, wait_until)
                }
            };
            has_waited |= matches!(progress, CallProgress::Delayed | CallProgress::Taken);
            if Instant::now() >= until
                || !self
                    .wait_for_change(&mut reader, progress, (waits, until))
                    .await
            {
                return self.pending().await.map(Some);
            }
        }
    }

    async fn claim(&mut self) -> Result<(), Problem> {
        let call = self.call;
        let id = self.id;
        let token_hash = self.request.token_hash;
        let call_digest = self.request.call_digest;
        let claim = |history: &History<Execution>, now| {
            intake::require_existing(history.state(), id)
                .and_then(|state| intake::claim(state, token_hash, call_digest, call.actor(), now))
                .map_err(IntoProblem::problem)
        };
        let known = std::mem::replace(&mut self.history, History::empty(&call.intake.host));
        let committed = call
            .commit_from_guess(
                known,
                &call.execution(id),
                (call.traceparent(), None),
                claim,
            )
            .await?;
        self.history = committed.history;
        self.has_claimed = true;
        Ok(())
    }

    /// Waits until the backup has the start of a call that is unsafe to repeat, and then reads any cancellation. Returns
    /// whether the call may run. The executor offers it only while the backup works, so this rarely takes long.
    async fn await_backup(&mut self) -> Result<bool, Problem> {
        let host = &self.call.intake.host;
        let state = self.state()?;
        let step = state.run().zip(intake::caller_step(state));
        let is_unrepeatable =
            step.is_some_and(|(run, it)| run.repeat_needs_confirmation(it.0, state.rules));
        if !is_unrepeatable || !host.journal.has_external_backup().await {
            return Ok(true);
        }
        let catalogue = self.call.intake.latest_catalogue().await?;
        let may_run = host
            .may_send_unrepeatable(&state.workspace, &catalogue)
            .await;
        self.history = commit_on_existing(self.call, self.id, |_, _| Ok(Vec::new())).await?;
        Ok(may_run)
    }

    async fn wait_for_change<'a>(
        &mut self,
        reader: &mut Reader<'a>,
        progress: CallProgress,
        limits: (&'a tokio::sync::Semaphore, Instant),
    ) -> bool {
        let call = self.call;
        let token_hash = self.request.token_hash;
        let is_joinable = |history: &History<Execution>| {
            let state = history.state().valid_state();
            state.is_some_and(|it| intake::is_joinable(it, Join::Always, call.intake.host.now()))
        };
        let was_joinable = is_joinable(&self.history);
        let was_finished = status(&self.history).is_terminal();
        let changed = |history: &History<Execution>| {
            (progress_of(call, history, token_hash) != progress
                || status(history).is_terminal() != was_finished
                || is_joinable(history) != was_joinable)
                .then_some(())
        };
        let aggregate = call.execution(self.id);
        call.watch(reader, &mut self.history, &aggregate, limits, changed)
            .await
            .is_some()
    }

    fn progress(&self, history: &History<Execution>) -> CallProgress {
        progress_of(self.call, history, self.request.token_hash)
    }

    fn state(&self) -> Result<&ExecutionState, Problem> {
        intake::require_existing(self.history.state(), self.id).map_err(IntoProblem::problem)
    }

    /// Returns whether another request has started this same call, because its run was resumed twice.
    fn is_own_attempt(&self) -> Result<bool, Problem> {
        let state = self.state()?;
        Ok(self
            .request
            .resumed
            .is_some_and(|it| intake::resumption(state, it) == Resumption::Continue))
    }

    /// Returns the result that the call reported when it ran.
    async fn earlier_result(&mut self) -> Result<AuthorizeOutput, Problem> {
        let state = self.state()?;
        let Some((planned, step)) =
            intake::caller_step(state).filter(|(_, it)| it.output().is_some())
        else {
            return self.finish().await;
        };
        Ok(AuthorizeOutput {
            inputs: state.effective_for(planned).inputs().ok(),
            output: step.output().cloned(),
            has_run: Some(true),
            ..self.response(CallDecision::Completed, "it has already run")
        })
    }

    /// Returns whether a hold covers the call, even if it was placed after the executor last checked.
    async fn is_held(&self) -> Result<bool, Problem> {
        let catalogue = self.call.intake.latest_catalogue().await?;
        let state = self.state()?;
        let step = intake::caller_step(state);
        Ok(step.is_some_and(|(it, _)| state.covering_hold(&catalogue, &it.uses).is_some()))
    }

    /// Returns whether the step relies on a confirmation that an earlier request offered, and this one does not.
    fn needs_another_confirmation(&self) -> Result<bool, Problem> {
        let state = self.state()?;
        Ok(confirmed_verdict(state).is_some()
            && state.intent.confirmation != self.request.submission.confirmation)
    }

    /// Ends a step that needs another confirmation, so that this call can have its own execution.
    async fn decline(&mut self) -> Result<Option<AuthorizeOutput>, Problem> {
        let reason = "the call was first requested with another confirmation";
        if !self.has_claimed {
            return Ok(Some(self.response(CallDecision::Denied, reason)));
        }
        self.report_not_run(StepError::NotConfirmed, reason).await?;
        Ok(None)
    }

    fn response(&self, decision: CallDecision, reason: &str) -> AuthorizeOutput {
        AuthorizeOutput {
            execution_id: self.id,
            decision,
            inputs: None,
            report_by: None,
            attempt: None,
            output: None,
            is_duplicate: None,
            is_held: None,
            waiting_for: None,
            approval_reason: None,
            has_run: None,
            confirm: None,
            hook: self.request.hook.clone(),
            reason: Some(reason.to_owned()).filter(|it| !it.is_empty()),
            position: Some(self.history.position()),
        }
    }

    fn allow(&self, due: Timestamp) -> Result<AuthorizeOutput, Problem> {
        let state = self.state()?;
        let inputs =
            intake::caller_step(state).and_then(|(it, _)| state.effective_for(it).inputs().ok());
        let confirmed = confirmed_verdict(state);
        let reason = confirmed.and_then(|it| it.reasons.first());
        Ok(AuthorizeOutput {
            confirm: confirmed.map(|_| true),
            inputs: Some(inputs.ok_or_else(crate::execution::missing_event_error)?),
            report_by: Some(due),
            attempt: intake::caller_step(state).map(|(_, it)| it.attempts),
            ..self.response(CallDecision::Allowed, reason.map_or("", String::as_str))
        })
    }

    async fn pending(&self) -> Result<AuthorizeOutput, Problem> {
        let is_duplicate = self.progress(&self.history) == CallProgress::Taken;
        let reason = if is_duplicate {
            "An identical call has started, and has not reported its result yet.".to_owned()
        } else {
            let sentences = explain_execution(&record::record(self.state()?));
            sentences
                .into_iter()
                .map(|it| it.text)
                .collect::<Vec<_>>()
                .join(" ")
        };
        let waiting_for = Vec::from_iter(record::waiting::waiting_for(self.state()?));
        let needs_approval = waiting_for.contains(&WaitingFor::Approval);
        Ok(AuthorizeOutput {
            is_duplicate: is_duplicate.then_some(true),
            is_held: self.is_held().await?.then_some(true),
            waiting_for: Some(waiting_for),
            approval_reason: if needs_approval {
                approval_reason(self.state()?)
            } else {
                None
            },
            ..self.response(CallDecision::Pending, &reason)
        })
    }

    /// Keeps a call whose step has started from running. One that can resume keeps its approval during a hold.
    async fn withdraw(&mut self) -> Result<AuthorizeOutput, Problem> {
        let reason = "the call was cancelled, put on hold or delayed just after it was allowed";
        let will_return =
            !self.request.claims || (self.request.call_digest.is_some() && self.is_held().await?);
        if self.has_claimed && will_return {
            let reason = "the call was put on hold just after it was allowed";
            self.report_not_run(StepError::CallerInterrupted, reason)
                .await?;
            return Ok(AuthorizeOutput {
                is_held: Some(true),
                ..self.response(CallDecision::Pending, reason)
            });
        }
        if self.has_claimed {
            self.report_not_run(StepError::NotRun, reason).await?;
        }
        Ok(self.response(CallDecision::Denied, reason))
    }

    async fn report_not_run(&mut self, error: StepError, reason: &str) -> Result<(), Problem> {
        let failure = ReportedFailure {
            code: Some(error.as_str().to_owned()),
            message: Some(reason.to_owned()),
            retryable: error.is_retryable(),
            may_have_been_done: false,
        };
        self.history =
            store_report(self.call, self.id, self.request.token_hash, Err(failure)).await?;
        Ok(())
    }

    /// Returns the result of a finished execution. Unless its outcome is unknown, the next identical call starts a new one.
    async fn finish(&mut self) -> Result<AuthorizeOutput, Problem> {
        let state = self.state()?;
        let id = self.id;
        let step = intake::caller_step(state).map(|(_, step)| step);
        if step.is_some_and(|it| it.describe_unknown_attempts().is_some()) {
            let reason = format!(
                "an identical call has an unknown outcome, and may have taken effect: an operator must check it, \
                 and record its outcome with `controlplane execution resolve {id} {} --reason TEXT` and either `--done` or \
                 `--not-done`",
                step_id()?
            );
            return Ok(self.response(CallDecision::Unknown, &reason));
        }
        let output = if state.status() == Status::Completed {
            let corrected = intake::caller_step(state).filter(|(_, it)| it.corrected.is_some());
            let reason = corrected.and_then(|(it, _)| state.effective_for(it).inputs().ok()).map_or_else(
                || "an operator confirmed that an identical call took effect".to_owned(),
                |it| format!("an operator confirmed that the call took effect, but with corrected arguments: {it}"),
            );
            AuthorizeOutput {
                output: step.and_then(|it| it.output().cloned()),
                ..self.response(CallDecision::Completed, &reason)
            }
        } else {
            self.response(CallDecision::Denied, &denial_reason(state))
        };
        let collect = |state: &_, now| {
            intake::report_caller(
                state,
                (CallerState::Collected, None),
                self.call.actor(),
                now,
            )
        };
        if self.request.claims {
            commit_on_existing(self.call, id, collect).await?;
        }
        Ok(output)
    }
}

fn progress_of(call: &Call<'_>, history: &History<Execution>, token_hash: Digest) -> CallProgress {
    let state = history.state().valid_state();
    state.map_or(CallProgress::Finished, |it| {
        intake::call_progress(it, token_hash, call.intake.host.now())
    })
}

/// Returns the first reason of a call's verdict, unless its approval request has a cause of its own.
fn approval_reason(state: &ExecutionState) -> Option<String> {
    let (planned, step) = intake::caller_step(state)?;
    let requested = &step.block.as_ref()?.opened.reason;
    let deciding = record::verdict(state, &planned.id).and_then(|it| it.reasons.first());
    Some(
        deciding
            .filter(|it| requested.starts_with(*it))
            .unwrap_or(requested)
            .clone(),
    )
}

/// Returns the verdict on a call if the end user's confirmation replaces its approval.
fn confirmed_verdict(state: &ExecutionState) -> Option<&StepVerdict> {
    let (planned, _) = intake::caller_step(state)?;
    record::verdict(state, &planned.id).filter(|it| it.confirmation.is_some())
}

fn denial_reason(state: &ExecutionState) -> String {
    let record = record::record(state);
    let findings = record.findings.into_iter().flatten().map(|it| {
        match it.path.strip_prefix("/steps/0/with") {
            Some(path) if !path.is_empty() => format!("`{path}`: {}", it.message),
            Some(_) | None => it.message,
        }
    });
    let findings = findings.reduce(|one, other| format!("{one}; {other}"));
    let reason = findings.or_else(|| record.failure.map(|it| it.message.unwrap_or(it.code)));
    let reason = reason.unwrap_or_else(|| format!("the execution is {}", state.status()));
    if submission::has_proposal(state) {
        return format!(
            "{reason}. The tools were proposed for installation: an administrator can review them with \
             `controlplane skill import proposal {}`",
            state.id
        );
    }
    reason
}
