//! All checks that run before a skill is accepted. Each check is one function, and all of them always run, so that
//! a publisher sees every finding at once.

mod compatibility;
mod content;
mod trust;

use contracts::{
    bundle::Trust,
    ids::{SkillKey, SkillVersion},
    manifest::{SkillManifest, VerificationReport},
    time::Timestamp,
};

pub use self::{compatibility::Runtime, content::is_json_pointer, trust::Origin};
use crate::{
    canonical,
    manifest_error::{Code, ManifestError},
};

/// The maximum number of `targets` of an action.
pub const TARGETS_MAX: usize = 128;

/// The input of `controlPlane.skill.install` and `.verify`.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    pub skill_key: &'a SkillKey,
    pub version: &'a SkillVersion,
    /// The digest of the fetched artifact.
    pub artifact_digest: &'a str,
    pub manifest: &'a SkillManifest,
}

/// Verifies a manifest for this build of the control plane.
pub fn verify(request: &Request<'_>, trust: &Trust, now: Timestamp) -> VerificationReport {
    verify_on(&Runtime::this_build(), request, trust, now)
}

/// Verifies a manifest for the given runtime.
pub fn verify_on(
    runtime: &Runtime<'_>,
    request: &Request<'_>,
    trust: &Trust,
    now: Timestamp,
) -> VerificationReport {
    report(&run_checks(runtime, request, trust, now))
}

/// Returns all findings, in the order of the checks.
pub fn run_checks(
    runtime: &Runtime<'_>,
    request: &Request<'_>,
    trust: &Trust,
    now: Timestamp,
) -> Vec<ManifestError> {
    let manifest = request.manifest;
    let mut errors = Vec::new();
    content::schema_version(manifest, &mut errors);
    content::identity(request, &mut errors);
    content::reserved_key(manifest, &mut errors);
    content::entry_point(manifest, &mut errors);
    content::publisher(manifest, &mut errors);
    content::artifact(manifest, &mut errors);
    let signed = canonical::canonical_bytes_in(runtime.canonical, manifest)
        .map_err(|error| errors.push(error.into()))
        .ok();
    content::metadata(manifest, runtime, &mut errors);
    content::artifact_digest(request, &mut errors);
    trust::signature(manifest, signed.as_deref(), &mut errors);
    trust::signature_timestamps(manifest, trust, now, &mut errors);
    errors.extend(Origin::of(manifest).trust_errors(trust, now));
    compatibility::ranges(manifest, &mut errors);
    compatibility::contracts_spec(manifest, runtime, &mut errors);
    compatibility::control_plane(manifest, runtime, &mut errors);
    compatibility::capabilities(manifest, runtime, &mut errors);
    errors
}

/// Returns the errors in the manifest itself, independent of the request, the signer and the trust document.
pub fn manifest_errors(manifest: &SkillManifest) -> Vec<ManifestError> {
    let mut errors = Vec::new();
    content::schema_version(manifest, &mut errors);
    content::reserved_key(manifest, &mut errors);
    content::entry_point(manifest, &mut errors);
    content::publisher(manifest, &mut errors);
    content::artifact(manifest, &mut errors);
    errors.extend(
        canonical::canonical_bytes(manifest)
            .err()
            .map(ManifestError::from),
    );
    content::metadata(manifest, &Runtime::this_build(), &mut errors);
    compatibility::ranges(manifest, &mut errors);
    errors
}

fn report(errors: &[ManifestError]) -> VerificationReport {
    let none_of = |codes: &[Code]| !errors.iter().any(|error| codes.contains(&error.code()));
    VerificationReport {
        verified: errors.is_empty(),
        // Also false if the manifest has no canonical form, because the signature cannot be checked then.
        signature_verified: none_of(&[Code::SignatureMissing, Code::SignatureInvalid])
            && !errors
                .iter()
                .any(|error| matches!(error, ManifestError::NoCanonicalForm(_))),
        publisher_trusted: none_of(&[
            Code::SignatureMissing,
            Code::SignatureExpired,
            Code::PublisherUntrusted,
            Code::KeyUntrusted,
            Code::ProvenanceUntrusted,
        ]),
        compatibility_verified: none_of(&[
            Code::ContractsSpecVersionMissing,
            Code::ContractsSpecTooOld,
            Code::ContractsSpecTooNew,
            Code::ControlPlaneVersionMissing,
            Code::ControlPlaneTooOld,
            Code::ControlPlaneTooNew,
            Code::CapabilityMissing,
        ]) && !errors
            .iter()
            .any(|error| matches!(error, ManifestError::Version { .. })),
        issues: errors.iter().map(ManifestError::issue).collect(),
    }
}
