//! Makes one batch of targets unreadable: assesses them, freezes their histories, assesses them again, and appends the
//! records. Nothing lasts before that append, because a freeze expires.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    mem::take,
    sync::Arc,
    time::Duration,
};

use contracts::{
    erasure::Target, event::Event, ids::WorkspaceId, record::Head, subject::AggregateId,
};
use domain::evidence::checkpoint::CheckpointSigner;
use erasure::{
    assessment::has_lapsed,
    record::{Mode, Record},
};
use host::{aggregate::events_after, failpoint, invariant};
use journal::{format_error_chain, jetstream::Freeze};
use tokio::time::Instant;

use super::{
    assessment::{Assessed, assess},
    blocked::Wait,
    context::Context,
    report::Report,
    status::Delay,
};

/// The time limit of the first assessment. It keeps the second one well within the freeze.
const ASSESSMENT_TIME: Duration = Duration::from_secs(8);

/// How long one freeze is used for further assessments and records. What remains is frozen again.
const FREEZE_USED_FOR: Duration = Duration::from_secs(45);

/// What a batch did not erase.
#[derive(Default)]
pub(super) struct Remainder {
    pub waits: BTreeMap<Target, Wait>,
    /// Why a target could not be assessed.
    pub failure: Option<anyhow::Error>,
    /// Whether any other target could be erased.
    pub had_erasable: bool,
}

struct Hiding<'a> {
    context: &'a Context<'a>,
    workspace: &'a WorkspaceId,
    signer: &'a Arc<CheckpointSigner>,
    report: &'a Report,
    remainder: Remainder,
}

/// Erases targets from the front of the queue. Those that need another attempt are put back.
pub(super) async fn hide_next(
    context: &Context<'_>,
    workspace: &WorkspaceId,
    queue: &mut VecDeque<Target>,
    report: &Report,
) -> anyhow::Result<Remainder> {
    let signer = context.signer.as_ref().ok_or(Delay::NoKey)?;
    if !context.archiver.has_storage().await? {
        return Err(Delay::NoStorage.into());
    }
    let mut hiding = Hiding {
        context,
        workspace,
        signer,
        report,
        remainder: Remainder::default(),
    };
    let assessed = hiding.assess(queue, ASSESSMENT_TIME).await?;
    let histories = assessed.histories();
    let mut targets = assessed.erasable;
    if targets.is_empty() {
        return Ok(hiding.remainder);
    }
    hiding.remainder.had_erasable = true;
    let listed: Vec<_> = histories.iter().cloned().collect();
    let freeze = context.archiver.freeze(&listed).await?;
    failpoint::reach("erasure-frozen");
    let result = hiding.hide_frozen(&freeze, &histories, &mut targets).await;
    if let Err(error) = context.archiver.thaw(freeze).await {
        let reason = format_error_chain(&error);
        tracing::warn!(%workspace, reason, "cannot end a freeze, which will expire instead");
    }
    result?;
    queue.append(&mut targets);
    // The read model removes the rows of a small batch at once, so lists then agree with the report.
    context.catch_up().await?;
    Ok(hiding.remainder)
}

impl Hiding<'_> {
    async fn assess(
        &mut self,
        queue: &mut VecDeque<Target>,
        time_limit: Duration,
    ) -> anyhow::Result<Assessed> {
        let mut assessed =
            Box::pin(assess(self.context, self.workspace, queue, time_limit)).await?;
        self.report.add_obstacles(take(&mut assessed.outcome));
        self.remainder.waits.append(&mut assessed.waits);
        if assessed.failure.is_some() {
            self.remainder.failure = assessed.failure.take();
        }
        Ok(assessed)
    }

    /// Removes the targets that it erases, and those that now have an obstacle.
    async fn hide_frozen(
        &mut self,
        freeze: &Freeze,
        frozen: &BTreeSet<AggregateId>,
        targets: &mut VecDeque<Target>,
    ) -> anyhow::Result<()> {
        let deadline = Instant::now() + FREEZE_USED_FOR;
        while !targets.is_empty() && Instant::now() < deadline {
            let mut assessed = self.assess(targets, 2 * ASSESSMENT_TIME).await?;
            targets.extend(&assessed.erasable);
            if !assessed.histories().is_subset(frozen) {
                // A target has gained an execution or an incident.
                break;
            }
            let mut head = assessed.state.retention.head;
            for batch in take(&mut assessed.batches) {
                if !self.confirm(&assessed, &mut head).await? {
                    break;
                }
                let erased = batch.targets();
                let workspace = self.workspace.clone();
                let signer = Arc::clone(self.signer);
                let now = self.context.host.now();
                let sign =
                    move || Record::sign(batch, &workspace, head, Mode::Online, &signer, now);
                let record = invariant::run_blocking(sign).await??;
                head = Some(record.head);
                if !self.commit(freeze, record).await? {
                    break;
                }
                targets.retain(|it| !erased.contains(it));
                if Instant::now() >= deadline {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Returns whether an assessment is still valid. Advances `head` past the events that do not affect it, so that a
    /// steady flow of other requests cannot keep a large batch from being recorded.
    async fn confirm(&self, assessed: &Assessed, head: &mut Option<Head>) -> anyhow::Result<bool> {
        let host = &self.context.host;
        // Principals have their own histories, which the record's concurrency check does not cover.
        let catalogue = host.catalogue.catalogue_since(Instant::now()).await?;
        for (_, request) in assessed.state.retention.requests.pending() {
            if has_lapsed(&catalogue, self.workspace, request)
                && !has_lapsed(&assessed.catalogue, self.workspace, request)
            {
                return Ok(false);
            }
        }
        let aggregate = AggregateId::erasures(self.workspace.clone());
        let later = events_after(
            host.journal.as_ref(),
            &aggregate,
            head.as_ref(),
            assessed.state.epoch,
        );
        let Some(later) = later.await? else {
            return Ok(false);
        };
        for (_, recorded) in later {
            let is_unrelated = if let Event::ErasureRequested(request) = &recorded.event {
                !assessed
                    .erasable
                    .iter()
                    .any(|it| request.targets.contains(it))
            } else {
                matches!(recorded.event, Event::ErasureCompleted(_))
            };
            if !is_unrelated {
                return Ok(false);
            }
            *head = Some(recorded.head());
        }
        Ok(true)
    }

    /// Returns `false` on a conflict.
    async fn commit(&self, freeze: &Freeze, record: Record) -> anyhow::Result<bool> {
        let Context { host, archiver, .. } = self.context;
        failpoint::reach("erasure-signed");
        let is_stored = if record.event.delete_by.is_some() {
            archiver
                .hide(
                    freeze,
                    record.erasure,
                    &record.envelope,
                    host.journal.as_ref(),
                )
                .await?
        } else {
            self.context.append(&record.envelope).await?
        };
        if is_stored {
            failpoint::reach("erasure-recorded");
            self.report.add_record(&record.event);
        }
        Ok(is_stored)
    }
}
