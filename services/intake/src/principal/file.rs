//! Records changes to the principals file in the log, before any command that they authorize.
//!
//! At startup, a process compares the whole file with the log. After that, it records only the entries that changed
//! in its own copy, so a replica that receives a new version late does not undo what another replica recorded.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use auth::principals::Declarations;
use contracts::{
    ids::{PrincipalId, WorkspaceId},
    problem::Problem,
    subject::AggregateId,
};
use domain::principal::{PrincipalHistory, directory::Directory, file};
use host::incident;
use tokio::time::sleep;

use crate::{error_response::violation_error, state::Intake};

/// How often an idle process checks the file. File notifications are unreliable for mounted secrets.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Records changes to the file until shutdown.
pub(crate) async fn record_changes(intake: Arc<Intake>) -> anyhow::Result<()> {
    let mut has_failed = false;
    let recording = async {
        loop {
            let outcome = record(&intake, true).await;
            if let Err(problem) = &outcome
                && !has_failed
            {
                tracing::warn!(
                    reason = problem.detail,
                    "cannot record the principals file; retrying"
                );
            }
            has_failed = outcome.is_err();
            sleep(CHECK_INTERVAL).await;
        }
    };
    let _: Option<()> = intake.host.shutdown.run_until_cancelled(recording).await;
    Ok(())
}

/// Records the file unless it is already recorded. `is_urgent` checks it for changes now.
pub(crate) async fn record(intake: &Intake, is_urgent: bool) -> Result<(), Problem> {
    let mut recorded = intake.recorded_principals.lock().await;
    let Some(declared) = intake.authenticator.principals().declarations(is_urgent) else {
        return Ok(());
    };
    if recorded
        .as_ref()
        .is_some_and(|it| Arc::ptr_eq(it, &declared))
    {
        return Ok(());
    }
    let catalogue = intake.latest_catalogue().await?;
    let directory = catalogue.principals();
    let never_added = PrincipalHistory::default();
    for key in candidates(recorded.as_deref(), &declared, directory) {
        let (workspace, id) = &key;
        let declaration = declared.get(&key);
        let entry = directory.get(workspace, id);
        if declaration.is_some() && entry.is_some_and(|it| it.api_account().is_some()) {
            tracing::error!(
                %workspace, principal = %id,
                "ignoring an entry of the principals file, because a principal with this ID was added through the API"
            );
        }
        let known = entry.map_or(&never_added, |entry| &entry.history);
        if recorded.is_none() && declaration.is_some() && is_outdated(intake, known) {
            tracing::error!(
                %workspace, principal = %id,
                "ignoring an entry of the principals file, because the principal was revoked after this copy was written"
            );
            continue;
        }
        let aggregate = AggregateId::principal(workspace.clone(), id);
        let deciding = async { file::record(known, id, declaration, intake.host.now()) };
        let Ok(events) = incident::guard(&intake.host, &aggregate, deciding).await else {
            return Err(violation_error());
        };
        if !events.is_empty() {
            let committing = intake.commit::<PrincipalHistory, _>(&aggregate, |history, now| {
                Ok(file::record(history.state(), id, declaration, now))
            });
            committing.await?;
        }
    }
    *recorded = Some(declared);
    Ok(())
}

/// Returns whether this process's copy of the file predates a principal's revocation, which it must not undo.
fn is_outdated(intake: &Intake, history: &PrincipalHistory) -> bool {
    let principals = intake.authenticator.principals();
    let revocation = history.revoked.as_ref();
    revocation.is_some_and(|it| principals.is_file_older_than(it.revoked_at))
}

/// Returns the principals whose entries may have to be recorded.
fn candidates(
    previous: Option<&Declarations>,
    declared: &Declarations,
    directory: &Directory,
) -> BTreeSet<(WorkspaceId, PrincipalId)> {
    let Some(previous) = previous else {
        let in_log = directory.workspaces().flat_map(|workspace| {
            let entries = directory.in_workspace(workspace);
            entries.map(|(id, _)| (workspace.clone(), id.clone()))
        });
        return in_log.chain(declared.keys().cloned()).collect();
    };
    let all = previous.keys().chain(declared.keys());
    let changed = all.filter(|key| previous.get(*key) != declared.get(*key));
    changed.cloned().collect()
}
