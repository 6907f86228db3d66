//! A workspace with a few installed skills, and helpers for building plans and bundles.

use std::collections::{BTreeMap, BTreeSet};

use compiler::rules::Rules;
use contracts::{
    bundle::{Bundle, Trust, TrustedPublisher},
    canonical::Digest,
    event::Event,
    events::{
        RULES_VERSION,
        intake::{IntentReceived, SkillInstallRequested},
        verifier::SkillInstalled,
    },
    facts::{Facts, StepFacts},
    ids::SkillKey,
    manifest::{SkillManifest, VerificationReport},
    plan::{Mode, Plan, PlanStep, RetryPolicy, Start},
    subject::AggregateId,
    time::Timestamp,
};
use domain::catalogue::Catalogue;
use policy::{
    engine::Engine,
    evaluation::{PlanEvaluation, evaluate_plan},
    facts::{StepFactsError, for_plan, for_step},
};
use serde::Serialize;
use serde_json::{Value, json};
pub use testkit::fixtures::workspace;
use testkit::fixtures::{actor, seal_all};

pub const PERMIT_ALL: &str = r#"@id("all") permit (principal, action, resource);"#;

/// Returns a catalog with these actions:
///
/// * `orders/lookup` reads personal data, and `vault/read` reads secrets.
/// * `notes/add` and `notes/merge` write.
/// * `mail/send` has an external effect.
/// * `refunds/refund` moves a specified amount, and `refunds/settle` moves an unspecified one.
/// * `accounts/delete` is irreversible.
/// * `loans/grant` is declared high risk.
/// * `desk/charge`, `desk/post` and `desk/top-up` declare weaker effects than their labels indicate.
/// * `web/fetch` reads from any URL.
pub fn catalogue() -> Catalogue {
    let mut catalogue = Catalogue::empty();
    let skills = json!([
        ["orders", { "lookup": action("read", "low", &["personal"]) }],
        ["vault", { "read": action("read", "low", &["secret"]) }],
        ["notes", { "add": action("write", "low", &[]), "merge": action("write", "medium", &[]) }],
        ["mail", { "send": action("external", "low", &[]) }],
        ["refunds", {
            "refund": with_amount(action("money", "medium", &[])),
            "settle": action("money", "low", &[]),
        }],
        ["accounts", { "delete": action("irreversible", "medium", &[]) }],
        ["web", { "fetch": action("read", "low", &["open-world"]) }],
        ["loans", { "grant": action("write", "high", &[]) }],
        ["desk", {
            "charge": with_amount(action("read", "low", &["money"])),
            "post": action("write", "low", &["external"]),
            "top-up": action("write", "low", &["money"]),
        }],
    ]);
    let skills: Vec<(String, Value)> = serde_json::from_value(skills).unwrap();
    for (sequence, (key, actions)) in (1..).step_by(2).zip(skills) {
        install(&mut catalogue, sequence, &key, &actions);
    }
    catalogue
}

fn action(effect: &str, risk: &str, labels: &[&str]) -> Value {
    json!({ "input": {}, "output": {}, "effect": effect, "risk": risk, "labels": labels })
}

fn with_amount(mut action: Value) -> Value {
    action["amount"] = json!({ "minor": "/amount/minor", "currency": "/amount/currency" });
    action
}

fn install(catalogue: &mut Catalogue, sequence: u64, key: &str, actions: &Value) {
    let manifest: SkillManifest = serde_json::from_value(json!({
        "schemaVersion": "1.0.0",
        "skill": { "key": key, "version": "1.0.0", "entryPoint": "nats:worker" },
        "publisher": { "id": "acme", "provenance": "internal" },
        "artifact": { "digest": "sha256:0" },
        "compatibility": {},
        "metadata": { "actions": actions },
    }))
    .unwrap();
    let skill_key: SkillKey = key.parse().unwrap();
    let installation_id = format!("00000000-0000-4000-8000-{sequence:012}")
        .parse()
        .unwrap();
    let at = Timestamp::from_millis(1_700_000_000_000);
    let requested = Event::from(SkillInstallRequested {
        lowering_reason: None,
        installation_id,
        skill_key: skill_key.clone(),
        version: "1.0.0".parse().unwrap(),
        artifact_digest: "sha256:0".to_owned(),
        manifest,
        by: actor("operator", &["intent.submit"]),
        requested_at: at,
        rules: RULES_VERSION,
    });
    let installed = Event::from(SkillInstalled {
        installation_id,
        skill_key: skill_key.clone(),
        version: "1.0.0".parse().unwrap(),
        installed_at: at,
        publisher: None,
        provenance: None,
        manifest_digest: Some(Digest::of(key.as_bytes())),
        trust_digest: Digest::of(b""),
        report: VerificationReport {
            verified: true,
            signature_verified: true,
            publisher_trusted: true,
            compatibility_verified: true,
            issues: Vec::new(),
        },
        catalogue: sequence,
        rules: RULES_VERSION,
    });
    let aggregate = AggregateId::skill(workspace(), &skill_key);
    for (_, recorded) in seal_all(&aggregate, None, [(requested, at), (installed, at)]) {
        catalogue.apply(sequence, &recorded);
    }
}

pub fn intent(text: &str) -> IntentReceived {
    IntentReceived {
        execution_id: "01900000-0000-7000-8000-000000000001".parse().unwrap(),
        intent_id: "01900000-0000-7000-8000-000000000002".parse().unwrap(),
        received_at: Timestamp::from_millis(1_700_000_000_000),
        actor_id: None,
        channel_key: Some("chat".to_owned()),
        actor: actor("sam", &["intent.submit"]),
        text: text.to_owned(),
        metadata: None,
        draft: None,
        request_digest: Digest::of(b"request"),
        start: Start::Auto,
        mode: Mode::Autonomous,
        deadline_at: None,
        repeats: None,
        epoch: None,
        request_id: None,
        local_client: None,
        local_environment: None,
        cloud_event: None,
        confirmation: None,
        schedule: None,
        rules: RULES_VERSION,
    }
}

/// Builds a plan from steps given as (ID, `skill/action`, inputs).
pub fn plan(steps: &[(&str, &str, Value)]) -> Plan {
    let catalogue = catalogue();
    let mut steps: Vec<PlanStep> = steps
        .iter()
        .map(|(id, uses, with)| {
            let (key, action) = uses.split_once('/').unwrap();
            let skill = catalogue
                .resolve(&workspace(), &key.parse().unwrap(), None)
                .unwrap();
            PlanStep {
                batch: None,
                item: None,
                poll: None,
                continues_on_failure: false,
                after: Vec::new(),
                when: None,
                undoes: None,
                id: id.parse().unwrap(),
                uses: skill.pin.clone(),
                action: action.parse().unwrap(),
                needs: Vec::new(),
                with: with.clone(),
                retry: RetryPolicy::default(),
                timeout_ms: 5_000,
                ask_before_repeat: false,
                runs_in_caller: false,
            }
        })
        .collect();
    steps.sort_by(|a, b| a.id.cmp(&b.id));
    Plan { steps }
}

pub fn facts(text: &str, plan: &Plan) -> Facts {
    let intent = intent(text);
    for_plan(Rules::NEWEST, &intent, plan, &workspace(), &catalogue()).unwrap()
}

/// Returns the facts of a single step at plan evaluation time.
pub fn planned_facts(uses: &str, with: Value) -> StepFacts {
    let plan = plan(&[("s", uses, with)]);
    facts("do it", &plan).steps.into_values().next().unwrap()
}

/// Returns the facts of a step once its inputs are known.
pub fn resolved_facts(plan: &Plan, id: &str, inputs: &Value) -> Result<StepFacts, StepFactsError> {
    let id = id.parse().unwrap();
    for_step(Rules::NEWEST, plan, &id, inputs, &workspace(), &catalogue())
}

pub fn evaluate(engine: &Engine, text: &str, plan: &Plan) -> PlanEvaluation {
    evaluate_plan(Some(engine), &facts(text, plan), plan)
}

/// Returns inputs that contain an amount, which may be invalid.
pub fn amount(minor: impl Serialize, currency: impl Serialize) -> Value {
    json!({ "amount": { "minor": minor, "currency": currency } })
}

pub fn euros(minor: impl Serialize) -> Value {
    amount(minor, "EUR")
}

/// Returns inputs whose only field is bound to an output.
pub fn bind(field: &str, pointer: &str) -> Value {
    json!({ field: { "$from": pointer } })
}

pub fn bundle(policies: &str) -> Bundle {
    Bundle {
        policies: BTreeMap::from([("test.cedar".to_owned(), policies.to_owned())]),
        trust: trusting("acme"),
        ..Bundle::default()
    }
}

pub fn engine(bundle: &Bundle) -> Engine {
    Engine::load(bundle).unwrap_or_else(|findings| panic!("{findings:#?}"))
}

pub fn trusting(publisher: &str) -> Trust {
    Trust {
        publishers: vec![TrustedPublisher {
            id: publisher.to_owned(),
            provenances: BTreeSet::from(["internal".to_owned()]),
            ..TrustedPublisher::default()
        }],
    }
}

pub fn shipped_bundle() -> Bundle {
    Bundle {
        trust: trusting("acme"),
        ..policy::defaults::default_bundle()
    }
}

pub fn shipped() -> Engine {
    engine(&shipped_bundle())
}

pub fn everything_is_permitted() -> Engine {
    engine(&bundle(PERMIT_ALL))
}
