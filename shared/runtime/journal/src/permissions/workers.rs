//! The permissions of the processes that serve skills: workers, runners and the gateway.

use contracts::{
    event::Service,
    ids::WorkspaceId,
    runner::{APPLIED_ROOT, GATEWAY, REPLICA_ROOT, runner_subject},
    shared_state::Scope,
    subject::{CHANNEL_ENTRY_POINT, PROGRESS_ROOT, SKILL_ROOT},
};

use super::{ACCOUNT_QUERY, Permissions, inbox_prefix};
use crate::request::skill_subject;

/// Returns the permissions of a worker: receive and respond to calls for its skills, report progress, check in as a
/// runner, share personal credentials with the workspace's other workers, read the console's connections, and query its
/// own user and account. The response to that query proves that the broker has received everything that the worker sent
/// earlier.
pub fn worker<'a>(
    user: &str,
    workspace: &WorkspaceId,
    names: impl IntoIterator<Item = &'a str>,
) -> Permissions {
    let names: Vec<&str> = names.into_iter().collect();
    let skills = names.iter().map(|name| skill_subject(workspace, name));
    // Large calls and replies are sent in chunks, one level below the skill's subject.
    let skills = skills.flat_map(|subject| [format!("{subject}.*"), subject]);
    let progress = names
        .iter()
        .map(|name| format!("{PROGRESS_ROOT}.{workspace}.{name}"));
    worker_of_subjects(user, workspace, skills.collect(), progress.collect())
}

/// Like [`worker`], for every skill of a workspace, including skills that are installed later.
pub fn workspace_worker(user: &str, workspace: &WorkspaceId) -> Permissions {
    let all = |root| vec![format!("{root}.{workspace}.>")];
    worker_of_subjects(user, workspace, all(SKILL_ROOT), all(PROGRESS_ROOT))
}

fn worker_of_subjects(
    user: &str,
    workspace: &WorkspaceId,
    skills: Vec<String>,
    progress: Vec<String>,
) -> Permissions {
    let mut permissions = replica(user, skills, &Scope::tools(workspace.as_str()));
    permissions.publish.extend(progress);
    permissions.publish.push(runner_subject(workspace));
    permissions.subscribe.extend([
        format!("{APPLIED_ROOT}.{workspace}.>"),
        Scope::connections(workspace.as_str()).change(">"),
    ]);
    permissions
}

/// Returns the permissions of the gateway: check in, share state with its replicas, store the console's connections, and post
/// the replies of channels.
pub fn gateway(user: &str) -> Permissions {
    let replies = format!("{SKILL_ROOT}.*.{CHANNEL_ENTRY_POINT}");
    let skills = vec![format!("{replies}.*"), replies];
    let mut permissions = replica(user, skills, &Scope::gateway());
    let connections = Scope::connections("*");
    permissions.publish.extend([
        format!("{REPLICA_ROOT}.{GATEWAY}.*"),
        connections.entry(">"),
        connections.change(">"),
    ]);
    permissions
        .subscribe
        .extend([format!("{APPLIED_ROOT}.>"), connections.change(">")]);
    permissions
}

/// Returns the permissions to serve the skills at these subjects, and to share state in `scope`.
fn replica(user: &str, skills: Vec<String>, scope: &Scope) -> Permissions {
    let any_call = format!("{}.*.*", inbox_prefix(Service::Executor.as_str()));
    let mut publish = scope.publish_subjects();
    publish.push(ACCOUNT_QUERY.to_owned());
    publish.extend(
        skills
            .iter()
            .map(|skill| skill_reply_subject(&any_call, skill)),
    );
    let mut subscribe = skills;
    subscribe.push(scope.change(">"));
    subscribe.push(format!("{}.>", inbox_prefix(user)));
    Permissions {
        publish,
        subscribe,
        // The executor of an earlier release uses other reply subjects.
        allow_responses: true,
        ..Permissions::default()
    }
}

/// Returns the reply subject of a call to `skill`, given a subject that is unique to the call.
///
/// A configuration reload makes the broker forget which requests a user may respond to, so `allow_responses` would
/// lose the results of all running calls. Ending in the skill's subject lets a worker have a permanent permission for
/// its own replies only. The result has more tokens than any other reply subject, so it never matches one.
pub(crate) fn skill_reply_subject(call: &str, skill: &str) -> String {
    format!("{call}.reply.to.{skill}")
}
