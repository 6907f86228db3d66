//! Changes to the catalog of a [`World`]: policies, skills, holds and connections.

use contracts::{
    bundle::Bundle,
    event::{Event, Service},
    facts::Actor,
    hold::HoldScope,
    ids::{ConnectionId, WorkspaceId},
    manifest::SkillManifest,
    subject::AggregateId,
    time::Timestamp,
};
use domain::{
    hold::{self, Holds},
    policy::{self, Policy},
    principal::{
        PrincipalHistory,
        connections::{Change, NewCredential},
    },
    skill::{self, Skill},
};
use harness::requests::install_request;

use super::{World, actor, workspace};
use crate::documents::manifest;

impl World {
    pub async fn activate(&mut self, bundle: Bundle) {
        self.activate_in(workspace(), bundle).await;
    }

    pub async fn activate_in(&mut self, workspace: WorkspaceId, bundle: Bundle) {
        let aggregate = AggregateId::policy(workspace);
        let by = actor("root", &["policy.activate"]);
        let activate = |state: &Policy, now| {
            policy::request_activation(state, &bundle, None, &by, now)
                .unwrap()
                .0
        };
        let state = self.intake(&aggregate, activate).await;
        self.pass(7);
        let now = self.decision_time(Service::Verifier, &state);
        let events = self.evaluator.decide_activations(&state, now);
        self.store(&aggregate, state, events, Service::Verifier, now)
            .await;
        self.follow_catalogue().await;
    }

    pub async fn install(&mut self, version: &str) {
        self.install_skill(manifest(version)).await;
    }

    pub async fn install_skill(&mut self, manifest: SkillManifest) {
        let install = install_request(actor("root", &["skill.install"]), manifest);
        let aggregate = AggregateId::skill(workspace(), &install.key);
        let request = |state: &Skill, now| skill::request_install(state, &install, now).unwrap().0;
        let state = self.intake(&aggregate, request).await;
        self.follow_catalogue().await;
        self.pass(7);
        let now = self.decision_time(Service::Verifier, &state);
        let events = self
            .evaluator
            .decide_installation(&workspace(), &state, &self.catalogue, now);
        self.store(&aggregate, state, events, Service::Verifier, now)
            .await;
        self.follow_catalogue().await;
    }

    pub async fn disable_skill(&mut self) {
        let key = "orders".parse().unwrap();
        let aggregate = AggregateId::skill(workspace(), &key);
        let by = actor("root", &["skill.disable"]);
        let disable = |state: &Skill, now| {
            skill::disable(state, &key, None, &by, Some("withdrawn"), now).unwrap()
        };
        self.intake(&aggregate, disable).await;
        self.follow_catalogue().await;
    }

    /// Places a hold on the whole workspace.
    pub async fn hold(&mut self) {
        let place = |holds: &Holds, by: &Actor, now| {
            hold::place(holds, &HoldScope::All, by, Some("a bad day"), now)
        };
        self.set_hold(place).await;
    }

    pub async fn lift(&mut self) {
        let lift = |holds: &Holds, by: &Actor, now| {
            hold::lift(holds, (&HoldScope::All, None), by, None, None, now).unwrap()
        };
        self.set_hold(lift).await;
    }

    /// Connects the requester's account with this number to the shop.
    pub async fn connect(&mut self, number: u128) {
        let credential = NewCredential {
            id: ConnectionId::of(uuid::Uuid::from_u128(number)),
            account: Some(format!("account-{number}")),
        };
        self.set_connection(Some(credential)).await;
    }

    pub async fn set_connection(&mut self, credential: Option<NewCredential>) {
        let by = &super::ada();
        let skill = &"shop".parse().unwrap();
        let decide = |history: &PrincipalHistory, now| {
            let change = Change {
                user: &by.id,
                skill,
                by,
                now,
            };
            match &credential {
                Some(it) => change.add(history, Some(it), &[]).unwrap(),
                None => change.revoke(history),
            }
        };
        self.intake(&AggregateId::principal(workspace(), &by.id), decide)
            .await;
        self.follow_catalogue().await;
    }

    async fn set_hold(&mut self, decide: impl FnOnce(&Holds, &Actor, Timestamp) -> Vec<Event>) {
        let aggregate = AggregateId::hold(workspace(), &HoldScope::All);
        let by = actor("root", &["hold.set"]);
        let decide = |state: &Holds, now| decide(state, &by, now);
        self.intake(&aggregate, decide).await;
        self.follow_catalogue().await;
    }
}
