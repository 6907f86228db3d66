//! Users who change the catalog: policies, skills, holds and schedules.

use contracts::{
    hold::{Hold, HoldScope},
    ids::{SkillKey, SkillVersion},
};
use domain::execution::{Execution, Step};
use serde_json::{Map, Value, json};

use super::{Response, SimulatedUsers, object};
use crate::{
    audit::{CatalogueChange, Confirmation},
    oracle::Oracle,
    script::{Bundle, CatalogueRequest, HoldTarget, Person, Plan, Skill},
    shop::{self, SCHEDULE, SHOP_FIXTURE},
};

impl SimulatedUsers {
    pub async fn change_catalogue(&self, request: CatalogueRequest, via: u8) {
        match request {
            CatalogueRequest::Activate(bundle) => self.activate(bundle, via).await,
            CatalogueRequest::Install(skill) => self.install(skill, via).await,
            CatalogueRequest::Disable(skill) => self.disable(skill, via).await,
            CatalogueRequest::Hold(target) => self.hold(target, via).await,
            CatalogueRequest::Lift(target) => {
                let everywhere = target == HoldTarget::Everywhere;
                self.lift(&shop::scope(target), None, everywhere, via).await;
            }
            CatalogueRequest::Schedule { plan, skips } => self.schedule(plan, skips, via).await,
            CatalogueRequest::Principal(request, person) => self.manage(request, person, via).await,
            CatalogueRequest::Task(request) => self.host_task(request, via).await,
            CatalogueRequest::Retain { ms } => self.retain(ms, via).await,
            CatalogueRequest::Unschedule => {
                let body = json!({ "scheduleId": SCHEDULE });
                self.send_command(None, Person::Bob, via, "schedule.disable", body)
                    .await;
            }
        }
    }

    fn confirm_change(&self, by: Person, change: CatalogueChange) {
        let confirmation = Confirmation::Catalogue(shop::workspace_of(by), change);
        self.observer
            .audit(|auditor, now| auditor.on_confirmed(now, &confirmation));
    }

    async fn activate(&self, bundle: Bundle, via: u8) {
        self.observer
            .with_oracle(|it| it.record_activation_request(bundle));
        let body = json!({ "bundle": SHOP_FIXTURE.bundle(bundle) });
        let reply = self.send_command(None, Person::Root, via, "policy.activate", body);
        if let Some(hash) = reply.await.and_then(|reply| reply.field("hash")) {
            self.confirm_change(Person::Root, CatalogueChange::Activated(hash));
            self.observer.with_oracle(Oracle::confirm_activation);
        }
    }

    async fn install(&self, skill: Skill, via: u8) {
        let manifest = SHOP_FIXTURE.manifest(skill);
        let mut body = skill_version(manifest);
        let digest = manifest.pointer("/artifact/digest").cloned();
        body.insert("artifactDigest".to_owned(), digest.unwrap_or_default());
        body.insert("manifest".to_owned(), manifest.clone());
        let reply = self.send_command(None, Person::Root, via, "skill.install", body.into());
        if let Some((key, version)) = reply.await.as_ref().and_then(Response::skill) {
            self.confirm_change(Person::Root, CatalogueChange::Installed(key, version));
        }
    }

    async fn disable(&self, skill: Skill, via: u8) {
        let mut body = skill_version(SHOP_FIXTURE.manifest(skill));
        body.insert("disabledBy".to_owned(), json!(Person::Root.as_str()));
        let reply = self.send_command(None, Person::Root, via, "skill.disable", body.into());
        if let Some((key, version)) = reply.await.as_ref().and_then(Response::skill) {
            self.confirm_change(Person::Root, CatalogueChange::Disabled(key, version));
        }
    }

    async fn hold(&self, target: HoldTarget, via: u8) {
        let scope = shop::scope(target);
        let by = operator(target == HoldTarget::Everywhere);
        let body = json!({ "scope": scope, "reason": "a bad day" });
        let reply = self.send_command(None, by, via, "hold.place", body).await;
        if reply.is_some() {
            self.confirm_change(by, CatalogueChange::Held(scope));
        }
    }

    /// Lifts a hold. Returns false if there was none.
    pub async fn lift(
        &self,
        scope: &HoldScope,
        revocation: Option<u32>,
        everywhere: bool,
        via: u8,
    ) -> bool {
        let (by, mut body) = (operator(everywhere), object(json!({ "scope": scope })));
        body.extend(revocation.map(|number| ("revocation".to_owned(), number.into())));
        let reply = self
            .send_command(None, by, via, "hold.lift", body.into())
            .await;
        if reply.is_some() {
            self.confirm_change(by, CatalogueChange::Lifted(scope.clone()));
        }
        reply.is_some()
    }

    async fn schedule(&self, plan: Plan, skips: bool, via: u8) {
        let mut body = shop::intent(&SHOP_FIXTURE.workspace, plan, SCHEDULE);
        body.remove("workspaceId");
        let overlap = if skips { "skip" } else { "allow" };
        let when = json!({ "scheduleId": SCHEDULE, "cron": "* * * * *", "overlap": overlap });
        body.extend(object(when));
        self.send_command(None, Person::Bob, via, "schedule.create", body.into())
            .await;
    }
}

impl Response {
    fn skill(&self) -> Option<(SkillKey, SkillVersion)> {
        Some((self.field("skillKey")?, self.field("version")?))
    }
}

/// Returns the request fields that identify a skill version.
fn skill_version(manifest: &Value) -> Map<String, Value> {
    let part = |pointer: &str| manifest.pointer(pointer).cloned().unwrap_or_default();
    object(json!({ "skillKey": part("/skill/key"), "version": part("/skill/version") }))
}

const fn operator(everywhere: bool) -> Person {
    if everywhere {
        Person::Olga
    } else {
        Person::Root
    }
}

/// Returns the hold that a step is waiting for.
pub fn awaited_hold(state: &Execution) -> Option<Hold> {
    let execution = state.valid_state()?;
    let mut runnable =
        (execution.run()?.steps.values()).filter(|step| execution.may_progress(step));
    runnable
        .find_map(Step::awaited_hold)
        .map(|it| Hold::clone(it))
}
