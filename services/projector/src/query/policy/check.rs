//! `controlPlane.policy.check`

use std::{path::Path, sync::Arc, time::Duration};

use auth::principals::Principal;
use compiler::{
    input::{one_finding, parse_with_schema},
    schema::findings::INVALID_VALUE,
};
use contracts::{
    canonical::parsing::{Reader, file},
    ids::WorkspaceId,
    operations::policy_check::{CheckInput, CheckOutput, TestResult},
    problem::Problem,
    time::Timestamp,
};
use domain::catalogue::{ActivePolicy, Catalogue};
use offline::{Workspace, diagnostics, references, suite::Suite};
use policy::limits::resets;
use tokio::time::Instant;

use crate::{log, query_context::Api};

/// The time limit for all test cases of a request.
const TESTS_TIMEOUT: Duration = Duration::from_secs(10);

pub async fn check(
    api: &Api,
    principal: &Principal,
    input: CheckInput,
) -> Result<CheckOutput, Problem> {
    let permit = api.engines.acquire_for_simulation(principal).await?;
    let catalogue = log::catalogue(&api.host).await?;
    let workspace = principal.workspace.clone();
    let now = api.host.now();
    permit
        .run_blocking(move || check_bundle(input, workspace, &catalogue, now))
        .await?
}

fn check_bundle(
    input: CheckInput,
    id: WorkspaceId,
    catalogue: &Catalogue,
    now: Timestamp,
) -> Result<CheckOutput, Problem> {
    let suite = input
        .tests
        .as_deref()
        .map(parse_suite)
        .transpose()
        .map_err(|it| one_finding("/tests", INVALID_VALUE, it))?;
    let bundle = Arc::new(input.bundle);
    let loaded = diagnostics::load(&bundle);
    let errors = loaded.as_ref().err().into_iter().flatten();
    let mut output = CheckOutput {
        findings: errors
            .map(|it| diagnostics::locate(&bundle, it).0)
            .collect(),
        warnings: diagnostics::omissions(&bundle, loaded.as_ref().ok()),
        hash: bundle.hash().ok(),
        cases: None,
        untested_rules: None,
        position: Some(log::catalogue_position(catalogue.sequence())),
    };
    let Ok(engine) = loaded else {
        return Ok(output);
    };
    let hash = bundle
        .hash()
        .map_err(|it| one_finding("/bundle", INVALID_VALUE, it.to_string()))?;
    if let Some(active) = catalogue.active_policy(&id) {
        output
            .warnings
            .extend(resets::warnings(&active.bundle, &bundle, now));
    }
    let policy = ActivePolicy {
        hash,
        bundle: Arc::clone(&bundle),
    };
    let started = Instant::now();
    let workspace = Workspace::with_installed_skills(id, catalogue, policy, move || {
        started.elapsed() > TESTS_TIMEOUT
    });
    output.warnings.extend(references::warnings(
        &engine,
        &bundle,
        &workspace.actions(),
        |it| it.action.to_string(),
    ));
    if let Some(suite) = suite {
        let results: Vec<_> = suite
            .cases
            .iter()
            .map(|it| it.run(&workspace, ""))
            .collect();
        let is_untested = |rule: &&String| {
            !suite.exempt_rules.contains(*rule)
                && !results.iter().any(|it| it.rules.contains(*rule))
        };
        output.untested_rules = Some(engine.policy_ids().filter(is_untested).cloned().collect());
        output.cases = Some(
            results
                .into_iter()
                .map(|it| TestResult {
                    name: it.name,
                    failures: it.failures,
                    details: it.details,
                })
                .collect(),
        );
    }
    Ok(output)
}

fn parse_suite(text: &str) -> Result<Suite, String> {
    let document = file::decode(text.as_bytes(), Path::new("")).map_err(|it| it.to_string())?;
    let value = Reader::DOCUMENT
        .value(document.json.as_bytes())
        .map_err(|it| it.to_string())?;
    let mut suite: Suite = parse_with_schema(&Suite::schema(), &value).map_err(|findings| {
        let errors: Vec<_> = findings
            .iter()
            .map(|it| format!("`{}`: {}", it.path, it.message))
            .collect();
        errors.join("; ")
    })?;
    if suite.requests_mut().any(|it| it.draft_file.is_some()) {
        return Err("the server cannot read a `draftFile`: put its content in `draft`".to_owned());
    }
    Ok(suite)
}
