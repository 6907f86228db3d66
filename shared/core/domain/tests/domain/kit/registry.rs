//! A catalog that is built from events, each sealed as it is in the log.

use std::collections::BTreeMap;

use compiler::{
    compile::{CompileError, CompiledPlan, Source, compile, compile_with_rules},
    rules::Rules,
};
use contracts::{
    bundle::Bundle,
    canonical::Digest,
    event::Event,
    events::{
        RULES_VERSION,
        intake::{
            HoldLifted, HoldPlaced, PolicyActivationRequested, SkillDisabled, SkillInstallRequested,
        },
        planner::PlanSource,
        verifier::{PolicyActivated, SkillInstalled},
    },
    hold::HoldScope,
    ids::{InstallationId, SkillKey, WorkspaceId},
    manifest::{SkillManifest, VerificationReport},
    plan::Finding,
    principal::{Permissions, StoredToken},
    record::Head,
    subject::AggregateId,
};
use domain::{
    catalogue::Catalogue,
    principal::{self, file::Declaration},
};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    actors::{actor, at, workspace},
    draft, sealed, with_fields,
};

#[derive(Clone)]
pub struct Registry {
    pub catalogue: Catalogue,
    sequence: u64,
    heads: BTreeMap<AggregateId, Head>,
}

impl Registry {
    /// A catalog with only the built-in skills.
    pub fn empty() -> Self {
        Self {
            catalogue: Catalogue::empty(),
            sequence: 0,
            heads: BTreeMap::new(),
        }
    }

    /// A catalog with the skill `ops` and the policy `base`.
    pub fn standard() -> Self {
        let mut registry = Self::empty();
        registry.install("ops", "1.0.0", &ops());
        registry.activate("base");
        registry
    }

    /// The default catalog, plus version 1.1.0 of `ops` with this metadata.
    pub fn with_ops(metadata: &Value) -> Self {
        let mut registry = Self::standard();
        registry.install("ops", "1.1.0", metadata);
        registry
    }

    pub fn install(&mut self, key: &str, version: &str, metadata: &Value) {
        self.install_in(&workspace(), key, version, metadata);
    }

    pub fn install_in(
        &mut self,
        workspace: &WorkspaceId,
        key: &str,
        version: &str,
        metadata: &Value,
    ) {
        let manifest = manifest(key, version, metadata);
        let installation_id = InstallationId::of(Uuid::from_u128(u128::from(self.sequence) + 1));
        let skill: SkillKey = key.parse().unwrap();
        let aggregate = AggregateId::skill(workspace.clone(), &skill);
        let digest = Digest::of_json(&manifest).unwrap();
        let requested = SkillInstallRequested {
            lowering_reason: None,
            installation_id,
            skill_key: skill.clone(),
            version: version.parse().unwrap(),
            artifact_digest: "sha256:00".to_owned(),
            manifest,
            by: actor("ann"),
            requested_at: at(0),
            rules: RULES_VERSION,
        };
        let installed = SkillInstalled {
            installation_id,
            skill_key: skill,
            version: version.parse().unwrap(),
            installed_at: at(0),
            publisher: None,
            provenance: None,
            manifest_digest: Some(digest),
            trust_digest: Digest::of(b"trust"),
            report: verification_report(true),
            catalogue: self.sequence + 1,
            rules: RULES_VERSION,
        };
        self.append(&aggregate, requested.into());
        self.append(&aggregate, installed.into());
    }

    pub fn disable(&mut self, key: &str, version: Option<&str>) {
        let skill: SkillKey = key.parse().unwrap();
        let disabled = SkillDisabled {
            skill_key: skill.clone(),
            version: version.map(|version| version.parse().unwrap()),
            by: actor("ann"),
            reason: None,
            disabled_at: at(0),
            rules: RULES_VERSION,
        };
        let aggregate = AggregateId::skill(workspace(), &skill);
        self.append(&aggregate, disabled.into());
    }

    /// Places a hold, such as `skill:ops`.
    pub fn hold(&mut self, scope: &str) {
        let scope: HoldScope = scope.parse().unwrap();
        let placed = HoldPlaced {
            restore: None,
            scope: scope.clone(),
            by: actor("ann"),
            reason: Some("a bad day".to_owned()),
            placed_at: at(0),
            rules: RULES_VERSION,
        };
        let aggregate = AggregateId::hold(workspace(), &scope);
        self.append(&aggregate, placed.into());
    }

    pub fn lift(&mut self, scope: &str) {
        self.lift_numbered(scope, None);
    }

    pub fn lift_numbered(&mut self, scope: &str, revocation: Option<u32>) {
        let scope: HoldScope = scope.parse().unwrap();
        let lifted = HoldLifted {
            go_on: false,
            scope: scope.clone(),
            revocation,
            by: actor("ann"),
            reason: None,
            per_second: None,
            lifted_at: at(0),
            rules: RULES_VERSION,
        };
        let aggregate = AggregateId::hold(workspace(), &scope);
        self.append(&aggregate, lifted.into());
    }

    /// Records what a principals file declares for `name`: these grants, or nothing if it was removed.
    pub fn declare(&mut self, name: &str, grants: Option<&[&str]>) {
        let (id, kind) = (actor(name).id, actor(name).kind);
        let declared = grants.map(|grants| Declaration {
            declared_at: None,
            kind,
            permissions: Permissions::new(
                kind,
                &[].into(),
                grants.iter().map(|it| (*it).to_owned()).collect(),
            ),
            tokens: vec![StoredToken {
                hash: Digest::of(name.as_bytes()),
                not_after: None,
            }],
        });
        let entry = self.catalogue.principals().get(&workspace(), &id);
        let history = entry.map(|it| it.history.clone()).unwrap_or_default();
        for event in principal::file::record(&history, &id, declared.as_ref(), at(0)) {
            self.append(&AggregateId::principal(workspace(), &id), event);
        }
    }

    pub fn revoke(&mut self, name: &str) {
        self.declare(name, Some(&["execution.approve"]));
        self.declare(name, None);
    }

    /// Activates the named bundle.
    pub fn activate(&mut self, name: &str) {
        self.activate_bundle(bundle(name));
    }

    pub fn activate_bundle(&mut self, bundle: Bundle) {
        let hash = bundle.hash().unwrap();
        let aggregate = AggregateId::policy(workspace());
        let requested = PolicyActivationRequested {
            hash,
            bundle,
            message: None,
            by: actor("ann"),
            requested_at: at(0),
            rules: RULES_VERSION,
        };
        let activated = PolicyActivated {
            hash,
            findings: Vec::new(),
            engine_version: "test".to_owned(),
            activated_at: at(0),
            rules: RULES_VERSION,
        };
        self.append(&aggregate, requested.into());
        self.append(&aggregate, activated.into());
    }

    pub fn append(&mut self, aggregate: &AggregateId, event: Event) {
        let recorded = sealed(aggregate, self.heads.get(aggregate).copied(), event, at(0));
        self.heads.insert(aggregate.clone(), recorded.head());
        self.sequence += 1;
        self.catalogue.apply(self.sequence, &recorded);
    }

    pub fn compile(&self, draft: &Value) -> Result<CompiledPlan, CompileError> {
        compile(intent_source(draft), &workspace(), &self.catalogue)
    }

    /// Returns the findings for a draft under these rules. There are none if it compiles.
    pub fn findings(&self, rules: Rules, draft: &Value) -> Vec<Finding> {
        let result = compile_with_rules(rules, intent_source(draft), &workspace(), &self.catalogue);
        result.err().map(|error| error.findings).unwrap_or_default()
    }
}

fn intent_source(draft: &Value) -> Source<'_> {
    Source::Draft {
        draft,
        origin: PlanSource::Intent,
    }
}

/// Formats each finding as `CODE /path`.
pub fn codes_and_paths(findings: &[Finding]) -> Vec<String> {
    let format = |it: &Finding| format!("{} {}", it.code, it.path);
    findings.iter().map(format).collect()
}

/// Compiles the steps against the default catalog, and returns one `CODE /path: message` line per finding.
pub fn describe_findings(steps: &[Value]) -> String {
    let findings = Registry::standard().findings(Rules::NEWEST, &draft(steps));
    let format = |it: &Finding| format!("{} {}: {}", it.code, it.path, it.message);
    findings.iter().map(format).collect::<Vec<_>>().join("\n")
}

/// A report without issues.
pub fn verification_report(verified: bool) -> VerificationReport {
    VerificationReport {
        verified,
        signature_verified: verified,
        publisher_trusted: verified,
        compatibility_verified: true,
        issues: Vec::new(),
    }
}

pub fn bundle(name: &str) -> Bundle {
    Bundle {
        policies: [(format!("{name}.cedar"), String::new())].into(),
        ..Bundle::default()
    }
}

/// Returns the hash of the named bundle.
pub fn policy(name: &str) -> Digest {
    bundle(name).hash().unwrap()
}

/// The skill `local` runs in its caller.
pub fn manifest(key: &str, version: &str, metadata: &Value) -> SkillManifest {
    serde_json::from_value(json!({
        "schemaVersion": "1.0.0",
        "skill": { "key": key, "version": version, "entryPoint": if key == "local" { "caller" } else { "nats:ops" } },
        "publisher": { "id": "acme", "provenance": "internal" },
        "artifact": { "digest": "sha256:00" },
        "compatibility": {},
        "metadata": metadata,
    }))
    .unwrap()
}

/// `act` accepts and returns any value; `lookup` and `refund` have strict schemas.
pub fn ops() -> Value {
    json!({ "actions": {
        "act": { "input": {}, "output": {}, "effect": "write", "risk": "low" },
        "lookup": {
            "input": {
                "type": "object",
                "properties": { "order": { "type": "string" } },
                "required": ["order"],
                "additionalProperties": false,
            },
            "output": {
                "type": "object",
                "properties": {
                    "name": { "type": "string" },
                    "total": { "type": "integer" },
                    "lines": { "type": "array", "items": { "type": "string" } },
                },
                "additionalProperties": false,
            },
            "effect": "read",
            "risk": "low",
        },
        "refund": {
            "input": {
                "type": "object",
                "properties": {
                    "order": { "type": "string" },
                    "minor": { "type": "integer", "maximum": 100_000 },
                    "key": { "type": "string" },
                },
                "required": ["order", "minor"],
                "additionalProperties": false,
            },
            "output": { "type": "object" },
            "effect": "money",
            "risk": "medium",
            "timeoutMs": 5000,
            "retry": { "maxAttempts": 5, "backoffMs": 100, "backoffMsMax": 1000 },
        },
    }})
}

/// Actions with different rules for repeating a call.
pub fn bank() -> Value {
    let action = |effect: &str, more: Value| {
        let action = json!({ "input": {}, "output": {}, "effect": effect, "risk": "low" });
        with_fields(action, &more)
    };
    let often = json!({ "retry": { "maxAttempts": 3 } });
    json!({ "actions": {
        "pay": action("money", json!({})),
        "mail": action("external", json!({})),
        "erase": action("irreversible", json!({})),
        "note": action("write", json!({})),
        "look": action("read", json!({})),
        "pay-often": action("money", often.clone()),
        "pay-by-key": action("money", json!({ "remembersKeys": true })),
        "pay-often-forgetful":
            action("money", json!({ "retry": { "maxAttempts": 3 }, "remembersKeys": false })),
        "note-forgetful": action("write", json!({ "remembersKeys": false })),
        "look-forgetful": action("read", json!({ "remembersKeys": false })),
    }})
}
