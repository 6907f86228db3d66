//! Checks that a skill is compatible with this control plane.

use compiler::schema::{SchemaDialect, manifest_patterns_bytes_max};
use contracts::{
    canonical,
    events::RULES_VERSION,
    manifest::{CONTRACTS_SPEC_VERSION, CONTROL_PLANE_VERSION, SkillManifest, VersionRange},
    truncate,
};
use semver::Version;

use crate::manifest_error::ManifestError;

/// The versions and features of a control plane.
#[derive(Debug, Clone, Copy)]
pub struct Runtime<'a> {
    pub contracts_spec: Option<&'a str>,
    pub control_plane: Option<&'a str>,
    /// The key and version of each capability.
    pub capabilities: &'a [(&'a str, &'a str)],
    /// The kinds of schemas that a manifest may contain.
    pub dialect: SchemaDialect,
    /// The total size limit for a manifest's compiled patterns.
    pub patterns_bytes: usize,
    /// The encoding of the signed bytes.
    pub canonical: canonical::Version,
    /// Whether an action may have `summary`, `amount.plus` and `amount.unknownIf`. Before rules version 4, they were
    /// unknown fields.
    pub accepts_version_4_fields: bool,
}

/// The capabilities of the reference contract.
const CAPABILITIES: &[(&str, &str)] = &[
    ("control-plane.core", "1.0.0"),
    ("control-plane.approval", "1.0.0"),
    ("control-plane.audit", "1.0.0"),
    ("control-plane.skill-registry", "1.0.0"),
    ("control-plane.channel-runtime", "1.0.0"),
];

impl Runtime<'static> {
    pub const fn this_build() -> Self {
        Self {
            contracts_spec: Some(CONTRACTS_SPEC_VERSION),
            control_plane: Some(CONTROL_PLANE_VERSION),
            capabilities: CAPABILITIES,
            dialect: SchemaDialect::Extended,
            patterns_bytes: manifest_patterns_bytes_max(RULES_VERSION),
            canonical: canonical::Version::Lossless,
            accepts_version_4_fields: true,
        }
    }

    /// Returns this build's runtime for requests made under the given rules version.
    pub const fn of_rules(rules: u32) -> Self {
        Self {
            dialect: SchemaDialect::of_rules(rules),
            patterns_bytes: manifest_patterns_bytes_max(rules),
            canonical: canonical::Version::for_rules(rules),
            accepts_version_4_fields: rules >= 4,
            ..Self::this_build()
        }
    }
}

pub(super) fn ranges(manifest: &SkillManifest, errors: &mut Vec<ManifestError>) {
    let compatibility = &manifest.compatibility;
    let spec = compatibility.contracts_spec.given();
    let plane = compatibility.control_plane_feature.given();
    for (field, version) in [
        (
            "contractsSpec.minVersion",
            spec.and_then(|range| range.min_version.given()),
        ),
        (
            "contractsSpec.maxVersion",
            spec.and_then(|range| range.max_version.given()),
        ),
        (
            "controlPlaneFeature.minVersion",
            plane.and_then(|range| range.min_version.given()),
        ),
        (
            "controlPlaneFeature.maxVersion",
            plane.and_then(|range| range.max_version.given()),
        ),
    ] {
        if let Some(version) = version
            && Version::parse(version).is_err()
        {
            errors.push(ManifestError::Version {
                member: field,
                version: truncate::chars(version, 64),
            });
        }
    }
}

pub(super) fn contracts_spec(
    manifest: &SkillManifest,
    runtime: &Runtime<'_>,
    errors: &mut Vec<ManifestError>,
) {
    let Some(range) = manifest.compatibility.contracts_spec.given() else {
        return;
    };
    let Some(found) = version(runtime.contracts_spec) else {
        errors.push(ManifestError::ContractsSpecUnknown);
        return;
    };
    let needs = |needed: String| (needed, found.to_string());
    errors.extend(
        unmet_minimum(&found, range)
            .map(needs)
            .map(|(needed, found)| ManifestError::ContractsSpecTooOld { needed, found }),
    );
    errors.extend(
        exceeded_maximum(&found, range)
            .map(needs)
            .map(|(needed, found)| ManifestError::ContractsSpecTooNew { needed, found }),
    );
}

pub(super) fn control_plane(
    manifest: &SkillManifest,
    runtime: &Runtime<'_>,
    errors: &mut Vec<ManifestError>,
) {
    let Some(range) = manifest.compatibility.control_plane_feature.given() else {
        return;
    };
    let Some(found) = version(runtime.control_plane) else {
        errors.push(ManifestError::ControlPlaneUnknown);
        return;
    };
    let needs = |needed: String| (needed, found.to_string());
    errors.extend(
        unmet_minimum(&found, range)
            .map(needs)
            .map(|(needed, found)| ManifestError::ControlPlaneTooOld { needed, found }),
    );
    errors.extend(
        exceeded_maximum(&found, range)
            .map(needs)
            .map(|(needed, found)| ManifestError::ControlPlaneTooNew { needed, found }),
    );
}

pub(super) fn capabilities(
    manifest: &SkillManifest,
    runtime: &Runtime<'_>,
    errors: &mut Vec<ManifestError>,
) {
    for needed in manifest
        .compatibility
        .required_capabilities
        .given()
        .into_iter()
        .flatten()
    {
        let version = needed.version.given();
        let offered = runtime.capabilities.iter().any(|(key, offered)| {
            *key == needed.key && version.is_none_or(|version| version == offered)
        });
        if !offered {
            let at = version.map_or_else(String::new, |version| format!("@{version}"));
            errors.push(ManifestError::Capability(truncate::chars(
                &format!("{}{at}", needed.key),
                200,
            )));
        }
    }
}

fn version(text: Option<&str>) -> Option<Version> {
    Version::parse(text?).ok()
}

/// Returns the minimum version of a range if `found` is below it. An invalid bound is reported separately and
/// ignored here.
fn unmet_minimum(found: &Version, range: &VersionRange) -> Option<String> {
    let needed = range.min_version.given()?;
    let min = Version::parse(needed).ok()?;
    // Compare by SemVer precedence, which ignores build metadata, because all builds of one version have the same
    // features.
    found.cmp_precedence(&min).is_lt().then(|| needed.clone())
}

/// Returns the maximum version of a range if `found` is above it.
fn exceeded_maximum(found: &Version, range: &VersionRange) -> Option<String> {
    let needed = range.max_version.given()?;
    let max = Version::parse(needed).ok()?;
    found.cmp_precedence(&max).is_gt().then(|| needed.clone())
}
