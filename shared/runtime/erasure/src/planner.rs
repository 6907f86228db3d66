//! Decides which candidates of one workspace are erased, and in which records.
//!
//! An offline erasure adds everything in the log. The projector adds the targets of requests and expired data.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{erasure::Target, subject::AggregateId, time::Timestamp};
use domain::erasure::{Erasable, Obstacle};
use journal::{history::LoadError, inbox::InboxRejection};

use crate::{
    assessment::{Assessor, Blocker},
    outcome::{Item, MESSAGE, Outcome},
    search::{Found, Match},
    selection::{Attribution, Candidate, Cause, Selection, Selector},
};

/// Keeps a record small enough to be stored without an object.
const MESSAGES_PER_RECORD: usize = 4096;

pub struct Planner<'a> {
    selection: &'a Selection,
    selector: Selector<'a>,
    assessor: Assessor<'a>,
    outcome: &'a mut Outcome,
    /// By attribution, and by whether the batch has schedules. Some of those need an offline erasure, which
    /// must not delay the completion of other records.
    batches: BTreeMap<(Attribution, bool), Batch>,
    /// The requested targets that have content.
    present: BTreeSet<Target>,
}

/// One of the histories that are erased together.
pub struct Member<'a> {
    pub history: AggregateId,
    pub updated_at: Option<Timestamp>,
    pub found: Option<&'a Found>,
}

/// What one record erases.
#[derive(Default)]
pub struct Batch {
    pub attribution: Attribution,
    pub histories: BTreeMap<AggregateId, Erasable>,
    pub messages: Vec<u64>,
    pub fulfilled: BTreeSet<Target>,
}

impl Batch {
    fn new(attribution: &Attribution) -> Self {
        Self {
            attribution: attribution.clone(),
            ..Self::default()
        }
    }

    /// Returns the erased targets, and the requested ones that had no content.
    pub fn targets(&self) -> BTreeSet<Target> {
        let mut targets = self.fulfilled.clone();
        targets.extend(self.histories.keys().filter_map(Target::of));
        targets.extend(self.messages.iter().copied().map(Target::Message));
        targets
    }
}

impl<'a> Planner<'a> {
    pub fn new(selection: &'a Selection, assessor: Assessor<'a>, outcome: &'a mut Outcome) -> Self {
        Self {
            selection,
            selector: Selector::new(selection, assessor),
            assessor,
            outcome,
            batches: BTreeMap::new(),
            present: BTreeSet::new(),
        }
    }

    /// Adds histories that are erased together or not at all. Returns the one that prevents it, if any.
    pub async fn add_group(
        &mut self,
        root: &AggregateId,
        group: &[Member<'_>],
    ) -> Result<Option<Blocker>, LoadError> {
        let candidate = Candidate {
            target: Target::of(root),
            updated_at: group.iter().filter_map(|it| it.updated_at).max(),
            found: group.iter().filter_map(|it| it.found).max(),
        };
        let is_excluded = group
            .iter()
            .any(|it| self.selection.except.contains(it.history.id()));
        let Some(cause) = self.select(&candidate, is_excluded, |it| Item::of(root, it)) else {
            return Ok(None);
        };
        let members: Vec<_> = group.iter().map(|it| &it.history).collect();
        let assessed = self
            .assessor
            .group(root, &members, cause.includes_unresolved)
            .await?;
        let is_postponed = cause.is_age
            && assessed
                .iter()
                .any(|it| it.as_ref().is_err_and(Obstacle::postpones_expiry));
        let blocker = Blocker::find(&members, &assessed);
        for (Member { history, found, .. }, result) in group.iter().zip(assessed) {
            let item = |reason: String| Item {
                found: found.map(ToString::to_string),
                ..Item::of(history, reason)
            };
            match result {
                Err(obstacle) => self.keep(item(obstacle.to_string()), is_postponed),
                Ok(mut erasable) => {
                    self.selector.omit_names(history, &mut erasable.summary);
                    let reason = if history == root {
                        cause.text.clone()
                    } else {
                        format!("part of {} {}", root.kind().as_str(), root.id())
                    };
                    self.erase(item(reason), &candidate, &cause)
                        .histories
                        .insert(history.clone(), erasable);
                }
            }
        }
        Ok(blocker)
    }

    pub fn add_message(&mut self, sequence: u64, rejection: &InboxRejection) {
        let workspace = self.assessor.workspace;
        let found = self.selection.search.in_rejection(rejection);
        let candidate = Candidate {
            target: Some(Target::Message(sequence)),
            updated_at: Some(rejection.refused_at),
            found: found.as_ref(),
        };
        let item = |reason: &str| Item {
            workspace: workspace.clone(),
            kind: MESSAGE,
            id: sequence.to_string(),
            reason: reason.to_owned(),
            found: found.as_ref().map(ToString::to_string),
        };
        if let Some(cause) = self.select(&candidate, false, item) {
            match self.assessor.hold_on_message(sequence, rejection) {
                Some(hold) => self.keep(item(&hold.to_string()), cause.is_age),
                None => self
                    .erase(item(&cause.text), &candidate, &cause)
                    .messages
                    .push(sequence),
            }
        }
    }

    /// Fulfills any request for a target without content. The broker discards old rejections, and a restore can lose an
    /// execution.
    pub fn add_absent(&mut self, target: Target) {
        if let Some(request) = self.selector.requests.get(&target) {
            let attribution = Attribution::of_request(request);
            self.batch(&attribution, Some(target))
                .fulfilled
                .insert(target);
        }
    }

    /// Returns whether the content that a request for this target refers to has been added.
    pub fn has_content(&self, target: Target) -> bool {
        self.present.contains(&target)
    }

    /// Returns the number of histories and messages to erase.
    pub fn erased(&self) -> usize {
        self.outcome.erased.len()
    }

    pub fn into_batches(self) -> Vec<Batch> {
        let mut batches = Vec::new();
        for ((attribution, _), mut batch) in self.batches {
            let excess = batch
                .messages
                .split_off(batch.messages.len().min(MESSAGES_PER_RECORD));
            batches.push(batch);
            batches.extend(excess.chunks(MESSAGES_PER_RECORD).map(|it| Batch {
                messages: it.to_vec(),
                ..Batch::new(&attribution)
            }));
        }
        batches
    }

    /// Returns why a candidate is to be erased. Otherwise reports it, if the operator may have meant it.
    fn select(
        &mut self,
        candidate: &Candidate<'_>,
        is_excluded: bool,
        item: impl FnOnce(&str) -> Item,
    ) -> Option<Cause> {
        self.present
            .extend(self.selector.request(candidate).and(candidate.target));
        let is_included = self.selection.includes(self.assessor.workspace);
        let (reason, is_intended) = match (self.selector.cause(candidate), is_included) {
            (Some(_), true) if is_excluded => ("excluded by `--except`".to_owned(), true),
            (
                Some(Cause {
                    lapse: Some(lapse), ..
                }),
                true,
            ) => (lapse.to_string(), false),
            (Some(cause), true) => return Some(cause),
            (Some(cause), false) if !cause.is_age => (
                "in another workspace: see `--all-workspaces`".to_owned(),
                self.selection.is_workspace_explicit,
            ),
            (None, true) if candidate.found.is_some_and(|it| it.kind == Match::Eligible) => (
                "has a value only among those who could vote: see `--include-partial`".to_owned(),
                true,
            ),
            (None, true) if candidate.found.is_some() => (
                "has a value inside a longer word: see `--include-partial`".to_owned(),
                true,
            ),
            _ => return None,
        };
        self.keep(
            Item {
                found: candidate.found.map(ToString::to_string),
                ..item(&reason)
            },
            is_intended,
        );
        None
    }

    fn keep(&mut self, item: Item, is_intended: bool) {
        let list = if is_intended {
            &mut self.outcome.skipped
        } else {
            &mut self.outcome.kept
        };
        list.push(item);
    }

    fn erase(&mut self, item: Item, candidate: &Candidate<'_>, cause: &Cause) -> &mut Batch {
        self.outcome.erased.push(item);
        let fulfilled = self.selector.request(candidate).and(candidate.target);
        let batch = self.batch(&cause.attribution, candidate.target);
        batch.fulfilled.extend(fulfilled);
        batch
    }

    fn batch(&mut self, attribution: &Attribution, target: Option<Target>) -> &mut Batch {
        let is_schedule = matches!(target, Some(Target::Schedule(_)));
        self.batches
            .entry((attribution.clone(), is_schedule))
            .or_insert_with(|| Batch::new(attribution))
    }
}
