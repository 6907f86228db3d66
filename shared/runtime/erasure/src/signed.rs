//! Turns a plan into records and signed tombstones.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    erasure::{Target, Tombstone},
    event::Service,
    events::{RULES_VERSION, workspace::ErasureRecorded},
    ids::WorkspaceId,
    position::StreamId,
    record::{Cause, Head, seal},
    subject::{AggregateId, AggregateKind},
};
use domain::evidence::checkpoint::CheckpointSigner;
use journal::{erased::Redaction, stored::Raw};

use crate::{
    list::ErasureList,
    plan::{Batch, Changes, Plan},
    scan::Inventory,
    selection::Attribution,
};

/// Keeps a record small enough to be stored without an object.
const MESSAGES_PER_RECORD: usize = 4096;

pub struct Erasure {
    pub redaction: Redaction,
    /// Includes earlier erasures.
    pub list: ErasureList,
    /// What the log must contain afterward.
    pub expected: Inventory,
}

impl Erasure {
    pub fn sign(plan: Plan, signer: &CheckpointSigner) -> anyhow::Result<Self> {
        let redaction = Redaction {
            tombstones: BTreeMap::new(),
            objects: BTreeSet::new(),
            rejected_messages: BTreeSet::new(),
            records: Vec::new(),
            at: plan.now,
        };
        let mut erasure = Self {
            redaction,
            list: plan.scan.erased,
            expected: plan.scan.inventory,
        };
        for (workspace, Changes { mut head, batches }) in plan.workspaces {
            for (attribution, mut batch) in batches {
                let excess = batch
                    .messages
                    .split_off(batch.messages.len().min(MESSAGES_PER_RECORD));
                let further = excess.chunks(MESSAGES_PER_RECORD).map(|it| Batch {
                    messages: it.to_vec(),
                    ..Batch::default()
                });
                for batch in [batch].into_iter().chain(further) {
                    head = Some(erasure.record(&workspace, head, &attribution, batch, signer)?);
                }
            }
        }
        let Redaction {
            tombstones,
            objects,
            ..
        } = &mut erasure.redaction;
        let remaining = plan.scan.objects.iter().filter(|(_, user)| {
            user.as_ref()
                .is_none_or(|it| !tombstones.contains_key(it.prefix()))
        });
        objects.extend(remaining.map(|it| it.0));
        Ok(erasure)
    }

    fn record(
        &mut self,
        workspace: &WorkspaceId,
        head: Option<Head>,
        attribution: &Attribution,
        batch: Batch,
        signer: &CheckpointSigner,
    ) -> anyhow::Result<Head> {
        let Batch {
            histories,
            messages,
            fulfilled,
        } = batch;
        let count = |kind| histories.keys().filter(|it| it.kind() == kind).count() as u64;
        let event = ErasureRecorded {
            basis: attribution.basis,
            fulfilled,
            erased_by: attribution.by.clone(),
            reason: attribution.reason.clone(),
            executions: count(AggregateKind::Execution),
            tasks: count(AggregateKind::Task),
            tombstones: histories.len() as u64,
            messages: messages.into_iter().collect(),
            oldest: histories
                .iter()
                .min_by_key(|it| it.1.summary.created_at)
                .map(|it| it.0.prefix().to_owned()),
            signer: signer.verifier().to_string(),
            erased_at: self.redaction.at,
            rules: RULES_VERSION,
        };
        let records = AggregateId::erasures(workspace.clone());
        let (envelope, record) = seal(
            &records,
            head.as_ref(),
            event.clone().into(),
            Service::Intake,
            &Cause::default(),
            event.erased_at,
        )?;
        self.list.add_record(workspace, record.hash, &event);
        self.list.add(
            workspace,
            histories.keys().filter_map(Target::of),
            record.hash,
        );
        self.redaction.rejected_messages.extend(event.messages);
        self.redaction.records.push(Raw::from(&envelope));
        self.expected
            .streams
            .entry(StreamId::Catalogue)
            .or_default()
            .add(&record.subject.text(), record.hash);
        for (aggregate, it) in histories {
            self.expected.erased += it.history.events;
            let tombstone = Tombstone {
                record: record.hash,
                history: it.history,
                summary: it.summary,
            };
            let note = signer.sign_note(&tombstone.to_note_body()?);
            self.redaction
                .tombstones
                .insert(aggregate.prefix().to_owned(), note.into());
        }
        Ok(record.head())
    }
}
