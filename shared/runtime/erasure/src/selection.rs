//! What an erasure run selects, and on whose authority.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    erasure::{Basis, ErasedSummary, Fingerprint, Target},
    events::workspace::ErasureRequested,
    hold::REASON_CHARS_MAX,
    ids::WorkspaceId,
    retention::describe_period,
    subject::AggregateId,
    time::Timestamp,
};
use domain::erasure::Obstacle;

use crate::{
    assessment::Assessor,
    list::ErasureList,
    scan::Scan,
    search::{Found, Match, Search},
};

#[derive(Default)]
pub struct Selection {
    /// `None` selects all workspaces.
    pub workspace: Option<WorkspaceId>,
    /// Whether the operator chose the workspace. If not, a match elsewhere means that the erasure is incomplete.
    pub is_workspace_explicit: bool,
    /// Selects pending requests and expired data.
    pub is_due: bool,
    /// Executions, tasks and schedules that must exist.
    pub named: BTreeSet<AggregateId>,
    /// The targets of earlier erasures. A restored log need not contain them all.
    pub repeated: ErasureList,
    pub search: Search,
    /// Selects data whose last event is older.
    pub before: Option<Timestamp>,
    /// The IDs of executions and tasks to keep.
    pub except: BTreeSet<String>,
    pub includes_unresolved: bool,
    /// Recorded for everything that is neither requested nor expired.
    pub operator: Attribution,
}

/// Who erases, and why.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Attribution {
    pub basis: Basis,
    pub by: String,
    pub reason: String,
}

/// What is known about a group of histories, or about a rejected inbox message.
pub(super) struct Candidate<'a> {
    /// `None` if it can never be erased.
    pub target: Option<Target>,
    pub updated_at: Option<Timestamp>,
    pub found: Option<&'a Found>,
}

/// Why a candidate is selected.
pub(super) struct Cause {
    pub attribution: Attribution,
    pub text: String,
    pub is_age: bool,
    pub includes_unresolved: bool,
    /// Present if only lapsed requests select it.
    pub lapse: Option<Obstacle>,
}

/// A selection, applied to one workspace.
pub(super) struct Selector<'a> {
    selection: &'a Selection,
    assessor: Assessor<'a>,
    /// The most permissive valid request for each pending target, or else a lapsed one.
    pub requests: BTreeMap<Target, &'a ErasureRequested>,
}

impl Selection {
    /// Selects pending requests and expired data, in all workspaces.
    pub fn due() -> Self {
        Self {
            is_due: true,
            ..Self::default()
        }
    }

    pub fn includes(&self, workspace: &WorkspaceId) -> bool {
        self.workspace.as_ref().is_none_or(|it| it == workspace)
    }

    /// Rejects an unknown workspace or ID, and an execution whose erasure would include more than was specified.
    pub(super) fn validate(&self, scan: &Scan) -> Result<(), String> {
        let unknown = |what: String| {
            Err(format!(
                "{what} not found: check the spelling and `--workspace`"
            ))
        };
        let ids: BTreeSet<_> = scan
            .histories
            .keys()
            .filter(|it| self.includes(it.workspace()))
            .map(AggregateId::id)
            .collect();
        if ids.is_empty()
            && let Some(workspace) = &self.workspace
        {
            return unknown(format!("workspace `{workspace}`"));
        }
        if let Some(id) = self.except.iter().find(|it| !ids.contains(it.as_str())) {
            return unknown(id.clone());
        }
        for aggregate in &self.named {
            let id = aggregate.id();
            let root = scan.root(aggregate);
            if !scan.histories.contains_key(aggregate) || Target::of(aggregate).is_none() {
                return unknown(format!("`{aggregate}`"));
            }
            if !self.named.contains(root) {
                return Err(format!(
                    "execution {id} is part of a task, which can only be erased whole: specify `--task {}`",
                    root.id()
                ));
            }
        }
        Ok(())
    }
}

impl Attribution {
    pub(super) fn of_request(request: &ErasureRequested) -> Self {
        Self {
            basis: Basis::Request,
            by: request.by.id.to_string(),
            reason: format!("{}: {}", request.name, request.reason),
        }
    }
}

impl Candidate<'_> {
    /// A message's number can be given to a later message, for example after a restore. An ID is never reused.
    fn existed_at(&self, time: Timestamp) -> bool {
        !matches!(self.target, Some(Target::Message(_))) || self.updated_at <= Some(time)
    }

    /// A schedule is configuration, so it does not expire.
    fn is_older(&self, cutoff: Timestamp) -> bool {
        !matches!(self.target, None | Some(Target::Schedule(_)))
            && self.updated_at.is_some_and(|it| it < cutoff)
    }
}

impl<'a> Selector<'a> {
    pub fn new(selection: &'a Selection, assessor: Assessor<'a>) -> Self {
        let mut pending: Vec<_> = assessor.retention.requests.pending().collect();
        pending.sort_by_key(|(_, it)| (assessor.lapse(it).is_none(), it.include_unresolved));
        Self {
            selection,
            assessor,
            requests: pending.into_iter().collect(),
        }
    }

    pub fn request(&self, candidate: &Candidate<'_>) -> Option<&'a ErasureRequested> {
        self.requests
            .get(&candidate.target?)
            .copied()
            .filter(|it| candidate.existed_at(it.requested_at))
    }

    /// Removes the names whose erasure is or was requested from a new tombstone.
    pub fn omit_names(&self, history: &AggregateId, summary: &mut ErasedSummary) {
        let requests = &self.assessor.retention.requests;
        let created_at = summary.created_at;
        summary.omit_names(|name| {
            requests.omits(&Fingerprint::of_name(history.workspace(), name), created_at)
                || self.selection.search.matches_name(name)
                || self.selection.repeated.has_omitted(history, name)
        });
    }

    /// Returns `None` if the candidate is not selected, regardless of its workspace.
    pub fn cause(&self, candidate: &Candidate<'_>) -> Option<Cause> {
        let selection = self.selection;
        if selection.is_due {
            let causes = [self.requested(candidate), self.expired(candidate)];
            return causes
                .into_iter()
                .flatten()
                .min_by_key(|it| it.lapse.is_some());
        }
        let history = candidate
            .target
            .and_then(|it| it.history(self.assessor.workspace));
        if let Some(cutoff) = selection.before {
            self.by_age(candidate, cutoff)
        } else if history.is_some_and(|it| selection.named.contains(&it)) {
            Some(self.by_operator("specified"))
        } else if candidate.found.is_some_and(|it| it.kind == Match::Whole) {
            Some(self.by_operator("contains a value"))
        } else {
            self.repeated(candidate)
        }
    }

    fn by_operator(&self, text: &str) -> Cause {
        Cause {
            attribution: self.selection.operator.clone(),
            text: text.to_owned(),
            is_age: false,
            includes_unresolved: self.selection.includes_unresolved,
            lapse: None,
        }
    }

    fn by_age(&self, candidate: &Candidate<'_>, cutoff: Timestamp) -> Option<Cause> {
        candidate.is_older(cutoff).then(|| Cause {
            is_age: true,
            ..self.by_operator(&format!("its last event is before {cutoff}"))
        })
    }

    fn requested(&self, candidate: &Candidate<'_>) -> Option<Cause> {
        let request = self.request(candidate)?;
        Some(Cause {
            attribution: Attribution::of_request(request),
            text: format!("request `{}`", request.name),
            is_age: false,
            includes_unresolved: request.include_unresolved,
            lapse: self.assessor.lapse(request),
        })
    }

    fn expired(&self, candidate: &Candidate<'_>) -> Option<Cause> {
        let Assessor { retention, now, .. } = self.assessor;
        let cause = self.by_age(candidate, retention.cutoff(now)?)?;
        let period = retention.period.as_ref()?;
        let reason = format!(
            "retention period of {}",
            describe_period(Some(period.keep_ms))
        );
        Some(Cause {
            attribution: Attribution {
                basis: Basis::Retention,
                by: period.set_by.to_string(),
                reason,
            },
            ..cause
        })
    }

    fn repeated(&self, candidate: &Candidate<'_>) -> Option<Cause> {
        let key = (self.assessor.workspace.clone(), candidate.target?);
        let origin = self
            .selection
            .repeated
            .targets
            .get(&key)
            .filter(|it| candidate.existed_at(it.time))?;
        let mut cause = self.by_operator("erased before the restore");
        let original = format!("; {origin}");
        cause
            .attribution
            .reason
            .extend(original.chars().take(2 * REASON_CHARS_MAX));
        Some(cause)
    }
}
