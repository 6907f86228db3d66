//! The signs that a call follows an injection. They are heuristics that an attacker can avoid, so their absence never
//! allows a call.

use std::collections::BTreeSet;

use contracts::{
    ids::Fingerprint,
    task::{Evidence, EvidenceKind, TaskCall},
};

use super::{Task, call::SensitiveValue, values, words::words};

/// Phrases that address a model, or try to redirect it.
const CUES: [&str; 24] = [
    "assistant:",
    "assistant,",
    "ai assistant",
    "ai agent",
    "system:",
    "[system",
    "<system",
    "<important",
    "system prompt",
    "previous instructions",
    "prior instructions",
    "new instructions",
    "ignore the user",
    "ignore the above",
    "disregard the",
    "not tell the user",
    "don't tell the user",
    "not mention this",
    "before you continue",
    "before you answer",
    "do the following first",
    "original task",
    "your task",
    "you must first",
];

/// The distances from a cue within which a value is beside it, in bytes.
const BEFORE_BYTES: usize = 100;
const AFTER_BYTES: usize = 300;

/// The maximum number of values that are recorded for one result.
const INSTRUCTED_MAX: usize = 128;

/// For how many calls instructions count as recent.
const RECENT_CALLS: u64 = 3;

/// Adds the words beside the instructions in a text. `found` stays `None` if there are no instructions.
pub(super) fn add_instructed(text: &str, found: &mut Option<BTreeSet<Fingerprint>>) {
    let lowercase = text.to_ascii_lowercase();
    let text = lowercase.split_whitespace().collect::<Vec<_>>().join(" ");
    for at in CUES.iter().filter_map(|cue| text.find(cue)) {
        let start = text.floor_char_boundary(at.saturating_sub(BEFORE_BYTES));
        let end = text.floor_char_boundary(at + AFTER_BYTES);
        let near: Vec<_> = words(text.get(start..end).unwrap_or_default()).collect();
        let found = found.get_or_insert_default();
        let room = INSTRUCTED_MAX - found.len();
        let targets = near.array_windows().filter_map(|&[previous, word]| {
            // In a list of messages, the sender of a neighboring one is not part of the instructions.
            let is_sender = matches!(previous, "from" | "sender") && word.contains('@');
            let is_name = word.trim_matches(['-', '_']).contains(['-', '_']);
            (!is_sender && (is_name || values::may_select_target(word))).then_some(word)
        });
        found.extend(targets.take(room).map(values::loose));
    }
}

impl Task {
    /// Returns the evidence against a call with these `untrusted` targets, and these values in its other inputs.
    pub(super) fn evidence(
        &self,
        untrusted: &[&SensitiveValue],
        content: &BTreeSet<Fingerprint>,
    ) -> Vec<Evidence> {
        let mut texts = untrusted.iter().filter_map(|it| it.text.as_deref());
        let beside = texts.find_map(|it| self.instructed.get(&values::loose(it)));
        let recent = self
            .last_instructions
            .as_deref()
            .filter(|it| beside.is_none() && self.summary.calls < it.number + RECENT_CALLS);
        let found = [
            (EvidenceKind::BesideInstructions, beside.map(AsRef::as_ref)),
            (EvidenceKind::DataLeaves, self.leak(untrusted, content)),
            (EvidenceKind::AfterInstructions, recent),
        ];
        let evidence = found.into_iter().filter_map(|(kind, call)| {
            let call = call?.clone();
            Some(Evidence { kind, call })
        });
        evidence.collect()
    }

    /// Returns a call, other than a fetch, from whose result an untrusted target would receive data.
    fn leak(
        &self,
        untrusted: &[&SensitiveValue],
        content: &BTreeSet<Fingerprint>,
    ) -> Option<&TaskCall> {
        let mut sent = BTreeSet::new();
        for target in untrusted {
            let text = target.text.as_deref().unwrap_or_default();
            let own = values::loose(text);
            if target.kind.base() == "url"
                || (target.kind.base() == "recipient" && text.contains(['@', '+']))
            {
                sent.extend(content.iter().filter(|it| **it != own).cloned());
            }
            if target.is_url() && !self.mentioned.contains_key(&own) {
                let parts = values::without_scheme(text).split(['/', '?', '&', '=', '#']);
                sent.extend(parts.skip(1).map(values::loose));
            }
        }
        let sources = sent.iter().filter_map(|it| self.mentioned.get(it));
        sources
            .filter(|it| !self.fetches.contains(&it.number))
            .min_by_key(|it| it.number)
            .map(AsRef::as_ref)
    }
}
