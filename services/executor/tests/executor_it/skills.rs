//! Restrictions on trusted publishers: new skills and versions cannot take over or weaken installed ones.

use contracts::{
    bundle::TrustedPublisher,
    event::{Event, EventName},
    facts::{Actor, ActorType},
    manifest::{SkillManifest, VerificationIssue},
};
use harness::publisher::{key, signed_with};
use serde_json::json;
use testkit::assert_contains;

use super::pipeline::{World, actor, shop, trusting};

/// Returns the `shop` skill with a change applied, signed again.
fn changed(change: impl Fn(&mut SkillManifest)) -> SkillManifest {
    let mut manifest = shop();
    manifest.signature = None;
    change(&mut manifest);
    let key = match manifest.publisher.id.as_str() {
        "others" => others_key(),
        _ => key(),
    };
    signed_with(&manifest, &key)
}

fn others_key() -> ed25519_dalek::SigningKey {
    ::skills::key::keygen([8; 32])
}

async fn issues_of(world: &World, manifest: SkillManifest) -> Vec<VerificationIssue> {
    let result = world
        .request_install(manifest, EventName::SkillRejected)
        .await;
    let Event::SkillRejected(rejected) = result.event else {
        panic!("{result:?}");
    };
    assert!(!rejected.report.verified);
    rejected.report.issues.clone()
}

/// Asserts that the manifest is rejected for one issue, whose message contains `reason`.
async fn rejects(world: &World, manifest: SkillManifest, reason: &str) {
    only(&issues_of(world, manifest).await, reason);
}

#[track_caller]
fn only(issues: &[VerificationIssue], reason: &str) {
    assert_eq!(issues.len(), 1, "{issues:?}");
    assert_eq!(issues[0].code, "MANIFEST_INVALID");
    assert!(issues[0].message.contains(reason), "{issues:?}");
}

/// A world with the skill `shop` and a second trusted publisher.
async fn two_publishers() -> (World, super::pipeline::Services) {
    let world = World::new(1).await;
    let services = world.services();
    let mut bundle = trusting();
    let mut others: TrustedPublisher = bundle.trust.publishers.last().unwrap().clone();
    "others".clone_into(&mut others.id);
    others.keys[0].public_key =
        ::skills::key::public_key_text(&others_key().verifying_key()).unwrap();
    bundle.trust.publishers.push(others);
    world.activate(&bundle).await;
    world.install_shop().await;
    (world, services)
}

#[tokio::test]
async fn another_publisher_cannot_take_over_a_skill_key() {
    let (world, _services) = two_publishers().await;
    let manifest = changed(|manifest| {
        manifest.skill.version = "2.0.0".to_owned();
        manifest.publisher.id = "others".to_owned();
    });
    rejects(&world, manifest, "belongs to publisher `tests`").await;
}

#[tokio::test]
async fn another_publisher_cannot_take_over_an_entry_point() {
    let (world, _services) = two_publishers().await;
    let manifest = changed(|manifest| {
        manifest.skill.key = "others.shop".to_owned();
        manifest.publisher.id = "others".to_owned();
    });
    rejects(&world, manifest, "already used by `test.shop`").await;
}

#[tokio::test]
async fn one_publisher_can_share_an_entry_point_between_two_skills() {
    let (world, _services) = two_publishers().await;
    let second = changed(|manifest| manifest.skill.key = "test.shop-again".to_owned());
    world.install(second).await;
}

#[tokio::test]
async fn new_version_cannot_lower_an_actions_effect_or_risk() {
    let (world, _services) = two_publishers().await;
    let lower = changed(|manifest| {
        manifest.skill.version = "1.1.0".to_owned();
        let actions = &mut manifest.metadata.present_mut().unwrap()["actions"];
        actions["refund"]["effect"] = json!("read");
        actions["delete"]["risk"] = json!("low");
    });
    let issues = issues_of(&world, lower).await;
    assert_eq!(issues.len(), 2, "{issues:?}");
    for (issue, action) in issues.iter().zip(["delete", "refund"]) {
        assert_eq!(issue.code, "MANIFEST_INVALID");
        assert!(issue.message.contains(&format!("`{action}`")), "{issue:?}");
        assert_contains(&issue.message, "`skill install --lower <reason>`");
    }
}

/// Removing an action in one version does not allow a weaker form of it in the next.
#[tokio::test]
async fn action_is_compared_with_its_declaration_in_older_versions() {
    let (world, _services) = two_publishers().await;
    let without = changed(|manifest| {
        manifest.skill.version = "1.1.0".to_owned();
        let actions = &mut manifest.metadata.present_mut().unwrap()["actions"];
        actions.as_object_mut().unwrap().remove("refund");
    });
    world.install(without).await;
    let again = changed(|manifest| {
        manifest.skill.version = "1.2.0".to_owned();
        let actions = &mut manifest.metadata.present_mut().unwrap()["actions"];
        actions["refund"]["effect"] = json!("read");
    });
    rejects(&world, again, "`1.0.0`").await;
}

fn with_refund(version: &str, effect: &str) -> SkillManifest {
    changed(|manifest| {
        version.clone_into(&mut manifest.skill.version);
        manifest.metadata.present_mut().unwrap()["actions"]["refund"]["effect"] = json!(effect);
    })
}

#[tokio::test]
async fn two_administrators_lower_an_effect_and_later_versions_keep_it() {
    use EventName::{SkillInstalled, SkillRejected};

    let (world, _services) = two_publishers().await;
    let admin = |id| actor(id, &["skill.install"]);
    let lower = async |by, effect, result| {
        let manifest = with_refund("1.1.0", effect);
        let reason = Some("it only drafts a refund");
        world.request_install_as(by, reason, manifest, result).await
    };
    let Event::SkillRejected(first) = lower(admin("root"), "write", SkillRejected).await.event
    else {
        panic!();
    };
    only(&first.report.issues, "a second administrator");
    // The request cannot be confirmed by the same user, by that user acting as another, by an agent, or with a
    // different manifest.
    let borrowed = Actor {
        via: Some("root".parse().unwrap()),
        ..admin("other")
    };
    let agent = Actor {
        kind: ActorType::Agent,
        ..admin("agent")
    };
    for by in [admin("root"), borrowed, agent] {
        lower(by, "write", SkillRejected).await;
    }
    lower(admin("second"), "read", SkillRejected).await;
    lower(admin("second"), "write", SkillInstalled).await;

    world.install(with_refund("1.2.0", "write")).await;
    rejects(&world, with_refund("1.3.0", "read"), "--lower").await;
    // Once the effect is raised again, the earlier confirmation no longer counts.
    world.install(with_refund("1.4.0", "money")).await;
    rejects(&world, with_refund("1.5.0", "write"), "`1.4.0`").await;
}
