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

pub use self::compatibility::Runtime;
use crate::{
    canonical,
    manifest_error::{Code, ManifestError},
};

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
    let mut faults = Vec::new();
    content::schema_version(manifest, &mut faults);
    content::identity(request, &mut faults);
    content::reserved_key(manifest, &mut faults);
    content::entry_point(manifest, &mut faults);
    content::publisher(manifest, &mut faults);
    content::artifact(manifest, &mut faults);
    let signed = canonical::canonical_bytes_in(runtime.canonical, manifest)
        .map_err(|error| faults.push(error.into()))
        .ok();
    content::metadata(manifest, runtime, &mut faults);
    content::artifact_digest(request, &mut faults);
    trust::signature(manifest, signed.as_deref(), &mut faults);
    trust::signature_timestamps(manifest, trust, now, &mut faults);
    trust::publisher(manifest, trust, now, &mut faults);
    compatibility::ranges(manifest, &mut faults);
    compatibility::contracts_spec(manifest, runtime, &mut faults);
    compatibility::control_plane(manifest, runtime, &mut faults);
    compatibility::capabilities(manifest, runtime, &mut faults);
    faults
}

/// Returns the errors in the manifest itself, independent of the request, the signer and the trust document.
pub fn manifest_errors(manifest: &SkillManifest) -> Vec<ManifestError> {
    let mut faults = Vec::new();
    content::schema_version(manifest, &mut faults);
    content::reserved_key(manifest, &mut faults);
    content::entry_point(manifest, &mut faults);
    content::publisher(manifest, &mut faults);
    content::artifact(manifest, &mut faults);
    faults.extend(
        canonical::canonical_bytes(manifest)
            .err()
            .map(ManifestError::from),
    );
    content::metadata(manifest, &Runtime::this_build(), &mut faults);
    compatibility::ranges(manifest, &mut faults);
    faults
}

fn report(faults: &[ManifestError]) -> VerificationReport {
    let none_of = |codes: &[Code]| !faults.iter().any(|fault| codes.contains(&fault.code()));
    VerificationReport {
        verified: faults.is_empty(),
        // Without a canonical form, there are no bytes for the signature to cover.
        signature_verified: none_of(&[Code::SignatureMissing, Code::SignatureInvalid])
            && !faults
                .iter()
                .any(|fault| matches!(fault, ManifestError::NoCanonicalForm(_))),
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
        ]) && !faults
            .iter()
            .any(|fault| matches!(fault, ManifestError::Version { .. })),
        issues: faults.iter().map(ManifestError::issue).collect(),
    }
}
