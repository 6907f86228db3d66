//! `controlPlane.hold.place` and `.lift`

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    hold::{HoldScope, REASON_CHARS_MAX, RESUMES_PER_SECOND_MAX},
    operations::hold::{LiftInput, LiftOutput, PlaceInput, PlaceOutput},
    problem::{Code, Problem},
    subject::AggregateId,
};
use domain::{
    hold::{self, Holds},
    principal::directory::Entry,
};

use crate::{call::Call, error_response::IntoProblem, execution::missing_event_error};

pub(crate) async fn place(call: &Call<'_>, input: PlaceInput) -> Result<PlaceOutput, Problem> {
    let scope = &input.scope;
    check_reason_length(input.reason.as_deref(), REASON_CHARS_MAX)?;
    check_scope_matches(call, scope).await?;
    let aggregate = AggregateId::hold(call.principal.workspace.clone(), scope);
    let committed = call
        .commit::<Holds, _>(&aggregate, |history, now| {
            let reason = input.reason.as_deref();
            Ok(hold::place(
                history.state(),
                scope,
                call.actor(),
                reason,
                now,
            ))
        })
        .await?;
    let placed = committed.history.state().active.clone();
    Ok(PlaceOutput {
        hold: placed.ok_or_else(missing_event_error)?,
        placed: committed.appended,
        position: Some(committed.history.position()),
    })
}

pub(crate) async fn lift(call: &Call<'_>, input: LiftInput) -> Result<LiftOutput, Problem> {
    check_reason_length(input.reason.as_deref(), REASON_CHARS_MAX)?;
    if let Some(per_second) = input.per_second
        && !(1..=RESUMES_PER_SECOND_MAX).contains(&per_second)
    {
        let message = format!("must be between 1 and {RESUMES_PER_SECOND_MAX}");
        return Err(one_finding("/perSecond", INVALID_VALUE, message));
    }
    if input.revocation == Some(0) {
        let message = "must be at least 1".to_owned();
        return Err(one_finding("/revocation", INVALID_VALUE, message));
    }
    let goes_on = input.go_on == Some(true);
    if goes_on && input.scope != HoldScope::Restore {
        let message = "applies only to the hold of a restore: omit it".to_owned();
        return Err(one_finding("/goOn", INVALID_VALUE, message));
    }
    let holds = revocation_holds(call, &input.scope).await?;
    if input.revocation.is_some_and(|it| !holds.contains(&it)) {
        return Err(hold::NotPlaced(input.scope.label(input.revocation)).problem());
    }
    let aggregate = AggregateId::hold(call.principal.workspace.clone(), &input.scope);
    let committed = call
        .commit::<Holds, _>(&aggregate, |history, now| {
            let scope = (&input.scope, input.revocation);
            let reason = input.reason.as_deref();
            if goes_on {
                return hold::go_on(history.state(), call.actor(), reason, input.per_second, now).map_err(IntoProblem::problem);
            }
            hold::lift(
                history.state(),
                scope,
                call.actor(),
                reason,
                input.per_second,
                now,
            )
            .map_err(|error| match holds.last() {
                Some(number) => Problem::new(
                    Code::HoldNotFound,
                    format!(
                        "{error}: to lift the hold of its revocation, specify revocation {number} (`hold lift --revoked`)"
                    ),
                ),
                None => error.problem(),
            })
        })
        .await?;
    let lifted = committed.history.state().lifted.as_ref();
    Ok(LiftOutput {
        lifted_at: lifted.ok_or_else(missing_event_error)?.lifted_at,
        scope: input.scope,
        revocation: input.revocation,
        position: Some(committed.history.position()),
    })
}

/// Returns the numbers of the revocations that still hold the work of the principal in `scope`.
async fn revocation_holds(call: &Call<'_>, scope: &HoldScope) -> Result<Vec<u32>, Problem> {
    let HoldScope::Actor(id) = scope else {
        return Ok(Vec::new());
    };
    let catalogue = call.catalogue().await?;
    let entry = catalogue.principals().get(&call.principal.workspace, id);
    let holds = entry.into_iter().flat_map(Entry::holds);
    Ok(holds.filter_map(|it| it.revocation).collect())
}

/// Rejects a hold that matches nothing installed, so that a typo during an emergency cannot give a false sense of
/// safety.
async fn check_scope_matches(call: &Call<'_>, scope: &HoldScope) -> Result<(), Problem> {
    let workspace = &call.principal.workspace;
    match scope {
        HoldScope::Restore => {
            let message = "only a restore places this hold: use `all`".to_owned();
            Err(one_finding("/scope", INVALID_VALUE, message))
        }
        HoldScope::All | HoldScope::Actor(_) => Ok(()),
        HoldScope::Skill(key) => {
            let catalogue = call.catalogue().await?;
            let mut covered = catalogue.workspaces_covered_from(workspace).into_iter();
            let is_known = covered.any(|it| catalogue.versions(it, key).next().is_some());
            let detail = format!("skill `{key}` is not installed");
            is_known
                .then_some(())
                .ok_or_else(|| Problem::new(Code::SkillNotFound, detail))
        }
        HoldScope::Publisher(id) => {
            let catalogue = call.catalogue().await?;
            let covered = catalogue.workspaces_covered_from(workspace).into_iter();
            let is_known = covered
                .flat_map(|it| catalogue.available_skills(it))
                .any(|it| it.publisher == *id);
            let message = format!(
                "no installed skill has publisher `{id}`: use `skill.list` to list publishers"
            );
            is_known
                .then_some(())
                .ok_or_else(|| one_finding("/scope", INVALID_VALUE, message))
        }
    }
}

pub(crate) fn check_reason_length(reason: Option<&str>, chars_max: usize) -> Result<(), Problem> {
    if reason.is_some_and(|reason| reason.chars().count() > chars_max) {
        let message = format!("must be at most {chars_max} characters");
        return Err(one_finding("/reason", INVALID_VALUE, message));
    }
    Ok(())
}
