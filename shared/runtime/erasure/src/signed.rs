//! Turns the plan of an offline erasure into the changes to the streams.

use std::collections::BTreeSet;

use contracts::{ids::WorkspaceId, position::StreamId};
use domain::evidence::checkpoint::CheckpointSigner;
use journal::{
    erased::{PendingErasure, Redaction},
    stored::Raw,
};

use crate::{
    list::ErasureList,
    plan::{Changes, Plan},
    record::{Mode, Record},
    scan::Inventory,
};

pub struct Erasure {
    pub redaction: Redaction,
    /// Includes earlier erasures.
    pub list: ErasureList,
    /// What the log must contain afterward.
    pub expected: Inventory,
}

impl Erasure {
    pub fn sign(plan: Plan, signer: &CheckpointSigner) -> anyhow::Result<Self> {
        // The copy omits the objects that contain their tombstones, so their events become stubs.
        let schedules = plan.scan.erased_schedules.into_iter();
        let redaction = Redaction {
            tombstones: schedules
                .map(|(history, stub)| (history.prefix().to_owned(), stub.payload))
                .collect(),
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
            for batch in batches {
                let events = batch.histories.values().map(|it| it.history.events);
                erasure.expected.erased += events.sum::<u64>();
                let record =
                    Record::sign(batch, &workspace, head, Mode::Offline, signer, plan.now)?;
                head = Some(record.head);
                erasure.add_record(&workspace, &record);
            }
        }
        // The scan has read these as stubs, so the list and the inventory already include them.
        for hidden in &plan.hidden.erasures {
            erasure.redact(hidden);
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

    fn add_record(&mut self, workspace: &WorkspaceId, record: &Record) {
        let erasure = &record.erasure;
        self.list
            .add_record(workspace, erasure.record, &record.event);
        self.list.add_pending(erasure);
        self.redaction.records.push(Raw::from(&record.envelope));
        self.expected
            .streams
            .entry(StreamId::Catalogue)
            .or_default()
            .add(&erasure.subject, erasure.record);
        self.redact(erasure);
    }

    fn redact(&mut self, erasure: &PendingErasure) {
        self.redaction.tombstones.extend(erasure.tombstones.clone());
        self.redaction
            .rejected_messages
            .extend(&erasure.rejected_messages);
    }
}
