//! Decides what an erasure run removes from the whole log, and what it must keep.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use contracts::{
    erasure::Target, ids::WorkspaceId, record::Head, subject::AggregateId, time::Timestamp,
};
use domain::erasure::{Erasable, Obstacle};
use journal::{Journal, inbox::InboxRejection};

use crate::{
    assessment::{Assessor, Unprocessed},
    outcome::{Item, MESSAGE, Outcome},
    rules,
    scan::{Group, Scan},
    selection::{Attribution, Candidate, Cause, Selection, Selector},
};

const REJECTIONS_PER_READ: usize = 256;

pub struct Plan {
    pub outcome: Outcome,
    pub(super) scan: Scan,
    pub(super) workspaces: BTreeMap<WorkspaceId, Changes>,
    pub(super) now: Timestamp,
}

/// What is erased in one workspace.
pub(super) struct Changes {
    /// The event that the records follow.
    pub head: Option<Head>,
    pub batches: BTreeMap<Attribution, Batch>,
}

/// What is erased on one authority.
#[derive(Default)]
pub(super) struct Batch {
    pub histories: BTreeMap<AggregateId, Erasable>,
    pub messages: Vec<u64>,
    pub fulfilled: BTreeSet<Target>,
}

#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    #[error("{0}")]
    Selection(String),
    #[error(transparent)]
    Log(#[from] anyhow::Error),
}

/// Plans one workspace.
struct Planner<'a> {
    selection: &'a Selection,
    selector: Selector<'a>,
    assessor: Assessor<'a>,
    outcome: &'a mut Outcome,
    batches: BTreeMap<Attribution, Batch>,
    /// The requested targets that have content.
    present: BTreeSet<Target>,
}

impl Plan {
    pub async fn create(
        journal: &Arc<dyn Journal>,
        selection: &Selection,
        unprocessed: &Unprocessed,
        now: Timestamp,
    ) -> Result<Self, PlanError> {
        let mut scan = Scan::run(journal.as_ref(), &selection.search).await?;
        scan.erased.include(&selection.repeated);
        selection.validate(&scan).map_err(PlanError::Selection)?;
        let catalogue = rules::catalogue(journal).await?;
        let mut retention = rules::retention(journal.as_ref()).await?;
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for group in scan.groups() {
            groups.entry(group.0.workspace()).or_default().push(group);
        }
        let mut outcome = Outcome::default();
        let mut workspaces = BTreeMap::new();
        for (workspace, groups) in groups {
            let mut retention = retention.remove(workspace).unwrap_or_default();
            if !selection.repeated.targets.is_empty() {
                retention.ignore_restore_hold();
            }
            let assessor = Assessor {
                journal: journal.as_ref(),
                catalogue: &catalogue,
                workspace,
                retention: &retention,
                unprocessed,
                now,
            };
            let planner = Planner {
                selection,
                selector: Selector::new(selection, assessor),
                assessor,
                outcome: &mut outcome,
                batches: BTreeMap::new(),
                present: BTreeSet::new(),
            };
            let batches = planner.run(&groups).await?;
            workspaces.insert(
                workspace.clone(),
                Changes {
                    head: retention.head,
                    batches,
                },
            );
        }
        let erased = selection
            .named
            .iter()
            .filter(|it| scan.histories.get(it).is_some_and(|it| it.is_erased));
        outcome
            .skipped
            .extend(erased.map(|it| Item::of(it, "already erased")));
        let repeated = selection
            .repeated
            .targets
            .keys()
            .filter_map(|(workspace, it)| it.history(workspace));
        outcome.absent = repeated
            .filter(|it| !scan.histories.contains_key(it))
            .count() as u64;
        Ok(Self {
            outcome,
            scan,
            workspaces,
            now,
        })
    }

    pub fn changes_nothing(&self) -> bool {
        self.workspaces.values().all(|it| it.batches.is_empty())
    }
}

impl Planner<'_> {
    async fn run(
        mut self,
        groups: &[(&AggregateId, Group<'_>)],
    ) -> anyhow::Result<BTreeMap<Attribution, Batch>> {
        let Assessor {
            journal, workspace, ..
        } = self.assessor;
        for (root, group) in groups {
            self.add_group(root, group).await?;
        }
        let mut after = Some(0);
        while let Some(sequence) = after {
            let rejections = journal
                .rejections(workspace, sequence, REJECTIONS_PER_READ)
                .await?;
            after = rejections.last().map(|it| it.0);
            for (sequence, rejection) in &rejections {
                self.add_message(*sequence, rejection);
            }
        }
        if self.selection.is_due && self.selection.includes(workspace) {
            // The broker discards old rejections, and a restore can lose an execution.
            for (target, request) in self
                .selector
                .requests
                .iter()
                .filter(|it| !self.present.contains(it.0))
            {
                self.batches
                    .entry(Attribution::of_request(request))
                    .or_default()
                    .fulfilled
                    .insert(*target);
            }
        }
        Ok(self.batches)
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
        let batch = self.batches.entry(cause.attribution.clone()).or_default();
        batch
            .fulfilled
            .extend(self.selector.request(candidate).and(candidate.target));
        batch
    }

    async fn add_group(&mut self, root: &AggregateId, group: &Group<'_>) -> anyhow::Result<()> {
        let candidate = Candidate {
            target: Target::of(root),
            updated_at: group.iter().filter_map(|it| it.1.updated_at).max(),
            found: group.iter().filter_map(|it| it.1.found.as_ref()).max(),
        };
        let is_excluded = group
            .iter()
            .any(|it| self.selection.except.contains(it.0.id()));
        let Some(cause) = self.select(&candidate, is_excluded, |it| Item::of(root, it)) else {
            return Ok(());
        };
        let members: Vec<_> = group.iter().map(|it| it.0).collect();
        let assessed = self
            .assessor
            .group(root, &members, cause.includes_unresolved)
            .await?;
        let is_postponed = cause.is_age
            && assessed
                .iter()
                .any(|it| it.as_ref().is_err_and(Obstacle::postpones_expiry));
        for (&(member, history), result) in group.iter().zip(assessed) {
            let item = |reason: String| Item {
                found: history.found.as_ref().map(ToString::to_string),
                ..Item::of(member, reason)
            };
            match result {
                Err(obstacle) => self.keep(item(obstacle.to_string()), is_postponed),
                Ok(erasable) => {
                    let reason = if member == root {
                        cause.text.clone()
                    } else {
                        format!("part of {} {}", root.kind().as_str(), root.id())
                    };
                    self.erase(item(reason), &candidate, &cause)
                        .histories
                        .insert(member.clone(), erasable);
                }
            }
        }
        Ok(())
    }

    fn add_message(&mut self, sequence: u64, rejection: &InboxRejection) {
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
            match self.assessor.hold_on(None) {
                Some(hold) => self.keep(item(&hold.to_string()), cause.is_age),
                None => self
                    .erase(item(&cause.text), &candidate, &cause)
                    .messages
                    .push(sequence),
            }
        }
    }
}
