//! Verdicts on executions, with the totals of limits that they rest on.
//!
//! A verdict that takes from a limit is stored in two steps: first the new total, and then the verdict. If the
//! total has changed since it was read, the step is judged again. If the process dies between the two, the
//! step is judged again too, and the total remembers it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use contracts::{canonical::Digest, event::Event, ids::WorkspaceId, time::Timestamp};
use domain::{catalogue::Catalogue, execution::Execution};
use host::{engine::Decide, failpoint, process::Host, trouble::Trouble};
use journal::{
    history::Read,
    spent::{SpendError, Spending, SpentTotals},
};
use policy::{
    limits::{
        Slot,
        total::{Total, Totals, Untold},
        window::kept_ms,
    },
    verifier::{Judge, executions::Decision},
};
use tokio::sync::{Mutex, MutexGuard};

/// The number of locks that the counts share. Verdicts on different counts seldom wait for each other.
const LOCKS: usize = 64;

/// The number of times that a step is judged again because a total has changed. By then many others have taken
/// from the limit, and the wake-up comes again.
const TRIES_MAX: u32 = 50;

pub struct Counting {
    judge: Arc<Judge>,
    /// Held from reading a total until the next one is stored. Otherwise the verdicts of one process would
    /// refuse each other, and only the guard of other processes is needed.
    locks: Vec<Mutex<()>>,
}

impl Counting {
    pub fn new(judge: Arc<Judge>) -> Self {
        let locks = std::iter::repeat_with(Mutex::default).take(LOCKS);
        Self {
            judge,
            locks: locks.collect(),
        }
    }

    /// Keeps the other verdicts of this process from these counts. The locks are taken in one order, so that no
    /// two verdicts wait for each other.
    async fn alone(&self, counts: &[Digest]) -> Vec<MutexGuard<'_, ()>> {
        let place =
            |count: &Digest| usize::from(count.bytes().first().copied().unwrap_or(0)) % LOCKS;
        let mut places: Vec<usize> = counts.iter().map(place).collect();
        places.sort_unstable();
        places.dedup();
        let mut held = Vec::with_capacity(places.len());
        for lock in places.into_iter().filter_map(|place| self.locks.get(place)) {
            held.push(lock.lock().await);
        }
        held
    }
}

#[async_trait]
impl Decide<Execution> for Counting {
    async fn decide(
        &self,
        host: &Host,
        state: &Execution,
        catalogue: &Catalogue,
        now: Timestamp,
    ) -> Result<Vec<Event>, Trouble> {
        let judge = |totals: &_| self.judge.execution(state, catalogue, now, totals);
        let Untold(slots) = match judge(&Totals::new()) {
            Ok(Decision { events, .. }) => return Ok(events),
            Err(untold) => untold,
        };
        let Some(known) = state.known() else {
            return Ok(Vec::new());
        };
        let workspace = &known.workspace;
        let counts: Vec<Digest> = slots.iter().map(|slot| slot.digest).collect();
        // A plan takes nothing, so any replica is good enough for a look at its limits.
        let takes = known.steps().is_some();
        let _alone = if takes {
            self.alone(&counts).await
        } else {
            Vec::new()
        };
        let read = if takes {
            Read::Confirmed
        } else {
            Read::Nearest
        };
        for _ in 0..TRIES_MAX {
            let spent = host.journal.spent(workspace, &counts, read).await?;
            if takes {
                failpoint::reach("limits-read");
            }
            let Ok(Decision { events, totals }) = judge(&totals_of(&counts, &spent)?) else {
                let why = "the limits of a step changed while it was judged";
                return Err(Trouble::Transient(why.to_owned()));
            };
            if store(host, workspace, &slots, &spent, totals).await? {
                if takes {
                    failpoint::reach("limits-taken");
                }
                return Ok(events);
            }
        }
        let why = "others take from the same limit all the time";
        Err(Trouble::Transient(why.to_owned()))
    }
}

fn totals_of(counts: &[Digest], spent: &SpentTotals) -> Result<Totals, Trouble> {
    let total = |count: &Digest| {
        let total = match spent.get(count) {
            Some(spent) => Total::read(&spent.total),
            None => Ok(Total::default()),
        };
        // It was written by a newer version, or by somebody else than a verifier.
        let total = total.map_err(|error| {
            Trouble::Stuck(format!(
                "the total `{count}` of a limit cannot be read, so nothing is decided on it: {error}; upgrade \
                 this verifier, or delete the total from the stream `CONTROL_PLANE_SPENT`"
            ))
        })?;
        Ok((*count, total))
    };
    counts.iter().map(total).collect()
}

/// Stores the totals that a decision changes. Returns false if somebody else has changed one of them.
async fn store(
    host: &Host,
    workspace: &WorkspaceId,
    slots: &[Slot],
    spent: &SpentTotals,
    totals: Totals,
) -> Result<bool, Trouble> {
    let kept: BTreeMap<&Digest, u64> = slots
        .iter()
        .map(|slot| (&slot.digest, kept_ms(slot.per)))
        .collect();
    for (count, total) in totals {
        let spending = Spending {
            count,
            after: spent.get(&count).map_or(0, |spent| spent.revision),
            total: total.to_bytes().into(),
            kept: Duration::from_millis(kept.get(&count).copied().unwrap_or_default()),
        };
        match host.journal.spend(workspace, &spending).await {
            Ok(_) => {}
            Err(SpendError::Conflict) => return Ok(false),
            Err(SpendError::Unavailable(error)) => return Err(error.into()),
        }
    }
    Ok(true)
}
