//! Manifest errors, with their codes from the reference contract.

use compiler::schema::InvalidSchema;
use contracts::{manifest::VerificationIssue, time::Timestamp};

use crate::{
    canonical::NoCanonicalForm,
    entry_point::InvalidEntryPoint,
    key::{Algorithm, InvalidPublicKey},
};

macro_rules! codes {
    ($($name:ident = $text:literal;)+) => {
        /// The error codes of `controlPlane.skill.install`. The HTTP status comes from the API problem type with
        /// the same code.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Code { $($name),+ }

        impl Code {
            pub const ALL: &[Self] = &[$(Self::$name),+];

            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text),+ }
            }
        }
    };
}

codes! {
    SignatureInvalid = "SIGNATURE_INVALID";
    SignatureMissing = "SIGNATURE_MISSING";
    ManifestInvalid = "MANIFEST_INVALID";
    SchemaVersionInvalid = "SCHEMA_VERSION_INVALID";
    PublisherUntrusted = "PUBLISHER_UNTRUSTED";
    KeyUntrusted = "KEY_UNTRUSTED";
    ProvenanceUntrusted = "PROVENANCE_UNTRUSTED";
    ArtifactDigestMismatch = "ARTIFACT_DIGEST_MISMATCH";
    SignatureExpired = "SIGNATURE_EXPIRED";
    ContractsSpecVersionMissing = "CONTRACTS_SPEC_VERSION_MISSING";
    ContractsSpecTooOld = "CONTRACTS_SPEC_TOO_OLD";
    ContractsSpecTooNew = "CONTRACTS_SPEC_TOO_NEW";
    ControlPlaneVersionMissing = "CONTROL_PLANE_VERSION_MISSING";
    ControlPlaneTooOld = "CONTROL_PLANE_TOO_OLD";
    ControlPlaneTooNew = "CONTROL_PLANE_TOO_NEW";
    CapabilityMissing = "CAPABILITY_MISSING";
}

/// A verification error and its details. `Display` produces the issue message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    /// Only schema version 1.0.0 is supported.
    #[error("unsupported schema version `{0}`: use `1.0.0`")]
    SchemaVersion(String),

    /// The manifest must match the request.
    #[error("the request specifies `{asked}`, but the manifest's `{member}` is `{found}`")]
    RequestMismatch {
        member: &'static str,
        asked: String,
        found: String,
    },
    /// `core` and `core.*` are reserved for the control plane.
    #[error(
        "the skill key `{0}` is reserved: choose one that is not `core` and does not start with `core.`"
    )]
    ReservedKey(String),
    #[error(transparent)]
    EntryPoint(#[from] InvalidEntryPoint),
    /// An identifier, such as a publisher ID or playbook name, must be non-empty, short and printable.
    #[error("`{member}` must be 1 to {max} characters without whitespace or control characters")]
    InvalidString { member: String, max: usize },
    /// File paths must be unique and inside the artifact.
    #[error("invalid artifact file `{path}`: {problem}")]
    ArtifactFile { path: String, problem: &'static str },
    #[error(transparent)]
    NoCanonicalForm(#[from] NoCanonicalForm),
    /// `metadata` must parse as `SkillMetadata`.
    #[error("invalid metadata: {0}")]
    Metadata(String),
    /// Every schema must compile on its own.
    #[error("`{path}` is not a valid JSON Schema: {}", source.0)]
    Schema { path: String, source: InvalidSchema },
    /// Amounts must be specified as JSON pointers.
    #[error("`{path}`: invalid JSON pointer `{pointer}`: use an empty string or `/field/…`")]
    Pointer { path: String, pointer: String },
    /// A setting is outside its valid range. For example, a step must be allowed at least one attempt and a nonzero
    /// timeout.
    #[error("`{path}` must be {expected}")]
    Limit {
        path: String,
        expected: &'static str,
    },
    /// A phrase selects a playbook, so it must be long enough not to match every intent.
    #[error("`{path}` must have at least {min} non-whitespace characters")]
    Phrase { path: String, min: usize },
    /// A playbook's draft must have steps.
    #[error("`{path}` must be an object whose `steps` is a list of at least one step")]
    PlaybookDraft { path: String },
    #[error("`{member}`: `{version}` is not a semantic version such as `1.4.0`")]
    Version {
        member: &'static str,
        version: String,
    },

    /// The fetched artifact must be the one that was signed.
    #[error("the artifact's digest is `{found}`, but the manifest was signed for `{signed}`")]
    ArtifactDigest { found: String, signed: String },

    /// Every manifest must be signed.
    #[error("the manifest is not signed: sign it with `controlplane skill sign`")]
    Unsigned,
    #[error("unsupported signature algorithm `{0}`: use `ed25519` or `rsa-pss-sha256`")]
    Algorithm(String),
    #[error("the signature specifies the algorithm `{stated}`, but its key is for `{key}`")]
    AlgorithmMismatch { stated: Algorithm, key: Algorithm },
    #[error("the signature's key is unusable: {0}")]
    SignatureKey(InvalidPublicKey),
    #[error("the signature is not valid base64")]
    SignatureEncoding,
    #[error("the signature is {found} bytes, but signatures for this key are {expected} bytes")]
    SignatureLength { expected: usize, found: usize },
    #[error("the signature does not match the manifest: sign the manifest again after changing it")]
    SignatureMismatch,
    /// The signature's issue time is in the future. The time is not signed, so it is used only to reject a
    /// signature, never to trust one.
    #[error(
        "the signature's issue time {issued_at} is later than the current time {now}: check the clocks"
    )]
    SignedInFuture {
        issued_at: Timestamp,
        now: Timestamp,
    },
    #[error("the signature expired at {0}: sign the manifest again")]
    SignatureExpired(Timestamp),

    /// A publisher is trusted only if the policy bundle lists it.
    #[error("publisher `{0}` is not in the trust document of the active policy")]
    UntrustedPublisher(String),
    /// The signing key is not among the publisher's trusted keys. Keys are compared by their bytes.
    #[error("the signing key is not trusted for publisher `{0}`")]
    UntrustedKey(String),
    #[error("the signing key was trusted for publisher `{publisher}` only until {not_after}")]
    KeyRetired {
        publisher: String,
        not_after: Timestamp,
    },
    #[error("the signing key is not trusted for publisher `{publisher}` until {not_before}")]
    KeyNotYetValid {
        publisher: String,
        not_before: Timestamp,
    },
    /// The signature's key ID differs from the one in the trust document. The ID is not signed, so it is used only
    /// to reject a signature, never to trust one.
    #[error(
        "the signature's key ID is `{stated}`, but the trust document lists this key as `{trusted}`"
    )]
    KeyIdMismatch { stated: String, trusted: String },
    #[error("provenance `{provenance}` is not trusted for publisher `{publisher}`")]
    Provenance {
        provenance: String,
        publisher: String,
    },

    #[error(
        "the skill requires a specific `contractsSpec` version, but this control plane does not report one"
    )]
    ContractsSpecUnknown,
    #[error(
        "the skill requires `contractsSpec` {needed} or newer, but this control plane uses {found}"
    )]
    ContractsSpecTooOld { needed: String, found: String },
    #[error(
        "the skill requires `contractsSpec` {needed} or older, but this control plane uses {found}"
    )]
    ContractsSpecTooNew { needed: String, found: String },
    #[error(
        "the skill requires a specific control plane version, but this control plane does not report one"
    )]
    ControlPlaneUnknown,
    #[error("the skill requires control plane {needed} or newer, but this one is {found}")]
    ControlPlaneTooOld { needed: String, found: String },
    #[error("the skill requires control plane {needed} or older, but this one is {found}")]
    ControlPlaneTooNew { needed: String, found: String },
    #[error("the skill requires the capability `{0}`, which this control plane does not provide")]
    Capability(String),
}

impl ManifestError {
    pub const fn code(&self) -> Code {
        match self {
            Self::SchemaVersion(_) => Code::SchemaVersionInvalid,
            Self::RequestMismatch { .. }
            | Self::ReservedKey(_)
            | Self::EntryPoint(_)
            | Self::InvalidString { .. }
            | Self::ArtifactFile { .. }
            | Self::NoCanonicalForm(_)
            | Self::Metadata(_)
            | Self::Schema { .. }
            | Self::Pointer { .. }
            | Self::Limit { .. }
            | Self::Phrase { .. }
            | Self::PlaybookDraft { .. }
            | Self::Version { .. } => Code::ManifestInvalid,
            Self::ArtifactDigest { .. } => Code::ArtifactDigestMismatch,
            Self::Unsigned => Code::SignatureMissing,
            Self::Algorithm(_)
            | Self::AlgorithmMismatch { .. }
            | Self::SignatureKey(_)
            | Self::SignatureEncoding
            | Self::SignatureLength { .. }
            | Self::SignatureMismatch
            | Self::SignedInFuture { .. } => Code::SignatureInvalid,
            Self::SignatureExpired(_) => Code::SignatureExpired,
            Self::UntrustedPublisher(_) => Code::PublisherUntrusted,
            Self::UntrustedKey(_)
            | Self::KeyRetired { .. }
            | Self::KeyNotYetValid { .. }
            | Self::KeyIdMismatch { .. } => Code::KeyUntrusted,
            Self::Provenance { .. } => Code::ProvenanceUntrusted,
            Self::ContractsSpecUnknown => Code::ContractsSpecVersionMissing,
            Self::ContractsSpecTooOld { .. } => Code::ContractsSpecTooOld,
            Self::ContractsSpecTooNew { .. } => Code::ContractsSpecTooNew,
            Self::ControlPlaneUnknown => Code::ControlPlaneVersionMissing,
            Self::ControlPlaneTooOld { .. } => Code::ControlPlaneTooOld,
            Self::ControlPlaneTooNew { .. } => Code::ControlPlaneTooNew,
            Self::Capability(_) => Code::CapabilityMissing,
        }
    }

    /// Returns a JSON pointer to the invalid value in the manifest. It is empty if the error applies to the whole
    /// manifest.
    pub fn path(&self) -> String {
        let dotted = |field: &str| format!("/{}", field.replace('.', "/"));
        match self {
            Self::SchemaVersion(_) => "/schemaVersion".to_owned(),
            Self::RequestMismatch { member: field, .. } => dotted(field),
            Self::ReservedKey(_) => "/skill/key".to_owned(),
            Self::EntryPoint(_) => "/skill/entryPoint".to_owned(),
            Self::InvalidString { member: field, .. } if field.contains('/') => format!("/{field}"),
            Self::InvalidString { member: field, .. } => dotted(field),
            Self::ArtifactFile { .. } => "/artifact/files".to_owned(),
            Self::NoCanonicalForm(
                NoCanonicalForm::Keys { path, .. } | NoCanonicalForm::Number { path, .. },
            ) => path.clone(),
            Self::Metadata(_) => "/metadata".to_owned(),
            Self::Schema { path, .. }
            | Self::Pointer { path, .. }
            | Self::Limit { path, .. }
            | Self::Phrase { path, .. }
            | Self::PlaybookDraft { path } => format!("/{path}"),
            Self::Version { member: field, .. } => format!("/compatibility{}", dotted(field)),
            Self::ArtifactDigest { .. } => "/artifact/digest".to_owned(),
            Self::Unsigned
            | Self::Algorithm(_)
            | Self::AlgorithmMismatch { .. }
            | Self::SignatureKey(_)
            | Self::SignatureEncoding
            | Self::SignatureLength { .. }
            | Self::SignatureMismatch
            | Self::SignedInFuture { .. }
            | Self::SignatureExpired(_)
            | Self::KeyIdMismatch { .. } => "/signature".to_owned(),
            Self::UntrustedPublisher(_)
            | Self::UntrustedKey(_)
            | Self::KeyRetired { .. }
            | Self::KeyNotYetValid { .. } => "/publisher/id".to_owned(),
            Self::Provenance { .. } => "/publisher/provenance".to_owned(),
            Self::ContractsSpecUnknown
            | Self::ContractsSpecTooOld { .. }
            | Self::ContractsSpecTooNew { .. } => "/compatibility/contractsSpec".to_owned(),
            Self::ControlPlaneUnknown
            | Self::ControlPlaneTooOld { .. }
            | Self::ControlPlaneTooNew { .. } => "/compatibility/controlPlaneFeature".to_owned(),
            Self::Capability(_) => "/compatibility/requiredCapabilities".to_owned(),
        }
    }

    pub fn issue(&self) -> VerificationIssue {
        VerificationIssue {
            code: self.code().as_str().to_owned(),
            message: self.to_string(),
            is_lowering: false,
        }
    }
}
