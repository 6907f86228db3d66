//! Request-rate quotas. Each allowance is stored as the time at which it is fully replenished.

use std::{collections::BTreeMap, num::NonZeroU32, time::Duration};

use contracts::{ids::WorkspaceId, problem::Problem};
use tokio::time::Instant;

use super::{
    file::Applicable,
    key::{Key, exceeded},
};

/// How much of its quota a caller may use at once. A principal that uses little of its workspace's quota may take the
/// workspace to twice this amount, so that a busy colleague cannot shut it out.
const BURST: Duration = Duration::from_secs(1);

/// Replicas that admit a burst at the same time exceed the quota together. Later requests wait for this much of the excess.
const DEBT_MAX: Duration = Duration::from_secs(5);

/// A principal is busy if it uses more than its workspace's quota divided by this number.
const BUSY_DIVISOR: u32 = 4;

/// The number of allowances tracked before replenished ones are evicted.
const SWEEP_THRESHOLD_MIN: usize = 1024;

#[derive(Default)]
pub(super) struct Rates {
    replenished_at: BTreeMap<Allowance, Instant>,
    sweep_threshold: usize,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Allowance {
    Principal(Key),
    Workspace(WorkspaceId),
    /// The part of the workspace's quota that a principal can use without counting as busy.
    Share(Key),
}

impl Rates {
    /// Counts one request. A rejected request is not counted.
    pub fn admit(&mut self, key: &Key, quotas: &Applicable, now: Instant) -> Result<(), Problem> {
        if let Some(rate) = quotas.principal.requests_per_second
            && self.used(&Allowance::Principal(key.clone()), now) + interval(rate) > BURST
        {
            return Err(error(&key.to_string(), rate));
        }
        if let Some(rate) = quotas.workspace.requests_per_second {
            let is_busy = self.used(&Allowance::Share(key.clone()), now) >= BURST;
            let burst = if is_busy { BURST } else { BURST * 2 };
            let workspace = Allowance::Workspace(key.workspace.clone());
            if self.used(&workspace, now) + interval(rate) > burst {
                return Err(error(&format!("workspace `{}`", key.workspace), rate));
            }
        }
        self.charge(key, quotas, now);
        Ok(())
    }

    /// Counts one request that has been admitted, possibly by another replica.
    pub fn charge(&mut self, key: &Key, quotas: &Applicable, now: Instant) {
        let mut charges = Vec::new();
        if let Some(rate) = quotas.principal.requests_per_second {
            charges.push((Allowance::Principal(key.clone()), interval(rate), DEBT_MAX));
        }
        if let Some(rate) = quotas.workspace.requests_per_second {
            let workspace = Allowance::Workspace(key.workspace.clone());
            let share = Allowance::Share(key.clone());
            charges.push((workspace, interval(rate), DEBT_MAX));
            charges.push((share, interval(rate) * BUSY_DIVISOR, BURST * 2));
        }
        for (allowance, cost, used_max) in charges {
            let used = (self.used(&allowance, now) + cost).min(used_max);
            self.replenished_at.insert(allowance, now + used);
        }
        if self.replenished_at.len() >= self.sweep_threshold.max(SWEEP_THRESHOLD_MIN) {
            self.replenished_at.retain(|_, at| *at > now);
            self.sweep_threshold = self.replenished_at.len() * 2;
        }
    }

    fn used(&self, allowance: &Allowance, now: Instant) -> Duration {
        let at = self.replenished_at.get(allowance);
        at.map_or(Duration::ZERO, |at| at.saturating_duration_since(now))
    }
}

fn interval(rate: NonZeroU32) -> Duration {
    Duration::from_secs(1) / rate.get()
}

fn error(who: &str, rate: NonZeroU32) -> Problem {
    exceeded(&format!(
        "{who} reached its `requestsPerSecond` quota of {rate}"
    ))
}

#[cfg(test)]
mod tests {
    use super::{super::key::key, *};

    fn quotas(workspace: u32, principal: u32) -> Applicable {
        let mut quotas = Applicable::default();
        quotas.workspace.requests_per_second = NonZeroU32::new(workspace);
        quotas.principal.requests_per_second = NonZeroU32::new(principal);
        quotas
    }

    #[test]
    fn a_principal_gets_a_burst_of_one_second_and_then_its_rate() {
        let mut rates = Rates::default();
        let start = Instant::now();
        let mut admitted = |ms| {
            let now = start + Duration::from_millis(ms);
            let mut admit = || rates.admit(&key("acme", "bot"), &quotas(0, 10), now);
            (0..100).filter(|_| admit().is_ok()).count()
        };
        assert_eq!(
            [0, 99, 100, 600, 60_000].map(&mut admitted),
            [10, 0, 1, 5, 10]
        );
    }

    #[test]
    fn a_busy_principal_leaves_workspace_quota_for_a_colleague() {
        let mut rates = Rates::default();
        let start = Instant::now();
        let mut total = 0;
        for ms in 0..10_000 {
            let now = start + Duration::from_millis(ms);
            let mut admit = |who| rates.admit(&key("acme", who), &quotas(20, 0), now);
            total += usize::from(admit("bot").is_ok());
            if ms % 250 == 249 {
                admit("sam").unwrap();
                total += 1;
            }
        }
        assert!((200..=240).contains(&total), "{total}");
    }

    #[test]
    fn what_replicas_admitted_at_once_delays_later_requests() {
        let mut rates = Rates::default();
        let start = Instant::now();
        let bot = key("acme", "bot");
        for _ in 0..20 {
            rates.charge(&bot, &quotas(0, 10), start);
        }
        let is_admitted = |ms| {
            let now = start + Duration::from_millis(ms);
            rates.admit(&bot, &quotas(0, 10), now).is_ok()
        };
        assert_eq!([0, 1099, 1100].map(is_admitted), [false, false, true]);
    }

    #[test]
    fn idle_principals_are_evicted() {
        let mut rates = Rates::default();
        let start = Instant::now();
        for number in 0..10_000 {
            let now = start + Duration::from_millis(number * 100);
            let caller = key("acme", &format!("agent-{number}"));
            rates.admit(&caller, &quotas(100, 1), now).unwrap();
        }
        assert!(rates.replenished_at.len() <= SWEEP_THRESHOLD_MIN);
    }
}
