//! Withdraws a request that waits for an approval which the current rules no longer require. A repeated call is then
//! evaluated on its own, and the two cannot both run.

use contracts::{event::Event, plan::Verdict, problem::Problem};
use domain::execution::{Execution, ExecutionState, intake};

use crate::{call::Call, execution::commit_on_existing, history::History};

const REASON: &str = "the rules have changed, so the repeated call replaces this one";

/// Returns whether the execution has changed, so that the caller must read it again.
pub(super) async fn withdraw(
    call: &Call<'_>,
    history: &History<Execution>,
) -> Result<bool, Problem> {
    let Some(known) = history
        .state()
        .valid_state()
        .filter(|it| awaits_first_approval(it))
    else {
        return Ok(false);
    };
    let catalogue = call.intake.latest_catalogue().await?;
    let current = catalogue.policy_version(&known.workspace);
    let mut blocked = known
        .steps()
        .into_iter()
        .flatten()
        .filter(|it| it.1.open_block().is_some());
    if blocked.all(|(id, _)| {
        known
            .run()
            .is_some_and(|it| it.verdict_policy(id) == current)
    }) {
        return Ok(false);
    }
    let planning = history
        .events
        .iter()
        .take_while(|it| !matches!(it.event, Event::PlanVerified(_)));
    let compiled = Execution::fold(planning);
    let verdict =
        call.intake
            .evaluator
            .predict_verdict(&compiled, &catalogue, call.intake.host.now());
    if verdict.is_none_or(|it| it == Verdict::Assist) {
        return Ok(false);
    }
    commit_on_existing(call, known.id, |state, now| {
        if awaits_first_approval(state) {
            intake::cancel(state, call.actor(), Some(REASON), now)
        } else {
            Ok(Vec::new())
        }
    })
    .await?;
    Ok(true)
}

/// A correction is someone else's decision, which the requester must not discard.
fn awaits_first_approval(known: &ExecutionState) -> bool {
    let mut steps = known.steps().into_iter().flatten();
    known.status() == contracts::plan::Status::Blocked
        && steps.all(|(_, it)| it.attempts == 0 && it.corrected.is_none())
}
