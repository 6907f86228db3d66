//! Validates a bundle's task settings.

use std::collections::BTreeMap;

use contracts::{
    bundle::BundleFinding,
    task::{FieldKinds, LIFETIME_MS_MAX, TaskSettings},
};

use crate::{
    bundle_error::BundleError,
    overlay::check::{entry_findings, pointer_error},
};

pub(crate) fn findings(settings: &TaskSettings) -> Vec<BundleFinding> {
    let check = |field, table: &BTreeMap<String, FieldKinds>| {
        let pointers = table
            .iter()
            .map(|(of, kinds)| (of.clone(), kinds.keys().cloned().collect()));
        entry_findings(field, &pointers.collect(), pointer_error)
    };
    let mut findings = check("tasks/sensitiveInputs", &settings.sensitive_inputs);
    findings.extend(check("tasks/trustedOutputs", &settings.trusted_outputs));
    if !(1..=LIFETIME_MS_MAX).contains(&settings.implicit_lifetime_ms()) {
        findings.push(BundleError::TaskLifetime.finding_at("/tasks/implicitLifetimeHours"));
    }
    findings
}
