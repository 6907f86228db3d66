//! Decides what an erasure removes and what it must keep. Planning changes nothing.

use std::collections::BTreeMap;

use client::failure::Failure;
use contracts::{
    event::Service, ids::ExecutionId, position::StreamId, subject::AggregateId, time::Timestamp,
};
use domain::erasure::{Erasable, Obstacle, assess};
use host::{
    aggregate::check_rules_version,
    clock::{Ambient as _, System},
};
use journal::{
    Journal,
    history::{LoadError, ReadConsistency},
    jetstream::SnapshotClient,
    permissions::OPERATOR,
};

use super::{
    messages::{self, Sequences},
    outcome::{Item, Outcome},
    scan::{History, Scan},
    selection::{Group, Selection, best_match, can_be_erased, groups},
};
use crate::{backup::snapshot_error, broker::BrokerSettings, log, users::BACKUP};

pub struct Plan {
    pub outcome: Outcome,
    pub(super) scan: Scan,
    pub(super) erasable: BTreeMap<AggregateId, Erasable>,
    pub(super) rejected_messages: Sequences,
}

struct Planner<'a> {
    journal: &'a dyn Journal,
    selection: &'a Selection,
    scan: &'a Scan,
    /// Where the verifier's backlog begins. It releases unused budget reservations after an execution has finished.
    unprocessed: BTreeMap<StreamId, u64>,
    standing_approvals: BTreeMap<ExecutionId, Obstacle>,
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
        let scan = Scan::run(journal.as_ref(), &selection.search).await?;
        selection.validate(&scan)?;
        let mut unprocessed = BTreeMap::new();
        for stream in journal.streams() {
            let consumers = snapshots
                .consumers(&stream.name())
                .await
                .map_err(snapshot_error)?;
            let first = consumers
                .iter()
                .filter_map(|it| it.unprocessed_from(Service::Verifier))
                .min();
            unprocessed.extend(first.map(|it| (stream, it)));
        }
        let now = System.now();
        let mut planner = Planner {
            journal: journal.as_ref(),
            selection,
            scan: &scan,
            unprocessed,
            standing_approvals: scan.standing_approvals(now),
            now,
            outcome: Outcome::default(),
            erasable: BTreeMap::new(),
        };
        for (root, group) in groups(&scan) {
            if let Some(cause) = planner.select(root, &group) {
                planner
                    .add(root, &group, &cause)
                    .await
                    .map_err(anyhow::Error::new)?;
            }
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
        let rejected_messages = messages::select(&snapshots, selection, &scan, &mut outcome.kept)
            .await
            .map_err(snapshot_error)?;
        outcome.rejected_messages = rejected_messages.values().flatten().count() as u64;
        journal.close().await;
        snapshots.close().await;
        Ok(Self {
            outcome,
            scan,
            erasable,
            rejected_messages,
        })
    }
}

impl Planner<'_> {
    /// Returns why a group is to be erased. Otherwise reports it, if the operator may have meant it.
    fn select(&mut self, root: &AggregateId, group: &Group<'_>) -> Option<String> {
        let selection = self.selection;
        let reason = match (
            selection.cause(root, group, self.scan),
            selection.includes(root.workspace()),
        ) {
            (Some(_), true) if group.iter().any(|it| selection.except.contains(it.0.id())) => {
                "excluded by `--except`"
            }
            (Some(cause), true) => return Some(cause),
            (Some(_), false) if selection.age.is_none() => {
                "in another workspace: see `--all-workspaces`"
            }
            (None, true) if best_match(group).is_some() => {
                "has a value inside a longer word: see `--include-partial`"
            }
            _ => return None,
        };
        let is_intended = selection.is_workspace_explicit || selection.includes(root.workspace());
        let list = if is_intended {
            &mut self.outcome.skipped
        } else {
            &mut self.outcome.kept
        };
        list.push(item(root, reason, group));
        None
    }

    async fn add(
        &mut self,
        root: &AggregateId,
        group: &Group<'_>,
        cause: &str,
    ) -> Result<(), LoadError> {
        let mut assessed = Vec::new();
        for member in group {
            assessed.push(if can_be_erased(root) {
                self.assess(member.0, member.1).await?
            } else {
                Err(Obstacle::NotErasable)
            });
        }
        let blocked = group
            .iter()
            .zip(&assessed)
            .find(|it| it.1.is_err())
            .map(|(member, _)| member.0);
        let is_postponed = self.selection.age.is_some()
            && assessed
                .iter()
                .any(|it| it.as_ref().is_err_and(Obstacle::postpones_expiry));
        for (&member, result) in group.iter().zip(assessed) {
            let describe = |reason: &str| item(member.0, reason, &vec![member]);
            match result.and_then(|it| {
                blocked.map_or(Ok(it), |other| Err(Obstacle::Related(other.clone())))
            }) {
                Err(obstacle) if is_postponed => {
                    self.outcome.skipped.push(describe(&obstacle.to_string()));
                }
                Err(obstacle) => self.outcome.kept.push(describe(&obstacle.to_string())),
                Ok(erasable) => {
                    let part = format!("part of {} {}", root.kind().as_str(), root.id());
                    self.outcome.erased.push(describe(if member.0 == root {
                        cause
                    } else {
                        &part
                    }));
                    self.erasable.insert(member.0.clone(), erasable);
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
        if let Some(hold) = self
            .scan
            .retention
            .get(aggregate.workspace())
            .and_then(|it| it.hold_on(Some(aggregate)))
        {
            return Ok(Err(Obstacle::LegalHold(hold.clone())));
        }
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
        events.iter().try_for_each(check_rules_version)?;
        let is_unprocessed = self
            .unprocessed
            .get(&history.last.stream)
            .is_some_and(|it| *it <= history.last.sequence);
        let standing = aggregate
            .execution_id()
            .and_then(|it| self.standing_approvals.get(&it).cloned());
        let obstacle = standing.or(is_unprocessed.then_some(Obstacle::Unprocessed));
        Ok(
            assess(&events, self.selection.includes_unresolved, self.now)
                .and_then(|it| obstacle.map_or(Ok(it), Err)),
        )
    }
}

fn item(aggregate: &AggregateId, reason: &str, group: &Group<'_>) -> Item {
    Item {
        found: best_match(group).map(|it| format!("{}: {}", it.location, it.excerpt)),
        ..Item::of(aggregate, reason)
    }
}
