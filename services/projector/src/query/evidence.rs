//! `controlPlane.evidence.checkpoint` and `.get`

use anyhow::Context as _;
use auth::principals::Principal;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{
    canonical::Digest,
    ids::{ExecutionId, WorkspaceId},
    operations::evidence::{CheckpointInput, CheckpointOutput, GetInput, GetOutput, Proved},
    position::Positions,
    problem::{Code, Problem},
    subject::AggregateId,
};
use domain::evidence::{
    checkpoint::{Checkpoint, Name, Signatory},
    growth::Proofs,
    shown::{DecidedOn, Shown},
};
use edge::config::Checkpoints;

use crate::{
    api::{Api, unreadable},
    database::read::evidence::{Found, Moment},
    log,
};

/// The maximum size of the events in one response. It is enough for a step with the largest inputs and the largest
/// result. A caller who needs more can export the log.
const BYTES_MAX: usize = 96 * 1024 * 1024;

/// Loads the signer of this log's checkpoints, if one is configured.
pub fn signatory(settings: &Checkpoints) -> anyhow::Result<Option<Signatory>> {
    let Some(file) = &settings.key_file else {
        return Ok(None);
    };
    let name: Name = settings.name.parse()?;
    let unusable = || format!("cannot use the key `{}`", file.display());
    let pem = std::fs::read_to_string(file).with_context(unusable)?;
    let key = skills::key::private_key_from_pem(&pem).with_context(unusable)?;
    Ok(Some(Signatory::new(name, key)))
}

pub async fn checkpoint(
    api: &Api,
    principal: &Principal,
    input: CheckpointInput,
) -> Result<CheckpointOutput, Problem> {
    let signatory = signs(api)?;
    is_current(api, input.at_least.as_ref()).await?;
    let _turn = api.turns.take(principal).await?;
    let mut moment = api.reader.moment().await.map_err(|it| unreadable(&it))?;
    let checkpoint = moment.checkpoint(api.host.now()).await;
    let checkpoint = checkpoint.map_err(|error| unreadable(&error))?;
    Ok(CheckpointOutput {
        checkpoint: signatory.sign(&checkpoint),
        verifier: signatory.verifier().to_string(),
        consistency: consistency(&mut moment, input.since.as_ref()).await?,
        position: Some(moment.position().clone()),
    })
}

pub async fn get(api: &Api, principal: &Principal, input: GetInput) -> Result<GetOutput, Problem> {
    let signatory = signs(api)?;
    is_current(api, input.at_least.as_ref()).await?;
    let _turn = api.turns.take(principal).await?;
    let mut moment = api.reader.moment().await.map_err(|it| unreadable(&it))?;
    let (workspace, execution) = (principal.workspace.clone(), input.execution_id);
    let found = found(&mut moment, &workspace, execution).await?;
    let (mut entries, mut hashes) = (Vec::new(), Vec::new());
    for found in found {
        hashes.push(found.hash);
        let proof = moment.includes(found.position).await;
        entries.push(proved(found, proof.map_err(|error| unreadable(&error))?));
    }
    let checkpoint = moment.checkpoint(api.host.now()).await;
    let checkpoint = Checkpoint {
        shown: Some(Shown::new(workspace.clone(), execution, &hashes)),
        ..checkpoint.map_err(|error| unreadable(&error))?
    };
    Ok(GetOutput {
        workspace_id: workspace,
        execution_id: execution,
        checkpoint: signatory.sign(&checkpoint),
        verifier: signatory.verifier().to_string(),
        entries,
        consistency: consistency(&mut moment, input.since.as_ref()).await?,
        position: Some(moment.position().clone()),
    })
}

/// Waits until the read model has caught up with the log. The signature must cover the log's contents, not just
/// what the read model has read so far.
async fn is_current(api: &Api, at_least: Option<&Positions>) -> Result<(), Problem> {
    api.reached.at_least(at_least).await?;
    let end = log::end(&api.host, api.host.journal.streams()).await?;
    api.reached.at_least(Some(&end)).await
}

/// Returns a consistency proof for each stream that is at least as long as in `since`. A shorter stream needs no
/// proof, because its size already shows that events are missing.
async fn consistency(
    moment: &mut Moment,
    since: Option<&Positions>,
) -> Result<Option<Proofs>, Problem> {
    let Some(since) = since else {
        return Ok(None);
    };
    let mut proofs = Proofs::new();
    for position in since.iter() {
        if moment.position().get(position.stream) >= position.sequence {
            let proof = moment.grew(position).await;
            let proof = proof.map_err(|error| unreadable(&error))?;
            proofs.insert(position.stream.name(), proof);
        }
    }
    Ok(Some(proofs))
}

/// Returns the skill and policy events that an execution's decisions were based on, followed by its own events.
async fn found(
    moment: &mut Moment,
    workspace: &WorkspaceId,
    execution: ExecutionId,
) -> Result<Vec<Found>, Problem> {
    let aggregate = AggregateId::execution(workspace.clone(), execution);
    let mut bytes_max = BYTES_MAX;
    let execution = moment.execution(&aggregate, &mut bytes_max).await;
    let execution = bounded(execution.map_err(|error| unreadable(&error))?)?;
    if execution.is_empty() {
        let position = moment.position().clone();
        return Err(Problem::of(Code::ExecutionNotFound).with_position(position));
    }
    let mut decided_on = DecidedOn::nothing();
    for recorded in execution.iter().flat_map(|it| it.raw.decode()) {
        decided_on.add(&recorded);
    }
    let catalogue = moment
        .catalogue(workspace, decided_on, &mut bytes_max)
        .await;
    let mut found = bounded(catalogue.map_err(|error| unreadable(&error))?)?;
    found.extend(execution);
    Ok(found)
}

fn proved(found: Found, proof: Vec<Digest>) -> Proved {
    let Found {
        position,
        stored_at,
        raw,
        hash: _,
    } = found;
    Proved {
        stream: position.stream.name(),
        sequence: position.sequence,
        subject: raw.subject,
        headers: raw.headers,
        payload: STANDARD.encode(&raw.payload),
        proof,
        stored_at,
    }
}

fn signs(api: &Api) -> Result<&Signatory, Problem> {
    let signatory = api.signatory.as_ref();
    signatory.ok_or_else(|| Problem::of(Code::NotSigned))
}

fn bounded(found: Option<Vec<Found>>) -> Result<Vec<Found>, Problem> {
    found.ok_or_else(|| {
        let detail = format!(
            "the evidence exceeds {BYTES_MAX} bytes: export the log with `events export` and verify it \
             against a checkpoint"
        );
        Problem::new(Code::AnswerTooLarge, detail)
    })
}
