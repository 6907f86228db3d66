//! `context.caller`: who makes a call, in the same terms on every route.

use std::collections::BTreeSet;

use cedar_policy::RestrictedExpression as Value;
use contracts::{
    facts::{Actor, ActorType},
    ids::PrincipalId,
    principal::TEAM_GRANT,
    task::TaskFacts,
};

use crate::{
    cedar_values::{RequestBuildError, pair, record, string_value},
    tasks::call::Scope,
};

/// Returns the person that a call is for. `end_user` is that of its task.
fn person<'a>(actor: &'a Actor, end_user: Option<&'a str>) -> Option<&'a str> {
    let own = if actor.kind == ActorType::User || actor.client.is_some() {
        Some(&actor.id)
    } else {
        // A developer's hook opens its tasks with that developer's token.
        actor.task.and(actor.via.as_ref())
    };
    end_user.map(str::trim).or(own.map(PrincipalId::as_str))
}

fn teams<'a>(grants: impl IntoIterator<Item = &'a String>) -> impl Iterator<Item = &'a str> {
    grants
        .into_iter()
        .filter_map(|it| it.strip_prefix(TEAM_GRANT))
}

/// Looks up the teams of the person that a task acts for, because its token has only the agent's grants.
pub(crate) fn teams_of_person(scope: &Scope<'_>, end_user: Option<&str>) -> BTreeSet<String> {
    let execution = scope.execution;
    let is_read = scope.engine.uses_caller
        || scope
            .engine
            .pending
            .as_ref()
            .is_some_and(|it| it.uses_caller);
    if !is_read || !execution.rules.record_teams() || scope.task_id.is_implicit() {
        return BTreeSet::new();
    }
    let id = person(execution.requester(), end_user).and_then(|it| it.parse().ok());
    let entry = id.and_then(|id| scope.catalogue.principals().get(&execution.workspace, &id));
    let grants = entry
        .and_then(|it| it.history.active())
        .map(|it| &it.permissions.grants);
    teams(grants.into_iter().flatten())
        .map(str::to_owned)
        .collect()
}

pub(crate) fn cedar_value(
    actor: &Actor,
    grants: &BTreeSet<String>,
    task: Option<&TaskFacts>,
) -> Result<Value, RequestBuildError> {
    let end_user = task.and_then(|it| it.end_user.as_deref()).map(str::trim);
    let principals = || actor.names().map(PrincipalId::as_str);
    let names = principals()
        .chain(end_user)
        .map(|it| string_value(&it.to_lowercase()));
    let of_person = task
        .into_iter()
        .flat_map(|it| &it.teams)
        .map(String::as_str);
    let fields = [
        pair("names", Value::new_set(names)),
        pair("principals", Value::new_set(principals().map(string_value))),
        pair(
            "teams",
            Value::new_set(teams(grants).chain(of_person).map(string_value)),
        ),
    ];
    let person = person(actor, end_user).map(|it| pair("person", string_value(it)));
    record(fields.into_iter().chain(person))
}
