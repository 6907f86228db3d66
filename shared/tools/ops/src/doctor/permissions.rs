//! Compares the permissions of broker users with those that this version requires.

use auth::principals::Document;
use client::failure::Failure;
use contracts::{
    ids::WorkspaceId,
    runner::{APPLIED_ROOT, CHECK_IN_ROOT},
    shared_state::{CHANGE_ROOT, ENTRY_ROOT},
    subject::SKILL_ROOT,
};
use journal::{
    format_error_chain,
    jetstream::{BrokerInspector, UserAccess},
    permissions::{Permissions, covers},
};

use super::{
    broker::Broker,
    finding::{Finding, State},
    setup::Setup,
};
use crate::users::{Passwords, UserInputs, WORKER, user_permissions};

const REGENERATE: &str = "regenerate the broker configuration with `controlplane broker-config` and reload the broker; \
     include `--principals`; in a cluster, repeat `cluster init` and `cluster join`; \
     `controlplane up` does this on startup for its own broker";

/// A broker user, with its required permissions and those that the broker reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    pub name: String,
    pub required: Permissions,
    pub reported: ReportedPermissions,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReportedPermissions {
    Granted(Permissions),
    /// The user is not allowed to query its own permissions.
    Unavailable,
    /// The broker rejected the user.
    Rejected(String),
}

pub async fn check(setup: &Setup, broker: &Broker) -> Result<Vec<Finding>, Failure> {
    let Some(broker_info) = broker.info().filter(|broker_info| broker_info.has_users) else {
        return Ok(Vec::new());
    };
    let principals = setup.principals.as_deref().map(Document::read);
    let principals = principals.transpose().map_err(anyhow::Error::new)?;
    let inputs = UserInputs {
        streams: broker_info.streams,
        inboxes: principals.unwrap_or_default().workspaces(),
        // The workspace of the user `worker` is unknown, so `check_worker` covers the subjects that depend on it.
        workspace: &WorkspaceId::global(),
        entry_points: Some(&[]),
        workers: setup
            .broker
            .passwords
            .as_ref()
            .map(Passwords::worker_workspaces)
            .unwrap_or_default(),
        events_reader: None,
    };
    let mut users = Vec::new();
    for (name, mut needs) in user_permissions(&inputs) {
        if name == WORKER {
            let roots = [CHECK_IN_ROOT, APPLIED_ROOT, ENTRY_ROOT, CHANGE_ROOT];
            let is_common = |subject: &String| !roots.iter().any(|it| subject.starts_with(it));
            needs.publish.retain(is_common);
            needs.subscribe.retain(is_common);
        }
        let Some(options) = setup.broker.options(&name)? else {
            continue;
        };
        let actual = match BrokerInspector::open(&options.streams(broker_info.streams)).await {
            Err(error) => ReportedPermissions::Rejected(format_error_chain(&error)),
            Ok(inspector) => {
                let rights = inspector.user_access().await;
                inspector.close().await;
                match rights {
                    Ok(Some(UserAccess { permissions, .. })) => {
                        ReportedPermissions::Granted(permissions)
                    }
                    Ok(None) => ReportedPermissions::Unavailable,
                    Err(error) => ReportedPermissions::Rejected(format_error_chain(&error)),
                }
            }
        };
        users.push(User {
            name,
            required: needs,
            reported: actual,
        });
    }
    let mut findings = evaluate(&users);
    if let Some(problem) = users
        .iter()
        .find(|it| it.name == WORKER)
        .and_then(check_worker)
    {
        findings.retain(|it| it.state != State::Well);
        findings.push(problem);
    }
    findings.extend(Box::pin(super::callers::check(setup)).await);
    Ok(findings)
}

/// Checks that the user `worker` may serve skills, check in and share credentials, in any workspace.
fn check_worker(user: &User) -> Option<Finding> {
    let ReportedPermissions::Granted(granted) = &user.reported else {
        return None;
    };
    let reaches = |subjects: &[String], root: &str| {
        let all = format!("{root}.*");
        subjects
            .iter()
            .any(|it| it.starts_with(root) || covers(it, &all))
    };
    let lack = if !reaches(&granted.subscribe, SKILL_ROOT) {
        "may not receive the calls of any skill"
    } else if !reaches(&granted.publish, CHECK_IN_ROOT) {
        "may not ask which tools are applied, so a runner starts none"
    } else if !reaches(&granted.publish, ENTRY_ROOT) {
        "may not share personal credentials, so each runner has its own"
    } else {
        return None;
    };
    Some(Finding::problem(format!("`{WORKER}` {lack}"), REGENERATE))
}

pub fn evaluate(users: &[User]) -> Vec<Finding> {
    let problems: Vec<Finding> = users
        .iter()
        .filter_map(|User { name, required: needs, reported: actual }| match actual {
            ReportedPermissions::Rejected(cause) => Some(Finding::problem(
                format!("the broker rejected the user `{name}`: {cause}"),
                "configure the broker with the locally stored password, or specify the correct password \
                 directory with `--nats-passwords`",
            )),
            ReportedPermissions::Unavailable => Some(Finding::problem(
                format!("the permissions of `{name}` are from a different version"),
                REGENERATE,
            )),
            ReportedPermissions::Granted(granted) => describe_mismatch(needs, granted).map(|mismatch| {
                Finding::problem(format!("`{name}` {mismatch}"), REGENERATE)
            }),
        })
        .collect();
    match (users.len(), problems.is_empty()) {
        (0, _) => vec![Finding::unknown(
            "the broker users' passwords are not available: specify their directory with `--nats-passwords`",
        )],
        (number, true) => vec![Finding::ok(format!(
            "checked {number} of the broker's users, and all have the required permissions"
        ))],
        (_, false) => problems,
    }
}

/// Describes a missing or excessive permission. Returns `None` if there is neither.
fn describe_mismatch(needs: &Permissions, granted: &Permissions) -> Option<String> {
    let lacks = |operation: &str, needs: &[String], granted: &[String]| {
        let lacking: Vec<&String> = needs
            .iter()
            .filter(|need| !granted.iter().any(|granted| covers(granted, need)))
            .collect();
        let first = lacking.first()?;
        let others = match lacking.len() - 1 {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        Some(format!("lacks permission to {operation} `{first}`{others}"))
    };
    if granted.publish.iter().any(|subject| subject == ">") && granted.deny_publish.is_empty() {
        return Some(
            "can publish to every subject, so it could write events that belong to other services"
                .to_owned(),
        );
    }
    lacks("publish to", &needs.publish, &granted.publish)
        .or_else(|| lacks("subscribe to", &needs.subscribe, &granted.subscribe))
        .or_else(|| {
            let forbidden = |subject: &&String| !granted.deny_publish.contains(subject);
            let open = needs.deny_publish.iter().find(forbidden)?;
            Some(format!(
                "can publish to `{open}`, which belongs to another service"
            ))
        })
}
