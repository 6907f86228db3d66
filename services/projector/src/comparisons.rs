//! Records how many other requests resemble each new approval request, in workspaces that post to Slack. The notifier
//! has no index of executions, so it reads the result from the log.

use std::{collections::VecDeque, sync::Arc};

use contracts::{
    event::Event,
    ids::{ExecutionId, StepId},
    notice::DestinationKind,
    operations::{
        approval::AlikeStatus,
        similar::{LISTED_MAX, SimilarRequests},
    },
    record::{Cause, RecordedEvent},
    subject::AggregateId,
};
use domain::{
    execution::{
        Execution,
        comparison::{self, Comparison},
    },
    notices::Notices,
};
use host::{
    process::Host,
    tracked::Tracked,
    write::{WriteError, Writer},
};
use journal::{history::ReadConsistency, stored::Entry};
use telemetry::trace::event_span::Parent;
use tokio::sync::mpsc;

use crate::database::read::Reader;

/// The number of requests that can wait for a comparison. The message of any further one reports that it has none.
const QUEUED_MAX: usize = 1024;

const APPROVED_MAX: usize = 64;

/// The age at which a request is no longer compared, so that rebuilding the read model appends nothing.
const AGE_MS_MAX: u64 = 10 * 60 * 1000;

/// The approval requests that the read model contains, and that have not been compared yet.
pub struct Queue {
    sender: mpsc::Sender<RecordedEvent>,
    /// The executions with the latest approvals. When one starts a step, its waiting duplicates are compared again.
    approved: VecDeque<ExecutionId>,
}

impl Queue {
    /// Returns the queue, and the task that compares its requests.
    pub fn start(host: Arc<Host>, reader: Reader) -> (Self, impl Future<Output = ()>) {
        let (sender, mut requests) = mpsc::channel::<RecordedEvent>(QUEUED_MAX);
        let task = async move {
            while let Some(request) = requests.recv().await {
                let compared = Box::pin(compare(&host, &reader, &request));
                if let Some(Err(error)) = host.shutdown.run_until_cancelled(compared).await {
                    let reason = format!("{error:#}");
                    tracing::warn!(reason, "cannot compare an approval request with others");
                }
            }
        };
        (
            Self {
                sender,
                approved: VecDeque::new(),
            },
            task,
        )
    }

    pub fn add_requests(&mut self, host: &Host, stored: &[Entry]) {
        let now = host.now();
        for recorded in stored.iter().filter_map(|it| it.recorded.as_ref().ok()) {
            if let Event::ExecutionApproved(vote) = &recorded.event {
                self.approved.push_front(vote.execution_id);
                self.approved.truncate(APPROVED_MAX);
            }
            let is_due = matches!(recorded.event, Event::StepBlocked(_))
                || matches!(&recorded.event, Event::StepStarted(it) if it.batch_approval.is_none() && self.approved.contains(&it.execution_id));
            if is_due && now.since_ms(recorded.time()) < AGE_MS_MAX {
                let _ = self.sender.try_send(RecordedEvent::clone(recorded));
            }
        }
    }
}

async fn compare(host: &Host, reader: &Reader, request: &RecordedEvent) -> anyhow::Result<()> {
    let workspace = request.subject.aggregate.workspace();
    let catalogue = crate::log::catalogue(host).await;
    let catalogue = catalogue.map_err(|problem| anyhow::anyhow!(problem.detail))?;
    if !catalogue.notices(workspace).is_some_and(may_post_to_slack) {
        return Ok(());
    }
    let own = if let Event::StepBlocked(it) = &request.event {
        (it.execution_id, &it.step_id)
    } else if let Event::StepStarted(it) = &request.event {
        (it.execution_id, &it.step_id)
    } else {
        unreachable!("only requests and starts are queued")
    };
    let similar = reader.similar_requests(workspace, own, host.now()).await?;
    record(host, request, own, &similar).await?;
    // The earlier of two requests had nothing to warn about, but either may be approved first.
    let waiting = similar
        .alike
        .iter()
        .filter(|it| it.status == AlikeStatus::Waiting);
    for earlier in waiting.take(LISTED_MAX) {
        let step = (earlier.execution_id, &earlier.step_id);
        let similar = reader.similar_requests(workspace, step, host.now()).await?;
        record(host, request, step, &similar).await?;
    }
    Ok(())
}

/// Records the comparison of a step's open approval request. `request` is the event that caused it.
async fn record(
    host: &Host,
    request: &RecordedEvent,
    (execution, step): (ExecutionId, &StepId),
    similar: &SimilarRequests,
) -> anyhow::Result<()> {
    let workspace = request.subject.aggregate.workspace();
    let aggregate = &AggregateId::execution(workspace.clone(), execution);
    let version = if *aggregate == request.subject.aggregate {
        request.version()
    } else {
        0
    };
    let sent = similar
        .alike
        .iter()
        .filter(|it| it.status != AlikeStatus::Waiting);
    let sent_count = sent.count() as u64;
    // The event belongs to the trace of its own execution.
    let stored = host
        .journal
        .load(aggregate, ReadConsistency::Confirmed)
        .await?;
    let Some((_, first)) = stored.first() else {
        return Ok(());
    };
    let cause = Cause {
        id: Some(request.id()),
        traceparent: first.attributes.traceparent.clone(),
        tracestate: first.attributes.tracestate.clone(),
    };
    let mut tracked = Tracked::<Execution>::unloaded(host);
    loop {
        tracked.refresh(host, aggregate, version).await?;
        let now = tracked.decision_timestamp(host.now(), None);
        let known = tracked.state.valid_state();
        let decided = known.and_then(|known| {
            let found = Comparison {
                step: step.clone(),
                block: known.step(step)?.open_block()?.opened.block_id,
                alike_count: similar.alike_count,
                sent_count,
                rejection_count: similar.rejection_count,
            };
            comparison::record(known, &found, now).pop()
        });
        let Some(event) = decided else {
            return Ok(());
        };
        let writer = Writer {
            host,
            aggregate,
            cause: &cause,
            parent: Parent::Trace,
            now,
        };
        match tracked.append(&writer, event).await {
            Ok(_) => return Ok(()),
            Err(WriteError::Conflict { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// A destination's kind is unknown until a notifier has reported it.
fn may_post_to_slack(notices: &Notices) -> bool {
    notices.referenced_destinations().into_iter().any(|name| {
        let kind = notices.destinations.get(name).and_then(|it| it.kind);
        kind.is_none_or(|it| it == DestinationKind::Slack)
    })
}
