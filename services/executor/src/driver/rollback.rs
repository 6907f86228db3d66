//! The incident for a rollback that left an effect uncompensated.

use contracts::subject::AggregateId;
use domain::{
    execution::ExecutionState,
    incident::{COMPENSATION_FAILED, Incidents},
};
use host::{
    incident::{self, Incident},
    process::Host,
    processing_error::ProcessingError,
};

/// The maximum number of failures listed in one incident. `execution.get` returns all of them.
const LISTED_MAX: usize = 3;

/// Raises one incident for a failed run whose compensations did not all succeed.
pub(super) async fn report_failure(
    host: &Host,
    aggregate: &AggregateId,
    state: &ExecutionState,
) -> Result<(), ProcessingError> {
    if !state.is_finished() {
        return Ok(());
    }
    let Some(run) = state.run() else {
        return Ok(());
    };
    let mut failures = run.failed_compensations();
    if failures.is_empty() {
        return Ok(());
    }
    if failures.len() > LISTED_MAX {
        let more = failures.drain(LISTED_MAX..).count();
        failures.push(format!("and {more} more"));
    }
    let prefix = format!("run {}: ", run.number);
    let incident = Incident {
        workspace: state.workspace.clone(),
        subject_id: aggregate.id().to_owned(),
        code: COMPENSATION_FAILED,
        cause: format!("{prefix}{}", failures.join("; ")),
        about: aggregate.to_string(),
        event: None,
    };
    // Skip the incident if it was already raised for this run. Resolving it triggers the driver again, which would
    // otherwise raise a duplicate.
    let is_known = |earlier: &Incidents| {
        let mut earlier = earlier.raised.values().map(|it| &it.raised);
        earlier.any(|it| it.code == COMPENSATION_FAILED && it.cause.starts_with(&prefix))
    };
    Ok(incident::raise_unless(host, &incident, is_known).await?)
}
