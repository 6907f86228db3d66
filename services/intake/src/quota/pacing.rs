//! Paces a flooding workspace while a quiet one is active.
//!
//! All workspaces share the services' queues and CPU time. A backlog quota alone would still leave thousands of
//! executions ahead of a quiet workspace. Its latency stays low only if the flood is kept out of the services, so the
//! flood waits here, before anything is stored, and is admitted at even intervals.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use contracts::{
    ids::{PrincipalId, WorkspaceId},
    problem::Problem,
};
use tokio::time::Instant;

use super::key::{Key, exceeded};

/// A workspace is flooding once it is this far ahead of its flood rate. It remains so for as long again after it stops,
/// so that a client that pauses for `Retry-After` does not earn a new burst.
const BURST: Duration = Duration::from_secs(10);

/// Until then, its submissions are spread out at this multiple of the rate, but never rejected. They may be `BURST_SLACK`
/// ahead of that pace, so that a few parallel calls do not wait.
const BURST_SPEEDUP: u32 = 2;
const BURST_SLACK: Duration = Duration::from_millis(60);

/// How long a quiet workspace is protected after a submission.
const ACTIVE_FOR: Duration = Duration::from_mins(1);

/// How long a workspace is remembered after a submission.
const REMEMBERED_FOR: Duration = Duration::from_hours(24);

/// The longest wait for a turn. A principal with fewer than `FEW_QUEUED` waiting submissions may wait twice as long,
/// so that a colleague who fills the queue cannot shut it out.
const WAIT_MAX: Duration = Duration::from_secs(2);
const FEW_QUEUED: u32 = 10;

/// The minimum interval between warnings about one workspace.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Default)]
pub(super) struct Pacer(BTreeMap<WorkspaceId, Activity>);

struct Activity {
    submitted_at: Instant,
    /// When the submissions so far would have been sent at the flood rate.
    demand_until: Instant,
    /// The same for the pace of a burst, while another workspace is active.
    burst_until: Instant,
    next_turn: Instant,
    /// The turns that have been assigned and are not yet due, in order.
    queue: VecDeque<(Instant, PrincipalId)>,
    warned_at: Option<Instant>,
}

impl Pacer {
    /// Returns when a submission may proceed. It counts as `weight` submissions, and as at least one.
    pub fn schedule(
        &mut self,
        key: &Key,
        rate: u32,
        weight: usize,
        now: Instant,
    ) -> Result<Instant, Problem> {
        let cost = cost(rate, weight);
        let workspace = &key.workspace;
        let must_yield = self.must_yield(workspace, now);
        let activity = self.activity(workspace, now);
        activity.record(cost, now);
        if !must_yield {
            return Ok(now);
        }
        if !activity.is_flooding(now) {
            return Ok(activity.spread_burst(cost, now));
        }
        if activity
            .warned_at
            .is_none_or(|at| now >= at + WARNING_INTERVAL)
        {
            activity.warned_at = Some(now);
            tracing::warn!(
                %workspace,
                principal = %key.principal,
                flood_rate = rate,
                "pacing a flooding workspace while another workspace is active"
            );
        }
        activity.enqueue(&key.principal, cost, now).ok_or_else(|| {
            exceeded(&format!(
                "workspace `{workspace}` is limited to its `floodRate` of {rate} submissions per second while \
                 another workspace is active"
            ))
        })
    }

    /// Counts a submission that another replica has received. If it was admitted, it has taken a turn.
    pub fn observe(
        &mut self,
        workspace: &WorkspaceId,
        cost: Duration,
        is_admitted: bool,
        now: Instant,
    ) {
        let has_taken_turn = is_admitted && self.must_yield(workspace, now);
        let activity = self.activity(workspace, now);
        activity.record(cost, now);
        if has_taken_turn && activity.is_flooding(now) {
            activity.next_turn = activity.next_turn.max(now) + cost;
        } else if has_taken_turn {
            activity.spread_burst(cost, now);
        }
    }

    fn must_yield(&self, workspace: &WorkspaceId, now: Instant) -> bool {
        let mut all = self.0.iter();
        all.any(|(other, it)| other != workspace && it.is_protected(now))
    }

    /// Returns whether another workspace has submitted work in the last day.
    pub fn is_shared(&self, workspace: &WorkspaceId, now: Instant) -> bool {
        let mut all = self.0.iter();
        all.any(|(other, activity)| other != workspace && activity.is_remembered(now))
    }

    fn activity(&mut self, workspace: &WorkspaceId, now: Instant) -> &mut Activity {
        if !self.0.contains_key(workspace) {
            self.0.retain(|_, activity| activity.is_remembered(now));
        }
        self.0.entry(workspace.clone()).or_insert(Activity {
            submitted_at: now,
            demand_until: now,
            burst_until: now,
            next_turn: now,
            queue: VecDeque::new(),
            warned_at: None,
        })
    }
}

/// Returns the time that a submission takes up at the flood rate.
pub(super) fn cost(rate: u32, weight: usize) -> Duration {
    let weight = u32::try_from(weight.max(1)).unwrap_or(u32::MAX);
    // A draft has not been validated yet, so its cost is capped.
    let cost = (Duration::from_secs(1) / rate.max(1)).saturating_mul(weight);
    cost.min(BURST)
}

impl Activity {
    fn record(&mut self, cost: Duration, now: Instant) {
        let was_flooding = self.is_flooding(now);
        let latest = now + BURST * 2;
        self.submitted_at = now;
        self.demand_until = (self.demand_until.max(now) + cost).min(latest);
        if !was_flooding && self.is_flooding(now) {
            self.demand_until = latest;
        }
    }

    fn is_flooding(&self, now: Instant) -> bool {
        self.demand_until > now + BURST
    }

    fn is_protected(&self, now: Instant) -> bool {
        now < self.submitted_at + ACTIVE_FOR && !self.is_flooding(now)
    }

    fn is_remembered(&self, now: Instant) -> bool {
        now < self.submitted_at + REMEMBERED_FOR
    }

    fn spread_burst(&mut self, cost: Duration, now: Instant) -> Instant {
        let ahead = self.burst_until.saturating_duration_since(now);
        let turn = now + ahead.saturating_sub(BURST_SLACK).min(WAIT_MAX);
        self.burst_until = now + ahead + cost / BURST_SPEEDUP;
        // If the burst becomes a flood, that must not overtake it.
        self.next_turn = self.next_turn.max(turn);
        turn
    }

    /// Assigns the next turn, unless the wait would be too long.
    fn enqueue(
        &mut self,
        principal: &PrincipalId,
        cost: Duration,
        now: Instant,
    ) -> Option<Instant> {
        let due = self.queue.partition_point(|(turn, _)| *turn <= now);
        self.queue.drain(..due);
        let turn = self.next_turn.max(now);
        if turn > now + WAIT_MAX {
            let own = self.queue.iter().filter(|(_, owner)| owner == principal);
            // At a low rate, even a few turns would use up the time that is reserved for colleagues.
            let own = u32::try_from(own.count()).unwrap_or(u32::MAX);
            if turn > now + WAIT_MAX * 2 || own >= FEW_QUEUED || cost * own >= WAIT_MAX / 2 {
                return None;
            }
        }
        self.next_turn = turn + cost;
        self.queue.push_back((turn, principal.clone()));
        Some(turn)
    }
}

#[cfg(test)]
mod tests {
    use super::{super::key::key, *};

    #[test]
    fn two_replicas_together_admit_a_flood_at_its_rate() {
        let mut replicas = [Pacer::default(), Pacer::default()];
        let start = Instant::now();
        let flood = key("acme", "bot");
        let quiet = key("globex", "eve");
        // Only one replica hears from the quiet workspace itself.
        replicas[0].schedule(&quiet, 50, 1, start).unwrap();
        replicas[1].observe(&quiet.workspace, cost(50, 1), true, start);
        let mut admitted = 0;
        for ms in 0..30_000 {
            let now = start + Duration::from_millis(ms);
            replicas.swap(0, 1);
            let is_admitted = replicas[0].schedule(&flood, 50, 1, now).is_ok();
            replicas[1].observe(&flood.workspace, cost(50, 1), is_admitted, now);
            admitted += usize::from(is_admitted && ms >= 20_000);
        }
        assert!((490..=510).contains(&admitted), "{admitted}");
    }

    struct Clocked {
        pacer: Pacer,
        now: Instant,
    }

    impl Clocked {
        /// Returns a pacer on which `acme` has just started flooding.
        fn flooded() -> Self {
            let mut it = Self {
                pacer: Pacer::default(),
                now: Instant::now(),
            };
            for _ in 0..1000 {
                assert_eq!(it.wait_ms("acme", "bot", 1), Some(0));
            }
            it
        }

        fn wait_ms(&mut self, workspace: &str, who: &str, weight: usize) -> Option<u128> {
            let turn = self
                .pacer
                .schedule(&key(workspace, who), 50, weight, self.now);
            turn.ok().map(|turn| (turn - self.now).as_millis())
        }

        fn three_waits(&mut self, weight: usize) -> [u128; 3] {
            [(); 3].map(|()| self.wait_ms("acme", "bot", weight).unwrap())
        }
    }

    #[test]
    fn a_flood_is_paced_by_weight_only_while_a_quiet_workspace_is_active() {
        let mut it = Clocked::flooded();
        assert_eq!(it.wait_ms("finance", "fin", 1), Some(0));
        assert_eq!(it.three_waits(1), [0, 20, 40]);
        // A short pause earns no new burst.
        it.now += Duration::from_secs(5);
        assert_eq!(it.three_waits(10), [0, 200, 400]);
        it.now += ACTIVE_FOR;
        for _ in 0..1000 {
            assert_eq!(it.wait_ms("acme", "bot", 1), Some(0));
        }
    }

    #[test]
    fn a_workspace_that_stops_flooding_is_no_longer_paced() {
        let mut it = Clocked::flooded();
        it.now += BURST * 2;
        it.wait_ms("finance", "fin", 1);
        assert_eq!(it.three_waits(1), [0; 3]);
    }

    #[test]
    fn a_burst_is_spread_out_from_its_start_and_is_never_rejected() {
        let mut it = Clocked::flooded();
        it.now += BURST * 2;
        it.wait_ms("finance", "fin", 1);
        let waits: Vec<_> = (0..500)
            .map(|_| it.wait_ms("acme", "bot", 1).unwrap())
            .collect();
        assert_eq!(waits[..10], [0, 0, 0, 0, 0, 0, 0, 10, 20, 30]);
        assert_eq!(waits.last(), Some(&2000));
        assert_eq!(it.wait_ms("finance", "fin", 1), Some(0));
        assert_eq!(it.wait_ms("acme", "bot", 1), Some(2000));
    }

    #[test]
    fn two_floods_do_not_pace_each_other() {
        let mut it = Clocked::flooded();
        for _ in 0..1000 {
            assert_eq!(it.wait_ms("finance", "fin", 1), Some(0));
        }
        assert_eq!(it.three_waits(1), [0; 3]);
    }

    #[test]
    fn a_full_queue_rejects_the_flooding_principal_but_not_its_colleague() {
        let mut it = Clocked::flooded();
        it.wait_ms("finance", "fin", 1);
        let waits = (0..1000).filter_map(|_| it.wait_ms("acme", "bot", 1));
        assert_eq!(waits.max(), Some(2000));
        assert_eq!(it.wait_ms("acme", "sam", 1), Some(2020));
        let waits = (0..1000).filter_map(|number| it.wait_ms("acme", &format!("a{number}"), 1));
        assert_eq!(waits.max(), Some(4000));
        assert_eq!(it.wait_ms("finance", "fin", 1), Some(0));
    }

    #[test]
    fn slow_turns_leave_room_for_a_colleague() {
        let mut it = Clocked::flooded();
        it.wait_ms("finance", "fin", 1);
        let waits = (0..1000).filter_map(|_| it.wait_ms("acme", "bot", 25));
        assert_eq!(waits.max(), Some(2000));
        assert_eq!(it.wait_ms("acme", "sam", 25), Some(2500));
    }

    #[test]
    fn idle_workspaces_are_forgotten() {
        let mut it = Clocked::flooded();
        let finance = "finance".parse().unwrap();
        assert!(it.pacer.is_shared(&finance, it.now));
        it.now += REMEMBERED_FOR;
        it.wait_ms("finance", "fin", 1);
        assert!(!it.pacer.is_shared(&finance, it.now));
        assert_eq!(it.pacer.0.len(), 1);
    }
}
