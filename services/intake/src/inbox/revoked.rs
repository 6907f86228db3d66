//! A subject has only the name of its sender. What was sent under a revoked name never runs, even if the name is reused.

use contracts::{
    ids::{PrincipalId, WorkspaceId},
    problem::{Code, Problem},
    time::Timestamp,
};
use journal::{inbox::sender, stored::Raw};

use crate::state::Intake;

/// Returns whether a message was rejected because its sender's name is or was revoked. A retry must not change that.
pub(super) fn is_revocation(intake: &Intake, raw: &Raw, problem: &Problem) -> bool {
    let catalogue = intake.host.catalogue.unconfirmed();
    let entry = sender(&raw.subject)
        .and_then(|(workspace, id)| catalogue.principals().get(&workspace, &id));
    problem.code == Code::Unauthenticated && entry.is_some_and(|it| it.history.revocations > 0)
}

/// Fails if a message is older than the principal that has reused its sender's name.
pub(super) fn require_current_holder(
    intake: &Intake,
    (workspace, id): (&WorkspaceId, &PrincipalId),
    stored_at: Timestamp,
) -> Result<(), Problem> {
    let catalogue = intake.host.catalogue.unconfirmed();
    let entry = catalogue.principals().get(workspace, id);
    let reused = entry.filter(|it| it.name_since.is_some());
    let account = reused.and_then(|it| it.history.active());
    if account.is_some_and(|it| stored_at < it.added_at) {
        let detail = format!("an earlier principal named `{id}` published this, and was revoked");
        return Err(Problem::new(Code::Forbidden, detail));
    }
    Ok(())
}
