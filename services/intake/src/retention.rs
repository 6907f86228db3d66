//! `controlPlane.retention.set`, `.hold` and `.release`

use std::collections::BTreeSet;

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    erasure::Fingerprint,
    event::Event,
    events::{RULES_VERSION, workspace::RetentionChanged},
    hold::REASON_CHARS_MAX,
    operations::retention::{HoldInput, ReleaseInput, RetentionOutput, SetInput},
    problem::{Code, Problem},
    registry::Grant,
    retention::{
        HELD_PER_REQUEST_MAX, KEEP_MS_MAX, KEEP_MS_MIN, LegalHold, RESTORE_HOLD, RetentionChange,
    },
    subject::AggregateId,
    time::Timestamp,
};
use domain::retention::Retention;
use erasure::search::Search;
use journal::history::{LoadError, ReadConsistency};

use crate::{
    call::Call, commit::Decision, error_response::load_error, history::History,
    hold::check_reason_length,
};

pub(crate) async fn set(call: &Call<'_>, input: SetInput) -> Result<RetentionOutput, Problem> {
    if input
        .keep_ms
        .is_some_and(|it| !(KEEP_MS_MIN..=KEEP_MS_MAX).contains(&it))
    {
        return Err(one_finding(
            "/keepMs",
            INVALID_VALUE,
            "must be between 1 second and 100 years".to_owned(),
        ));
    }
    commit(call, RetentionChange::KeepMs(input.keep_ms), input.reason).await
}

pub(crate) async fn hold(call: &Call<'_>, input: HoldInput) -> Result<RetentionOutput, Problem> {
    if input.name.as_str() == RESTORE_HOLD {
        let message = format!(
            "`{RESTORE_HOLD}` is reserved for the hold that a restore places: choose another name"
        );
        return Err(one_finding("/name", INVALID_VALUE, message));
    }
    let has_lists = input.execution_ids.is_some() || input.task_ids.is_some();
    let values = match &input.containing {
        Some(values) => fingerprints(call, values)?,
        None => BTreeSet::new(),
    };
    let hold = LegalHold {
        name: input.name,
        execution_ids: bounded("/executionIds", input.execution_ids)?,
        task_ids: bounded("/taskIds", input.task_ids)?,
        values,
    };
    if has_lists && hold.covers_workspace() {
        return Err(one_finding(
            "/executionIds",
            INVALID_VALUE,
            "specify at least one ID, or omit both lists to hold the whole workspace".to_owned(),
        ));
    }
    commit(call, RetentionChange::Held(hold), input.reason).await
}

pub(crate) async fn release(
    call: &Call<'_>,
    input: ReleaseInput,
) -> Result<RetentionOutput, Problem> {
    commit(call, RetentionChange::Released(input.name), input.reason).await
}

/// These reasons often concern a leaked secret, and can never be erased.
pub(crate) fn check_permanent_reason(reason: Option<&str>) -> Result<(), Problem> {
    check_reason_length(reason, REASON_CHARS_MAX)?;
    if reason.is_some_and(|it| masking::Secrets::default().mask_text(&mut it.to_owned())) {
        return Err(one_finding(
            "/reason",
            INVALID_VALUE,
            "is kept permanently: remove the credential from it".to_owned(),
        ));
    }
    Ok(())
}

fn fingerprints(call: &Call<'_>, values: &[String]) -> Result<BTreeSet<Fingerprint>, Problem> {
    // A hold's effect reveals which data contains a value, as a search does.
    call.principal.require(Grant::EvidenceRead)?;
    call.principal.require(Grant::ExecutionRead)?;
    let search = Search::parse(values)
        .map_err(|invalid| one_finding(&invalid.path, INVALID_VALUE, invalid.message))?;
    let values = search.values.iter();
    Ok(values
        .map(|it| it.fingerprint(&call.principal.workspace))
        .collect())
}

fn bounded<T: Ord>(path: &str, ids: Option<Vec<T>>) -> Result<BTreeSet<T>, Problem> {
    let ids = ids.unwrap_or_default();
    if ids.len() > HELD_PER_REQUEST_MAX {
        return Err(one_finding(
            path,
            INVALID_VALUE,
            format!("has more than {HELD_PER_REQUEST_MAX} IDs: add the others in further requests"),
        ));
    }
    Ok(ids.into_iter().collect())
}

async fn check_held(call: &Call<'_>, change: &RetentionChange) -> Result<(), Problem> {
    let RetentionChange::Held(hold) = change else {
        return Ok(());
    };
    for id in &hold.execution_ids {
        require_content(call, &call.execution(*id), Code::ExecutionNotFound).await?;
    }
    for id in &hold.task_ids {
        if id.is_implicit() {
            return Err(Problem::new(
                Code::TaskNotFound,
                format!("{id} is not an opened task: hold its executions or the workspace"),
            ));
        }
        require_content(
            call,
            &AggregateId::task(call.principal.workspace.clone(), *id),
            Code::TaskNotFound,
        )
        .await?;
    }
    Ok(())
}

/// Rejects a mistyped or erased ID, for which a hold would protect nothing.
async fn require_content(
    call: &Call<'_>,
    history: &AggregateId,
    missing: Code,
) -> Result<(), Problem> {
    match call.intake.journal().page(history, None).await {
        Ok(page) if page.events.is_empty() => Err(Problem::new(
            missing,
            format!("{} not found, so no hold was placed", history.id()),
        )),
        Ok(_) | Err(LoadError::Corrupt { .. } | LoadError::Unreadable { .. }) => Ok(()),
        Err(LoadError::Erased(_)) => Err(Problem::new(
            Code::Erased,
            format!("{} was already erased, so no hold was placed", history.id()),
        )),
        Err(error) => Err(load_error(&error)),
    }
}

async fn commit(
    call: &Call<'_>,
    change: RetentionChange,
    reason: Option<String>,
) -> Result<RetentionOutput, Problem> {
    check_permanent_reason(reason.as_deref())?;
    let check = || check_held(call, &change);
    let history = commit_checked(call, check, |retention, (), now| {
        let request = RetentionChanged {
            change: change.clone(),
            by: call.actor().clone(),
            reason: reason.clone(),
            changed_at: now,
            rules: RULES_VERSION,
        };
        retention
            .decide(request)
            .map_err(|it| Problem::new(Code::HoldNotFound, it.to_string()))
    })
    .await?;
    Ok(history.state().view(history.position()))
}

/// Commits a decision that depends on `check`, which inspects other histories. Repeats the check if an erasure is
/// recorded in between, so that a legal hold never claims to protect what is already erased.
pub(crate) async fn commit_checked<T, F: Future<Output = Result<T, Problem>>>(
    call: &Call<'_>,
    check: impl Fn() -> F,
    decide: impl Fn(&Retention, &T, Timestamp) -> Decision,
) -> Result<History<Retention>, Problem> {
    let aggregate = AggregateId::erasures(call.principal.workspace.clone());
    let mut history = call
        .intake
        .load(&aggregate, ReadConsistency::Confirmed)
        .await?;
    loop {
        let seen = last_erasure(&history);
        let checked = check().await?;
        let by = (call.traceparent(), None);
        let committed = call.commit_from_guess(history, &aggregate, by, |history, now| {
            if last_erasure(history) > seen {
                return Ok(Vec::new());
            }
            decide(history.state(), &checked, now)
        });
        history = committed.await?.history;
        if last_erasure(&history) <= seen {
            return Ok(history);
        }
    }
}

fn last_erasure(history: &History<Retention>) -> Option<usize> {
    history
        .events
        .iter()
        .rposition(|it| matches!(it.event, Event::ErasureRecorded(_)))
}
