//! Tests for the catalog, which deciders read in addition to their aggregate, and the aggregates that it is folded
//! from.

use compiler::skills::EntryPoint;
use contracts::{
    event::Event,
    ids::SkillVersion,
    manifest::{VerificationIssue, VerificationReport},
    record::RecordedEvent,
    subject::AggregateId,
};
use domain::{
    catalogue::Catalogue,
    policy::{self, Policy},
    skill::{self, InstallRequest, Rejection, Skill, VerificationResult},
};

use super::kit::{Registry, actor, at, policy as hash_of, registry, sealed, workspace};

#[test]
fn builtin_skills_need_no_installation() {
    let catalogue = Catalogue::empty();
    for key in ["core.echo", "core.wait"] {
        let skill = catalogue
            .resolve(&workspace(), &key.parse().unwrap(), None)
            .unwrap();
        assert!(matches!(skill.entry_point, EntryPoint::Builtin(_)));
    }
    assert_eq!(catalogue.policy_version(&workspace()), None);
}

#[test]
fn an_activated_policy_stays_active_until_the_next_activation() {
    let mut registry = Registry::empty();
    for name in ["one", "two", "one"] {
        registry.activate(name);
        assert_eq!(
            registry.catalogue.policy_version(&workspace()),
            Some(hash_of(name))
        );
    }
    let other = "other".parse().unwrap();
    assert_eq!(registry.catalogue.policy_version(&other), None);
}

#[test]
fn a_disabled_version_stays_in_the_catalog_but_is_not_selected() {
    let mut registry = Registry::empty();
    registry.install("ops", "1.0.0", &registry::ops());
    registry.install("ops", "1.1.0", &registry::ops());
    let key = "ops".parse().unwrap();
    let newest = registry
        .catalogue
        .resolve(&workspace(), &key, None)
        .unwrap();
    let pin = newest.pin.clone();
    registry.disable("ops", Some("1.1.0"));
    assert!(
        !registry
            .catalogue
            .skill(&workspace(), &pin)
            .unwrap()
            .enabled
    );
    let chosen = registry
        .catalogue
        .resolve(&workspace(), &key, None)
        .unwrap();
    assert_eq!(chosen.pin.version.as_str(), "1.0.0");
    registry.disable("ops", None);
    assert!(
        registry
            .catalogue
            .resolve(&workspace(), &key, None)
            .is_none()
    );
}

#[test]
fn a_pin_with_a_different_digest_is_not_found() {
    let mut registry = Registry::empty();
    registry.install("ops", "1.0.0", &registry::ops());
    let key = "ops".parse().unwrap();
    let newest = registry
        .catalogue
        .resolve(&workspace(), &key, None)
        .unwrap();
    let mut pin = newest.pin.clone();
    pin.digest = hash_of("other");
    assert!(registry.catalogue.skill(&workspace(), &pin).is_none());
}

#[test]
fn an_activation_result_without_a_request_is_ignored() {
    let mut registry = Registry::empty();
    registry.activate("base");
    let aggregate = AggregateId::policy(workspace());
    let bundle = registry::bundle("never requested");
    let (_, hash) =
        policy::request_activation(&Policy::default(), &bundle, None, &actor("ann"), at(0))
            .unwrap();
    let activated = contracts::events::verifier::PolicyActivated {
        hash,
        findings: Vec::new(),
        engine_version: "test".to_owned(),
        activated_at: at(0),
        rules: contracts::events::RULES_VERSION,
    };
    registry.append(&aggregate, activated.into());
    assert_eq!(
        registry.catalogue.policy_version(&workspace()),
        Some(hash_of("base"))
    );
}

#[test]
fn an_entry_point_must_be_a_single_plain_name() {
    for text in ["nats:refunds", "nats:a-b_9", "builtin:echo", "builtin:wait"] {
        assert_eq!(text.parse::<EntryPoint>().unwrap().to_string(), text);
    }
    for text in [
        "nats:",
        "nats:a.b",
        "nats:*",
        "nats:>",
        "nats:A",
        "https:x",
        "builtin:rm",
        "x",
    ] {
        assert!(text.parse::<EntryPoint>().is_err(), "{text}");
    }
}

/// The history of one skill.
#[derive(Default)]
struct SkillHistory {
    skill: Skill,
    log: Vec<RecordedEvent>,
}

impl SkillHistory {
    /// A history in which version 1.0.0 is installed.
    fn installed() -> Self {
        let mut history = Self::default();
        history.request(&install("1.0.0", "first"));
        history.decide(true);
        history
    }

    /// Stores the events, and returns their number.
    fn store(&mut self, events: Vec<Event>) -> usize {
        let number = events.len();
        let aggregate = AggregateId::skill(workspace(), &"ops".parse().unwrap());
        for event in events {
            let head = self.log.last().map(RecordedEvent::head);
            let recorded = sealed(&aggregate, head, event, at(0));
            self.skill = std::mem::take(&mut self.skill).evolve(&recorded);
            self.log.push(recorded);
        }
        number
    }

    fn request(&mut self, install: &InstallRequest) -> usize {
        let (events, _) = skill::request_install(&self.skill, install, at(0)).unwrap();
        self.store(events)
    }

    fn decide(&mut self, verified: bool) -> usize {
        let requests: Vec<_> = self.skill.pending_requests().cloned().collect();
        let mut number = 0;
        for request in requests {
            let decide = |skill: &Skill| {
                skill::decide_installation(skill, &request, verification(verified), at(0))
            };
            number += self.store(decide(&self.skill));
            // A request that already has a result does not get a second one.
            assert!(decide(&self.skill).is_empty());
        }
        number
    }

    fn disable(&mut self, version: Option<&str>) -> Result<usize, Rejection> {
        let version: Option<SkillVersion> = version.map(|version| version.parse().unwrap());
        let (key, by) = ("ops".parse().unwrap(), actor("ann"));
        let events = skill::disable(&self.skill, &key, version.as_ref(), &by, None, at(0))?;
        Ok(self.store(events))
    }
}

fn install(version: &str, description: &str) -> InstallRequest {
    let mut metadata = registry::ops();
    metadata["description"] = serde_json::json!(description);
    InstallRequest {
        lowering_reason: None,
        key: "ops".parse().unwrap(),
        version: version.parse().unwrap(),
        artifact_digest: "sha256:00".to_owned(),
        manifest: registry::manifest("ops", version, &metadata),
        by: actor("ann"),
    }
}

fn verification(verified: bool) -> VerificationResult {
    let issue = VerificationIssue {
        code: "SIGNATURE_INVALID".to_owned(),
        message: "it is not".to_owned(),
        is_lowering: false,
    };
    VerificationResult {
        report: VerificationReport {
            issues: if verified { Vec::new() } else { vec![issue] },
            ..registry::verification_report(verified)
        },
        manifest_digest: Some(hash_of("manifest")),
        trust_digest: hash_of("trust"),
        catalogue: 1,
    }
}

#[test]
fn a_skill_installation_is_requested_once_and_decided_once() {
    let mut history = SkillHistory::default();
    assert_eq!(history.request(&install("1.0.0", "first")), 1);
    assert_eq!(history.request(&install("1.0.0", "first")), 0);
    assert_eq!(history.decide(true), 1);
    assert_eq!(history.decide(true), 0);
    assert_eq!(history.request(&install("1.0.0", "first")), 0);
}

#[test]
fn the_content_of_a_version_is_immutable() {
    let mut history = SkillHistory::installed();
    let error = skill::request_install(&history.skill, &install("1.0.0", "second"), at(0));
    assert_eq!(error.unwrap_err().code(), "SKILL_VERSION_CONFLICT");
    assert_eq!(history.request(&install("1.0.1", "second")), 1);
}

#[test]
fn a_rejected_installation_can_be_requested_again() {
    let mut history = SkillHistory::default();
    history.request(&install("1.0.0", "first"));
    assert_eq!(history.decide(false), 1);
    assert_eq!(history.request(&install("1.0.0", "first")), 1);
    assert_eq!(history.decide(true), 1);
    assert_eq!(history.skill.installations.len(), 2);
}

#[test]
fn a_skill_is_disabled_once_and_can_be_reinstalled_with_the_same_content() {
    let mut history = SkillHistory::default();
    assert_eq!(history.disable(None).unwrap_err().code(), "SKILL_NOT_FOUND");
    history.request(&install("1.0.0", "first"));
    history.decide(true);
    assert_eq!(
        history.disable(Some("2.0.0")).unwrap_err().code(),
        "SKILL_NOT_FOUND"
    );
    assert_eq!(history.disable(Some("1.0.0")).unwrap(), 1);
    assert_eq!(history.disable(None).unwrap(), 0);
    assert_eq!(history.request(&install("1.0.0", "first")), 1);
    assert_eq!(history.decide(true), 1);
    assert_eq!(history.disable(None).unwrap(), 1);
}

#[test]
fn a_pending_version_cannot_be_requested_with_different_content() {
    let mut history = SkillHistory::default();
    assert_eq!(history.request(&install("1.0.0", "first")), 1);
    let error = skill::request_install(&history.skill, &install("1.0.0", "second"), at(0));
    assert_eq!(error.unwrap_err().code(), "SKILL_VERSION_CONFLICT");
    assert_eq!(history.decide(false), 1);
    assert_eq!(history.request(&install("1.0.0", "second")), 1);
}

#[test]
fn requests_for_several_versions_are_all_decided() {
    let mut history = SkillHistory::default();
    history.request(&install("1.0.0", "first"));
    history.request(&install("1.1.0", "second"));
    assert_eq!(history.decide(true), 2);
    assert_eq!(history.decide(true), 0);
}

#[test]
fn a_policy_activation_is_requested_once_and_decided_once() {
    let aggregate = AggregateId::policy(workspace());
    let mut policy = Policy::default();
    let mut head = None;
    let mut store = |policy: &mut Policy, event: Event| {
        let recorded = sealed(&aggregate, head, event, at(0));
        head = Some(recorded.head());
        *policy = std::mem::take(policy).evolve(&recorded);
    };
    let bundle = registry::bundle("base");
    let request = |policy: &Policy| {
        policy::request_activation(policy, &bundle, None, &actor("ann"), at(0))
            .unwrap()
            .0
    };
    let event = request(&policy).remove(0);
    store(&mut policy, event);
    assert!(request(&policy).is_empty());
    let pending = policy.pending_requests()[0].event.clone();
    store(
        &mut policy,
        policy::decide_activation(&pending, Vec::new(), "test", at(0)),
    );
    assert!(policy.pending_requests().is_empty());
    assert_eq!(policy.active, Some(hash_of("base")));
    assert!(request(&policy).is_empty());
    // A request for another bundle is pending, so a request for the first bundle is recorded again.
    let other = registry::bundle("other");
    let (events, _) =
        policy::request_activation(&policy, &other, None, &actor("ann"), at(0)).unwrap();
    for event in events {
        store(&mut policy, event);
    }
    let event = request(&policy).remove(0);
    store(&mut policy, event);
    let waiting: Vec<_> = policy
        .pending_requests()
        .iter()
        .map(|it| it.event.hash)
        .collect();
    assert_eq!(waiting, [hash_of("other"), hash_of("base")]);
}

#[test]
fn the_same_content_with_a_different_artifact_or_signature_is_a_new_request() {
    let mut history = SkillHistory::installed();
    let mut other = install("1.0.0", "first");
    other.artifact_digest = "b".repeat(64);
    assert_eq!(history.request(&other), 1);
    assert_eq!(history.decide(false), 1);
    // The first installation is still in effect.
    assert_eq!(history.request(&install("1.0.0", "first")), 0);
    assert!(history.skill.installed["1.0.0"].disabled.is_none());
}

#[test]
fn a_skill_disabled_while_its_request_is_pending_is_installed_disabled() {
    let mut history = SkillHistory::installed();
    history.request(&install("1.1.0", "second"));
    assert_eq!(history.disable(None).unwrap(), 1);
    assert_eq!(history.decide(true), 1);
    assert!(history.skill.installed["1.1.0"].disabled.is_some());
    let mut catalogue = Catalogue::empty();
    for (sequence, recorded) in (1..).zip(&history.log) {
        catalogue.apply(sequence, recorded);
    }
    let key = "ops".parse().unwrap();
    let owner = workspace();
    let mut versions = catalogue.versions(&owner, &key);
    assert!(versions.all(|skill| !skill.enabled));
}

#[test]
fn an_activation_replaces_only_the_bundle_that_it_is_based_on() {
    use domain::version::Conflict;

    let store = |policy: Policy, event: Event| {
        let recorded = sealed(&AggregateId::policy(workspace()), policy.head, event, at(0));
        policy.evolve(&recorded)
    };
    let request = |policy: Policy, name: &str| {
        let requested = policy::request_activation(
            &policy,
            &registry::bundle(name),
            None,
            &actor("ann"),
            at(0),
        );
        store(policy, requested.unwrap().0.remove(0))
    };
    let activate = |policy: Policy| {
        let pending = policy.pending_requests()[0].event.clone();
        store(
            policy,
            policy::decide_activation(&pending, Vec::new(), "test", at(0)),
        )
    };
    let [base, first, second] = ["base", "first", "second"].map(hash_of);
    let policy = Policy::default();
    assert_eq!(
        policy.check_replacement(Some(base), first),
        Err(Conflict::NoPolicy(base))
    );
    assert_eq!(
        policy.check_replacement(Some(policy::NO_POLICY), base),
        Ok(())
    );
    let policy = activate(request(policy, "base"));
    assert!(
        policy
            .check_replacement(Some(policy::NO_POLICY), first)
            .is_err()
    );
    assert_eq!(policy.check_replacement(Some(base), first), Ok(()));

    // `base` is still active, but the verifier is about to replace it.
    let policy = request(policy, "first");
    assert_eq!(
        policy.check_replacement(Some(base), second),
        Err(Conflict::Pending(first))
    );
    assert_eq!(policy.check_replacement(Some(base), first), Ok(()));

    let policy = activate(policy);
    let changed = Conflict::Changed {
        based_on: base,
        current: first,
    };
    assert_eq!(policy.check_replacement(Some(base), second), Err(changed));
    assert_eq!(policy.check_replacement(Some(base), first), Ok(()));
    assert_eq!(policy.check_replacement(Some(first), second), Ok(()));
    assert_eq!(policy.check_replacement(None, second), Ok(()));
}
