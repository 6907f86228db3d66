//! `controlPlane.schedule.create` and `.disable`
//!
//! * [`runs`]: submits the intents of schedules

pub(crate) mod runs;

use compiler::{
    input::invalid,
    schema::findings::{INVALID_VALUE, finding},
};
use contracts::{
    events::{RULES_VERSION, intake::ScheduleCreated},
    facts::{Actor, ActorType},
    ids::{PrincipalId, ScheduleId},
    operations::access::Access,
    operations::{
        bounds::TEXT_BYTES_MAX,
        schedule::{CreateInput, CreateOutput, DisableInput, DisableOutput},
    },
    plan::Finding,
    problem::{Code, Problem},
    registry::{Grant, OperationName},
    schedule::{
        CATCH_UP_MS_DEFAULT, CATCH_UP_MS_MAX, CATCH_UP_MS_MIN, DEADLINE_AFTER_MS_MAX,
        DEFINITION_BYTES_MAX, REASON_CHARS_MAX, SCHEDULES_MAX,
    },
    subject::AggregateId,
    wording::edit_distance,
};
use domain::schedule::{
    self, Schedule, run,
    timing::{self, Timing, UTC},
    view::summary,
};
use serde_json::{Map, Value};

use crate::{
    call::Call,
    error_response::{IntoProblem, unavailable},
    execution::missing_event_error,
    hold::check_reason_length,
};

/// The maximum edit distance between two IDs that is treated as a typo.
const TYPO_DISTANCE_MAX: usize = 2;

pub(crate) async fn create(call: &Call<'_>, input: CreateInput) -> Result<CreateOutput, Problem> {
    crate::masked::check_request(input.draft.as_ref(), input.metadata.as_ref())?;
    let replaces = input.replace == Some(true);
    let agent = input.owner.clone();
    let mut definition = parse_definition(call, input)?;
    match agent {
        Some(agent) => {
            definition.by = find_agent(call, &agent).await?;
            definition.created_by = Some(call.actor().clone());
        }
        None => check_owner(call).await?,
    }

    let disabling = OperationName::ScheduleDisable.entry();
    if replaces {
        call.principal.authorize(disabling, &Map::new())?;
    }
    validate_schedule(call, &definition).await?;
    let workspace = call.principal.workspace.clone();
    // Subscribers need the payload in the message.
    let is_republished = call.intake.host.journal.is_republished().await;
    if !is_republished.map_err(|it| unavailable(&it))? {
        definition.workspace_id = Some(workspace.clone());
    }
    let aggregate = AggregateId::schedule(workspace, &definition.schedule_id);
    let committed = call
        .commit::<Schedule, _>(&aggregate, |history, now| {
            let limit = disabling.owner_limit(call.actor());
            if let Some(caller) = limit
                && let Some(last) = &history.state().last
                && !caller.owns(&last.created.by)
            {
                if replaces {
                    return Err(Problem::missing_grant(Grant::ScheduleDisable));
                }
                let id = definition.schedule_id.clone();
                let owner = last.created.by.id.clone();
                return Err(schedule::Rejection::Exists { id, owner }.problem());
            }
            let definition = ScheduleCreated {
                created_at: now,
                ..definition.clone()
            };
            schedule::create(history.state(), definition, replaces).map_err(IntoProblem::problem)
        })
        .await
        .map_err(|problem| explain_erasure(problem, &definition.schedule_id))?;
    let active = committed
        .history
        .state()
        .active()
        .ok_or_else(missing_event_error)?;
    Ok(CreateOutput {
        schedule: summary(&active.created, None, call.intake.host.now()),
        created: committed.appended,
        position: Some(committed.history.position()),
    })
}

pub(crate) async fn disable(
    call: &Call<'_>,
    input: DisableInput,
) -> Result<DisableOutput, Problem> {
    let id = &input.schedule_id;
    let reason = input.reason.as_deref();
    check_reason_length(reason, REASON_CHARS_MAX)?;
    let aggregate = AggregateId::schedule(call.principal.workspace.clone(), id);
    let committed = call.commit::<Schedule, _>(&aggregate, |history, now| {
        let last = history.state().last.as_ref();
        if let Some(last) = last.filter(|last| !call.reaches(&last.created.by)) {
            edge::access::note(Access {
                schedule_id: Some(id.clone()),
                ..edge::access::hidden_work(Some(&last.created.by))
            });
            return Err(schedule::Rejection::NotFound(id.clone()).problem());
        }
        schedule::disable(history.state(), id, call.actor(), reason, now)
            .map_err(IntoProblem::problem)
    });
    let committed = match committed.await {
        Err(problem) if problem.code == Code::ScheduleNotFound => {
            return Err(suggest_similar_id(call, id).await.unwrap_or(problem));
        }
        committed => committed.map_err(|problem| explain_erasure(problem, id))?,
    };
    let last = committed.history.state().last.as_ref();
    let disabled = last.and_then(|last| last.disabled.as_ref());
    Ok(DisableOutput {
        disabled_at: disabled.ok_or_else(missing_event_error)?.disabled_at,
        schedule_id: input.schedule_id,
        position: Some(committed.history.position()),
    })
}

fn explain_erasure(problem: Problem, id: &ScheduleId) -> Problem {
    if problem.code != Code::Erased {
        return problem;
    }
    let detail =
        format!("schedule `{id}` was disabled and erased: use another ID for a new schedule");
    Problem::new(Code::Erased, detail)
}

/// Returns an error with a suggestion if the ID looks like a typo of an existing schedule's ID.
async fn suggest_similar_id(call: &Call<'_>, id: &ScheduleId) -> Option<Problem> {
    // A suggestion would reveal someone else's schedule.
    call.principal.require(Grant::ScheduleDisable).ok()?;
    let catalogue = call.intake.host.catalogue.catalogue_since(call.received);
    let catalogue = catalogue.await.ok()?;
    let schedules = catalogue.schedules(&call.principal.workspace);
    let near = schedules.map(|other| (edit_distance(id.as_str(), other.as_str()), other));
    let (_, nearest) = near
        .min()
        .filter(|(distance, _)| *distance <= TYPO_DISTANCE_MAX)?;
    let detail = format!("schedule `{id}` not found: did you mean `{nearest}`?");
    Some(Problem::new(Code::ScheduleNotFound, detail))
}

/// Parses a schedule definition, or returns all of its errors.
fn parse_definition(call: &Call<'_>, input: CreateInput) -> Result<ScheduleCreated, Problem> {
    let mut findings = Vec::new();
    let mut add_finding = |path: &str, message: String| {
        findings.push(finding(path.to_owned(), INVALID_VALUE, message));
    };
    if input.text.len() > TEXT_BYTES_MAX {
        add_finding("/text", format!("must be at most {TEXT_BYTES_MAX} bytes"));
    }
    let zone = timing::zone(input.time_zone.as_deref().unwrap_or(UTC));
    let zone = zone.map_err(|error| add_finding("/timeZone", error.to_string()));
    // Validate the cron expression even if the time zone is invalid.
    let by = zone.clone().or_else(|()| timing::zone(UTC).map_err(|_| ()));
    let timing = by.and_then(|zone| {
        Timing::for_new_schedule(&input.cron, zone)
            .map_err(|error| add_finding("/cron", error.to_string()))
    });
    if bytes(input.draft.as_ref()) + bytes(input.metadata.as_ref()) > DEFINITION_BYTES_MAX {
        let max_kib = DEFINITION_BYTES_MAX / 1024;
        let message = format!(
            "the draft and metadata must total at most {max_kib} KiB: move the plan into a playbook"
        );
        add_finding("/draft", message);
    }
    let catch_up_ms = input.catch_up_ms.unwrap_or(CATCH_UP_MS_DEFAULT);
    if !(CATCH_UP_MS_MIN..=CATCH_UP_MS_MAX).contains(&catch_up_ms) {
        let message = format!(
            "must be between {CATCH_UP_MS_MIN} (one minute) and {CATCH_UP_MS_MAX} (one week)"
        );
        add_finding("/catchUpMs", message);
    }
    let valid_range = 1..=DEADLINE_AFTER_MS_MAX;
    if input
        .deadline_after_ms
        .is_some_and(|ms| !valid_range.contains(&ms))
    {
        add_finding(
            "/deadlineAfterMs",
            format!("must be between 1 and {DEADLINE_AFTER_MS_MAX} (one year)"),
        );
    }
    match timing {
        Ok(timing) if findings.is_empty() => Ok(ScheduleCreated {
            workspace_id: None,
            schedule_id: input.schedule_id,
            cron: input.cron,
            time_zone: timing.zone_name().to_owned(),
            text: input.text,
            metadata: input.metadata,
            draft: input.draft,
            start: input.start.unwrap_or_default(),
            mode: input.mode.unwrap_or_default(),
            deadline_after_ms: input.deadline_after_ms,
            overlap: input.overlap.unwrap_or_default(),
            catch_up_ms,
            restored: false,
            created_by: None,
            by: call.actor().clone(),
            created_at: call.intake.host.now(),
            rules: RULES_VERSION,
        }),
        Ok(_) | Err(()) => Err(invalid(findings)),
    }
}

fn bytes(document: Option<&Map<String, Value>>) -> usize {
    let written = document.map(|document| serde_json::to_vec(document).unwrap_or_default());
    written.map_or(0, |written| written.len())
}

/// Returns an agent that the caller could act as anyway, by issuing a token for it.
async fn find_agent(call: &Call<'_>, id: &PrincipalId) -> Result<Actor, Problem> {
    call.principal.require(Grant::PrincipalManage)?;
    let workspace = &call.principal.workspace;
    let catalogue = call.catalogue().await?;
    let entry = catalogue.principals().get(workspace, id);
    let principals = call.intake.authenticator.principals();
    let found = principals.find_local_confirmed(workspace, id, call.intake.host.now());
    if let Some(found) = found.await?
        && entry.is_some_and(|it| it.api_account().is_some())
        && found.actor.kind == ActorType::Agent
        && Grant::IntentSubmit.is_held_by(&found.actor)
    {
        return Ok(found.actor);
    }
    let detail = format!(
        "`{id}` cannot own a schedule: name an agent from `user add` or the project file that may submit intents"
    );
    Err(Problem::new(Code::OwnerUnknown, detail))
}

/// Rejects the caller as a schedule's owner if intake could not later submit intents on their behalf.
async fn check_owner(call: &Call<'_>) -> Result<(), Problem> {
    call.principal.require(Grant::IntentSubmit)?;
    let workspace = &call.principal.workspace;
    let owner = &call.actor().id;
    let principals = call.intake.authenticator.principals();
    let now = call.intake.host.now();
    if principals
        .find_local(workspace, owner, now)
        .await?
        .is_some()
    {
        return Ok(());
    }
    let detail = format!(
        "the grants of `{owner}` come from a token that will have expired when the schedule runs: create \
         the schedule as a local principal"
    );
    Err(Problem::new(Code::OwnerUnknown, detail))
}

/// Rejects a schedule that exceeds the workspace's limit, or whose runs the planner would reject. Otherwise the
/// error would go unnoticed until the first run.
async fn validate_schedule(call: &Call<'_>, definition: &ScheduleCreated) -> Result<(), Problem> {
    let workspace = &call.principal.workspace;
    let catalogue = call.catalogue().await?;
    let others = catalogue.schedules(workspace);
    if others.filter(|id| **id != definition.schedule_id).count() >= SCHEDULES_MAX {
        let detail = format!("a workspace can have at most {SCHEDULES_MAX} enabled schedules");
        return Err(Problem::new(Code::TooManySchedules, detail));
    }
    let findings: Vec<Finding> = run::validate(workspace, definition, &catalogue);
    if findings.is_empty() {
        return Ok(());
    }
    let detail =
        "every run of this schedule would fail to compile: fix the errors listed in the findings";
    Err(Problem::new(Code::PlanRejected, detail).with_findings(findings))
}
