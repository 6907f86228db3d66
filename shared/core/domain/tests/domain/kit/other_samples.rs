//! A sample of each event that belongs to another aggregate than an execution.

use contracts::{
    canonical::Digest,
    concurrency::ConcurrencyLimit,
    event::{Event, EventName},
    events::{RULES_VERSION, executor, host, intake, notifier, principal, verifier},
    hold::HoldScope,
    ids::InstallationId,
    plan::{Mode, Start},
    principal::{Permissions, PrincipalSource},
    schedule::Overlap,
};
use uuid::Uuid;

use super::{World, actor, registry};

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the caller selects the events"
)]
pub fn sample(name: EventName, world: &World) -> Event {
    let time = world.time();
    let hash = Digest::of(b"document");
    let rules = RULES_VERSION;
    let by = actor("ann");
    let skill_key = "ops".parse().unwrap();
    let installation_id = InstallationId::of(Uuid::nil());
    match name {
        EventName::SkillInstallRequested => intake::SkillInstallRequested {
            lowering_reason: None,
            installation_id,
            skill_key,
            version: "1.0.0".parse().unwrap(),
            artifact_digest: String::new(),
            manifest: registry::manifest("ops", "1.0.0", &registry::ops()),
            by,
            requested_at: time,
            rules,
        }
        .into(),
        EventName::SkillDisabled => intake::SkillDisabled {
            skill_key,
            version: None,
            by,
            reason: None,
            disabled_at: time,
            rules,
        }
        .into(),
        EventName::PolicyActivationRequested => intake::PolicyActivationRequested {
            hash,
            bundle: registry::bundle("base"),
            by,
            requested_at: time,
            message: None,
            rules,
        }
        .into(),
        EventName::NoticesSet => intake::NoticesSet {
            notices: Vec::new(),
            by,
            set_at: time,
            rules,
        }
        .into(),
        EventName::ErasureRecorded => contracts::events::workspace::ErasureRecorded {
            erased_by: by.id.to_string(),
            reason: "Request 12".to_owned(),
            executions: 0,
            tasks: 0,
            schedules: [].into(),
            tombstones: 0,
            messages: [1].into(),
            fulfilled: [].into(),
            basis: contracts::erasure::Basis::Operator,
            oldest: None,
            signer: String::new(),
            erased_at: time,
            delete_by: None,
            rules,
        }
        .into(),
        EventName::ErasureCompleted => contracts::events::workspace::ErasureCompleted {
            records: [1].into(),
            completed_at: time,
            rules,
        }
        .into(),
        EventName::ErasureRequested => contracts::events::workspace::ErasureRequested {
            name: "privacy-12".parse().unwrap(),
            targets: [].into(),
            include_unresolved: false,
            names: [].into(),
            remains: None,
            by,
            reason: "Request 12".to_owned(),
            requested_at: time,
            rules,
        }
        .into(),
        EventName::ErasureCancelled => contracts::events::workspace::ErasureCancelled {
            name: "privacy-12".parse().unwrap(),
            by,
            reason: None,
            cancelled_at: time,
            rules,
        }
        .into(),
        EventName::BackupWaitSet => contracts::events::workspace::BackupWaitSet {
            accepted_until: None,
            by,
            reason: None,
            set_at: time,
            rules,
        }
        .into(),
        EventName::RetentionChanged => contracts::events::workspace::RetentionChanged {
            change: contracts::retention::RetentionChange::KeepMs(None),
            by,
            reason: None,
            changed_at: time,
            rules,
        }
        .into(),
        EventName::WorkspaceCreated => contracts::events::workspace::WorkspaceCreated {
            admin_id: "ada".parse().unwrap(),
            admin_token_hash: contracts::canonical::Digest::of(b"token"),
            by,
            created_at: time,
            rules,
        }
        .into(),
        EventName::NoticeTestRequested => intake::NoticeTestRequested {
            destination: "approvers".parse().unwrap(),
            by,
            requested_at: time,
            rules,
        }
        .into(),
        EventName::NoticesReported => notifier::NoticesReported {
            answers: None,
            destinations: Vec::new(),
            reported_at: time,
            rules,
        }
        .into(),
        EventName::HoldPlaced => intake::HoldPlaced {
            restore: None,
            scope: HoldScope::All,
            by,
            reason: None,
            placed_at: time,
            rules,
        }
        .into(),
        EventName::HoldLifted => intake::HoldLifted {
            go_on: false,
            scope: HoldScope::All,
            revocation: None,
            by,
            reason: None,
            per_second: None,
            lifted_at: time,
            rules,
        }
        .into(),
        EventName::ScheduleCreated => intake::ScheduleCreated {
            workspace_id: None,
            schedule_id: "nightly".parse().unwrap(),
            cron: String::new(),
            time_zone: String::new(),
            text: String::new(),
            metadata: None,
            draft: None,
            start: Start::Auto,
            mode: Mode::Autonomous,
            deadline_after_ms: None,
            overlap: Overlap::Skip,
            catch_up_ms: 0,
            restored: false,
            created_by: None,
            by,
            created_at: time,
            rules,
        }
        .into(),
        EventName::ScheduleDisabled => intake::ScheduleDisabled {
            workspace_id: None,
            schedule_id: "nightly".parse().unwrap(),
            by,
            reason: None,
            disabled_at: time,
            rules,
        }
        .into(),
        EventName::PrincipalAdded => principal::PrincipalAdded {
            declared_at: None,
            principal_id: by.id,
            kind: by.kind,
            source: PrincipalSource::File,
            permissions: Permissions::default(),
            tokens: Vec::new(),
            by: None,
            added_at: time,
            rules,
        }
        .into(),
        EventName::PrincipalChanged => principal::PrincipalChanged {
            principal_id: by.id,
            permissions: Permissions::default(),
            by: None,
            changed_at: time,
            rules,
        }
        .into(),
        EventName::PrincipalTokensChanged => principal::PrincipalTokensChanged {
            principal_id: by.id,
            issued: Vec::new(),
            updated: Vec::new(),
            revoked: Vec::new(),
            by: None,
            changed_at: time,
            rules,
        }
        .into(),
        EventName::PrincipalRevoked => principal::PrincipalRevoked {
            principal_id: by.id,
            reason: None,
            by: None,
            revoked_at: time,
            rules,
        }
        .into(),
        EventName::ConnectionChanged => principal::ConnectionChanged {
            principal_id: by.id.clone(),
            skill: "ops".parse().unwrap(),
            connection: None,
            by,
            changed_at: time,
            rules,
        }
        .into(),
        EventName::TaskOpened
        | EventName::TaskContinued
        | EventName::SubtaskOpened
        | EventName::TaskDeclared
        | EventName::TaskApprovalRevoked
        | EventName::TaskClosed
        | EventName::TaskCallRecorded
        | EventName::TaskValuesAttempted
        | EventName::TaskResultRecorded => committed_sample(name),
        EventName::RepeatsUpdated => executor::RepeatsUpdated {
            calls: Vec::new(),
            failed_at: None,
            successors: Vec::new(),
            updated_at: time,
            rules,
        }
        .into(),
        EventName::SlotsUpdated => executor::SlotsUpdated {
            limit: ConcurrencyLimit {
                of: "ops".to_owned(),
                max: 1,
            },
            holders: Vec::new(),
            updated_at: time,
            rules,
        }
        .into(),
        EventName::IncidentResolved => intake::IncidentResolved {
            code: String::new(),
            by,
            reason: None,
            resolved_at: time,
            rules,
        }
        .into(),
        EventName::SkillInstalled => verifier::SkillInstalled {
            installation_id,
            skill_key,
            version: "1.0.0".parse().unwrap(),
            installed_at: time,
            publisher: None,
            provenance: None,
            manifest_digest: None,
            trust_digest: hash,
            report: registry::verification_report(true),
            catalogue: 0,
            rules,
        }
        .into(),
        EventName::SkillRejected => verifier::SkillRejected {
            installation_id,
            skill_key,
            version: None,
            rejected_at: time,
            reason: String::new(),
            provenance: None,
            manifest_digest: None,
            issues: None,
            trust_digest: hash,
            report: registry::verification_report(true),
            catalogue: 0,
            rules,
        }
        .into(),
        EventName::PolicyActivated => verifier::PolicyActivated {
            hash,
            findings: Vec::new(),
            engine_version: String::new(),
            activated_at: time,
            rules,
        }
        .into(),
        EventName::PolicyRefused => verifier::PolicyRefused {
            hash,
            findings: Vec::new(),
            engine_version: String::new(),
            refused_at: time,
            rules,
        }
        .into(),
        EventName::BudgetUpdated => verifier::BudgetUpdated {
            name: "refunds".to_owned(),
            window: "2026-03".to_owned(),
            change: contracts::limit::BudgetChange::Imported(Digest::of(b"refunds")),
            reserved: contracts::limit::Tally::default(),
            imported: [].into(),
            updated_at: time,
            rules,
        }
        .into(),
        EventName::IncidentRaised => host::IncidentRaised {
            code: String::new(),
            cause: String::new(),
            about: String::new(),
            event_id: None,
            service: String::new(),
            raised_at: time,
            rules,
        }
        .into(),
        _ => unreachable!("`{name}` has no sample"),
    }
}

/// Returns the sample of the `contracts` crate, for an event that is unrelated to the state of an execution.
fn committed_sample(name: EventName) -> Event {
    let file = testkit::package_path(&format!("../contracts/tests/contracts/samples/{name}.json"));
    let mut sample: serde_json::Value =
        serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    Event::from_json(name, sample["json"].take()).unwrap()
}
