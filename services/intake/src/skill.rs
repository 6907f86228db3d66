//! `controlPlane.skill.install` and `controlPlane.skill.disable`.

use compiler::{
    input::{invalid, one_finding},
    schema::findings::INVALID_VALUE,
};
use contracts::{
    canonical::Digest,
    ids::InstallationId,
    manifest::{SkillManifest, VerificationReport},
    operations::skill::{
        DisableInput, DisableOutput, InstallInput, InstallOutput, LOWERING_REASON_PATH, SkillStatus,
    },
    plan::Finding,
    problem::{Code, Problem},
    subject::AggregateId,
    time::Timestamp,
};
use domain::skill::{self, InstallOutcome, InstallRequest, Installation, Skill};
use edge::http::input::review;

use crate::{call::Call, error_response::IntoProblem, history::History, outcome::Outcome};

const REASON_CHARS_MAX: usize = 2000;

pub(crate) async fn install(
    call: &Call<'_>,
    input: InstallInput,
) -> Result<InstallOutput, Problem> {
    let aggregate = AggregateId::skill(call.principal.workspace.clone(), &input.skill_key);
    if let Some(reason) = &input.lowering_reason
        && !(1..=REASON_CHARS_MAX).contains(&reason.trim().chars().count())
    {
        let message = format!("must be 1 to {REASON_CHARS_MAX} characters");
        return Err(one_finding("/loweringReason", INVALID_VALUE, message));
    }
    let install = InstallRequest {
        key: input.skill_key,
        version: input.version,
        artifact_digest: input.artifact_digest,
        manifest: input.manifest,
        lowering_reason: input.lowering_reason,
        by: call.actor().clone(),
    };
    let manifest_error = validate_manifest(&install.manifest).await?;
    let done = call
        .commit::<Skill, _>(&aggregate, |history, now| {
            let (events, _) = skill::request_install(history.state(), &install, now)
                .map_err(IntoProblem::problem)?;
            // Reject an invalid manifest only for a new version. A version that was installed before this check
            // existed may be reinstalled, because its content is unchanged.
            let is_new = !history
                .state()
                .installed
                .contains_key(install.version.as_str());
            match &manifest_error {
                Some(problem) if is_new && !events.is_empty() => Err(problem.clone()),
                Some(_) | None => Ok(events),
            }
        })
        .await?;
    let mut history = done.history.without_events();
    let id = find_installation(history.state(), &install).ok_or_else(|| {
        Problem::new(
            Code::Internal,
            "the request was stored but is missing from the folded state",
        )
    })?;
    let outcome = call
        .outcome(&mut history, &aggregate, |history| {
            install_outcome(history, id)
        })
        .await;
    match outcome {
        Err(problem) if !problem.findings.is_empty() => {
            Err(add_manifest_paths(install.manifest, problem).await?)
        }
        outcome => outcome,
    }
}

/// Returns the error for a manifest that must be rejected before anything is stored. The error lists all problems
/// in the manifest, not only those that cause the rejection.
async fn validate_manifest(manifest: &SkillManifest) -> Result<Option<Problem>, Problem> {
    if review::review(manifest).errors.is_empty() {
        return Ok(None);
    }
    let manifest = manifest.clone();
    let errors = run_blocking(move || review::full_review(&manifest).errors).await?;
    let findings = within_manifest(errors);
    let detail = invalid(findings.clone()).detail;
    Ok(Some(
        Problem::new(Code::ManifestInvalid, detail).with_findings(findings),
    ))
}

/// Adds the manifest path to each of the problem's findings that refers to the manifest.
async fn add_manifest_paths(
    manifest: SkillManifest,
    mut problem: Problem,
) -> Result<Problem, Problem> {
    let findings = std::mem::take(&mut problem.findings);
    let findings = run_blocking(move || review::with_paths(&manifest, findings)).await?;
    Ok(problem.with_findings(within_manifest(findings)))
}

fn within_manifest(findings: Vec<Finding>) -> Vec<Finding> {
    let findings = findings
        .into_iter()
        .map(|finding| match finding.path.as_str() {
            "" | LOWERING_REASON_PATH => finding,
            path => Finding {
                path: format!("/manifest{path}"),
                ..finding
            },
        });
    findings.collect()
}

/// Runs `work` on a blocking thread, because compiling a manifest's schemas can be slow.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Problem> {
    let done = host::invariant::run_blocking(work).await;
    done.map_err(|error| {
        tracing::error!(%error, "manifest validation did not complete");
        Problem::of(Code::Internal)
    })
}

/// Finds the installation that a request created. Repeating the decision on the stored events produces no new
/// events and returns the installation ID.
fn find_installation(skill: &Skill, install: &InstallRequest) -> Option<InstallationId> {
    let (events, id) = skill::request_install(skill, install, Timestamp::from_millis(0)).ok()?;
    events.is_empty().then_some(id)
}

fn install_outcome(history: &History<Skill>, id: InstallationId) -> Outcome<InstallOutput> {
    let Installation {
        request, outcome, ..
    } = history.state().installations.get(&id)?;
    match outcome.as_ref()? {
        InstallOutcome::Installed(installed) => Some(Ok(InstallOutput {
            installation_id: id,
            skill_key: request.skill_key.clone(),
            version: request.version.clone(),
            verified: installed.report.verified,
            status: SkillStatus::Installed,
            installed_at: installed.installed_at,
            signature_verified: Some(installed.report.signature_verified),
            publisher_trusted: Some(installed.report.publisher_trusted),
            compatibility_verified: Some(installed.report.compatibility_verified),
            manifest_digest: installed.manifest_digest,
            provenance: installed.provenance.clone(),
            issues: Some(installed.report.issues.clone()),
            position: Some(history.position()),
        })),
        InstallOutcome::Rejected(rejected) => {
            let problem = rejected_install_error(&rejected.report, &rejected.trust_digest);
            Some(Err(problem.with_position(history.position())))
        }
    }
}

/// Returns the error for a rejected installation. It has the code of the first issue, and its findings list all
/// issues.
fn rejected_install_error(report: &VerificationReport, trust: &Digest) -> Problem {
    let first = report.issues.first();
    let code = first
        .and_then(|issue| issue.code.parse::<Code>().ok())
        .unwrap_or(Code::ManifestInvalid);
    let detail = match first {
        Some(issue) => format!(
            "{} (checked against the trust document `{trust}`)",
            issue.message
        ),
        None => code.advice().to_owned(),
    };
    let findings = report.issues.iter().map(|issue| Finding {
        path: if issue.is_lowering {
            LOWERING_REASON_PATH.to_owned()
        } else {
            String::new()
        },
        code: issue.code.clone(),
        message: issue.message.clone(),
    });
    Problem::new(code, detail).with_findings(findings.collect())
}

pub(crate) async fn disable(
    call: &Call<'_>,
    input: DisableInput,
) -> Result<DisableOutput, Problem> {
    let aggregate = AggregateId::skill(call.principal.workspace.clone(), &input.skill_key);
    let by = call.resolve_actor(Some(&input.disabled_by))?;
    let version = input.version.as_ref();
    let reason = input.reason.as_deref();
    let done = call
        .commit::<Skill, _>(&aggregate, |history, now| {
            skill::disable(history.state(), &input.skill_key, version, &by, reason, now)
                .map_err(IntoProblem::problem)
        })
        .await?;
    let installed = done.history.state().installed.iter();
    let disabled_at = installed
        .filter(|(installed, _)| version.is_none_or(|requested| requested.as_str() == *installed))
        .filter_map(|(_, installation)| Some(installation.disabled.as_ref()?.disabled_at))
        .max();
    Ok(DisableOutput {
        skill_key: input.skill_key,
        status: SkillStatus::Disabled,
        disabled_at: disabled_at.ok_or_else(|| {
            Problem::new(
                Code::Internal,
                "the skill was disabled, but the folded state does not reflect it",
            )
        })?,
        version: input.version,
        position: Some(done.history.position()),
    })
}
