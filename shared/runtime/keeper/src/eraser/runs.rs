//! Runs, which erase the requested and then the expired data of all workspaces, on a schedule and on SIGUSR1.

use std::{
    collections::{BTreeSet, VecDeque},
    convert::Infallible,
    time::Duration,
};

use contracts::{erasure::Target, ids::WorkspaceId, time::Timestamp};
use futures::future::join_all;
use journal::erased::HIDDEN_MAX;
use tokio::{signal::unix::Signal, time::sleep};

use super::{
    assessment::BATCH_MAX,
    blocked::UNPROCESSED_RETRY_MS,
    context::{Context, RETRY_AFTER},
    hiding::hide_next,
    report::Report,
    status::Delay,
};
use crate::index::ExpiredCursor;

/// The number of workspaces that erase a batch of expired data at the same time. They take turns.
const WORKSPACES_AT_ONCE: usize = 4;

const REJECTIONS_PER_READ: usize = 256;

/// The delay before a failed run of the default schedule is made up.
const MAKE_UP_AFTER_MS: u64 = 15 * 60 * 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Trigger {
    Signal,
    Schedule,
    /// Erases what the last scheduled run should have. If that run succeeded, this one finds nothing more, so no
    /// record of runs is needed.
    MakeUp,
}

struct Triggers<'a> {
    context: &'a Context<'a>,
    signals: Signal,
    scheduled: Option<Timestamp>,
    make_up: Option<Timestamp>,
}

struct Run<'a> {
    context: &'a Context<'a>,
    trigger: Trigger,
    report: Report,
}

/// The expired data of a workspace that a run has yet to assess.
struct Expiry {
    workspace: WorkspaceId,
    cutoff: Timestamp,
    histories: Option<ExpiredCursor>,
    messages_after: Option<u64>,
    /// The targets of requests, which are assessed separately.
    requested: BTreeSet<Target>,
    queue: VecDeque<Target>,
}

pub(super) async fn serve(context: &Context<'_>, signals: Signal) -> Infallible {
    let makes_up = !context.status.is_timing_explicit;
    let mut triggers = Triggers {
        context,
        signals,
        scheduled: next_scheduled(context),
        make_up: makes_up.then(|| context.host.now()),
    };
    let mut trigger = triggers.next().await;
    loop {
        let run = Run {
            context,
            trigger,
            report: Report::default(),
        };
        let successor = run.erase(&mut triggers).await.unwrap_or_else(|error| {
            run.report.add_failure(format!("{error:#}"));
            None
        });
        run.publish();
        if makes_up && run.report.has_failed() {
            triggers.make_up = Some(context.host.now().plus_ms(MAKE_UP_AFTER_MS));
        }
        trigger = match successor {
            Some(trigger) => trigger,
            None => triggers.next().await,
        };
    }
}

impl Triggers<'_> {
    /// Cancel-safe.
    async fn next(&mut self) -> Trigger {
        let trigger = tokio::select! {
            Some(()) = self.signals.recv() => Trigger::Signal,
            () = self.context.until(self.scheduled) => Trigger::Schedule,
            () = self.context.until(self.make_up) => Trigger::MakeUp,
        };
        if trigger == Trigger::Schedule {
            self.scheduled = next_scheduled(self.context);
        }
        self.make_up = None;
        trigger
    }
}

impl Run<'_> {
    /// Returns the trigger of another run that takes over, so that its requests need not wait for a backlog.
    async fn erase(&self, triggers: &mut Triggers<'_>) -> anyhow::Result<Option<Trigger>> {
        let context = self.context;
        context.catch_up().await?;
        let workspaces = context.index.erasing_workspaces(0).await?;
        let mut starts = Vec::new();
        for workspace in &workspaces {
            starts.push(self.start(workspace));
        }
        let results = join_all(starts).await;
        let mut expiries = VecDeque::new();
        for (workspace, result) in workspaces.iter().zip(results) {
            match result {
                Ok(expiry) => expiries.extend(expiry),
                Err(error) => self.fail(workspace, &error),
            }
        }
        while !expiries.is_empty() {
            // Every process keeps the hidden histories in memory until their bytes are deleted.
            let room = HIDDEN_MAX.saturating_sub(context.host.journal.hidden().await?.histories());
            if room == 0 {
                tokio::select! {
                    trigger = triggers.next() => return Ok(Some(trigger)),
                    () = sleep(RETRY_AFTER) => continue,
                }
            }
            let count = room
                .div_ceil(BATCH_MAX)
                .min(WORKSPACES_AT_ONCE)
                .min(expiries.len());
            let mut turns = Vec::new();
            for expiry in expiries.drain(..count) {
                turns.push(self.take_turn(expiry));
            }
            expiries.extend(join_all(turns).await.into_iter().flatten());
        }
        Ok(None)
    }

    /// Erases a workspace's requested data, and returns its expired data.
    async fn start(&self, workspace: &WorkspaceId) -> anyhow::Result<Option<Expiry>> {
        let Context {
            host,
            status,
            workspaces,
            ..
        } = self.context;
        status.runs.set(workspace, None);
        let state = workspaces.load(workspace).await?;
        let requested = state.requested();
        let as_of = if self.trigger == Trigger::MakeUp {
            // A restart must not apply a new period early: its author has until the next run to correct it.
            let last = status.timing.as_ref().and_then(|it| it.last(host.now()));
            last.filter(|it| state.period_set_at <= Some(*it))
        } else {
            let queue = requested.iter().copied().collect();
            let unprocessed = self.erase_requested(workspace, queue).await?;
            if !unprocessed.is_empty() {
                sleep(Duration::from_millis(UNPROCESSED_RETRY_MS)).await;
                self.erase_requested(workspace, unprocessed).await?;
            }
            Some(host.now())
        };
        let cutoff = as_of.and_then(|it| state.retention.cutoff(it));
        Ok(cutoff.map(|cutoff| Expiry {
            workspace: workspace.clone(),
            cutoff,
            histories: Some(ExpiredCursor::new(cutoff)),
            messages_after: Some(0),
            requested,
            queue: VecDeque::new(),
        }))
    }

    /// Returns the targets that only wait for the verifier.
    async fn erase_requested(
        &self,
        workspace: &WorkspaceId,
        mut queue: VecDeque<Target>,
    ) -> anyhow::Result<VecDeque<Target>> {
        let mut unprocessed = VecDeque::new();
        while !queue.is_empty() {
            let remainder = hide_next(self.context, workspace, &mut queue, &self.report).await?;
            if let Some(error) = &remainder.failure {
                self.fail(workspace, error);
            }
            for (target, wait) in remainder.waits {
                if wait.delay == Some(Delay::Unprocessed) {
                    unprocessed.push_back(target);
                }
            }
        }
        Ok(unprocessed)
    }

    /// Erases one batch. Returns the expiry if it needs another turn.
    async fn take_turn(&self, mut expiry: Expiry) -> Option<Expiry> {
        match self.expire_next(&mut expiry).await {
            Ok(has_more) => has_more.then_some(expiry),
            Err(error) => {
                self.fail(&expiry.workspace, &error);
                None
            }
        }
    }

    async fn expire_next(&self, expiry: &mut Expiry) -> anyhow::Result<bool> {
        expiry.fill(self.context).await?;
        if expiry.queue.is_empty() {
            return Ok(false);
        }
        let remainder = hide_next(
            self.context,
            &expiry.workspace,
            &mut expiry.queue,
            &self.report,
        )
        .await?;
        if let Some(error) = &remainder.failure {
            self.fail(&expiry.workspace, error);
        }
        Ok(true)
    }

    fn fail(&self, workspace: &WorkspaceId, error: &anyhow::Error) {
        self.report
            .add_failure(format!("in `{workspace}`: {error:#}"));
        self.context
            .status
            .runs
            .set(workspace, Some(Delay::of(error)));
    }

    fn publish(&self) {
        let report = &self.report;
        let is_expected = match self.trigger {
            Trigger::Signal => true,
            Trigger::Schedule => report.has_kept(),
            Trigger::MakeUp => false,
        };
        if is_expected || report.has_erased() || report.has_failed() {
            report.publish(self.context.prints_reports);
        }
    }
}

impl Expiry {
    /// Queues enough candidates for one batch.
    async fn fill(&mut self, context: &Context<'_>) -> anyhow::Result<()> {
        while self.queue.len() < BATCH_MAX {
            let mut page = Vec::new();
            if let Some(cursor) = &mut self.histories {
                match context.index.expired(&self.workspace, cursor).await? {
                    Some(targets) => page = targets,
                    None => self.histories = None,
                }
            } else if let Some(after) = self.messages_after {
                let journal = &context.host.journal;
                let mut rejections = journal
                    .rejections(&self.workspace, after, REJECTIONS_PER_READ)
                    .await?;
                rejections.retain(|it| it.1.refused_at < self.cutoff);
                self.messages_after = rejections.last().map(|it| it.0);
                page.extend(rejections.iter().map(|it| Target::Message(it.0)));
            } else {
                break;
            }
            page.retain(|it| !self.requested.contains(it));
            self.queue.extend(page);
        }
        Ok(())
    }
}

fn next_scheduled(context: &Context<'_>) -> Option<Timestamp> {
    context.status.timing.as_ref()?.after(context.host.now())
}
