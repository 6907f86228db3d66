//! The rows about changes to the catalog. To add an event, add an arm to [`Changes::describe`].

mod teams;

use std::collections::BTreeMap;

use contracts::{
    event::Event,
    events::{
        intake::ScheduleCreated,
        workspace::{ErasureRecorded, RetentionChanged},
    },
    facts::Actor,
    notice::NoticeRule,
    principal::Permissions,
    record::RecordedEvent,
    retention::{RetentionChange, describe_period},
    subject::AggregateId,
    wording::count,
};
use serde_json::json;

use self::teams::TeamHistory;
use super::{Cells, RowSource, actor_cells, cell, period::Period};

pub const COLUMNS: [&str; 8] = [
    "change",
    "target",
    "actor",
    "actor_type",
    "actor_via",
    "actor_name_since",
    "details",
    "reason",
];

#[derive(Default)]
pub struct Changes {
    /// The requester of each policy activation and skill installation. The verifier's response does not include it.
    requesters: BTreeMap<(AggregateId, String), Actor>,
    /// The latest permissions of each principal ID, as text.
    permissions: BTreeMap<AggregateId, String>,
    teams: TeamHistory,
}

struct Change {
    target: String,
    by: Option<Actor>,
    details: String,
    reason: String,
}

impl RowSource for Changes {
    fn apply(&mut self, recorded: &RecordedEvent, _: &Period) -> Vec<Cells> {
        let row = self.describe(recorded).map(|change| {
            let mut cells = vec![recorded.event.name().to_string(), change.target];
            cells.extend(actor_cells(change.by.as_ref()));
            cells.extend([change.details, change.reason]);
            cells
        });
        Vec::from_iter(row)
    }
}

impl Changes {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events do not change the configuration"
    )]
    fn describe(&mut self, recorded: &RecordedEvent) -> Option<Change> {
        let key =
            |request: &dyn ToString| (recorded.subject.aggregate.clone(), request.to_string());
        let requesters = &mut self.requesters;
        Some(match &recorded.event {
            Event::PolicyActivationRequested(it) => {
                requesters.insert(key(&it.hash), it.by.clone());
                self.teams.request(key(&it.hash), &it.bundle);
                Change::new(&it.hash, Some(&it.by)).details(&join(it.bundle.policies.keys(), ", "))
            }
            Event::PolicyActivated(it) => Change::new(&it.hash, requesters.get(&key(&it.hash)))
                .details(&self.teams.activate(&key(&it.hash))),
            Event::PolicyRefused(it) => {
                let findings = join(it.findings.iter().map(|it| &it.message), "\n");
                Change::new(&it.hash, requesters.get(&key(&it.hash))).reason(Some(&findings))
            }
            Event::SkillInstallRequested(it) => {
                requesters.insert(key(&it.installation_id), it.by.clone());
                Change::new(&it.skill_key, Some(&it.by))
                    .details(&format!("version {}", it.version))
                    .reason(it.lowering_reason.as_ref())
            }
            Event::SkillInstalled(it) => {
                let publisher = it.publisher.as_ref().map(|it| format!(", publisher {it}"));
                Change::new(&it.skill_key, requesters.get(&key(&it.installation_id)))
                    .details(&format!("version {}{}", it.version, cell(publisher)))
            }
            Event::SkillRejected(it) => {
                Change::new(&it.skill_key, requesters.get(&key(&it.installation_id)))
                    .details(&cell(it.version.as_ref().map(|it| format!("version {it}"))))
                    .reason(Some(&it.reason))
            }
            Event::SkillDisabled(it) => {
                let version = it.version.as_ref().map(|it| format!("version {it}"));
                Change::new(&it.skill_key, Some(&it.by))
                    .details(version.as_deref().unwrap_or("all versions"))
                    .reason(it.reason.as_ref())
            }
            Event::HoldPlaced(it) => {
                let cut = it
                    .restore
                    .as_ref()
                    .map(contracts::restore::Restore::describe_cut);
                Change::new(&it.scope.label(None), Some(&it.by))
                    .reason(cut.as_ref().or(it.reason.as_ref()))
            }
            Event::HoldLifted(it) => {
                Change::new(&it.scope.label(it.revocation), Some(&it.by)).reason(it.reason.as_ref())
            }
            Event::ScheduleCreated(it) if it.restored => Change::new(&it.schedule_id, None)
                .details(&format!("recreated by a restore; owner: {}", it.by.id)),
            Event::ScheduleCreated(it) => Change::of_schedule(it),
            Event::ScheduleDisabled(it) => {
                Change::new(&it.schedule_id, Some(&it.by)).reason(it.reason.as_ref())
            }
            Event::PrincipalAdded(it) => {
                let kind = json!(it.kind);
                let source = it.source.as_str();
                let kind = kind.as_str().unwrap_or_default();
                let (permissions, earlier) = self.assign(recorded, &it.permissions);
                let reuse = earlier.map_or("", |_| "; reuses the name of a revoked principal");
                Change::new(&it.principal_id, it.by.as_ref()).details(&format!(
                    "type: {kind}; source: {source}; {permissions}{reuse}"
                ))
            }
            Event::PrincipalChanged(it) => {
                let (permissions, earlier) = self.assign(recorded, &it.permissions);
                Change::new(&it.principal_id, it.by.as_ref())
                    .details(&format!("{permissions} (previous {})", cell(earlier)))
            }
            Event::PrincipalTokensChanged(it) => {
                let issued = it.issued.len();
                let updated = it.updated.len();
                let revoked = it.revoked.len();
                Change::new(&it.principal_id, it.by.as_ref()).details(&format!(
                    "issued: {issued}; expiry changed: {updated}; revoked: {revoked}"
                ))
            }
            Event::ConnectionChanged(it) => {
                let state = it
                    .connection
                    .as_ref()
                    .map_or("revoked".to_owned(), |connection| {
                        let hosts = connection.hosts.iter().map(|host| host.id.to_string());
                        format!("connected; allowed hosts: {}", join(hosts, ", "))
                    });
                Change::new(&it.principal_id, Some(&it.by))
                    .details(&format!("account at {}: {state}", it.skill))
            }
            Event::PrincipalRevoked(it) => {
                Change::new(&it.principal_id, it.by.as_ref()).reason(it.reason.as_ref())
            }
            Event::WorkspaceCreated(it) => {
                Change::new(recorded.subject.aggregate.workspace(), Some(&it.by))
                    .details(&format!("first administrator: {}", it.admin_id))
            }
            Event::NoticesSet(it) => Change::new(&"notification rules", Some(&it.by))
                .details(&join(it.notices.iter().map(describe_rule), "\n")),
            _ => return erasure_change(recorded),
        })
    }

    /// Records a principal's permissions. Returns their description, and that of the ID's previous ones.
    fn assign(
        &mut self,
        recorded: &RecordedEvent,
        permissions: &Permissions,
    ) -> (String, Option<String>) {
        let roles = permissions.roles.iter();
        let grants = permissions.grants.iter();
        let text = format!(
            "roles: {}; grants: {}",
            join(roles, ", "),
            join(grants, ", ")
        );
        let principal = recorded.subject.aggregate.clone();
        (text.clone(), self.permissions.insert(principal, text))
    }
}

impl Change {
    fn new(target: &impl ToString, by: Option<&Actor>) -> Self {
        Self {
            target: target.to_string(),
            by: by.cloned(),
            details: String::new(),
            reason: String::new(),
        }
    }

    fn of_schedule(created: &ScheduleCreated) -> Self {
        let mut details = format!("{} ({}): {}", created.cron, created.time_zone, created.text);
        if created.created_by.is_some() {
            details.extend(["; owner: ", created.by.id.as_str()]);
        }
        let by = created.created_by.as_ref().unwrap_or(&created.by);
        Self::new(&created.schedule_id, Some(by)).details(&details)
    }

    fn details(self, details: &str) -> Self {
        let details = details.to_owned();
        Self { details, ..self }
    }

    fn reason(self, reason: Option<&String>) -> Self {
        let reason = cell(reason);
        Self { reason, ..self }
    }
}

fn describe_rule(rule: &NoticeRule) -> String {
    let triggers = join(rule.on.iter().map(|it| it.as_str()), ", ");
    format!("{triggers} to {}", join(rule.to.iter(), ", "))
}

fn join(items: impl Iterator<Item = impl ToString>, separator: &str) -> String {
    let items: Vec<String> = items.map(|it| it.to_string()).collect();
    items.join(separator)
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "no other event concerns erasure"
)]
fn erasure_change(recorded: &RecordedEvent) -> Option<Change> {
    let request = |name, by| Change::new(&format!("erasure request {name}"), Some(by));
    Some(match &recorded.event {
        Event::ErasureRequested(it) => request(&it.name, &it.by)
            .details(&join(it.targets.iter(), ", "))
            .reason(Some(&it.reason)),
        Event::ErasureCancelled(it) => request(&it.name, &it.by).reason(it.reason.as_ref()),
        Event::ErasureRecorded(it) => Change::new(recorded.subject.aggregate.workspace(), None)
            .details(&describe_erasure(it))
            .reason(Some(&it.reason)),
        Event::ErasureCompleted(it) => {
            let erasures = count(it.records.len() as u64, "erasure");
            Change::new(recorded.subject.aggregate.workspace(), None)
                .details(&format!("deleted the bytes of {erasures}"))
        }
        Event::RetentionChanged(it) => retention_change(it),
        Event::BackupWaitSet(it) => {
            let accepted = it
                .accepted_until
                .map(|until| format!("risk accepted until {until}"));
            Change::new(&"wait for the backup", Some(&it.by))
                .details(accepted.as_deref().unwrap_or("required"))
                .reason(it.reason.as_ref())
        }
        _ => return None,
    })
}

fn describe_erasure(record: &ErasureRecorded) -> String {
    let mut parts = vec![
        format!("basis: {}", record.basis.as_str()),
        format!("erased by: {}", record.erased_by),
        format!("executions: {}", record.executions),
        format!("tasks: {}", record.tasks),
    ];
    if !record.schedules.is_empty() {
        parts.push(format!("schedules: {}", record.schedules.len()));
    }
    parts.extend(record.delete_by.map(|it| format!("delete by: {it}")));
    parts.join("; ")
}

fn retention_change(event: &RetentionChanged) -> Change {
    let (target, details) = match &event.change {
        RetentionChange::KeepMs(ms) => ("retention period".to_owned(), describe_period(*ms)),
        RetentionChange::Held(hold) => (
            format!("legal hold {}", hold.name),
            format!("placed on {}", hold.describe_scope()),
        ),
        RetentionChange::Released(name) => (format!("legal hold {name}"), "released".to_owned()),
    };
    Change::new(&target, Some(&event.by))
        .details(&details)
        .reason(event.reason.as_ref())
}
