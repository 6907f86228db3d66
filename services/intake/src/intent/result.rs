//! `intent.submit` with `waitMs`, which responds as soon as the execution's final event is stored.

use std::time::Duration;

use contracts::{
    operations::{execution::WaitingFor, intent::SubmitInput},
    problem::Problem,
    registry::OperationName,
};
use domain::{execution::Execution, record};
use serde_json::Map;

use super::{ScopedIdempotencyKey, Submitted};
use crate::{
    call::Call,
    history::History,
    outcome::{Reader, parse_wait},
};

/// The wait after which the caller's credential is checked again.
const RECHECK_AFTER: Duration = Duration::from_millis(100);

pub(crate) async fn submit_and_wait(
    call: &Call<'_>,
    input: SubmitInput,
    idempotency_key: Option<ScopedIdempotencyKey<'_>>,
) -> Result<Submitted, Problem> {
    let wait = parse_wait(input.wait_ms)?;
    let mut submitted = super::submit(call, input, idempotency_key).await?;
    let may_read = || {
        call.principal
            .authorize(OperationName::ExecutionGet.entry(), &Map::new())
            .is_ok()
    };
    if wait.is_zero() || !may_read() {
        return Ok(submitted);
    }
    let Submitted {
        output, history, ..
    } = &mut submitted;
    if let Ok(_permit) = call.intake.result_waits.try_acquire() {
        let limits = (&call.intake.waits, call.received + wait);
        call.watch(
            &mut Reader::default(),
            history,
            &call.execution(output.execution_id),
            limits,
            has_settled,
        )
        .await;
    }
    let Some(known) = history.state().valid_state() else {
        return Ok(submitted);
    };
    output.status = known.status();
    output.position = Some(history.position());
    if known.is_finished()
        && call.actor().owns(known.requester())
        && (call.received.elapsed() < RECHECK_AFTER || call.is_still_authenticated().await)
    {
        output.result = Some(record::with_payloads(
            known,
            &history.events,
            history.position(),
        ));
    }
    Ok(submitted)
}

/// Returns `Some` if the execution has finished, or needs outside input. A queued step needs none.
fn has_settled(history: &History<Execution>) -> Option<()> {
    let known = history.state().valid_state();
    known
        .is_none_or(|it| {
            it.is_finished()
                || record::waiting::waiting_for(it)
                    .iter()
                    .any(|it| *it != WaitingFor::Capacity)
        })
        .then_some(())
}
