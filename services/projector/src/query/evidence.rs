//! `controlPlane.evidence.checkpoint` and `.get`

use anyhow::Context as _;
use auth::principals::Principal;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{
    canonical::Digest,
    ids::{ExecutionId, WorkspaceId},
    operations::{
        access::{Access, AccessKind},
        evidence::{CheckpointInput, CheckpointOutput, GetInput, GetOutput, Proved},
    },
    position::Positions,
    problem::{Code, Problem},
    subject::AggregateId,
};
use domain::evidence::{
    checkpoint::{CheckpointSigner, Name},
    completeness::{CatalogueBound, CompletenessClaim},
    consistency::Proofs,
};
use edge::{access, config::Checkpoints};

use crate::{
    database::read::evidence::{EvidenceEvent, LogSnapshot},
    log,
    query_context::Api,
};

/// The maximum size of the events in one response. It is enough for a step with the largest inputs and the largest
/// result. A caller who needs more can export the log.
const BYTES_MAX: usize = 96 * 1024 * 1024;

/// Loads the signer of this log's checkpoints, if one is configured.
pub fn load_signer(settings: &Checkpoints) -> anyhow::Result<Option<CheckpointSigner>> {
    let Some(file) = &settings.key_file else {
        return Ok(None);
    };
    let name: Name = settings.name.parse()?;
    let unusable = || format!("cannot use the key `{}`", file.display());
    let pem = std::fs::read_to_string(file).with_context(unusable)?;
    let key = skills::key::private_key_from_pem(&pem).with_context(unusable)?;
    Ok(Some(CheckpointSigner::new(name, key)))
}

pub async fn checkpoint(
    api: &Api,
    principal: &Principal,
    input: CheckpointInput,
) -> Result<CheckpointOutput, Problem> {
    let checkpoint_signer = require_signer(api)?;
    wait_until_current(api, input.at_least.as_ref()).await?;
    let _permit = api.limiter.acquire(principal).await?;
    let mut snapshot = api.reader.log_snapshot().await?;
    let checkpoint = snapshot.checkpoint(api.host.now()).await?;
    let restores = api.host.catalogue.unconfirmed().restores().all().to_vec();
    Ok(CheckpointOutput {
        restores: (!restores.is_empty()).then_some(restores),
        checkpoint: checkpoint_signer.sign(&checkpoint),
        verifier: checkpoint_signer.verifier().to_string(),
        consistency: consistency(&mut snapshot, input.since.as_ref()).await?,
        position: Some(snapshot.position().clone()),
    })
}

pub async fn get(api: &Api, principal: &Principal, input: GetInput) -> Result<GetOutput, Problem> {
    let checkpoint_signer = require_signer(api)?;
    wait_until_current(api, input.at_least.as_ref()).await?;
    let _permit = api.limiter.acquire(principal).await?;
    let mut snapshot = api.reader.log_snapshot().await?;
    let workspace = principal.workspace.clone();
    let execution = input.execution_id;
    let found = collect_events(&mut snapshot, &workspace, execution).await?;
    let mut entries = Vec::new();
    let mut hashes = Vec::new();
    for found in found {
        hashes.push(found.hash);
        let proof = snapshot.inclusion_proof(found.position).await?;
        entries.push(attach_proof(found, proof));
    }
    let mut checkpoint = snapshot.checkpoint(api.host.now()).await?;
    let claim = CompletenessClaim::new(workspace.clone(), execution, &hashes);
    checkpoint.claim = Some(claim);
    access::note(Access {
        execution_id: Some(execution),
        ..Access::of(AccessKind::Export)
    });
    Ok(GetOutput {
        workspace_id: workspace,
        execution_id: execution,
        checkpoint: checkpoint_signer.sign(&checkpoint),
        verifier: checkpoint_signer.verifier().to_string(),
        entries,
        consistency: consistency(&mut snapshot, input.since.as_ref()).await?,
        position: Some(snapshot.position().clone()),
    })
}

/// Waits until the read model has caught up with the log. The signature must cover the log's contents, not just
/// what the read model has read so far.
async fn wait_until_current(api: &Api, at_least: Option<&Positions>) -> Result<(), Problem> {
    api.read_position.wait_for(at_least).await?;
    let end = log::end_positions(&api.host, api.host.journal.streams()).await?;
    api.read_position.wait_for(Some(&end)).await
}

/// Returns a Merkle consistency proof for each stream that has reached its position in `since`. A shorter stream
/// needs no proof, because its size already shows that events are missing.
async fn consistency(
    snapshot: &mut LogSnapshot,
    since: Option<&Positions>,
) -> Result<Option<Proofs>, Problem> {
    let Some(since) = since else {
        return Ok(None);
    };
    let mut proofs = Proofs::new();
    for position in since.iter() {
        if snapshot.position().get(position.stream) >= position.sequence {
            let proof = snapshot.consistency_proof(position).await?;
            proofs.insert(position.stream.name(), proof);
        }
    }
    Ok(Some(proofs))
}

/// Returns the skill and policy events that an execution's decisions were based on, followed by its own events.
async fn collect_events(
    snapshot: &mut LogSnapshot,
    workspace: &WorkspaceId,
    execution: ExecutionId,
) -> Result<Vec<EvidenceEvent>, Problem> {
    let aggregate = AggregateId::execution(workspace.clone(), execution);
    let mut bytes_max = BYTES_MAX;
    let execution = snapshot.execution(&aggregate, &mut bytes_max).await?;
    let execution = require_within_limit(execution)?;
    if execution.is_empty() {
        let position = snapshot.position().clone();
        return Err(Problem::of(Code::ExecutionNotFound).with_position(position));
    }
    if execution.first().is_some_and(|it| it.raw.stub().is_some()) {
        return Err(Problem::of(Code::Erased));
    }
    let mut decided_on = CatalogueBound::empty();
    for recorded in execution.iter().flat_map(|it| it.raw.decode()) {
        decided_on.add(&recorded);
    }
    let catalogue = snapshot.catalogue(workspace, decided_on, &mut bytes_max);
    let mut found = require_within_limit(catalogue.await?)?;
    found.extend(execution);
    Ok(found)
}

fn attach_proof(found: EvidenceEvent, proof: Vec<Digest>) -> Proved {
    let position = found.position;
    let raw = found.raw;
    Proved {
        stream: position.stream.name(),
        sequence: position.sequence,
        subject: raw.subject,
        headers: raw.headers,
        payload: STANDARD.encode(&raw.payload),
        proof,
        stored_at: found.stored_at,
    }
}

fn require_signer(api: &Api) -> Result<&CheckpointSigner, Problem> {
    let checkpoint_signer = api.signer.as_ref();
    checkpoint_signer.ok_or_else(|| Problem::of(Code::NotSigned))
}

fn require_within_limit(found: Option<Vec<EvidenceEvent>>) -> Result<Vec<EvidenceEvent>, Problem> {
    found.ok_or_else(|| {
        let detail = format!(
            "the evidence exceeds {BYTES_MAX} bytes: export the log with `events export` and verify it \
             against a checkpoint"
        );
        Problem::new(Code::AnswerTooLarge, detail)
    })
}
