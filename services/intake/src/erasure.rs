//! `controlPlane.erasure.request` and `.cancel`

use std::collections::BTreeSet;

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    erasure::{Fingerprint, Target},
    events::{
        RULES_VERSION,
        workspace::{ErasureCancelled, ErasureRequested},
    },
    ids::ErasureName,
    operations::erasure::{
        CancelInput, NAMES_MAX, REMAINDERS_MAX, RequestInput, RequestOutput, TARGETS_MAX,
    },
    problem::{Code, Problem},
    subject::AggregateId,
};
use domain::retention::Retention;
use erasure::target::{Lookup, look_up};

use crate::{
    call::Call,
    error_response::load_error,
    history::History,
    retention::{check_permanent_reason, commit_checked},
};

pub(crate) async fn request(
    call: &Call<'_>,
    input: RequestInput,
) -> Result<RequestOutput, Problem> {
    check_permanent_reason(Some(&input.reason))?;
    if input.reason.trim().is_empty() {
        return Err(one_finding(
            "/reason",
            INVALID_VALUE,
            "must not be empty".to_owned(),
        ));
    }
    if !(1..=TARGETS_MAX).contains(&input.targets.len()) {
        let message =
            format!("must have 1 to {TARGETS_MAX} targets: add any others in further calls");
        return Err(one_finding("/targets", INVALID_VALUE, message));
    }
    let names = input.names.as_deref().unwrap_or_default();
    if names.len() > NAMES_MAX {
        let message = format!("has more than {NAMES_MAX} names: search for more specific values");
        return Err(one_finding("/names", INVALID_VALUE, message));
    }
    if input.remains.iter().flatten().count() > REMAINDERS_MAX {
        let message = format!("has more than {REMAINDERS_MAX} entries: specify each kind once");
        return Err(one_finding("/remains", INVALID_VALUE, message));
    }
    let fingerprint = |name| Fingerprint::of_name(&call.principal.workspace, name);
    let names: BTreeSet<_> = names.iter().map(fingerprint).collect();
    let check = || unerased(call, &input.targets);
    let history = commit_checked(call, check, |retention, targets, now| {
        let request = ErasureRequested {
            name: input.name.clone(),
            targets: targets.clone(),
            include_unresolved: input.include_unresolved == Some(true),
            names: names.clone(),
            remains: input.remains.clone(),
            by: call.actor().clone(),
            reason: input.reason.clone(),
            requested_at: now,
            rules: RULES_VERSION,
        };
        Ok(retention.requests.request(request)?)
    })
    .await?;
    output(&history, &input.name)
}

pub(crate) async fn cancel(call: &Call<'_>, input: CancelInput) -> Result<RequestOutput, Problem> {
    check_permanent_reason(input.reason.as_deref())?;
    let aggregate = AggregateId::erasures(call.principal.workspace.clone());
    let committed = call
        .commit::<Retention, _>(&aggregate, |history, now| {
            let cancellation = ErasureCancelled {
                name: input.name.clone(),
                by: call.actor().clone(),
                reason: input.reason.clone(),
                cancelled_at: now,
                rules: RULES_VERSION,
            };
            Ok(history.state().requests.cancel(cancellation)?)
        })
        .await?;
    output(&committed.history, &input.name)
}

/// Returns the targets that still have content. Fails if there are none, or if one is invalid.
async fn unerased(call: &Call<'_>, requested: &[Target]) -> Result<BTreeSet<Target>, Problem> {
    let mut targets = BTreeSet::new();
    for &target in requested {
        match look_up(call.intake.journal(), &call.principal.workspace, target)
            .await
            .map_err(|it| load_error(&it))?
        {
            Lookup::Found => {
                targets.insert(target);
            }
            Lookup::Erased => {}
            Lookup::Invalid(problem) => return Err(problem),
        }
    }
    if targets.is_empty() {
        return Err(Problem::new(
            Code::Erased,
            "all of these targets were already erased",
        ));
    }
    Ok(targets)
}

fn output(history: &History<Retention>, name: &ErasureName) -> Result<RequestOutput, Problem> {
    Ok(RequestOutput {
        request: history.state().requests.get(name)?,
        position: Some(history.position()),
    })
}
