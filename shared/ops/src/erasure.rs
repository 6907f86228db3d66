//! Erases the content of executions and tasks by copying the streams without it.
//!
//! The broker cannot reliably remove the bytes of single messages (`shared/docs/internals/event-log.md`, "Erasure").
//!
//! * [`selection`], [`search`]: what to erase
//! * `scan`: indexes the log
//! * [`plan`]: what is erased, and what must be kept

pub mod plan;
mod scan;
pub mod search;
pub mod selection;

use std::{collections::BTreeMap, path::Path, sync::Arc};

use client::failure::Failure;
use contracts::{
    erasure::Tombstone,
    event::Service,
    events::{RULES_VERSION, workspace::ErasureRecorded},
    position::StreamId,
    record::{Cause, seal},
    subject::AggregateKind,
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
    plan::{Outcome, Plan},
    scan::Inventory,
    selection::Selection,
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
    expected: Inventory,
}

impl Erasure {
    pub fn sign(plan: Plan, authority: &Authority) -> anyhow::Result<Self> {
        let Plan {
            outcome,
            scan,
            erasable,
            rejected_messages,
            records: (aggregate, head),
        } = plan;
        let at = System.now();
        let event = ErasureRecorded {
            erased_by: authority.by.clone(),
            reason: authority.reason.clone(),
            executions: outcome.count(AggregateKind::Execution),
            tasks: outcome.count(AggregateKind::Task),
            tombstones: erasable.len() as u64,
            rejected_messages: outcome.rejected_messages,
            oldest: erasable
                .iter()
                .min_by_key(|it| it.1.summary.created_at)
                .map(|it| it.0.prefix().to_owned()),
            signer: authority.signer.verifier().to_string(),
            erased_at: at,
            rules: RULES_VERSION,
        };
        let (envelope, recorded) = seal(
            &aggregate,
            head.as_ref(),
            event.into(),
            Service::Intake,
            &Cause::default(),
            at,
        )?;
        let (record, mut expected) = (Raw::from(&envelope), scan.inventory);
        expected
            .streams
            .entry(StreamId::Catalogue)
            .or_default()
            .add(&record.subject, recorded.hash);
        let remaining = scan
            .objects
            .into_iter()
            .filter(|(_, user)| user.as_ref().is_none_or(|it| !erasable.contains_key(it)));
        let objects = remaining.map(|it| it.0).collect();
        let mut tombstones = BTreeMap::new();
        for (aggregate, it) in erasable {
            expected.erased += it.history.events;
            let tombstone = Tombstone {
                record: recorded.hash,
                history: it.history,
                summary: it.summary,
            };
            tombstones.insert(
                aggregate.prefix().to_owned(),
                authority
                    .signer
                    .sign_note(&tombstone.to_note_body()?)
                    .into(),
            );
        }
        Ok(Self {
            redaction: Arc::new(Redaction {
                tombstones,
                objects,
                rejected_messages,
                record,
                at,
            }),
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
        let redaction = Erasure::sign(plan, authority)?.redaction;
        Backup::create(
            &options,
            directory,
            Some(selection.workspace.clone()),
            Some(redaction),
        )
        .await?;
        if last_sequences(journal.as_ref()).await.ok() != Some(ends) {
            backup::clear(directory);
            return Err(in_use());
        }
    }
    journal.close().await;
    Ok(outcome)
}
