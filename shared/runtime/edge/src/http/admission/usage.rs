//! Counts the requests of each principal and workspace, and enforces the [`Limits`] on them.
//!
//! One workspace may use all of a limit that applies across callers. The others then draw on a reserve, so that they
//! are still served.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use auth::principals::Principal;
use contracts::{
    ids::{PrincipalId, WorkspaceId},
    problem::{Code, Problem},
};
use tokio::time::Instant;

use super::Limits;
use crate::http::HttpRejection;

/// The number of principals tracked before idle ones are evicted. Eviction is needed because identity providers can
/// have any number of principals.
const SWEEP_THRESHOLD_MIN: usize = 1024;

/// A workspace's reserve is the limit across all callers divided by this number.
const RESERVE_DIVISOR: usize = 8;

/// A class of requests that is counted separately, so that a caller who has exhausted its limits can still stop work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    Ordinary,
    /// Commands that decide on, stop or finish existing work, such as votes, cancellations and holds.
    Control,
}

pub(super) struct Usage {
    limits: Limits,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    total: InFlight,
    /// Contains only workspaces that have requests in flight.
    by_workspace: BTreeMap<(WorkspaceId, Lane), InFlight>,
    by_principal: BTreeMap<Key, PrincipalUsage>,
    /// The number of tracked principals that triggers eviction of idle ones.
    sweep_threshold: usize,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    workspace: (WorkspaceId, Lane),
    principal: PrincipalId,
}

#[derive(Clone, Copy, Default)]
struct InFlight {
    requests: usize,
    bodies_kib: usize,
}

struct PrincipalUsage {
    in_flight: InFlight,
    /// When the rate allowance will be fully replenished.
    replenished_at: Instant,
}

/// The capacity that one request occupies until it is dropped.
pub(super) struct Slot {
    usage: Arc<Usage>,
    key: Key,
    body_kib: usize,
}

impl Usage {
    pub fn new(limits: Limits) -> Arc<Self> {
        Arc::new(Self {
            limits,
            table: Mutex::default(),
        })
    }

    pub fn acquire(
        self: &Arc<Self>,
        caller: &Principal,
        lane: Lane,
    ) -> Result<Slot, HttpRejection> {
        let key = Key {
            workspace: (caller.workspace.clone(), lane),
            principal: caller.actor.id.clone(),
        };
        let now = Instant::now();
        let mut table = self.table();
        let limit = self.limits.in_flight_max;
        let workspace = table.workspace(&key);
        if !has_capacity(limit, table.total.requests + 1, workspace.requests + 1) {
            return Err(key.total_error(limit, "concurrent requests"));
        }
        table.sweep(now);
        let usage = table.by_principal.entry(key.clone());
        let usage = usage.or_insert(PrincipalUsage {
            in_flight: InFlight::default(),
            replenished_at: now,
        });
        let limit = self.limits.in_flight_per_principal_max;
        if usage.in_flight.requests >= limit {
            return Err(key.principal_error(limit, "concurrent requests"));
        }
        let rate = self.limits.per_second_max;
        let interval = Duration::from_secs(1) / rate.max(1);
        let replenished_at = usage.replenished_at.max(now) + interval;
        let wait = replenished_at
            .duration_since(now)
            .saturating_sub(interval * self.limits.burst_max.max(1));
        if !wait.is_zero() {
            let error = key.principal_error(rate as usize, "requests per second");
            return Err(error.retry_after(wait));
        }
        usage.replenished_at = replenished_at;
        table.update(&key, |in_flight| in_flight.requests += 1);
        Ok(Slot {
            usage: Arc::clone(self),
            key,
            body_kib: 0,
        })
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        // A panic cannot leave the counters partially updated, so a poisoned lock is safe to use.
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether usage is within a limit across all callers, or within the workspace's reserve. All reserves
/// together can at most double the limit.
fn has_capacity(limit: usize, total: usize, workspace: usize) -> bool {
    total <= limit || (workspace <= limit / RESERVE_DIVISOR && total <= limit.saturating_mul(2))
}

impl Table {
    fn workspace(&self, key: &Key) -> InFlight {
        let in_flight = self.by_workspace.get(&key.workspace);
        in_flight.copied().unwrap_or_default()
    }

    /// Applies a change to the total, the workspace and the principal.
    fn update(&mut self, key: &Key, change: impl Fn(&mut InFlight)) {
        change(&mut self.total);
        let workspace = self.by_workspace.entry(key.workspace.clone()).or_default();
        change(workspace);
        if workspace.requests == 0 {
            self.by_workspace.remove(&key.workspace);
        }
        if let Some(usage) = self.by_principal.get_mut(key) {
            change(&mut usage.in_flight);
        }
    }

    /// Evicts principals that have no requests in flight and a fully replenished rate allowance. Their state is the
    /// same as that of a new principal.
    fn sweep(&mut self, now: Instant) {
        if self.by_principal.len() >= self.sweep_threshold.max(SWEEP_THRESHOLD_MIN) {
            self.by_principal
                .retain(|_, usage| usage.in_flight.requests > 0 || usage.replenished_at > now);
            self.sweep_threshold = self.by_principal.len() * 2;
        }
    }
}

impl Slot {
    /// Reserves capacity for a request body. The limit per principal keeps a slow sender from exhausting the total.
    pub fn reserve_body(&mut self, kib: usize) -> Result<(), HttpRejection> {
        const UNIT: &str = "KiB of concurrent request bodies";
        let key = &self.key;
        let limits = &self.usage.limits;
        let mut table = self.usage.table();
        let with_body = |in_flight: InFlight| in_flight.bodies_kib.saturating_add(kib);
        let own = table.by_principal.get(key).map(|usage| usage.in_flight);
        let limit = limits.bodies_kib_per_principal_max as usize;
        if with_body(own.unwrap_or_default()) > limit {
            return Err(key.principal_error(limit, UNIT));
        }
        let limit = limits.bodies_kib_max as usize;
        if !has_capacity(
            limit,
            with_body(table.total),
            with_body(table.workspace(key)),
        ) {
            return Err(key.total_error(limit, UNIT));
        }
        table.update(key, |in_flight| in_flight.bodies_kib += kib);
        self.body_kib += kib;
        Ok(())
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.usage.table().update(&self.key, |in_flight| {
            in_flight.requests = in_flight.requests.saturating_sub(1);
            in_flight.bodies_kib = in_flight.bodies_kib.saturating_sub(self.body_kib);
        });
    }
}

impl Key {
    fn principal_error(&self, limit: usize, unit: &str) -> HttpRejection {
        let principal = &self.principal;
        let (workspace, _) = &self.workspace;
        limit_error(&format!(
            "`{principal}` in workspace `{workspace}` reached the limit of {limit} {unit} per principal"
        ))
    }

    fn total_error(&self, limit: usize, unit: &str) -> HttpRejection {
        let (workspace, _) = &self.workspace;
        limit_error(&format!(
            "reached the limit of {limit} {unit} across all callers, and no reserve is left for workspace \
             `{workspace}`"
        ))
    }
}

fn limit_error(violation: &str) -> HttpRejection {
    let detail = format!("{violation}: retry in one second");
    Problem::new(Code::RateLimited, detail).into()
}
