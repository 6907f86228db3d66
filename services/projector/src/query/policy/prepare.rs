//! `controlPlane.policy.prepare`

use auth::principals::Principal;
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    bundle::Bundle,
    ids::WorkspaceId,
    operations::policy_prepare::{PrepareInput, PrepareOutput, RULES_MAX, RuleNote},
    problem::{Code, Problem},
    rule::Rule,
};
use domain::{catalogue::Catalogue, policy::NO_POLICY};
use policy::defaults::default_bundle;
use rules::prepare::Current;

use crate::{log, query::action, query_context::Api};

enum Change {
    Rules(Vec<Rule>),
    Restore(Box<Bundle>),
}

pub async fn prepare(
    api: &Api,
    principal: &Principal,
    input: PrepareInput,
) -> Result<PrepareOutput, Problem> {
    let workspace = principal.workspace.clone();
    let change = match (input.rules, input.restore) {
        (Some(rules), None) if rules.len() > RULES_MAX => {
            let message = format!("must have at most {RULES_MAX} rules");
            return Err(one_finding("/rules", INVALID_VALUE, message));
        }
        (Some(rules), None) => Change::Rules(rules),
        (None, Some(hash)) => {
            let (found, _) = api.reader.policy(&workspace, Some(&hash)).await?;
            let found = found.ok_or_else(|| Problem::of(Code::PolicyNotFound))?;
            Change::Restore(Box::new(found.bundle))
        }
        (Some(_), Some(_)) | (None, None) => {
            let message = "specify exactly one of `rules` and `restore`".to_owned();
            return Err(one_finding("/rules", INVALID_VALUE, message));
        }
    };
    let permit = api.engines.acquire_for_simulation(principal).await?;
    let catalogue = log::catalogue(&api.host).await?;
    let output = permit.run_blocking(move || apply(&change, &workspace, &catalogue));
    output.await
}

fn apply(change: &Change, workspace: &WorkspaceId, catalogue: &Catalogue) -> PrepareOutput {
    let active = catalogue.active_policy(workspace);
    let default = default_bundle();
    let principals = catalogue.principals().in_workspace(workspace);
    let principals: Vec<_> = principals.map(|(id, it)| it.history.summary(id)).collect();
    let current = Current {
        bundle: active.map_or(&default, |it| it.bundle.as_ref()),
        actions: &action::installed(catalogue, workspace),
        principals: &principals,
    };
    let candidate = match change {
        Change::Rules(rules) => current.with_rules(rules),
        Change::Restore(earlier) => current.restoring(earlier),
    };
    let empty = PrepareOutput {
        based_on: active.map_or(NO_POLICY, |it| it.hash),
        errors: Vec::new(),
        warnings: Vec::new(),
        newly_automatic: Vec::new(),
        lowered_risks: Vec::new(),
        kept: Vec::new(),
        bundle: None,
        position: Some(log::catalogue_position(catalogue.sequence())),
    };
    match candidate {
        Ok(candidate) => PrepareOutput {
            warnings: candidate.warnings.into_iter().map(note).collect(),
            newly_automatic: candidate.newly_automatic,
            lowered_risks: candidate.lowered_risks,
            kept: candidate.kept,
            bundle: Some(candidate.bundle),
            ..empty
        },
        Err(problems) => PrepareOutput {
            errors: problems.into_iter().map(note).collect(),
            ..empty
        },
    }
}

fn note(problem: rules::problem::Problem) -> RuleNote {
    let index = problem.at.strip_prefix("/rules/");
    RuleNote {
        rule: index.and_then(|it| it.split('/').next()?.parse().ok()),
        message: problem.message,
    }
}
