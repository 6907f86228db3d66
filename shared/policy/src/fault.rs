//! Faults of a bundle. All of them are found at once.

use contracts::bundle::BundleFinding;

/// A fault, with its evidence. The doc comment states the rule that was broken.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The schema is Cedar schema syntax and declares everything that it names. `Thresholds` is
    /// added to it.
    #[error("the schema does not hold together: {error}")]
    Schema { error: String },
    /// A custom schema may add to the shipped schema, but it must accept every request that this
    /// build makes.
    #[error(
        "the schema does not take what this build asks: {error}; begin with the shipped schema and only add to it"
    )]
    SchemaUnsuitable { error: String },
    /// Policies are Cedar policy syntax.
    #[error("{at}{error}")]
    Syntax { at: String, error: String },
    /// A template without links never applies.
    #[error(
        "{at}`{policy}` has a slot such as `?principal`, which is never filled; write a policy without slots"
    )]
    Template { at: String, policy: String },
    /// Every policy has an `@id`, by which verdicts name it.
    #[error("{at}a policy has no `@id`; give it one, such as `@id(\"refunds-need-a-human\")`")]
    IdMissing { at: String },
    #[error("{at}`@id(\"{id}\")` is not 1 to 128 of letters, digits, `.`, `_` and `-`")]
    IdMalformed { at: String, id: String },
    /// An `@id` names only one policy in all files of a bundle.
    #[error("{at}`@id(\"{id}\")` is used before, in {file}; give each policy its own")]
    IdDuplicate {
        at: String,
        id: String,
        file: String,
    },
    /// Every annotation is known. An unknown one may be a typo that loosens the policy.
    ///
    /// Stored refusals hold this text and replay compares it, so newer annotations are not added to it.
    #[error(
        "{at}policy `{policy}`: `@{name}` is not known; use `@id`, `@reason`, `@risk`, `@quorum`, `@approvers`, `@deputies`, `@escalate`, `@expires`, `@editAndApprove` or `@description`"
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
    /// Enough people can vote to reach the quorum.
    #[error(
        "{at}policy `{policy}`: a quorum of {quorum} cannot be reached by {approvers} named approvers"
    )]
    QuorumUnreachable {
        at: String,
        policy: String,
        quorum: u32,
        approvers: usize,
    },
    /// Deputies stand in for somebody. Without named approvers they could vote at any time.
    #[error(
        "{at}policy `{policy}`: `@deputies` and `@escalate` add to the approvers of their policy; name those with `@approvers`"
    )]
    ApproversMissing { at: String, policy: String },
    /// Policies type-check against the schema, strictly.
    #[error("{at}{error}")]
    Validation { at: String, error: String },
    /// A policy does what it seems to do: it can apply, and none of its letters pose as others.
    #[error("{at}{warning}")]
    Misleading { at: String, warning: String },
    /// A threshold's name is an identifier, so that `context.thresholds.<name>` reads it.
    #[error(
        "`{name}` is not a threshold's name: 1 to 64 of letters, digits and `_`, not beginning with a digit, and no Cedar keyword"
    )]
    ThresholdName { name: String },
    /// Numbers in a bundle are within ±2⁵³, so that its hash is the same everywhere.
    #[error("{value} is beyond 2^53")]
    ThresholdRange { value: i64 },
    /// The time zone has a name of the IANA database.
    #[error("`{name}` is no time zone; use a name such as `Europe/Berlin`")]
    TimeZone { name: String },
    /// An input's name is an identifier, and nothing else that limits count by.
    #[error(
        "`{name}` is not an input's name: 1 to 64 of letters, digits and `_`, not beginning with a digit, no Cedar keyword, and not `actor`, `skill` or `currency`"
    )]
    InputName { name: String },
    /// A limit's name is an identifier, so that `context.limits.<name>` reads it.
    #[error(
        "`{name}` is not a limit's name: 1 to 64 of letters, digits and `_`, not beginning with a digit, and no Cedar keyword"
    )]
    LimitName { name: String },
    /// A limit covers something.
    #[error(
        "the limit covers nothing; name a skill such as `acme.payments`, or one of its actions"
    )]
    LimitOfNothing,
    #[error("`{of}` is no skill and no action; write `acme.payments` or `acme.payments/refund`")]
    LimitOf { of: String },
    #[error(
        "`{by}` is nothing to count by; use `actor`, `skill`, `currency`, or an input that stands in the bundle's `inputs`"
    )]
    LimitBy { by: String },
    /// Some policy reads each limit, because a limit forbids nothing by itself.
    #[error(
        "no policy reads `context.limits.{name}`, so it limits nothing; write a policy that does, or leave it out"
    )]
    LimitUnread { name: String },
    #[error("the bundle has {count} policies, more than {max}")]
    TooManyPolicies { count: usize, max: usize },
    #[error("the policies are {bytes} bytes long together, more than {max}")]
    TooLarge { bytes: usize, max: usize },
    /// A bundle that somebody sends is within bounds.
    #[error("there are more than {max} {what}")]
    TooMuch { what: &'static str, max: usize },
    /// A publisher has an id, and only one entry.
    #[error("publisher `{id}` stands here twice; put its keys into one entry")]
    PublisherDuplicate { id: String },
    #[error("a publisher needs an id without white space at its ends")]
    PublisherMalformed,
    /// A key belongs to one publisher and is listed once.
    #[error("this key is also at {other}; a key belongs to one publisher, once")]
    KeyDuplicate { other: String },
    #[error("{error}")]
    KeyMalformed { error: String },
    #[error("the name of a key is 1 to {max} characters; leave it out where it has none")]
    KeyIdMalformed { max: usize },
    /// The period in which a key is trusted is not empty.
    #[error("the key is trusted until before it is trusted from, which is never")]
    KeyNeverTrusted,
    /// A prefix is not empty, because every text begins with an empty prefix.
    #[error("an empty prefix accepts every provenance; name what the publisher builds from")]
    ProvenancePrefixEmpty,
}

impl Fault {
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Schema { .. } => "SCHEMA_INVALID",
            Self::SchemaUnsuitable { .. } => "SCHEMA_UNSUITABLE",
            Self::Syntax { .. } => "POLICY_SYNTAX",
            Self::Template { .. } => "POLICY_TEMPLATE",
            Self::IdMissing { .. } => "POLICY_ID_MISSING",
            Self::IdMalformed { .. } => "POLICY_ID_MALFORMED",
            Self::IdDuplicate { .. } => "POLICY_ID_DUPLICATE",
            Self::AnnotationUnknown { .. } => "ANNOTATION_UNKNOWN",
            Self::AnnotationMalformed { .. } => "ANNOTATION_MALFORMED",
            Self::QuorumUnreachable { .. } => "QUORUM_UNREACHABLE",
            Self::ApproversMissing { .. } => "APPROVERS_MISSING",
            Self::Validation { .. } => "POLICY_INVALID",
            Self::Misleading { .. } => "POLICY_MISLEADING",
            Self::ThresholdName { .. } => "THRESHOLD_NAME",
            Self::ThresholdRange { .. } => "THRESHOLD_RANGE",
            Self::TimeZone { .. } => "TIME_ZONE_UNKNOWN",
            Self::InputName { .. } => "INPUT_NAME",
            Self::LimitName { .. } => "LIMIT_NAME",
            Self::LimitOfNothing | Self::LimitOf { .. } => "LIMIT_OF",
            Self::LimitBy { .. } => "LIMIT_BY",
            Self::LimitUnread { .. } => "LIMIT_UNREAD",
            Self::TooManyPolicies { .. } => "TOO_MANY_POLICIES",
            Self::TooLarge { .. } => "POLICIES_TOO_LARGE",
            Self::TooMuch { .. } => "BUNDLE_TOO_LARGE",
            Self::PublisherDuplicate { .. } => "PUBLISHER_DUPLICATE",
            Self::PublisherMalformed => "PUBLISHER_MALFORMED",
            Self::KeyDuplicate { .. } => "KEY_DUPLICATE",
            Self::KeyMalformed { .. } => "KEY_MALFORMED",
            Self::KeyIdMalformed { .. } => "KEY_ID_MALFORMED",
            Self::KeyNeverTrusted => "KEY_NEVER_TRUSTED",
            Self::ProvenancePrefixEmpty => "PROVENANCE_PREFIX_EMPTY",
        }
    }

    /// Reports the fault at a JSON pointer into the bundle.
    pub fn at(&self, path: impl Into<String>) -> BundleFinding {
        BundleFinding {
            path: path.into(),
            code: self.code().to_owned(),
            message: self.to_string(),
        }
    }
}

/// The JSON pointer to a policy file.
pub(crate) fn policy_path(file: &str) -> String {
    format!("/policies/{}", file.replace('~', "~0").replace('/', "~1"))
}
