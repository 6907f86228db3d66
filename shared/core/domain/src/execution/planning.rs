//! The planner's decisions: turns an intent or a submitted draft into a plan, a draft request or a rejection.

use compiler::compile::{self, CompileError, CompiledPlan, Source};
use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        planner::{DraftRequested, PlanCompiled, PlanRejected, PlanSource, RejectionCause},
    },
    ids::PlanId,
    operations::intent::DENIAL_FIELD,
    plan::Finding,
    time::Timestamp,
};

use super::state::{Execution, ExecutionState, Stage};
use crate::catalogue::Catalogue;

/// Number of drafts accepted from an external planner before the plan is rejected permanently.
pub const DRAFTS_MAX: u32 = 5;

/// Time allowed for an external planner to submit each draft: 1 hour.
pub const DRAFT_EXPIRES_AFTER_MS: u64 = 60 * 60 * 1000;

/// The code of the finding for a message that its channel has not accepted.
pub const MESSAGE_DENIED: &str = "MESSAGE_DENIED";

/// Returns the events that the planner appends next.
pub fn decide(state: &Execution, catalogue: &Catalogue, now: Timestamp) -> Vec<Event> {
    let Execution::Valid(known) = state else {
        // The execution does not exist, or its history is corrupt.
        return Vec::new();
    };
    if known.stop.is_some() {
        // Nothing to plan: the executor finishes a stopping execution.
        return Vec::new();
    }
    match &known.stage {
        Stage::Received => plan_intent(known, catalogue, now),
        Stage::Drafted { draft, .. } if let Some(reason) = &draft.declined => {
            let finding = Finding {
                path: String::new(),
                code: "DRAFT_DECLINED".to_owned(),
                message: reason.clone(),
            };
            vec![rejected_uncompiled(known, vec![finding], catalogue, now)]
        }
        Stage::Drafted { attempt, draft } => {
            let source = Source::Draft {
                draft: &draft.draft,
                origin: PlanSource::Draft {
                    draft_id: draft.draft_id,
                },
            };
            let is_final = *attempt >= DRAFTS_MAX;
            vec![compiled(known, source, catalogue, is_final, now)]
        }
        Stage::DraftRejected { attempt, .. } => vec![request_draft(known, attempt + 1, now)],
        Stage::AwaitingDraft { expires_at, .. } if now >= *expires_at => {
            vec![draft_timed_out(known, now)]
        }
        // Nothing to do: either the draft is not yet overdue, or planning has finished.
        Stage::AwaitingDraft { .. }
        | Stage::Compiled { .. }
        | Stage::Verified(_)
        | Stage::Running(_)
        | Stage::Rejected { .. }
        | Stage::Completed { .. }
        | Stage::Failed { .. } => Vec::new(),
    }
}

fn plan_intent(known: &ExecutionState, catalogue: &Catalogue, now: Timestamp) -> Vec<Event> {
    let intent = &known.intent;
    let denial = intent.metadata.as_ref().and_then(|it| it.get(DENIAL_FIELD));
    if known.rules.record_denied_messages()
        && let Some(reason) = denial.and_then(serde_json::Value::as_str)
    {
        let finding = Finding {
            path: String::new(),
            code: MESSAGE_DENIED.to_owned(),
            message: reason.to_owned(),
        };
        return vec![rejected_uncompiled(known, vec![finding], catalogue, now)];
    }
    if let Some(draft) = &intent.draft {
        let source = Source::Draft {
            draft,
            origin: PlanSource::Intent,
        };
        return vec![compiled(known, source, catalogue, true, now)];
    }
    match compile::find_playbook(
        &intent.text,
        intent.metadata.as_ref(),
        &known.workspace,
        catalogue,
    ) {
        Ok(Some(source)) => vec![compiled(known, source, catalogue, true, now)],
        Ok(None) => vec![request_draft(known, 1, now)],
        Err(findings) => vec![rejected_uncompiled(known, findings, catalogue, now)],
    }
}

/// Rejects an intent for which there is no draft to compile.
fn rejected_uncompiled(
    known: &ExecutionState,
    findings: Vec<Finding>,
    catalogue: &Catalogue,
    now: Timestamp,
) -> Event {
    // INVARIANT: the digest covers the messages of these findings, so rewording them would break replay.
    let error = CompileError {
        facts_digest: contracts::facts::facts_digest(&findings),
        findings,
    };
    rejected(known, error, catalogue, true, now)
}

fn compiled(
    known: &ExecutionState,
    source: Source<'_>,
    catalogue: &Catalogue,
    is_final: bool,
    now: Timestamp,
) -> Event {
    match compile::compile_with_rules(known.rules, source, &known.workspace, catalogue) {
        Ok(CompiledPlan {
            plan,
            hash,
            pins,
            source,
            warnings,
            facts_digest,
        }) => PlanCompiled {
            warnings,
            execution_id: known.id,
            plan_id: PlanId::derive(known.id, &hash),
            compiled_at: now,
            step_count: u32::try_from(plan.steps.len()).unwrap_or(u32::MAX),
            deterministic_hash: hash,
            plan,
            pins,
            source,
            compiler_version: known.rules.compiler(),
            catalogue: catalogue.sequence(),
            facts_digest,
            rules: RULES_VERSION,
        }
        .into(),
        Err(error) => rejected(known, error, catalogue, is_final, now),
    }
}

fn rejected(
    known: &ExecutionState,
    error: CompileError,
    catalogue: &Catalogue,
    is_final: bool,
    now: Timestamp,
) -> Event {
    PlanRejected {
        execution_id: known.id,
        plan_id: None,
        rejected_at: now,
        reasons: Some(format_reasons(&error.findings)),
        cause: RejectionCause::Compile,
        findings: error.findings,
        is_final,
        catalogue: Some(catalogue.sequence()),
        facts_digest: Some(error.facts_digest),
        rules: RULES_VERSION,
    }
    .into()
}

fn format_reasons(findings: &[Finding]) -> Vec<String> {
    findings
        .iter()
        .map(|finding| {
            format!(
                "{} at `{}`: {}",
                finding.code, finding.path, finding.message
            )
        })
        .collect()
}

fn request_draft(known: &ExecutionState, attempt: u32, now: Timestamp) -> Event {
    assert!(
        attempt <= DRAFTS_MAX,
        "no draft is requested after the last one was rejected"
    );
    DraftRequested {
        execution_id: known.id,
        attempt,
        requested_at: now,
        expires_at: now.plus_ms(DRAFT_EXPIRES_AFTER_MS),
        rules: RULES_VERSION,
    }
    .into()
}

fn draft_timed_out(known: &ExecutionState, now: Timestamp) -> Event {
    PlanRejected {
        execution_id: known.id,
        plan_id: None,
        rejected_at: now,
        reasons: Some(vec![format!(
            "no planner submitted a draft within the limit of {} minutes",
            DRAFT_EXPIRES_AFTER_MS / 60_000
        )]),
        cause: RejectionCause::DraftTimeout,
        findings: Vec::new(),
        is_final: true,
        catalogue: None,
        facts_digest: None,
        rules: RULES_VERSION,
    }
    .into()
}
