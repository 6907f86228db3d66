//! Finds the values of legal holds, which are known only by their fingerprints.
//!
//! INVARIANT: this finds everything that a [`Search`](super::Search) for the values reports as a whole match.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    erasure::Fingerprint,
    ids::{LegalHoldName, WorkspaceId},
    record::RecordedEvent,
};
use journal::inbox::InboxRejection;
use serde_json::Value;

use super::{
    BYTES_MIN, Match, forms, match_kind, names, normalize,
    texts::{self, RejectedMessage, Scope, TextKind},
};

pub struct HeldValues<'a> {
    workspace: &'a WorkspaceId,
    holds: BTreeMap<Fingerprint, &'a LegalHoldName>,
    /// The lengths of the values that can match inside a string.
    lengths: BTreeSet<usize>,
}

impl<'a> HeldValues<'a> {
    pub fn new(
        workspace: &'a WorkspaceId,
        values: impl IntoIterator<Item = (Fingerprint, &'a LegalHoldName)>,
    ) -> Self {
        let holds = BTreeMap::from_iter(values);
        let lengths = holds.keys().map(|it| it.bytes as usize);
        Self {
            workspace,
            lengths: lengths.filter(|it| *it >= BYTES_MIN).collect(),
            holds,
        }
    }

    /// Returns a hold that covers the event. One that cannot be searched is covered by any of them.
    pub fn hold_on_event(&self, recorded: &RecordedEvent) -> Option<&'a LegalHoldName> {
        let any = *self.holds.values().next()?;
        let mut hold = None;
        let searched = texts::in_event(recorded, &mut |kind, text| {
            hold = hold.or_else(|| self.find(kind, text));
            None
        });
        searched.map_or(Some(any), |_| hold)
    }

    pub fn hold_on_rejection(&self, rejection: &InboxRejection) -> Option<&'a LegalHoldName> {
        if self.holds.is_empty() {
            return None;
        }
        let message = RejectedMessage::of(rejection);
        let weakest = if message.is_binary {
            Match::Partial
        } else {
            Match::Whole
        };
        self.in_text(&message.payload, weakest)
            .or_else(|| self.in_json(&message.fields))
    }

    pub(super) fn in_json(&self, value: &Value) -> Option<&'a LegalHoldName> {
        let mut hold = None;
        texts::in_json(value, Scope::Event, &mut |kind, text| {
            hold = hold.or_else(|| self.find(kind, text));
            None
        });
        hold
    }

    fn find(&self, kind: TextKind, text: &str) -> Option<&'a LegalHoldName> {
        match kind {
            TextKind::Identifier => self.get(&normalize(text)),
            TextKind::Content => self.in_text(text, Match::Whole),
            TextKind::Name => names(text)
                .find_map(|it| self.get(&it))
                .or_else(|| self.in_text(text, Match::Whole)),
        }
    }

    /// Hashes each substring that has the length of a value, and would be at least the `weakest` match.
    fn in_text(&self, text: &str, weakest: Match) -> Option<&'a LegalHoldName> {
        for form in forms(text) {
            for (start, _) in form.char_indices() {
                for length in &self.lengths {
                    if let Some(candidate) = form.get(start..start + length)
                        && match_kind(&form, start, candidate) >= weakest
                        && let Some(hold) = self.get(candidate)
                    {
                        return Some(hold);
                    }
                }
            }
        }
        None
    }

    fn get(&self, normalized: &str) -> Option<&'a LegalHoldName> {
        let fingerprint = Fingerprint::of(self.workspace, normalized);
        self.holds.get(&fingerprint).copied()
    }
}
