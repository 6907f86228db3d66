//! Seals the record of an erasure, and signs the tombstones that refer to it.

use std::collections::BTreeMap;

use contracts::{
    envelope::Envelope,
    erasure::{DELETION_MS, Tombstone},
    event::Service,
    events::{RULES_VERSION, workspace::ErasureRecorded},
    ids::WorkspaceId,
    record::{Cause, Head, seal},
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use domain::evidence::checkpoint::CheckpointSigner;
use journal::erased::PendingErasure;

use crate::planner::Batch;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// The record is stored together with the deletion.
    Offline,
    /// The record makes the content unreadable, and its bytes are deleted later.
    Online,
}

pub struct Record {
    pub event: ErasureRecorded,
    pub envelope: Envelope,
    pub head: Head,
    pub erasure: PendingErasure,
}

impl Record {
    /// `after` is the last event of the workspace's erasures.
    pub fn sign(
        batch: Batch,
        workspace: &WorkspaceId,
        after: Option<Head>,
        mode: Mode,
        signer: &CheckpointSigner,
        now: Timestamp,
    ) -> anyhow::Result<Self> {
        let Batch {
            attribution,
            histories,
            messages,
            fulfilled,
        } = batch;
        let of_kind = |kind| histories.keys().filter(move |it| it.kind() == kind);
        let has_content = !histories.is_empty() || !messages.is_empty();
        let event = ErasureRecorded {
            basis: attribution.basis,
            fulfilled,
            erased_by: attribution.by,
            reason: attribution.reason,
            executions: of_kind(AggregateKind::Execution).count() as u64,
            tasks: of_kind(AggregateKind::Task).count() as u64,
            schedules: of_kind(AggregateKind::Schedule)
                .map(|it| it.id().parse())
                .collect::<Result<_, _>>()?,
            tombstones: histories.len() as u64,
            messages: messages.into_iter().collect(),
            oldest: histories
                .iter()
                .min_by_key(|it| it.1.summary.created_at)
                .map(|it| it.0.prefix().to_owned()),
            signer: signer.verifier().to_string(),
            erased_at: now,
            delete_by: (mode == Mode::Online && has_content).then(|| now.plus_ms(DELETION_MS)),
            rules: RULES_VERSION,
        };
        let writer = match mode {
            Mode::Offline => Service::Intake,
            Mode::Online => Service::Projector,
        };
        let (envelope, record) = seal(
            &AggregateId::erasures(workspace.clone()),
            after.as_ref(),
            event.clone().into(),
            writer,
            &Cause::default(),
            now,
        )?;
        let mut tombstones = BTreeMap::new();
        for (aggregate, it) in histories {
            let tombstone = Tombstone {
                record: record.hash,
                history: it.history,
                summary: it.summary,
            };
            let note = signer.sign_note(&tombstone.to_note_body()?);
            tombstones.insert(aggregate.prefix().to_owned(), note.into());
        }
        let erasure = PendingErasure {
            record: record.hash,
            subject: record.subject.to_string(),
            at: now,
            tombstones,
            rejected_messages: event.messages.clone(),
        };
        Ok(Self {
            event,
            envelope,
            head: record.head(),
            erasure,
        })
    }
}
