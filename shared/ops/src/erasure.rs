//! Erases the content of executions and tasks by copying the streams without it.
//!
//! The broker cannot reliably remove the bytes of single messages (`shared/docs/internals/event-log.md`, "Erasure").
//!
//! * [`selection`], [`search`]: what to erase
//! * `scan`: indexes the log; `messages`: searches the other streams
//! * [`plan`], [`outcome`]: what is erased, and what must be kept
//! * [`list`]: everything that was ever erased

pub mod list;
mod messages;
pub mod outcome;
pub mod plan;
mod scan;
pub mod search;
pub mod selection;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use client::failure::Failure;
use contracts::{
    erasure::Tombstone,
    event::Service,
    events::{RULES_VERSION, workspace::ErasureRecorded},
    position::StreamId,
    record::{Cause, seal},
    subject::{AggregateId, AggregateKind},
};
use domain::evidence::checkpoint::CheckpointSigner;
use host::clock::{Ambient as _, System};
use journal::{
    jetstream::{Consumer, Redaction, SnapshotClient, Stage},
    layout::StreamCount,
    permissions::OPERATOR,
    stored::Raw,
};
use replay::export::last_sequences;

use self::{
    list::ErasureList, outcome::Outcome, plan::Plan, scan::Inventory, selection::Selection,
};
use crate::{
    backup::{self, Backup, snapshot_error},
    broker::BrokerSettings,
    log,
    users::BACKUP,
};

/// Who erases, and why.
pub struct Authority {
    pub by: String,
    pub reason: String,
    pub signer: CheckpointSigner,
}

/// A plan with its record and signed tombstones.
pub struct Erasure {
    pub redaction: Arc<Redaction>,
    /// Includes earlier erasures.
    pub list: ErasureList,
    expected: Inventory,
}

impl Erasure {
    pub fn sign(plan: Plan, authority: &Authority) -> anyhow::Result<Self> {
        let Plan {
            scan,
            erasable,
            rejected_messages,
            ..
        } = plan;
        let remaining = scan
            .objects
            .iter()
            .filter(|(_, user)| user.as_ref().is_none_or(|it| !erasable.contains_key(it)));
        let mut redaction = Redaction {
            tombstones: BTreeMap::new(),
            objects: remaining.map(|it| it.0).collect(),
            rejected_messages: rejected_messages.values().flatten().copied().collect(),
            records: Vec::new(),
            at: System.now(),
        };
        let (mut expected, mut list) = (scan.inventory, scan.erased);
        let workspaces: BTreeSet<_> = erasable
            .keys()
            .map(AggregateId::workspace)
            .chain(rejected_messages.keys())
            .collect();
        for workspace in workspaces {
            let own: Vec<_> = erasable
                .iter()
                .filter(|it| it.0.workspace() == workspace)
                .collect();
            let count = |kind| own.iter().filter(|it| it.0.kind() == kind).count() as u64;
            let event = ErasureRecorded {
                erased_by: authority.by.clone(),
                reason: authority.reason.clone(),
                executions: count(AggregateKind::Execution),
                tasks: count(AggregateKind::Task),
                tombstones: own.len() as u64,
                rejected_messages: rejected_messages
                    .get(workspace)
                    .map_or(0, |it| it.len() as u64),
                oldest: own
                    .iter()
                    .min_by_key(|it| it.1.summary.created_at)
                    .map(|it| it.0.prefix().to_owned()),
                signer: authority.signer.verifier().to_string(),
                erased_at: redaction.at,
                rules: RULES_VERSION,
            };
            list.add_record(workspace, &event);
            let (records, head) = (
                AggregateId::erasures(workspace.clone()),
                scan.retention.get(workspace).and_then(|it| it.head),
            );
            let (envelope, record) = seal(
                &records,
                head.as_ref(),
                event.into(),
                Service::Intake,
                &Cause::default(),
                redaction.at,
            )?;
            redaction.records.push(Raw::from(&envelope));
            expected
                .streams
                .entry(StreamId::Catalogue)
                .or_default()
                .add(&record.subject.text(), record.hash);
            for (aggregate, it) in own {
                expected.erased += it.history.events;
                list.histories.insert(aggregate.clone());
                let tombstone = Tombstone {
                    record: record.hash,
                    history: it.history,
                    summary: it.summary.clone(),
                };
                let note = authority.signer.sign_note(&tombstone.to_note_body()?);
                redaction
                    .tombstones
                    .insert(aggregate.prefix().to_owned(), note.into());
            }
        }
        Ok(Self {
            redaction: Arc::new(redaction),
            list,
            expected,
        })
    }

    /// Checks that a copy has the hash of every event, and lacks only the planned content.
    pub async fn verify(&self, copy: &BrokerSettings) -> Result<(), Failure> {
        let journal = log::connect(&copy.required_options(OPERATOR)?).await?;
        let found = Inventory::take(journal.as_ref(), |_| {}).await;
        journal.close().await;
        if found? != self.expected {
            return Err(Failure::Unsuccessful("the copy of the log is not as planned, so nothing was erased: report this as a bug".to_owned()));
        }
        Ok(())
    }
}

/// Plans an erasure on a running broker. With a `target`, also writes a backup without the erased content.
pub async fn erase_to_backup(
    mut broker: BrokerSettings,
    selection: &Selection,
    target: Option<(&Path, &Authority)>,
) -> Result<Outcome, Failure> {
    let in_use = || {
        Failure::Unsuccessful("the log is in use: stop all services before you erase".to_owned())
    };
    let options = broker.required_options(BACKUP)?;
    let client = SnapshotClient::open(&options)
        .await
        .map_err(log::connection_error)?;
    let mut streams = client.streams().await.map_err(snapshot_error)?;
    streams.retain(|it| Stage::of(it) == Stage::Log);
    for stream in streams.iter().filter(|_| target.is_some()) {
        if client
            .consumers(stream)
            .await
            .map_err(snapshot_error)?
            .iter()
            .any(Consumer::is_connected)
        {
            return Err(in_use());
        }
    }
    client.close().await;
    let count = u8::try_from(streams.len())
        .ok()
        .and_then(|it| StreamCount::try_new(it).ok());
    broker.streams = count.unwrap_or(broker.streams);
    let journal = log::connect(&broker.required_options(OPERATOR)?).await?;
    let ends = last_sequences(journal.as_ref())
        .await
        .map_err(anyhow::Error::new)?;
    let plan = Plan::create(&broker, selection).await?;
    let outcome = plan.outcome.clone();
    if let Some((directory, authority)) = target.filter(|_| !outcome.changes_nothing()) {
        let Erasure {
            redaction, list, ..
        } = Erasure::sign(plan, authority)?;
        Backup::create(
            &options,
            directory,
            selection.workspace.clone(),
            Some(redaction),
        )
        .await?;
        if last_sequences(journal.as_ref()).await.ok() != Some(ends) {
            backup::clear(directory);
            return Err(in_use());
        }
        list.write(directory)?;
    }
    journal.close().await;
    Ok(outcome)
}
