//! Assesses a bounded number of targets, with the planner that an offline erasure uses.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use contracts::{
    erasure::Target, event::Service, ids::WorkspaceId, position::StreamId, subject::AggregateId,
};
use domain::catalogue::Catalogue;
use erasure::{
    assessment::Assessor,
    outcome::Outcome,
    planner::{Batch, Planner},
    selection::Selection,
    target::{Lookup, look_up},
};
use journal::history::LoadError;
use tokio::time::Instant;

use super::{
    blocked::{Baseline, Wait},
    context::Context,
    workspaces::State,
};

/// An assessment adds no further target once it has this many histories and messages to erase.
pub(super) const BATCH_MAX: usize = 2048;

pub(super) struct Assessed {
    pub state: Arc<State>,
    pub catalogue: Arc<Catalogue>,
    pub batches: Vec<Batch>,
    /// The targets in the batches.
    pub erasable: VecDeque<Target>,
    /// All other assessed targets.
    pub waits: BTreeMap<Target, Wait>,
    pub outcome: Outcome,
    /// Why a target could not be assessed. The others are unaffected.
    pub failure: Option<anyhow::Error>,
}

struct Assessment<'a> {
    context: &'a Context<'a>,
    state: &'a State,
    assessor: Assessor<'a>,
    baseline: Baseline,
    planner: Planner<'a>,
}

impl Assessed {
    pub fn histories(&self) -> BTreeSet<AggregateId> {
        self.batches
            .iter()
            .flat_map(|it| it.histories.keys())
            .cloned()
            .collect()
    }
}

/// Takes targets from the queue, until the batch is full or the time is up.
pub(super) async fn assess(
    context: &Context<'_>,
    workspace: &WorkspaceId,
    queue: &mut VecDeque<Target>,
    time_limit: Duration,
) -> anyhow::Result<Assessed> {
    let ordinal = context.index.last_change(workspace).await?;
    let baseline = Baseline {
        ordinal,
        catalogue: context.positions.borrow().get(StreamId::Catalogue),
    };
    let state = context.workspaces.load(workspace).await?;
    // INVARIANT: the read model is newer than the requests, so a target that it lacks is not in the log.
    context.catch_up().await?;
    let started = Instant::now();
    let catalogue = context.host.catalogue.catalogue_since(started).await?;
    let unprocessed = context.archiver.unprocessed_from(Service::Verifier).await?;
    let assessor = Assessor {
        journal: context.host.journal.as_ref(),
        catalogue: &catalogue,
        workspace,
        retention: &state.retention,
        unprocessed: &unprocessed,
        now: context.host.now(),
    };
    let selection = Selection::due();
    let mut outcome = Outcome::default();
    let mut assessment = Assessment {
        context,
        state: &state,
        assessor,
        baseline,
        planner: Planner::new(&selection, assessor, &mut outcome),
    };
    let mut waits = BTreeMap::new();
    let mut failure = None;
    while let Some(target) = queue.pop_front() {
        let wait = match assessment.add(target).await {
            // Whatever else keeps a target is in the catalog: a lapsed requester, a legal hold or an incomplete record.
            Ok(wait) => wait.unwrap_or_else(|| Wait::for_catalogue(baseline)),
            Err(error) => {
                failure = Some(error.context(format!("cannot assess `{target}`")));
                Wait::for_retry(context.host.now())
            }
        };
        waits.insert(target, wait);
        if assessment.planner.erased() >= BATCH_MAX || started.elapsed() >= time_limit {
            break;
        }
    }
    let batches = assessment.planner.into_batches();
    let mut erasable = VecDeque::new();
    for target in batches.iter().flat_map(Batch::targets) {
        if waits.remove(&target).is_some() {
            erasable.push_back(target);
        }
    }
    Ok(Assessed {
        state,
        catalogue,
        batches,
        erasable,
        waits,
        outcome,
        failure,
    })
}

impl Assessment<'_> {
    /// Returns what to wait for if one of the target's histories has an obstacle.
    async fn add(&mut self, target: Target) -> anyhow::Result<Option<Wait>> {
        let Assessor {
            journal, workspace, ..
        } = self.assessor;
        if let Target::Message(sequence) = target {
            let next = journal
                .rejections(workspace, sequence.saturating_sub(1), 1)
                .await?;
            if let Some((_, rejection)) = next.first().filter(|it| it.0 == sequence) {
                self.planner.add_message(sequence, rejection);
            }
            if !self.planner.has_content(target) {
                self.add_absent(target).await?;
            }
            return Ok(None);
        }
        let index = self.context.index.as_ref();
        let members = index.members(workspace, target).await?;
        if let Some(root) = members.first() {
            match self.planner.add_group(&root.history, &members).await {
                Ok(None) => return Ok(None),
                Ok(Some(blocker)) => {
                    return Ok(Some(
                        Wait::for_blocker(blocker, index, self.assessor, self.baseline).await?,
                    ));
                }
                Err(LoadError::Erased(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        // A receipt will state that the target is gone, so the log must confirm that.
        if let Lookup::Found = look_up(journal, workspace, target).await? {
            anyhow::bail!(
                "the read model differs from the log: if this lasts, delete it to rebuild it"
            );
        }
        self.add_absent(target).await?;
        Ok(None)
    }

    /// A request can be stored just after its target became unreadable. It must not complete before the deletion.
    async fn add_absent(&mut self, target: Target) -> anyhow::Result<()> {
        let Assessor {
            journal, workspace, ..
        } = self.assessor;
        let history = target.history(workspace);
        let hidden = journal.hidden().await?;
        let has_bytes = hidden.erasures.iter().any(|erasure| {
            let is_covered = if let Target::Message(sequence) = target {
                erasure.rejected_messages.contains(&sequence)
            } else {
                history
                    .as_ref()
                    .is_some_and(|it| erasure.tombstones.contains_key(it.prefix()))
            };
            is_covered && self.state.is_deleting(workspace, erasure)
        });
        if !has_bytes {
            self.planner.add_absent(target);
        }
        Ok(())
    }
}
