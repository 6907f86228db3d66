//! `controlPlane.incident.resolve`

use contracts::{
    operations::incident::{ResolveInput, ResolveOutput},
    problem::Problem,
    subject::AggregateId,
};
use domain::incident::{self, Incidents};

use crate::{call::Call, error_response::IntoProblem, execution::missing_event_error};

pub(crate) async fn resolve(
    call: &Call<'_>,
    input: ResolveInput,
) -> Result<ResolveOutput, Problem> {
    let by = call.resolve_actor(input.resolved_by.as_ref())?;
    let id = &input.incident_id;
    let aggregate = AggregateId::incident(call.principal.workspace.clone(), &id.subject);
    let reason = input.reason.as_deref();
    let committed = call
        .commit::<Incidents, _>(&aggregate, |history, now| {
            incident::resolve(history.state(), id, &by, reason, now).map_err(IntoProblem::problem)
        })
        .await?;
    let incident = committed.history.state().raised.get(&id.version);
    let resolved = incident.and_then(|it| it.resolved.as_ref());
    Ok(ResolveOutput {
        resolved_at: resolved.ok_or_else(missing_event_error)?.resolved_at,
        incident_id: input.incident_id,
        position: Some(committed.history.position()),
    })
}
