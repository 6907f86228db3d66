//! `controlPlane.backup.require`

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    events::{RULES_VERSION, workspace::BackupWaitSet},
    operations::backup::{ACCEPT_RISK_MS_MAX, RequireInput, RequireOutput},
    problem::Problem,
    subject::AggregateId,
};
use domain::backup_wait::BackupWait;

use crate::{call::Call, retention::check_permanent_reason};

pub(crate) async fn require(
    call: &Call<'_>,
    input: RequireInput,
) -> Result<RequireOutput, Problem> {
    check_permanent_reason(input.reason.as_deref())?;
    if input
        .accept_risk_ms
        .is_some_and(|it| !(1..=ACCEPT_RISK_MS_MAX).contains(&it))
    {
        let message = "must be more than zero, and at most one year".to_owned();
        return Err(one_finding("/acceptRiskMs", INVALID_VALUE, message));
    }
    let accepted_until = input
        .accept_risk_ms
        .map(|ms| call.intake.host.now().plus_ms(ms));
    let aggregate = AggregateId::backup_wait(call.principal.workspace.clone());
    let committing = call.commit::<BackupWait, _>(&aggregate, |_, now| {
        let event = BackupWaitSet {
            accepted_until,
            by: call.actor().clone(),
            reason: input.reason.clone(),
            set_at: now,
            rules: RULES_VERSION,
        };
        Ok(vec![event.into()])
    });
    let position = committing.await?.history.position();
    Ok(RequireOutput {
        position,
        accepted_until,
    })
}
