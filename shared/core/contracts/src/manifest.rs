//! Skill manifests as defined by the reference contract, and the actions and playbooks in their `metadata`.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, json};

use crate::{ids::ActionName, plan::RetryPolicy, task::FieldKinds, time::Timestamp};

/// The label for an action whose inputs can reach an arbitrary external party, such as a read that fetches a URL.
/// Data-flow policies treat such an action as sending data externally.
pub const OPEN_WORLD: &str = "open-world";

/// The entry point of a skill whose actions run in the process that requests them.
pub const CALLER_ENTRY_POINT: &str = "caller";

macro_rules! document {
    ($($(#[$doc:meta])* $name:ident { $($(#[$field_doc:meta])* $field:ident: $type:ty,)+ })+) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "camelCase", deny_unknown_fields)]
        pub struct $name {
            $($(#[$field_doc])* pub $field: $type,)+
        }

        impl $name {
            /// Returns the JSON Schema of this document.
            pub fn schema() -> Value {
                schemars::schema_for!(Self).to_value()
            }
        }
    )+};
}

document! {
    /// A signed description of a skill. It serializes back to the JSON that was parsed, field for field, because
    /// that JSON is what was signed. Unknown fields are rejected, so that everything signed is also understood.
    /// `metadata` may contain arbitrary fields.
    SkillManifest {
        schema_version: String,
        skill: ManifestSkill,
        publisher: ManifestPublisher,
        artifact: ManifestArtifact,
        compatibility: ManifestCompatibility,
        /// The skill's actions, playbooks and other metadata. See [`SkillMetadata`].
        #[serde(default, skip_serializing_if = "Optional::is_absent")]
        metadata: Optional<Map<String, Value>>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        signature: Option<ManifestSignature>,
    }

    ManifestSkill {
        key: String,
        version: String,
        /// The entry point that runs the skill: `nats:<name>`, `caller` or `builtin:<name>`.
        entry_point: String,
    }

    ManifestPublisher {
        id: String,
        provenance: String,
        #[serde(default, skip_serializing_if = "Optional::is_absent")]
        repository_url: Optional<String>,
    }

    ManifestArtifact {
        digest: String,
        #[serde(default, skip_serializing_if = "Optional::is_absent")]
        files: Optional<Vec<ArtifactFile>>,
    }

    ArtifactFile {
        path: String,
        digest: String,
        /// The file size in bytes.
        size: i64,
    }

    ManifestCompatibility {
        #[serde(default, skip_serializing_if = "Optional::is_absent")]
        contracts_spec: Optional<VersionRange>,
        #[serde(default, skip_serializing_if = "Optional::is_absent")]
        control_plane_feature: Optional<VersionRange>,
        #[serde(default, skip_serializing_if = "Optional::is_absent")]
        required_capabilities: Optional<Vec<CapabilityRequirement>>,
    }

    VersionRange {
        #[serde(default, skip_serializing_if = "Optional::is_absent")]
        min_version: Optional<String>,
        #[serde(default, skip_serializing_if = "Optional::is_absent")]
        max_version: Optional<String>,
    }

    CapabilityRequirement {
        key: String,
        #[serde(default, skip_serializing_if = "Optional::is_absent")]
        version: Optional<String>,
    }

    ManifestSignature {
        /// The signature algorithm: `ed25519` or `rsa-pss-sha256`.
        algorithm: String,
        /// The base64-encoded signature.
        signature: String,
        /// The public key: SPKI in PEM or base64, or the 32 raw bytes of an Ed25519 key in base64.
        public_key: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key_id: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        issued_at: Option<Timestamp>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expires_at: Option<Timestamp>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        metadata: Option<Map<String, Value>>,
    }

    /// An action that a skill provides.
    ActionDefinition {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        description: Option<String>,
        /// How a call is summarized, such as `Refund {amount} to {account}`. The default is derived from the action's
        /// name and inputs.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        summary: Option<String>,
        /// The JSON Schema of the action's inputs.
        input: Value,
        /// The JSON Schema of the action's output.
        output: Value,
        effect: Effect,
        risk: DeclaredRisk,
        #[serde(default)]
        labels: BTreeSet<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        amount: Option<AmountPointer>,
        /// Inputs that are visible to policies and recorded with each verdict. Maps a name to the JSON pointer of
        /// an integer, a boolean, or a string of up to 256 bytes.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        visible: BTreeMap<String, String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        timeout_ms: Option<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        retry: Option<RetryPolicy>,
        /// Whether the worker deduplicates calls by idempotency key. If the effect is `external`, `money` or
        /// `irreversible`, an attempt with an unknown outcome is retried only if this is true. If omitted, it is
        /// true when `retry` allows more than one attempt.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        remembers_keys: Option<bool>,
        /// How the action is presented to MCP clients, if it was imported from an MCP server.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        mcp: Option<McpListing>,
        /// The inputs that select a target, such as a recipient. Maps a JSON pointer to the kind of value. An empty
        /// object states that there are none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sensitive_inputs: Option<FieldKinds>,
        /// The sensitive inputs that an import proposes. They are checked only in tasks that a host opened, and
        /// `sensitiveInputs` replaces them.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        targets: Option<FieldKinds>,
        /// The output fields that outsiders cannot write. Maps a JSON pointer to the kind of value.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        trusted_outputs: FieldKinds,
    }

    /// The location of an amount of money in an action's inputs. Specify either `minor` or
    /// `decimal`, and at least one of `currency` and `defaultCurrency`. In a pointer, `*` selects every item of an
    /// array, and the amounts of the items are added.
    AmountPointer {
        /// JSON pointer to an integer in minor units, such as 1250 for 12.50 EUR.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        minor: Option<String>,
        /// JSON pointer to a number or a decimal string in major units, such as `"12.50"`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        decimal: Option<String>,
        /// JSON pointer to an ISO 4217 code, in upper or lower case.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        currency: Option<String>,
        /// The ISO 4217 code that applies when the inputs contain no currency.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        default_currency: Option<String>,
        /// Optional inputs that add to the amount, such as a tip.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        plus: Vec<AddedAmount>,
        /// The names of other fields that may change the total. The amount of a call is unknown if it sets a field
        /// with one of these names, at any depth, that is not counted.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        unknown_if: BTreeSet<String>,
    }

    /// An optional input that adds to an action's amount. Specify either `minor` or `decimal`.
    AddedAmount {
        /// JSON pointer to an integer in minor units.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        minor: Option<String>,
        /// JSON pointer to a number or a decimal string in major units.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        decimal: Option<String>,
        /// JSON pointer to an ISO 4217 code. If a call sets it, it must match the currency of the amount.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        currency: Option<String>,
    }

    /// A playbook: a parameterized draft for a known kind of intent.
    Playbook {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        description: Option<String>,
        /// Trigger phrases. An intent whose text contains one of them uses this playbook. Matching is
        /// case-insensitive.
        #[serde(default)]
        phrases: Vec<String>,
        /// The JSON Schema of the intent's `metadata.params`.
        params: Value,
        /// The draft. Use `{"$param": "<pointer>"}` to reference a parameter.
        draft: Value,
    }
}

impl AmountPointer {
    /// The token of a pointer that selects every item of an array.
    pub const EACH: &str = "*";

    /// Returns the pointers to all inputs that are counted, and to their currencies.
    pub fn pointers(&self) -> impl Iterator<Item = &String> {
        let added = self.plus.iter();
        let added = added.flat_map(|it| [&it.minor, &it.decimal, &it.currency]);
        let own = [&self.minor, &self.decimal, &self.currency];
        own.into_iter().chain(added).flatten()
    }

    /// Returns whether the amount can be the sum of several inputs.
    pub fn is_sum(&self) -> bool {
        let mut tokens = self.pointers().flat_map(|it| it.split('/'));
        !self.plus.is_empty() || tokens.any(|it| it == Self::EACH)
    }
}

/// The fields of a manifest's `metadata` that the control plane reads. Publishers may add their own fields.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SkillMetadata {
    /// Whether every call runs with its user's own account, and waits until the user has connected one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub personal_accounts: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(default)]
    pub actions: BTreeMap<ActionName, ActionDefinition>,
    #[serde(default)]
    pub playbooks: BTreeMap<String, Playbook>,
}

impl SkillManifest {
    /// Returns the JSON Schema of a manifest for use in editors, including the `metadata` fields that the control
    /// plane reads.
    pub fn complete_schema() -> Value {
        let mut schema = Self::schema();
        let mut metadata = schemars::schema_for!(SkillMetadata).to_value();
        if let Some(all) = schema.as_object_mut()
            && let Some(more) = metadata.as_object_mut()
        {
            more.remove("$schema");
            let definitions = all.entry("$defs").or_insert_with(|| json!({}));
            if let Some(Value::Object(added)) = more.remove("$defs")
                && let Value::Object(known) = definitions
            {
                known.extend(added);
            }
            if let Some(properties) = all.get_mut("properties").and_then(Value::as_object_mut) {
                properties.insert("metadata".to_owned(), metadata);
            }
        }
        schema
    }

    /// Returns the actions and playbooks in `metadata`. The result is empty if the manifest has no `metadata`.
    pub fn skill_metadata(&self) -> Result<SkillMetadata, serde_json::Error> {
        match self.metadata.given() {
            Some(fields) => serde_json::from_value(Value::Object(fields.clone())),
            None => Ok(SkillMetadata::default()),
        }
    }
}

/// An optional field that distinguishes omitted from `null`. Both mean the same, but differ in the bytes that the
/// publisher signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Optional<T> {
    #[default]
    Absent,
    Null,
    Present(T),
}

impl<T> Optional<T> {
    pub const fn given(&self) -> Option<&T> {
        match self {
            Self::Present(value) => Some(value),
            Self::Absent | Self::Null => None,
        }
    }

    pub const fn present_mut(&mut self) -> Option<&mut T> {
        match self {
            Self::Present(value) => Some(value),
            Self::Absent | Self::Null => None,
        }
    }

    pub const fn is_absent(&self) -> bool {
        matches!(self, Self::Absent)
    }
}

impl<T: Serialize> Serialize for Optional<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.given().serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Optional<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Option::deserialize(deserializer)?.map_or(Self::Null, Self::Present))
    }
}

impl<T: JsonSchema> JsonSchema for Optional<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        Option::<T>::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Option::<T>::json_schema(generator)
    }
}

/// The MCP server feature that an action represents, as listed by the server.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum McpListing {
    /// A tool, without the name, description and input schema that the action already has.
    Tool(Map<String, Value>),
    /// A prompt.
    Prompt(Map<String, Value>),
    /// The `completion/complete` request.
    Complete {},
    /// A subscription to the updates of a resource.
    Subscribe {},
    /// The `resources/list` request.
    ListResources {},
    /// The `resources/read` request.
    ReadResource {
        /// The server's resource templates.
        templates: Vec<Map<String, Value>>,
        /// URI prefixes that the server is known to serve.
        prefixes: BTreeSet<String>,
    },
}

/// The kind of side effect that an action has.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// The action changes nothing.
    Read,
    /// The action makes an internal change that can be reversed.
    Write,
    /// The action reaches an external person or system.
    External,
    /// The action moves money.
    Money,
    /// The action cannot be reversed.
    Irreversible,
}

impl Effect {
    /// Returns whether an action with this effect and these labels is a payment.
    pub fn moves_money(self, labels: &BTreeSet<String>) -> bool {
        self == Self::Money || labels.contains("money")
    }
}

/// The risk level declared by the publisher. Policies and facts can raise it but never lower it.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum DeclaredRisk {
    Low,
    Medium,
    High,
}

/// The results of all verification checks on a manifest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the reference contract reports each check separately"
)]
pub struct VerificationReport {
    pub verified: bool,
    pub signature_verified: bool,
    pub publisher_trusted: bool,
    pub compatibility_verified: bool,
    pub issues: Vec<VerificationIssue>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VerificationIssue {
    pub code: String,
    pub message: String,
    /// Whether the manifest lowers an effect or a risk, which requires a `loweringReason`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_lowering: bool,
}

/// The versions that a manifest's `compatibility` is compared with.
pub const CONTRACTS_SPEC_VERSION: &str = "1.0.0";
pub const CONTROL_PLANE_VERSION: &str = "1.0.0";

impl Playbook {
    /// Returns whether a lowercase text contains one of the trigger phrases.
    pub fn is_triggered_by(&self, text: &str) -> bool {
        self.phrases
            .iter()
            .any(|phrase| !phrase.trim().is_empty() && text.contains(&phrase.to_lowercase()))
    }
}
