//! Distinguishes erasure from tampering: every stub must be covered by a tombstone that a recorded erasure signed.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    canonical::Digest,
    erasure::HistoryDigest,
    events::workspace::ErasureRecorded,
    subject::{AggregateId, AggregateKind},
};
use domain::evidence::checkpoint::Verifier;
use journal::erased::Stub;

use crate::{
    report::{Difference, DifferenceKind, Erasure},
    tasks::Place,
};

#[derive(Default)]
pub struct Erasures {
    /// The recorded erasures, by event hash.
    records: BTreeMap<Digest, Record>,
    /// The histories whose stubs have not all been read.
    open: BTreeMap<AggregateId, OpenHistory>,
    /// The tombstones of schedules, which precede their records in the catalog.
    unverified: Vec<SignedTombstone>,
}

struct SignedTombstone {
    place: Place,
    record: Digest,
    note: String,
}

#[derive(Clone)]
struct Record {
    place: Place,
    event: Arc<ErasureRecorded>,
    /// The number of tombstones that refer to the record.
    tombstones: u64,
}

struct OpenHistory {
    place: Place,
    signed: HistoryDigest,
    found: HistoryDigest,
}

impl Erasures {
    /// Copies the records, for checking the stubs of other aggregates.
    pub fn fork(&self) -> Self {
        Self {
            records: self.records.clone(),
            ..Self::default()
        }
    }

    pub fn add_record(&mut self, place: Place, hash: Digest, event: Arc<ErasureRecorded>) {
        self.records.insert(
            hash,
            Record {
                place,
                event,
                tombstones: 0,
            },
        );
    }

    /// Checks the next stub of a history. `payload` is that of the stored message.
    pub fn add_stub(
        &mut self,
        place: Place,
        stub: &Stub,
        payload: &[u8],
    ) -> Result<(), &'static str> {
        let aggregate = &stub.subject.aggregate;
        if let Some(tombstone) = &stub.tombstone {
            let signed = SignedTombstone {
                place: place.clone(),
                record: tombstone.record,
                note: String::from_utf8_lossy(payload).into_owned(),
            };
            if aggregate.kind() == AggregateKind::Schedule {
                self.unverified.push(signed);
            } else {
                self.verify(&signed)?;
            }
            self.open.insert(
                aggregate.clone(),
                OpenHistory {
                    place,
                    signed: tombstone.history,
                    found: HistoryDigest::default(),
                },
            );
        }
        let mut history = self
            .open
            .remove(aggregate)
            .ok_or("the event's content is missing, and no tombstone covers it")?;
        history.found.add(&stub.subject.text(), stub.hash);
        if history.found.events < history.signed.events {
            self.open.insert(aggregate.clone(), history);
        } else if history.found != history.signed {
            return Err("the erased events differ from those that the tombstone covers");
        }
        Ok(())
    }

    fn verify(&mut self, tombstone: &SignedTombstone) -> Result<(), &'static str> {
        let record = self
            .records
            .get_mut(&tombstone.record)
            .filter(|it| it.place.1.workspace == tombstone.place.1.workspace);
        let record = record.ok_or("the tombstone refers to an erasure that is not in the log")?;
        let signer = record.event.signer.parse::<Verifier>();
        if !signer.is_ok_and(|it| it.open_note(&tombstone.note).is_ok()) {
            return Err("the tombstone's signature is invalid");
        }
        record.tombstones += 1;
        Ok(())
    }

    pub fn merge(&mut self, mut other: Self) {
        self.unverified.append(&mut other.unverified);
        self.open.append(&mut other.open);
        for (hash, record) in other.records {
            self.records
                .entry(hash)
                .and_modify(|it| it.tombstones += record.tombstones)
                .or_insert(record);
        }
    }

    /// Returns the remaining differences, and the erasures that cover a replayed history. Any signer is accepted if
    /// `trusted` is empty.
    pub fn check(mut self, trusted: &[Verifier]) -> (Vec<(u64, Difference)>, Vec<Erasure>) {
        let mut differences = Vec::new();
        let mut erasures = Vec::new();
        let mut report = |(number, place): Place, message: String| {
            differences.push((
                number,
                Difference {
                    place,
                    what: DifferenceKind::Erasure,
                    message,
                    changes: Vec::new(),
                },
            ));
        };
        for tombstone in std::mem::take(&mut self.unverified) {
            if let Err(message) = self.verify(&tombstone) {
                report(tombstone.place, message.to_owned());
            }
        }
        for OpenHistory {
            place,
            signed,
            found,
        } in self.open.into_values()
        {
            report(
                place,
                format!(
                    "the log has only {} of the {} events that the tombstone covers",
                    found.events, signed.events
                ),
            );
        }
        for Record {
            place,
            event,
            tombstones,
        } in self.records.into_values().filter(|it| it.tombstones > 0)
        {
            let is_trusted = trusted.iter().any(|it| it.to_string() == event.signer);
            erasures.push(Erasure {
                workspace: place.1.workspace.clone(),
                signer_verified: is_trusted,
                record: event.as_ref().clone(),
            });
            if tombstones > event.tombstones {
                report(
                    place,
                    format!(
                        "{tombstones} tombstones refer to the erasure, but it recorded only {}",
                        event.tombstones
                    ),
                );
            } else if !is_trusted && !trusted.is_empty() {
                report(
                    place,
                    format!(
                        "the erasure was signed by `{}`: if you trust that key, pass it with an additional `--key`",
                        event.signer
                    ),
                );
            }
        }
        erasures.sort_by_key(|it| it.record.erased_at);
        (differences, erasures)
    }
}
