//! `controlPlane.approval.list`

use std::{collections::BTreeSet, sync::Arc};

use auth::principals::Principal;
use contracts::{
    facts::Actor,
    ids::WorkspaceId,
    limit::Tally,
    operations::action::MoneyInput,
    operations::approval::{ActionOutline, ApprovalSummary, ListInput, ListOutput},
    operations::overview::BudgetUsage,
    problem::Problem,
    registry::{Grant, OperationName},
    time::Timestamp,
};
use domain::catalogue::Catalogue;

use super::{
    Findings, cursor::ListId, policy::outlines::BundleOutline, quorum::Approvers, similar,
};
use crate::{
    database::read::approvals::{ApprovalCursor, ApprovalFilter, PendingApproval},
    log, ownership,
    payload_access::{PayloadReader, Target, Viewer},
    query_context::Api,
    secrets, summaries,
};

/// The size of the largest input schema that is repeated in each entry.
const SCHEMA_BYTES_MAX: usize = 16 * 1024;

/// Lists pending approvals. A caller without the `execution.approve` grant sees them only if the request sets
/// `all`.
pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    let list_id = ListId::of(OperationName::ApprovalList, &principal.workspace, &input);
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    let after = list_id.read(input.cursor.as_deref(), parse_cursor, &mut findings);
    findings.finish()?;
    api.read_position
        .wait_for_lists(input.at_least.as_ref())
        .await?;
    let may_vote = Grant::ExecutionApprove.is_held_by(&principal.actor);
    let approval_filter = ApprovalFilter {
        workspace: principal.workspace.clone(),
        execution: input.execution_id,
        voter: may_vote.then(|| principal.actor.clone()),
        all: input.all == Some(true),
        audience: ownership::limit(principal, OperationName::ApprovalList).cloned(),
        now: api.host.now(),
    };
    let mut page = api
        .reader
        .approvals(&approval_filter, after.as_ref(), limit)
        .await?;
    let next_cursor = page
        .continues_after()
        .map(|last| list_id.cursor_after(&key(&last.summary)));
    let target = input.execution_id.map_or(Target::Any, Target::Execution);
    let mut viewer = Viewer::of(api, principal);
    if input.omit_payloads == Some(true) {
        viewer = viewer.without_payloads();
    }
    mask_task_secrets(api, &viewer, &target, &mut page.items).await?;
    let summaries = page.items.iter_mut().map(|it| &mut it.summary);
    let rejections = summaries.flat_map(|it| it.rejections.iter_mut().flatten());
    let rejections = rejections.collect();
    similar::mask_reasons(api, &principal.workspace, rejections).await?;
    // The list must stay available while the broker is not, so the catalog is not confirmed.
    let catalogue = api.host.catalogue.unconfirmed();
    let workspace = &principal.workspace;
    let principals = api.authenticator.principals();
    let approvers = Approvers::of(workspace, catalogue.principals(), principals);
    // Thresholds are part of the policy, but an approver must know how much of a budget a call uses.
    let bundle = if (may_vote || Grant::PolicyRead.is_held_by(&principal.actor))
        && page.items.iter().any(|it| it.budget_facts.is_some())
    {
        api.engines.outlines.of(workspace, &catalogue).await
    } else {
        Arc::default()
    };
    let with_details = |mut item: PendingApproval| {
        let budgets = budget_impact(&bundle, &item);
        let summary = &mut item.summary;
        let requester = item.requester.as_ref();
        let is_revoked =
            requester.is_some_and(|it| catalogue.principals().is_revoked(workspace, it));
        let step = requester.zip(summary.uses.as_ref());
        let hold = step.and_then(|(by, pin)| catalogue.covering_hold(workspace, by, pin));
        let barred: Vec<_> = requester.into_iter().flat_map(Actor::names).collect();
        let is_reachable = approvers.can_reach(&summary.approval, &barred, approval_filter.now);
        summary.requester_revoked = is_revoked.then_some(true);
        summary.held = hold.map(|_| true);
        summary.definition = outline(&catalogue, workspace, summary);
        if let Some(impact) = &mut summary.impact {
            impact.budgets = budgets;
        }
        summary.quorum_unreachable = (!is_reachable).then_some(true);
        item
    };
    let mut items = Vec::new();
    for mut item in page.items {
        let id = item.summary.execution_id;
        let reader = viewer.of_listed(id, item.requester.as_ref(), target.clone());
        let reader = reader.await?;
        if approval_filter.audience.is_some() {
            similar::restrict(api, &viewer, &reader, &mut item.summary).await?;
        }
        let task_reader = match &item.task {
            // The user's request is what an approver compares a call with.
            Some(task) if reader.is_requester() || !reader.is_in_audience() => {
                viewer.of_request(task.agent.as_ref(), target.clone())
            }
            Some(_) | None => reader.clone(),
        };
        items.push(redact_for_caller(&reader, &task_reader, with_details(item)));
    }
    Ok(ListOutput {
        next_cursor,
        items,
        total: page.total,
        position: Some(page.position),
    })
}

fn budget_impact(bundle: &BundleOutline, item: &PendingApproval) -> Vec<BudgetUsage> {
    let Some(facts) = &item.budget_facts else {
        return Vec::new();
    };
    let summary = &item.summary;
    let thresholds = &bundle.thresholds;
    let current_usage = || {
        facts
            .limits
            .iter()
            .map(|(name, it)| thresholds.usage(name, &it.window, &it.tally))
            .collect()
    };
    let Some(batch) = &summary.approval.batch else {
        return current_usage();
    };
    let Some(engine) = &bundle.engine else {
        return current_usage();
    };
    let Some(requester) = &item.requester else {
        return current_usage();
    };
    let added = Tally {
        count: batch.remaining,
        amount: summary.amount.clone(),
        ..facts.total()
    };
    let totals = engine.batch_totals(requester, facts, &added, summary.opened_at);
    totals
        .iter()
        .map(|(counter, total)| thresholds.usage(&counter.name, &counter.window, total))
        .collect()
}

fn outline(
    catalogue: &Catalogue,
    workspace: &WorkspaceId,
    summary: &ApprovalSummary,
) -> Option<ActionOutline> {
    let pin = summary.uses.as_ref()?;
    let name = summary.action.as_ref()?;
    let (_, action) = catalogue.action(workspace, pin, name)?;
    let scopes = [pin.key.to_string(), format!("{}/{name}", pin.key)];
    let in_policy = scopes.iter().filter_map(|it| {
        catalogue
            .active_policy(workspace)?
            .bundle
            .tasks
            .sensitive_inputs
            .get(it)
    });
    let amount_inputs = action
        .amount
        .iter()
        // No single input contains an amount that is a sum.
        .filter(|it| !it.is_sum())
        .flat_map(|it| [&it.minor, &it.decimal, &it.currency]);
    Some(ActionOutline {
        effect: action.effect,
        sensitive_inputs: action
            .sensitive_inputs
            .as_ref()
            .or(action.targets.as_ref())
            .into_iter()
            .chain(in_policy)
            .flat_map(Clone::clone)
            .collect(),
        amount_inputs: amount_inputs.flatten().cloned().collect(),
        money_inputs: action.amount.as_ref().map(MoneyInput::list),
        description: action.description.clone(),
        input_schema: (action.input.to_string().len() <= SCHEMA_BYTES_MAX)
            .then(|| action.input.clone()),
    })
}

/// Masks the secrets that an entry shares with its task. Those of its own execution were masked when it was stored.
async fn mask_task_secrets(
    api: &Api,
    viewer: &Viewer,
    target: &Target,
    items: &mut Vec<PendingApproval>,
) -> Result<(), Problem> {
    let tasks: BTreeSet<_> = items
        .iter()
        .filter_map(|it| Some(it.task.as_ref()?.overview.task_id))
        .collect();
    for id in tasks {
        let secrets = secrets::of_task(api, viewer.workspace(), id).await;
        let Some(secrets) = log::unless_erased(secrets)? else {
            items.retain(|it| it.task.as_ref().is_none_or(|it| it.overview.task_id != id));
            continue;
        };
        // The requests of one execution are usually adjacent.
        let mut derived = None;
        for PendingApproval { summary, task, .. } in &mut *items {
            let Some(task) = task.as_mut().filter(|it| it.overview.task_id == id) else {
                continue;
            };
            if summary
                .inputs
                .as_mut()
                .is_some_and(|it| secrets.mask_data(it))
            {
                summary.inputs_are_masked = Some(true);
            }
            // A truncated input may have lost the secret that a scope is a part of.
            if !secrets.is_empty() {
                secrets::mask_scopes(summary.standing.as_mut(), summary.inputs.as_ref());
            }
            let stored = summary.summary.take();
            secrets::mask(&secrets, summary)?;
            summary.summary = stored;
            if !secrets.is_empty() {
                let id = summary.execution_id;
                if derived.as_ref().is_none_or(|it: &(_, _)| it.0 != id) {
                    let loaded = summaries::load(api, viewer, id, target.clone());
                    derived = Some((id, loaded.await?));
                }
                let call = derived
                    .as_ref()
                    .and_then(|it| it.1.as_ref()?.call(&summary.step_id));
                summary.summary = call.cloned();
            }
            secrets::mask(&secrets, &mut task.overview)?;
        }
    }
    Ok(())
}

/// Returns the entry as shown to the caller, omitting the inputs if the caller may not see them.
fn redact_for_caller(
    reader: &PayloadReader,
    task_reader: &PayloadReader,
    item: PendingApproval,
) -> ApprovalSummary {
    let PendingApproval {
        mut summary, task, ..
    } = item;
    summary.task = task.map(|it| super::task_list::redact(task_reader, it.overview));
    if summary
        .task
        .as_ref()
        .is_some_and(|it| it.status.has_ended())
    {
        summary.standing = None;
    }
    if reader.require().is_err() {
        summary.summary.iter_mut().for_each(::summary::hide_values);
        summary.inputs = None;
        summary.inputs_are_cut = None;
        summary.inputs_are_masked = None;
        if let Some(impact) = &mut summary.impact {
            impact.origins = None;
            impact.item_amounts = None;
        }
        if let Some(options) = &mut summary.standing {
            options.vary.clear();
            for scope in &mut options.scopes {
                scope.values.clear();
            }
        }
        for change in summary.changes.iter_mut().flatten() {
            change.fields = None;
            change.has_more_fields = None;
        }
    }
    summary
}

fn key(item: &ApprovalSummary) -> String {
    let expires = item.approval.expires_at.as_millis();
    format!("{expires} {} {}", item.execution_id, item.step_id)
}

fn parse_cursor(key: &str) -> Option<ApprovalCursor> {
    let mut parts = key.splitn(3, ' ');
    Some(ApprovalCursor {
        expires: Timestamp::from_millis(parts.next()?.parse().ok()?),
        execution: parts.next()?.parse().ok()?,
        step: parts.next()?.parse().ok()?,
    })
}
