//! Bundle validation errors. All of them are reported at once.

use contracts::{bundle::BundleFinding, pointer};

/// A bundle validation error. Each variant's doc comment states the rule that was violated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BundleError {
    /// The schema must be valid Cedar schema syntax and declare every name that it uses. `Thresholds` is added to
    /// it.
    #[error("invalid schema: {error}")]
    Schema { error: String },
    /// A custom schema may extend the default schema, but it must accept every request that this build makes.
    #[error(
        "the Cedar schema is incompatible with this version's authorization requests: {error}; start from the \
         default schema and only add to it"
    )]
    SchemaIncompatible { error: String },
    /// Policies must be valid Cedar policy syntax.
    #[error("{at}{error}")]
    Syntax { at: String, error: String },
    /// Templates are not allowed, because an unlinked template never applies.
    #[error(
        "{at}`{policy}` has a slot such as `?principal`, which is never filled; write a policy without slots"
    )]
    Template { at: String, policy: String },
    /// Every policy must have an `@id`, which verdicts use to refer to it.
    #[error("{at}a policy has no `@id`; add one, such as `@id(\"refunds-need-a-human\")`")]
    IdMissing { at: String },
    #[error("{at}`@id(\"{id}\")` is invalid: use 1 to 128 letters, digits, `.`, `_` and `-`")]
    IdMalformed { at: String, id: String },
    /// An `@id` must be unique across all files of a bundle.
    #[error("{at}`@id(\"{id}\")` is already used in {file}; policy IDs must be unique")]
    IdDuplicate {
        at: String,
        id: String,
        file: String,
    },
    /// Every annotation must be known. An unknown one may be a typo that loosens the policy.
    #[error(
        "{at}policy `{policy}`: unknown annotation `@{name}`; use `@id`, `@reason`, `@risk`, `@quorum`, \
         `@approvers`, `@deputies`, `@escalate`, `@expires`, `@editAndApprove`, `@confirm` or `@description`"
    )]
    AnnotationUnknown {
        at: String,
        policy: String,
        name: String,
    },
    #[error("{at}policy `{policy}`: `@{name}(\"{value}\")` is malformed; {expected}")]
    AnnotationMalformed {
        at: String,
        policy: String,
        name: &'static str,
        value: String,
        expected: &'static str,
    },
    #[error(
        "policy `{policy}`: `@rule` is only for generated policies, which must all be in one file and keep their scope: remove the annotation, or edit the rule instead"
    )]
    RuleMalformed { policy: String },
    #[error("the pending edit defines `{name}` differently: rename it there, or remove `pending`")]
    PendingConflict { name: String },
    /// There must be enough approvers to reach the quorum.
    #[error(
        "{at}policy `{policy}`: a quorum of {quorum} cannot be reached with {approvers} listed approvers"
    )]
    QuorumUnreachable {
        at: String,
        policy: String,
        quorum: u32,
        approvers: usize,
    },
    /// `@deputies` and `@escalate` require `@approvers`. Without it, deputies could vote at any time.
    #[error(
        "{at}policy `{policy}`: `@deputies` and `@escalate` require a list of approvers; add one with \
         `@approvers`"
    )]
    ApproversMissing { at: String, policy: String },
    /// Policies must pass strict type checking against the schema.
    #[error("{at}{error}")]
    Validation { at: String, error: String },
    /// A policy must not be misleading: it must be able to apply, and must not contain confusable characters.
    #[error("{at}{warning}")]
    Misleading { at: String, warning: String },
    /// A threshold name must be an identifier, so that it can be read as `context.thresholds.<name>`.
    #[error(
        "invalid threshold name `{name}`: use 1 to 64 letters, digits and `_`; it must not start with a \
         digit or be a Cedar keyword"
    )]
    ThresholdName { name: String },
    /// Numbers in a bundle must be within ±2⁵³, so that its hash is the same everywhere.
    #[error("{value} is out of range: the limit is ±2^53")]
    ThresholdRange { value: i64 },
    /// The time zone must be an IANA name.
    #[error("unknown time zone `{name}`; use a name such as `Europe/Berlin`")]
    TimeZone { name: String },
    /// An input name must be an identifier and must differ from the built-in limit keys.
    #[error(
        "invalid input name `{name}`: use 1 to 64 letters, digits and `_`; it must not start with a digit \
         or be a Cedar keyword, `actor`, `skill` or `currency`"
    )]
    InputName { name: String },
    #[error("invalid visible input: {problem}")]
    VisibleInput { problem: &'static str },
    #[error("invalid JSON pointer `{pointer}`: use a form such as `/path` or `/edits/*/path`")]
    Pointer { pointer: String },
    #[error("invalid label: use 1 to {max} characters without spaces")]
    Label { max: usize },
    /// A limit name must be an identifier, so that policies can read the limit as `context.limits.<name>`.
    #[error(
        "invalid limit name `{name}`: use 1 to 64 letters, digits and `_`; it must not start with a digit \
         or be a Cedar keyword"
    )]
    LimitName { name: String },
    /// A limit must cover at least one skill or action.
    #[error(
        "the budget applies to no action; specify a skill such as `acme.payments`, or one of its actions"
    )]
    LimitScopeEmpty,
    #[error(
        "`{of}` is not a valid skill or action; use the form `acme.payments` or `acme.payments/refund`"
    )]
    LimitScopeInvalid { of: String },
    #[error(
        "invalid concurrency limit {max}: use a number from 1 to {}, or place a hold to stop all calls",
        contracts::concurrency::CALLS_MAX
    )]
    ConcurrencyRange { max: u32 },
    #[error("invalid lifetime of implicit tasks: use 1 to 168 hours")]
    TaskLifetime,
    #[error(
        "cannot count by `{by}`; use `actor`, `skill`, `currency`, or an input declared in the bundle's `inputs`"
    )]
    LimitKeyInvalid { by: String },
    /// Every limit must be read by a policy, because a limit alone forbids nothing.
    #[error(
        "no policy reads `context.limits.{name}`, so the limit has no effect; add a policy that reads it, \
         or remove the limit"
    )]
    LimitUnused { name: String },
    #[error("the bundle has {count} policies; the limit is {max}")]
    TooManyPolicies { count: usize, max: usize },
    #[error("the policies total {bytes} bytes; the limit is {max}")]
    TooLarge { bytes: usize, max: usize },
    #[error("the hook's command definitions have {bytes} bytes; the limit is {max}")]
    HookCommandsTooLarge { bytes: usize, max: usize },
    /// A submitted bundle must be within the size limits.
    #[error("there are more than {max} {what}")]
    TooManyItems { what: &'static str, max: usize },
    /// A publisher must have an ID and exactly one entry.
    #[error("publisher `{id}` is listed twice; put its keys in one entry")]
    PublisherDuplicate { id: String },
    #[error("a publisher needs an ID without leading or trailing whitespace")]
    PublisherMalformed,
    /// A key must belong to one publisher and be listed once.
    #[error("this key is also listed at {other}; list each key once, under one publisher")]
    KeyDuplicate { other: String },
    #[error("{error}")]
    KeyMalformed { error: String },
    #[error("a key name must be 1 to {max} characters; omit it if the key has no name")]
    KeyIdMalformed { max: usize },
    /// A key's validity period must not be empty.
    #[error("the key's validity period ends before it starts, so the key is never trusted")]
    KeyNeverTrusted,
    /// A prefix must not be empty, because an empty prefix matches every string.
    #[error(
        "an empty prefix accepts every provenance; specify the source that the publisher builds from"
    )]
    ProvenancePrefixEmpty,
}

impl BundleError {
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Schema { .. } => "SCHEMA_INVALID",
            Self::SchemaIncompatible { .. } => "SCHEMA_UNSUITABLE",
            Self::Syntax { .. } => "POLICY_SYNTAX",
            Self::Template { .. } => "POLICY_TEMPLATE",
            Self::IdMissing { .. } => "POLICY_ID_MISSING",
            Self::IdMalformed { .. } => "POLICY_ID_MALFORMED",
            Self::IdDuplicate { .. } => "POLICY_ID_DUPLICATE",
            Self::AnnotationUnknown { .. } => "ANNOTATION_UNKNOWN",
            Self::PendingConflict { .. } => "PENDING_CONFLICT",
            Self::AnnotationMalformed { .. } | Self::RuleMalformed { .. } => "ANNOTATION_MALFORMED",
            Self::QuorumUnreachable { .. } => "QUORUM_UNREACHABLE",
            Self::ApproversMissing { .. } => "APPROVERS_MISSING",
            Self::Validation { .. } => "POLICY_INVALID",
            Self::Misleading { .. } => "POLICY_MISLEADING",
            Self::ThresholdName { .. } => "THRESHOLD_NAME",
            Self::ThresholdRange { .. } => "THRESHOLD_RANGE",
            Self::TimeZone { .. } => "TIME_ZONE_UNKNOWN",
            Self::InputName { .. } => "INPUT_NAME",
            Self::VisibleInput { .. } | Self::Pointer { .. } => "VISIBLE_INPUT",
            Self::Label { .. } => "LABEL_MALFORMED",
            Self::LimitName { .. } => "LIMIT_NAME",
            Self::LimitScopeEmpty | Self::LimitScopeInvalid { .. } => "LIMIT_OF",
            Self::ConcurrencyRange { .. } => "CONCURRENCY_RANGE",
            Self::TaskLifetime => "TASK_LIFETIME",
            Self::LimitKeyInvalid { .. } => "LIMIT_BY",
            Self::LimitUnused { .. } => "LIMIT_UNREAD",
            Self::TooManyPolicies { .. } => "TOO_MANY_POLICIES",
            Self::TooLarge { .. } => "POLICIES_TOO_LARGE",
            Self::TooManyItems { .. } | Self::HookCommandsTooLarge { .. } => "BUNDLE_TOO_LARGE",
            Self::PublisherDuplicate { .. } => "PUBLISHER_DUPLICATE",
            Self::PublisherMalformed => "PUBLISHER_MALFORMED",
            Self::KeyDuplicate { .. } => "KEY_DUPLICATE",
            Self::KeyMalformed { .. } => "KEY_MALFORMED",
            Self::KeyIdMalformed { .. } => "KEY_ID_MALFORMED",
            Self::KeyNeverTrusted => "KEY_NEVER_TRUSTED",
            Self::ProvenancePrefixEmpty => "PROVENANCE_PREFIX_EMPTY",
        }
    }

    /// Converts the error into a finding at a JSON pointer into the bundle.
    pub fn finding_at(&self, path: impl Into<String>) -> BundleFinding {
        BundleFinding {
            path: path.into(),
            code: self.code().to_owned(),
            message: self.to_string(),
        }
    }
}

/// Returns the JSON pointer to a policy file.
pub(crate) fn policy_path(file: &str) -> String {
    pointer::join("/policies", file)
}
