//! Decides what an erasure removes and what it must keep. Planning changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use client::failure::Failure;
use contracts::{
    event::Service,
    ids::ExecutionId,
    position::StreamId,
    record::Head,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use domain::erasure::{Erasable, Obstacle, assess};
use host::clock::{Ambient as _, System};
use journal::{
    Journal,
    history::{LoadError, ReadConsistency},
    inbox::InboxRejection,
    jetstream::{Consumer, SnapshotClient, SnapshotError, Stage},
    layout::{ACCESS, REJECTED},
    permissions::OPERATOR,
    stored::Raw,
};
use serde::Serialize;

use super::{
    scan::{History, Scan},
    search::Match,
    selection::{Group, Selection, can_be_erased, groups, location_of},
};
use crate::{backup::snapshot_error, broker::BrokerSettings, log, users::BACKUP};

pub struct Plan {
    pub outcome: Outcome,
    pub(super) scan: Scan,
    pub(super) erasable: BTreeMap<AggregateId, Erasable>,
    pub(super) rejected_messages: BTreeSet<u64>,
    /// The workspace's record of erasures, and its last event.
    pub(super) records: (AggregateId, Option<Head>),
}

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    pub erased: Vec<Item>,
    pub rejected_messages: u64,
    /// What was selected, but cannot be erased.
    pub kept: Vec<Item>,
    /// What was excluded, matched only partially, or has no content in this log.
    pub skipped: Vec<Item>,
}

#[derive(Debug, Clone, Serialize)]
pub struct Item {
    pub kind: &'static str,
    pub id: String,
    pub reason: String,
}

impl Item {
    fn of(aggregate: &AggregateId, reason: impl Into<String>) -> Self {
        Self {
            kind: aggregate.kind().as_str(),
            id: aggregate.id().to_owned(),
            reason: reason.into(),
        }
    }
}

impl Outcome {
    pub fn count(&self, kind: AggregateKind) -> u64 {
        self.erased
            .iter()
            .filter(|it| it.kind == kind.as_str())
            .count() as u64
    }

    pub fn changes_nothing(&self) -> bool {
        self.erased.is_empty() && self.rejected_messages == 0
    }
}

struct Planner<'a> {
    journal: &'a dyn Journal,
    selection: &'a Selection,
    consumers: BTreeMap<StreamId, Vec<Consumer>>,
    approval_sources: BTreeSet<ExecutionId>,
    now: Timestamp,
    outcome: Outcome,
    erasable: BTreeMap<AggregateId, Erasable>,
}

impl Plan {
    pub async fn create(broker: &BrokerSettings, selection: &Selection) -> Result<Self, Failure> {
        let journal = log::connect(&broker.required_options(OPERATOR)?).await?;
        let snapshots = SnapshotClient::open(&broker.required_options(BACKUP)?)
            .await
            .map_err(log::connection_error)?;
        snapshots.version().map_err(snapshot_error)?;
        let scan = Scan::run(journal.as_ref(), &selection.workspace, &selection.search).await?;
        selection.validate(&scan)?;
        let mut consumers = BTreeMap::new();
        for stream in journal.streams() {
            consumers.insert(
                stream,
                snapshots
                    .consumers(&stream.name())
                    .await
                    .map_err(snapshot_error)?,
            );
        }
        let now = System.now();
        let mut planner = Planner {
            journal: journal.as_ref(),
            selection,
            consumers,
            approval_sources: scan.approval_sources(now),
            now,
            outcome: Outcome::default(),
            erasable: BTreeMap::new(),
        };
        for (root, group) in groups(&scan) {
            planner
                .add_group(root, &group)
                .await
                .map_err(anyhow::Error::new)?;
        }
        let Planner {
            mut outcome,
            erasable,
            ..
        } = planner;
        for aggregate in selection.named.union(&selection.repeated.histories) {
            let reason = scan
                .histories
                .get(aggregate)
                .map_or(Some("not in this log"), |it| {
                    it.is_erased.then_some("already erased")
                });
            outcome
                .skipped
                .extend(reason.map(|it| Item::of(aggregate, it)));
        }
        let rejected_messages = find_rejected(&snapshots, selection)
            .await
            .map_err(snapshot_error)?;
        outcome.rejected_messages = rejected_messages.len() as u64;
        outcome.kept.extend(
            find_kept_messages(&snapshots, selection)
                .await
                .map_err(snapshot_error)?,
        );
        let records = AggregateId::erasures(selection.workspace.clone());
        let earlier = journal
            .load(&records, ReadConsistency::Confirmed)
            .await
            .map_err(anyhow::Error::new)?;
        journal.close().await;
        snapshots.close().await;
        Ok(Self {
            outcome,
            scan,
            erasable,
            rejected_messages,
            records: (records, earlier.last().map(|it| it.1.head())),
        })
    }
}

impl Planner<'_> {
    async fn add_group(&mut self, root: &AggregateId, group: &Group<'_>) -> Result<(), LoadError> {
        let Some(cause) = self.selection.cause(root, group) else {
            let reason = location_of(group, Match::Partial).map(|it| {
                format!("{it} has the value inside a longer word: see `--include-partial`")
            });
            self.outcome
                .skipped
                .extend(reason.map(|it| Item::of(root, it)));
            return Ok(());
        };
        if group
            .iter()
            .any(|it| self.selection.except.contains(it.0.id()))
        {
            self.outcome
                .skipped
                .push(Item::of(root, "excluded by `--except`"));
            return Ok(());
        }
        if !can_be_erased(root) {
            self.outcome.kept.push(Item::of(
                root,
                format!("{cause}, but {}", Obstacle::NotErasable),
            ));
            return Ok(());
        }
        let mut assessed = Vec::new();
        for &(aggregate, history) in group {
            assessed.push((aggregate, self.assess(aggregate, history).await?));
        }
        let is_kept = assessed.iter().any(|it| it.1.is_err());
        for (aggregate, result) in assessed {
            match result {
                Err(obstacle) => self
                    .outcome
                    .kept
                    .push(Item::of(aggregate, obstacle.to_string())),
                Ok(_) if is_kept => self
                    .outcome
                    .kept
                    .push(Item::of(aggregate, Obstacle::Related.to_string())),
                Ok(erasable) => {
                    let reason = if aggregate == root {
                        cause.clone()
                    } else {
                        format!("part of {} {}", root.kind().as_str(), root.id())
                    };
                    self.outcome.erased.push(Item::of(aggregate, reason));
                    self.erasable.insert(aggregate.clone(), erasable);
                }
            }
        }
        Ok(())
    }

    async fn assess(
        &self,
        aggregate: &AggregateId,
        history: &History,
    ) -> Result<Result<Erasable, Obstacle>, LoadError> {
        let events: Vec<_> = match self
            .journal
            .load(aggregate, ReadConsistency::Confirmed)
            .await
        {
            Err(LoadError::Corrupt { .. } | LoadError::Unreadable { .. }) => {
                return Ok(Err(Obstacle::Corrupt));
            }
            loaded => loaded?.into_iter().map(|it| it.1).collect(),
        };
        events
            .iter()
            .try_for_each(host::aggregate::check_rules_version)?;
        // The verifier releases unused budget reservations after an execution has finished.
        let consumers = self
            .consumers
            .get(&history.last.stream)
            .into_iter()
            .flatten();
        let unprocessed = consumers
            .filter_map(|it| it.unprocessed_from(Service::Verifier))
            .min();
        Ok(
            assess(&events, self.selection.includes_unresolved, self.now).and_then(|erasable| {
                if aggregate
                    .execution_id()
                    .is_some_and(|it| self.approval_sources.contains(&it))
                {
                    Err(Obstacle::StandingApproval)
                } else if unprocessed.is_some_and(|it| it <= history.last.sequence) {
                    Err(Obstacle::Unprocessed)
                } else {
                    Ok(erasable)
                }
            }),
        )
    }
}

/// Returns a test for the messages of the workspace. Their subjects start with `cp.<kind>.<workspace>`.
fn in_workspace(selection: &Selection) -> impl Fn(&Raw) -> bool + Send + use<> {
    let workspace = selection.workspace.clone();
    move |raw| raw.subject.split('.').nth(2) == Some(workspace.as_str())
}

async fn find_rejected(
    snapshots: &SnapshotClient,
    selection: &Selection,
) -> Result<BTreeSet<u64>, SnapshotError> {
    let (is_own, search) = (in_workspace(selection), selection.search.clone());
    let before = selection.before.max(selection.repeated.rejected_before);
    // These payloads can have any format, so their word boundaries are unknown.
    let matches = move |raw: &Raw| {
        let is_selected = |it: InboxRejection| {
            Some(it.refused_at) < before
                || search
                    .in_text(&String::from_utf8_lossy(&it.decoded_payload()))
                    .is_some()
        };
        is_own(raw)
            && (search.in_message(raw).is_some()
                || serde_json::from_slice(&raw.payload).is_ok_and(is_selected))
    };
    Ok(snapshots
        .find(REJECTED, matches)
        .await?
        .into_iter()
        .collect())
}

/// Searches the streams whose messages an erasure never deletes.
async fn find_kept_messages(
    snapshots: &SnapshotClient,
    selection: &Selection,
) -> Result<Vec<Item>, SnapshotError> {
    let mut kept = Vec::new();
    for stream in snapshots.streams().await? {
        let reason = match stream.as_str() {
            _ if selection.search.values.is_empty() => continue,
            ACCESS => "the access log has the value until its records expire",
            _ if Stage::of(&stream) == Stage::Inboxes => {
                "a queued intent has the value: run the control plane until it is idle"
            }
            _ => continue,
        };
        let (is_own, search) = (in_workspace(selection), selection.search.clone());
        let found = snapshots
            .find(&stream, move |it| {
                is_own(it) && search.in_message(it).is_some()
            })
            .await?;
        if !found.is_empty() {
            kept.push(Item {
                kind: "stream",
                id: stream,
                reason: reason.to_owned(),
            });
        }
    }
    Ok(kept)
}
