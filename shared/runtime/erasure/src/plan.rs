//! Decides what an offline erasure removes from the whole log, and what it must keep.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{ids::WorkspaceId, record::Head, subject::AggregateId, time::Timestamp};
use domain::erasure::Obstacle;
use journal::{Journal, erased::Hidden};

use crate::{
    assessment::{Assessor, Unprocessed},
    outcome::{Item, Outcome},
    planner::{Batch, Member, Planner},
    rules,
    scan::{Group, Scan},
    search::Match,
    selection::Selection,
};

const REJECTIONS_PER_READ: usize = 256;

pub struct Plan {
    pub outcome: Outcome,
    pub(super) scan: Scan,
    pub workspaces: BTreeMap<WorkspaceId, Changes>,
    /// What online erasures have made unreadable, but not deleted yet.
    pub(super) hidden: Hidden,
    pub(super) now: Timestamp,
}

/// What is erased in one workspace.
pub struct Changes {
    /// The event that the records follow.
    pub head: Option<Head>,
    pub batches: Vec<Batch>,
}

#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    #[error("{0}")]
    Selection(String),
    #[error(transparent)]
    Log(#[from] anyhow::Error),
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
            let batches = plan_workspace(selection, assessor, &groups, &mut outcome).await?;
            let fulfilled = batches.iter().map(|it| it.fulfilled.len() as u64);
            outcome.fulfilled += fulfilled.sum::<u64>();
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
        outcome.kept.extend(matching_tombstones(&scan, selection));
        let repeated = selection
            .repeated
            .targets
            .keys()
            .filter_map(|(workspace, it)| it.history(workspace));
        outcome.absent = repeated
            .filter(|it| !scan.histories.contains_key(it))
            .count() as u64;
        let hidden = journal.hidden().await.map_err(anyhow::Error::new)?;
        for erasure in &hidden.erasures {
            outcome.hidden += (erasure.tombstones.len() + erasure.rejected_messages.len()) as u64;
        }
        Ok(Self {
            outcome,
            scan,
            workspaces,
            hidden,
            now,
        })
    }

    pub fn changes_nothing(&self) -> bool {
        self.hidden.erasures.is_empty() && self.workspaces.values().all(|it| it.batches.is_empty())
    }
}

fn matching_tombstones(scan: &Scan, selection: &Selection) -> Vec<Item> {
    let mut items = Vec::new();
    for (aggregate, history) in &scan.histories {
        if let Some(found) = &history.found
            && history.is_erased
            && found.kind == Match::Whole
            && selection.includes(aggregate.workspace())
        {
            items.push(Item {
                found: Some(found.to_string()),
                ..Item::of(aggregate, Obstacle::Tombstone.to_string())
            });
        }
    }
    items
}

async fn plan_workspace(
    selection: &Selection,
    assessor: Assessor<'_>,
    groups: &[(&AggregateId, Group<'_>)],
    outcome: &mut Outcome,
) -> anyhow::Result<Vec<Batch>> {
    let Assessor {
        journal,
        workspace,
        retention,
        ..
    } = assessor;
    let mut planner = Planner::new(selection, assessor, outcome);
    for (root, group) in groups {
        let mut members = Vec::new();
        for &(history, scanned) in group {
            members.push(Member {
                history: history.clone(),
                updated_at: scanned.updated_at,
                found: scanned.found.as_ref(),
            });
        }
        planner.add_group(root, &members).await?;
    }
    let mut after = Some(0);
    while let Some(sequence) = after {
        let rejections = journal
            .rejections(workspace, sequence, REJECTIONS_PER_READ)
            .await?;
        after = rejections.last().map(|it| it.0);
        for (sequence, rejection) in &rejections {
            planner.add_message(*sequence, rejection);
        }
    }
    if selection.is_due && selection.includes(workspace) {
        for (target, _) in retention.requests.pending() {
            if !planner.has_content(target) {
                planner.add_absent(target);
            }
        }
    }
    Ok(planner.into_batches())
}
