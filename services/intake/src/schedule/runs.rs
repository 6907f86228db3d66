//! Submits the intents of schedules at their scheduled times.
//!
//! Each schedule has one timer, set for its next occurrence. When the timer fires, intake stores the intent, sets
//! the timer for the following occurrence, and only then acknowledges the message. The execution ID is derived from
//! the schedule and the time, so each occurrence has exactly one execution, even after a crash between these steps.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use auth::principals::Principal;
use axum::http::HeaderMap;
use contracts::{
    event::Service,
    ids::{EventId, ExecutionId},
    problem::{Code, Problem},
    registry::{Grant, OperationName},
    schedule::Overlap,
    subject::AggregateId,
    time::Timestamp,
};
use domain::{
    execution::Execution,
    schedule::{Definition, Schedule, run, timing::Timing},
};
use edge::http::admission::{Caller, Preauthenticated};
use host::{
    aggregate::load_confirmed,
    engine::{self, MessageHandler},
    failpoint,
    incident::{self, Incident},
    process::Host,
    processing_error::ProcessingError,
    wake::Wake,
};
use journal::{
    delivery::{ConsumerSpec, Purpose},
    format_error_chain,
    history::LoadError,
    timer::Timer,
};
use telemetry::logging;
use tokio::time::{Instant, sleep};

use crate::{
    call::Call,
    error_response::{IntoProblem, is_violation},
    event::is_transient,
    history::History,
    intent,
    quota::NewExecution,
    state::Intake,
};

/// The incident codes for schedules.
const REJECTED: &str = "SCHEDULE_REFUSED";
const MISSED: &str = "SCHEDULE_MISSED";

/// The delay before retrying after the broker refuses to deliver messages.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// Submits scheduled intents until shutdown. Failures here do not affect command handling.
pub(crate) async fn submit_all(intake: Arc<Intake>) -> anyhow::Result<()> {
    let shutdown = intake.host.shutdown.clone();
    loop {
        let specs = vec![
            ConsumerSpec::of(Service::Intake, Purpose::OnDemand),
            ConsumerSpec::timers(Service::Intake),
        ];
        let runs = Arc::new(Runs(Arc::clone(&intake)));
        let Err(error) = engine::run(Arc::clone(&intake.host), specs, runs).await else {
            return Ok(());
        };
        tracing::error!(
            reason = format_error_chain(&error),
            "schedules are not running: if the broker denies access, regenerate its configuration with \
             `controlplane broker-config`"
        );
        tokio::select! {
            () = shutdown.cancelled() => return Ok(()),
            () = sleep(RETRY_AFTER) => {}
        }
    }
}

struct Runs(Arc<Intake>);

#[async_trait]
impl MessageHandler for Runs {
    async fn handle(
        &self,
        host: &Host,
        wake: Wake,
        received: Instant,
    ) -> Result<(), ProcessingError> {
        // Read from the leader, so that nothing is submitted after a schedule has been disabled.
        let schedule: Schedule = load_confirmed(host.journal.as_ref(), &wake.aggregate).await?;
        let active = schedule.active();
        let Some(definition) = active.filter(|active| active.version == wake.version) else {
            return Ok(());
        };
        let timing = Timing::of(&definition.created).map_err(|error| ProcessingError::Poison {
            code: REJECTED,
            cause: error.to_string(),
        })?;
        if wake.event.is_some() {
            let first = timing.after(definition.created.created_at);
            // This event may be a late redelivery, so do not overwrite an existing timer.
            return arm(host, &wake, first, None, true).await;
        }
        let wake = with_last_run(host, wake, &schedule, definition).await?;
        let due = run::due(&definition.created, &timing, wake.time, host.now());
        if let Some(missed) = &due.missed
            && !has_run(host, &wake.aggregate, definition, missed.first).await?
        {
            raise(host, &wake, definition, MISSED, missed.to_string()).await?;
        }
        if let Some(at) = due.run
            && let Some(after_ms) = self.catch_up_delay(&wake, definition, &timing, at).await?
        {
            let timer = timer(&wake, at, Some(wake.id), false);
            return Ok(host.journal.arm(&Timer { after_ms, ..timer }).await?);
        }
        let last = match due.run {
            Some(at) => self.submit(host, &wake, definition, at, received).await?,
            None => wake.id,
        };
        failpoint::reach("schedule.submitted");
        arm(host, &wake, due.next, Some(last), false).await
    }
}

/// Sets the timer for the next occurrence.
///
/// The timer's `wake` field, which normally identifies a postponed event, identifies the last run that was not
/// skipped. The next occurrence can then check directly whether that run is still active, however many runs were
/// skipped since.
async fn arm(
    host: &Host,
    wake: &Wake,
    next: Option<Timestamp>,
    last: Option<EventId>,
    keep_existing: bool,
) -> Result<(), ProcessingError> {
    let Some(due) = next else {
        return Ok(());
    };
    let timer = timer(wake, due, last, keep_existing);
    Ok(host
        .journal
        .arm(&timer.with_delay_since(host.now()))
        .await?)
}

fn timer(wake: &Wake, due: Timestamp, last: Option<EventId>, keep_existing: bool) -> Timer {
    Timer {
        service: Service::Intake,
        aggregate: wake.aggregate.clone(),
        // The key includes the definition's version, so that a late message for an earlier definition cannot
        // overwrite this timer.
        key: format!("run-{}", wake.version),
        version: wake.version,
        due,
        after_ms: 0,
        wake: last,
        keep_existing,
    }
}

fn execution(schedule: &AggregateId, definition: &Definition, at: Timestamp) -> ExecutionId {
    let id = &definition.created.schedule_id;
    run::derive_execution_id(schedule.workspace(), id, definition.event, at)
}

/// Makes a timer identify the schedule's last run, if it does not already. The first timer of a definition and the
/// timer that a restore sets identify none, although an earlier run may still be active.
async fn with_last_run(
    host: &Host,
    wake: Wake,
    schedule: &Schedule,
    definition: &Definition,
) -> Result<Wake, ProcessingError> {
    if definition.created.overlap == Overlap::Allow {
        return Ok(wake);
    }
    let workspace = wake.aggregate.workspace();
    let aggregate = |id| AggregateId::execution(workspace.clone(), id);
    let named = aggregate(ExecutionId::of(wake.id.uuid()));
    if host.journal.exists(&named).await? {
        return Ok(wake);
    }
    for id in run::recent_runs(workspace, schedule, wake.time) {
        if host.journal.exists(&aggregate(id)).await? {
            let id = EventId::of(id.uuid());
            return Ok(Wake { id, ..wake });
        }
    }
    Ok(wake)
}

/// Checks whether an occurrence has an execution. After an outage, a redelivered message can make runs appear
/// missed although they were submitted.
async fn has_run(
    host: &Host,
    schedule: &AggregateId,
    definition: &Definition,
    at: Timestamp,
) -> Result<bool, ProcessingError> {
    let id = execution(schedule, definition, at);
    let aggregate = AggregateId::execution(schedule.workspace().clone(), id);
    Ok(host.journal.exists(&aggregate).await?)
}

async fn raise(
    host: &Host,
    wake: &Wake,
    definition: &Definition,
    code: &'static str,
    cause: String,
) -> Result<(), ProcessingError> {
    let incident = Incident {
        workspace: wake.aggregate.workspace().clone(),
        subject_id: wake.aggregate.id().to_owned(),
        code,
        cause,
        about: wake.aggregate.to_string(),
        event: Some(definition.event),
    };
    Ok(incident::raise(host, &incident).await?)
}

impl Runs {
    /// Returns how long a missed run waits before checking again whether the previous run has finished.
    async fn catch_up_delay(
        &self,
        wake: &Wake,
        definition: &Definition,
        timing: &Timing,
        at: Timestamp,
    ) -> Result<Option<u64>, ProcessingError> {
        let host = &self.0.host;
        if definition.created.overlap == Overlap::Allow {
            return Ok(None);
        }
        let previous =
            load_earlier_run(host, &wake.aggregate, ExecutionId::of(wake.id.uuid())).await?;
        Ok(run::catch_up_delay(&previous, timing, at, host.now()))
    }

    /// Submits the intent for an occurrence, unless it was already submitted. Returns the run that the next
    /// occurrence may have to wait for.
    async fn submit(
        &self,
        host: &Host,
        wake: &Wake,
        definition: &Definition,
        at: Timestamp,
        received: Instant,
    ) -> Result<EventId, ProcessingError> {
        let id = execution(&wake.aggregate, definition, at);
        logging::record_execution(&id.to_string());
        let workspace = wake.aggregate.workspace();
        let aggregate = AggregateId::execution(workspace.clone(), id);
        let history = self.0.load_if_exists(&aggregate).await;
        let submitted = match history {
            Ok(history) => {
                let last = ExecutionId::of(wake.id.uuid());
                let run = Run {
                    intake: &self.0,
                    aggregate: &aggregate,
                    id,
                    definition,
                    at,
                    received,
                };
                run.submit(history, last).await?
            }
            Err(problem) if problem.code == Code::Erased => Ok(None),
            Err(problem) => Err(problem),
        };
        match submitted {
            Ok(after) => Ok(EventId::of(after.unwrap_or(id).uuid())),
            // The run has its own incident, and retrying it would delay every later run.
            Err(problem) if is_violation(&problem) => Ok(wake.id),
            Err(problem) if is_transient(&problem) => {
                Err(ProcessingError::Transient(problem.detail))
            }
            Err(problem) => {
                raise(host, wake, definition, REJECTED, problem.detail).await?;
                Ok(wake.id)
            }
        }
    }
}

/// Loads an earlier run from the workspace of the given aggregate.
async fn load_earlier_run(
    host: &Host,
    sibling: &AggregateId,
    id: ExecutionId,
) -> Result<Execution, ProcessingError> {
    let aggregate = AggregateId::execution(sibling.workspace().clone(), id);
    let loading = load_confirmed::<Execution>(host.journal.as_ref(), &aggregate);
    match incident::guard(host, &aggregate, loading).await {
        Ok(Ok(state)) => Ok(state),
        // An unusable execution makes no further progress, so it does not count as active.
        Err(_)
        | Ok(Err(
            LoadError::Corrupt { .. } | LoadError::Unreadable { .. } | LoadError::Erased(_),
        )) => Ok(Execution::NeverReceived),
        Ok(Err(error)) => Err(error.into()),
    }
}

/// One occurrence of a schedule.
struct Run<'a> {
    intake: &'a Intake,
    aggregate: &'a AggregateId,
    id: ExecutionId,
    definition: &'a Definition,
    at: Timestamp,
    received: Instant,
}

impl Run<'_> {
    /// Stores the intent. If this run is skipped, returns the earlier run that it overlaps with.
    async fn submit(
        &self,
        history: History<Execution>,
        last: ExecutionId,
    ) -> Result<Result<Option<ExecutionId>, Problem>, ProcessingError> {
        let known = history.state().valid_state();
        let after = match known {
            Some(known) => known.intent.schedule.as_ref().and_then(|run| run.after),
            None => self.in_flight_run(last).await?,
        };
        let owner = match known {
            Some(known) => Ok(Principal {
                actor: known.intent.actor.clone(),
                workspace: self.aggregate.workspace().clone(),
            }),
            None => self.owner().await,
        };
        Ok(match owner {
            Ok(owner) => self.store(history, owner, after).await,
            Err(problem) => Err(problem),
        })
    }

    /// Returns the earlier run that is still active, if the overlap policy skips this run because of it.
    async fn in_flight_run(
        &self,
        last: ExecutionId,
    ) -> Result<Option<ExecutionId>, ProcessingError> {
        if self.definition.created.overlap == Overlap::Allow {
            return Ok(None);
        }
        let mut id = last;
        let mut state = self.load_earlier(last).await?;
        let of = |state: &Execution| state.valid_state()?.intent.schedule.as_ref()?.after;
        // The last run of a replaced schedule may itself have been skipped.
        if let Some(after) = of(&state) {
            id = after;
            state = self.load_earlier(after).await?;
        }
        Ok(run::is_in_flight(&state).then_some(id))
    }

    async fn load_earlier(&self, id: ExecutionId) -> Result<Execution, ProcessingError> {
        load_earlier_run(&self.intake.host, self.aggregate, id).await
    }

    /// Returns the owner with their current grants.
    async fn owner(&self) -> Result<Principal, Problem> {
        let created = &self.definition.created;
        let workspace = self.aggregate.workspace();
        let owner = &created.by.id;
        let principals = self.intake.authenticator.principals();
        let now = self.intake.host.now();
        let known = principals.find_local(workspace, owner, now).await?;
        // A later principal with the same name does not inherit the schedule.
        let Some(known) = known.filter(|known| known.actor.owns(&created.by)) else {
            let detail = format!("schedule owner `{owner}` was revoked or has no valid credential");
            return Err(Problem::new(Code::OwnerUnknown, detail));
        };
        if Grant::IntentSubmit.is_held_by(&known.actor) {
            return Ok(known);
        }
        let detail = format!(
            "schedule owner `{owner}` no longer has the `{}` grant",
            Grant::IntentSubmit
        );
        Err(Problem::new(Code::Forbidden, detail))
    }

    async fn store(
        &self,
        history: History<Execution>,
        owner: Principal,
        after: Option<ExecutionId>,
    ) -> Result<Option<ExecutionId>, Problem> {
        let intake = self.intake;
        let caller = Caller::preauthenticated(Preauthenticated(owner));
        let admitted = intake.authenticator.admit(&caller).await;
        let admitted = admitted.map_err(|rejection| rejection.problem().clone())?;
        let call = Call {
            intake,
            operation: OperationName::IntentSubmit,
            principal: &admitted.principal,
            headers: &HeaderMap::new(),
            traceparent: None,
            tracestate: None,
            has_own_span: false,
            received: self.received,
        };
        if history.state().valid_state().is_none() {
            let execution = NewExecution {
                aggregate: self.aggregate,
                draft: self.definition.created.draft.as_ref(),
                start: self.definition.created.start,
            };
            call.admit_execution(execution).await?;
        }
        let traceparent = intent::traceparent(&call, None, self.id);
        // The event that defined the schedule is the cause of each run.
        let by = (Some(traceparent.as_str()), Some(self.definition.event));
        let committed = call
            .commit_from_guess(history, self.aggregate, by, |history, now| {
                let created = &self.definition.created;
                let owner = call.actor().clone();
                let submission = run::submission(created, owner, self.at, after, now);
                run::submit(history.state(), self.id, &submission, now)
                    .map_err(IntoProblem::problem)
            })
            .await?;
        // Return the stored value, because another process may have written first and decided differently whether
        // to skip the run.
        let known = committed.history.state().valid_state();
        let occurrence = known.and_then(|known| known.intent.schedule.as_ref());
        Ok(occurrence.and_then(|occurrence| occurrence.after))
    }
}
