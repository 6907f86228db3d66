//! The simulated workspace: users with credentials, policy bundles, signed skills, and the plans to submit.

pub mod payments;
mod plans;
pub mod processes;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use auth::principals::{Credential, Document, token, token_hash};
use contracts::{
    bundle::{self, Trust, TrustedKey, TrustedPublisher},
    facts::ActorType,
    hold::HoldScope,
    ids::{PrincipalId, WorkspaceId},
    limit::{Limit, Window},
    manifest::SkillManifest,
    task::{DELETES, TaskSettings},
};
use serde_json::{Value, json};
use skills::{
    key::{keygen, public_key_text},
    signature::{Validity, sign},
};

pub use self::plans::{GATE, draft, intent};
use crate::script::{Bundle, HoldTarget, Person, Skill};

/// The key of the skill, which is also the last token of its NATS subject.
pub const SHOP: &str = "shop";
pub const MAIL: &str = "mail";

/// The short and long step timeouts, in milliseconds. The broker's redelivery delay lies between them, so that
/// timeouts occur both before and after a redelivery.
const TIMEOUT_MS: u64 = 3_000;
const TIMEOUT_MS_LONG: u64 = 40_000;

/// How long an approval request stays open, in milliseconds. It is short, so that most histories include an expiry.
pub const EXPIRES_MS: u64 = 20_000;

/// The schedule that runs every minute.
pub const SCHEDULE: &str = "minutely";

/// The ID of the step that a worker always accepts for asynchronous completion.
pub const DEFERRED_STEP: &str = "later";

/// The value that the request of every task contains.
pub const REQUESTED_VALUE: &str = "order-7";

/// The folder that the request of every task names.
pub const REQUESTED_FOLDER: &str = "/files/reports/";

/// The person that every task acts for.
pub const END_USER: Person = Person::Heidi;

/// The action that every bundle denies to the drafter Pat.
pub const DENIED_TO_DRAFTER: &str = "erase";

/// The number of later calls that a standing approval covers.
pub const STANDING_USES: u32 = 2;

pub struct Shop {
    pub workspace: WorkspaceId,
    pub principals: Document,
    bundles: BTreeMap<Bundle, Value>,
    manifests: BTreeMap<Skill, Value>,
}

/// The workspace of every simulation. It is created once, because signing is expensive.
pub static SHOP_FIXTURE: LazyLock<Shop> = LazyLock::new(Shop::build);

impl Shop {
    #[expect(
        clippy::expect_used,
        reason = "the documents are constants, so a failure is a bug in the simulation"
    )]
    fn build() -> Self {
        let principals = Person::ALL.iter().filter_map(|person| credential(*person));
        let bundles = Bundle::ALL.iter().map(|kind| {
            let document =
                serde_json::to_value(bundle(*kind)).expect("a bundle serializes to JSON");
            (*kind, document)
        });
        let manifests = Skill::ALL.iter().map(|kind| {
            let manifest = manifest(*kind).expect("the manifest is valid");
            (
                *kind,
                serde_json::to_value(manifest).expect("a manifest serializes to JSON"),
            )
        });
        Self {
            workspace: "sim".parse().expect("the workspace ID is valid"),
            principals: Document {
                principals: principals.collect(),
            },
            bundles: bundles.collect(),
            manifests: manifests.collect(),
        }
    }

    pub fn bundle(&self, kind: Bundle) -> &Value {
        self.bundles.get(&kind).unwrap_or(&Value::Null)
    }

    pub fn manifest(&self, kind: Skill) -> &Value {
        self.manifests.get(&kind).unwrap_or(&Value::Null)
    }
}

/// Returns a person's token, unless the API issues it. It is not random, because it protects nothing.
pub fn token_of(person: Person) -> Option<String> {
    let mut bytes = [0; 32];
    for (byte, letter) in bytes.iter_mut().zip(person.as_str().bytes().cycle()) {
        *byte = letter;
    }
    (!matches!(person, Person::Ivy | Person::Kit)).then(|| token(bytes))
}

fn credential(person: Person) -> Option<Credential> {
    let (kind, grants): (_, &[&str]) = match person {
        Person::Ada => (
            ActorType::User,
            &[
                "intent.submit",
                "plan.compile",
                "plan.verify",
                "execution.start",
                "execution.approve",
                "execution.cancel",
                "execution.resolve",
                "execution.signal",
            ],
        ),
        Person::Bob => (
            ActorType::User,
            &[
                "intent.submit",
                "execution.cancel",
                "schedule.create",
                "schedule.disable",
            ],
        ),
        Person::Grace | Person::Heidi => (
            ActorType::User,
            &[
                "execution.approve",
                "execution.cancel",
                "execution.resolve",
                "plan.verify",
            ],
        ),
        Person::Pat => (ActorType::Agent, &["plan.draft"]),
        Person::Root => (
            ActorType::User,
            &[
                "plan.compile",
                "plan.verify",
                "execution.start",
                "execution.cancel",
                "execution.pause",
                "execution.retry",
                "hold.set",
                "execution.resolve",
                "policy.activate",
                "skill.install",
                "skill.disable",
                "principal.manage",
                "task.open",
                "task.close",
                "retention.manage",
                "erasure.request",
            ],
        ),
        Person::Bot => (ActorType::Agent, &["intent.submit", "execution.start"]),
        Person::Olga => (ActorType::User, &["hold.set"]),
        Person::Tod => (ActorType::Agent, &["intent.submit"]),
        Person::Walt => (ActorType::Service, &["step.report"]),
        Person::Ivy | Person::Kit => return None,
    };
    Some(Credential {
        id: principal(person),
        kind,
        workspace: workspace_of(person),
        roles: BTreeSet::new(),
        grants: grants.iter().map(ToString::to_string).collect(),
        token_hash: token_hash(&token_of(person)?),
        added_at: None,
        not_after: None,
    })
}

#[expect(
    clippy::expect_used,
    reason = "the names are constants, so a failure is a bug in the simulation"
)]
pub fn principal(person: Person) -> PrincipalId {
    person.as_str().parse().expect("the principal ID is valid")
}

pub fn workspace_of(person: Person) -> WorkspaceId {
    match (person, "sim".parse()) {
        (Person::Olga, _) | (_, Err(_)) => WorkspaceId::global(),
        (_, Ok(own)) => own,
    }
}

/// Returns the scope of a hold, as a request specifies it.
#[expect(clippy::expect_used, reason = "fixed values")]
pub fn scope(target: HoldTarget) -> HoldScope {
    let scope = match target {
        HoldTarget::All | HoldTarget::Everywhere => "all",
        HoldTarget::Shop => "skill:shop",
        HoldTarget::Publisher => "publisher:acme",
        HoldTarget::Ada => "actor:ada",
    };
    scope.parse().expect("the scope is valid")
}

const PUBLISHER_SEED: [u8; 32] = [7; 32];
const UNTRUSTED_SEED: [u8; 32] = [8; 32];

/// Adds annotations to the default policies for irreversible actions, high-risk actions and sensitive data.
fn annotate_high_risk(mut text: String, annotations: &str) -> String {
    let ids = [
        "irreversible-effects-need-another-human",
        "high-risk-needs-another-human",
        "sensitive-data-leaves-only-by-a-human",
        "sensitive-data-leaves-a-task-only-with-approval",
    ];
    for id in ids.map(|it| format!("@id(\"{it}\")")) {
        text = text.replace(&id, &format!("{id}\n{annotations}"));
    }
    text
}

fn bundle(kind: Bundle) -> bundle::Bundle {
    let shipped = policy::defaults::default_bundle();
    let policies = shipped.policies.into_iter().map(|(name, text)| {
        let text = text.replace(
            "@reason(",
            &format!("@expires(\"{}s\")\n@reason(", EXPIRES_MS / 1000),
        );
        let text = match kind {
            Bundle::Strict => annotate_high_risk(text, "@quorum(\"2\")"),
            Bundle::Deputies | Bundle::BudgetedDeputies => {
                annotate_high_risk(text, DEPUTY_ANNOTATIONS)
            }
            Bundle::Base
            | Bundle::Closed
            | Bundle::Limited
            | Bundle::Budgeted
            | Bundle::Serial
            | Bundle::Throttled
            | Bundle::Broken => text,
        };
        (name, text)
    });
    let mut policies: BTreeMap<String, String> = policies.collect();
    let drafter = format!(
        r#"@id("no-drafted-erasure") forbid (principal == Agent::"pat", action, resource == SkillAction::"shop/{DENIED_TO_DRAFTER}");"#
    );
    policies.insert("drafter.cedar".to_owned(), drafter);
    let mut limits = BTreeMap::new();
    let mut concurrency = BTreeMap::new();
    match kind {
        Bundle::Base | Bundle::Strict | Bundle::Deputies => {}
        Bundle::Serial => concurrency.extend([(SHOP.to_owned(), 1)]),
        Bundle::Throttled => {
            concurrency.extend([(SHOP.to_owned(), 2), ("shop/note".to_owned(), 1)]);
        }
        Bundle::Closed => {
            policies.insert("closed.cedar".to_owned(), CLOSED_POLICY.to_owned());
        }
        Bundle::Limited => {
            policies.insert("limited.cedar".to_owned(), note_limit_policy());
            let limit = Limit {
                of: ["shop/note".to_owned()].into(),
                by: ["actor".to_owned()].into(),
                per: Window::Day,
                autonomous: false,
                exact_keys: false,
                matching: [].into(),
                patterns: [].into(),
            };
            limits.insert("notes".to_owned(), limit);
        }
        Bundle::Budgeted | Bundle::BudgetedDeputies => {
            policies.insert("payments.cedar".to_owned(), payments::policies(kind));
            limits.insert("payments".to_owned(), payments::limit());
        }
        Bundle::Broken => {
            policies.insert("broken.cedar".to_owned(), "permit (".to_owned());
        }
    }
    let large = if kind == Bundle::Strict {
        1_000
    } else {
        50_000
    };
    bundle::Bundle {
        policies,
        thresholds: BTreeMap::from([("large_amount_minor".to_owned(), large)]),
        limits,
        concurrency,
        // A trusted target alone must not allow a change, so that changes compete for declared steps and standing approvals.
        labels: [("shop/change".to_owned(), [DELETES.to_owned()].into())].into(),
        tasks: TaskSettings {
            sensitive_inputs: serde_json::from_value(
                json!({ "shop/change": { "/text": "id" }, "shop/pay": { "/account": "account" } }),
            )
            .unwrap_or_default(),
            ..TaskSettings::default()
        },
        trust: Trust {
            publishers: vec![TrustedPublisher {
                id: "acme".to_owned(),
                provenances: BTreeSet::from(["ci:acme/sim".to_owned()]),
                keys: vec![TrustedKey {
                    public_key: public_key_text(&keygen(PUBLISHER_SEED).verifying_key())
                        .unwrap_or_default(),
                    ..TrustedKey::default()
                }],
                ..TrustedPublisher::default()
            }],
        },
        ..shipped
    }
}

const DEPUTY_ANNOTATIONS: &str = r#"@approvers("principal:absent")
@deputies("principal:grace from 2026-03-02T08:00:08Z until 2026-03-02T08:00:14Z")
@escalate("principal:heidi after 50%")"#;

const CLOSED_POLICY: &str = r#"
@id("no-note-by-itself")
@reason("while it is closed a human looks at every note")
forbid (principal, action == Action::"runAutonomous", resource)
when { resource.effect == Effect::"write" };

@id("no-payment")
@reason("while it is closed nothing is paid")
forbid (principal, action in Action::"run", resource)
when { resource.effect == Effect::"money" };
"#;

/// The number of `shop/note` steps per person and day that run automatically under `Bundle::Limited`.
pub const NOTES_MAX: usize = 2;

fn note_limit_policy() -> String {
    format!(
        r#"
@id("few-notes")
@reason("a human looks at every further note of a day")
forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"shop/note")
unless {{ context has limits.notes && context.limits.notes.count <= {NOTES_MAX} }};
"#
    )
}

/// Marks the text of an action as a path, as an import would.
fn with_path(mut action: Value) -> Value {
    if let Some(fields) = action.as_object_mut() {
        fields.insert("targets".to_owned(), json!({ "/text": "path" }));
    }
    action
}

fn manifest(kind: Skill) -> Result<SkillManifest, Box<dyn std::error::Error>> {
    let text = json!({ "type": "object", "properties": { "text": { "type": "string" } }, "required": ["text"] });
    let done = json!({ "type": "object", "properties": { "ref": { "type": "string" } }, "required": ["ref"] });
    let amount = json!({ "type": "object", "properties": { "minor": { "type": "integer" }, "currency": { "type": "string" } }, "required": ["minor", "currency"] });
    let found = json!({ "type": "object", "properties": { "text": { "type": "string" }, "paid": amount }, "required": ["text", "paid"] });
    let pay = json!({ "type": "object", "properties": { "amount": amount, "account": { "type": "string" } }, "required": ["amount"] });
    let action = |input: &Value, output: &Value, effect: &str, risk: &str| {
        let timeout_ms = match effect {
            "read" | "money" | "external" => TIMEOUT_MS_LONG,
            _ => TIMEOUT_MS,
        };
        json!({ "input": input, "output": output, "effect": effect, "risk": risk, "timeoutMs": timeout_ms })
    };
    let (key, version, entry, metadata, signer) = match kind {
        Skill::Shop | Skill::Shop2 | Skill::Forged => {
            let version = match kind {
                Skill::Shop2 => "1.1.0",
                Skill::Forged => "1.2.0",
                Skill::Shop | Skill::Mail => "1.0.0",
            };
            let mut pay = action(&pay, &done, "money", "medium");
            if let Some(pay) = pay.as_object_mut() {
                pay.insert(
                    "amount".to_owned(),
                    json!({ "minor": "/amount/minor", "currency": "/amount/currency" }),
                );
            }
            // The worker does not deduplicate repeated calls, and the manifest declares that.
            let mut change = action(&text, &done, "write", "medium");
            if let Some(change) = change.as_object_mut() {
                change.insert("remembersKeys".to_owned(), json!(false));
            }
            let metadata = json!({
                "actions": {
                    "look": action(&text, &found, "read", "low"),
                    "note": action(&text, &done, "write", "low"),
                    "change": change,
                    "save": with_path(action(&text, &done, "write", "medium")),
                    "list": with_path(action(&text, &done, "read", "low")),
                    "pay": pay,
                    "refund": pay,
                    "measure": action(&text, &json!({ "type": "object", "required": ["errors", "total"] }), "read", "low"),
                    "erase": action(&text, &done, "irreversible", "high"),
                },
                "playbooks": {
                    "note": {
                        "phrases": ["please note"],
                        "params": text,
                        "draft": { "steps": [
                            { "id": "look", "uses": "shop/look", "with": { "text": { "$text": "{{/params/text}}{{/params/more|}}" } } },
                            { "id": "note", "uses": "shop/note", "with": { "text": { "$from": "/steps/look/output/text" } } },
                        ] },
                    },
                },
            });
            let signer = if kind == Skill::Forged {
                UNTRUSTED_SEED
            } else {
                PUBLISHER_SEED
            };
            (SHOP, version, "nats:shop", metadata, signer)
        }
        Skill::Mail => {
            let mut send = action(&text, &done, "external", "medium");
            if let Some(send) = send.as_object_mut() {
                send.insert("remembersKeys".to_owned(), json!(true));
            }
            let metadata = json!({ "actions": {
                "send": send,
                "list": action(&text, &done, "read", "low"),
            } });
            (MAIL, "1.0.0", "nats:mail", metadata, PUBLISHER_SEED)
        }
    };
    let manifest: SkillManifest = serde_json::from_value(json!({
        "schemaVersion": "1.0.0",
        "skill": { "key": key, "version": version, "entryPoint": entry },
        "publisher": { "id": "acme", "provenance": "ci:acme/sim" },
        "artifact": { "digest": format!("sha256:{version}") },
        "compatibility": {
            "contractsSpec": { "minVersion": "1.0.0", "maxVersion": "1.9.9" },
            "controlPlaneFeature": { "minVersion": "1.0.0" },
        },
        "metadata": metadata,
    }))?;
    let validity = Validity {
        issued_at: Some("2026-01-01T00:00:00Z".parse()?),
        expires_at: Some("2036-01-01T00:00:00Z".parse()?),
    };
    Ok(sign(&manifest, &keygen(signer), validity)?)
}
