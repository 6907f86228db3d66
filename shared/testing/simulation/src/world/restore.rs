//! The loss of the machine, the restore of its backup, and what clients and the operator do afterward.

use std::{collections::BTreeSet, sync::Arc};

use contracts::{
    event::Service,
    facts::{Actor, ActorType},
    hold::HoldScope,
    position::Positions,
    record::{Cause, seal},
    restore::Restore,
    subject::AggregateId,
    time::Timestamp,
};
use domain::{execution::intake::RESTORE_ACTOR, hold};
use journal::Aggregates as _;
use tokio::time::{Duration, sleep};

use super::{POLL_INTERVAL_MS, World};
use crate::{
    audit::Rule,
    backup::Backup,
    processes::RESTART_MS_MAX,
    script::{Action, CatalogueRequest, ExecutionRequest, Fault, Script},
    shop::SHOP_FIXTURE,
};

impl World {
    /// Starts the backup, if the script has a use for it.
    pub(super) fn start_backup(&self, script: &Script) {
        let mut actions = script.actions.iter();
        if actions.any(|it| {
            matches!(
                it.action,
                Action::Fault(Fault::StorageOutage { .. } | Fault::Restore { .. })
            )
        }) {
            let (network, memory) = (Arc::clone(&self.network), self.memory.clone());
            tokio::spawn(async move {
                network
                    .backup
                    .get_or_init(|| Backup::new(memory))
                    .run()
                    .await;
            });
        }
    }

    pub(super) fn fail_storage(&self, ms: u64) {
        if let Some(backup) = self.network.backup.get() {
            backup.start_outage(Duration::from_millis(ms));
        }
    }

    pub(super) async fn restore(&self, after_ms: u64) {
        let Some(backup) = self.network.backup.get() else {
            return;
        };
        self.is_lost.set(true);
        let lost_at = self.network.now();
        backup.start_outage(Duration::from_hours(24));
        let _downtime = self.processes.stop_all().await;
        sleep(Duration::from_millis(after_ms)).await;
        // A late retry of a resolution would permit what the oracle forbids.
        while self.observer.has_requests_in_flight() {
            sleep(Duration::from_millis(POLL_INTERVAL_MS)).await;
        }
        self.network.stop_faults();
        self.memory.lag(0);
        self.observer.on_restored();
        if let Err(error) = self.record_restore(backup.restore(), lost_at).await {
            self.observer
                .report(Rule::Unreadable, None, format!("{error:#}"));
        }
    }

    async fn record_restore(
        &self,
        cut: Positions,
        backup_taken_at: Timestamp,
    ) -> anyhow::Result<()> {
        let now = self.network.now();
        let restore = Restore {
            is_drill: false,
            backup_taken_at,
            restored_at: now,
            cut,
        };
        let by = Actor {
            task: None,
            kind: ActorType::Service,
            id: RESTORE_ACTOR.parse()?,
            grants: BTreeSet::new(),
            via: None,
            name_since: None,
            client: None,
        };
        let aggregate = AggregateId::hold(SHOP_FIXTURE.workspace.clone(), &HoldScope::Restore);
        for event in hold::place_for_restore(&restore, &by) {
            let (envelope, _) = seal(
                &aggregate,
                None,
                event,
                Service::Intake,
                &Cause::default(),
                now,
            )?;
            self.memory.append(&envelope).await?;
        }
        Ok(())
    }

    /// Lets clients repeat their submissions, and then lifts the hold without cancelling anything.
    pub(super) async fn review_restore(&self, script: &Script) {
        sleep(Duration::from_millis(2 * RESTART_MS_MAX)).await;
        for timed in &script.actions {
            if let Action::Execution {
                of,
                request: ExecutionRequest::Submit(_),
                via,
            } = timed.action
            {
                let request = ExecutionRequest::Repeat { other_body: false };
                self.users.send(of, request, via).await;
            }
        }
        sleep(Duration::from_millis(POLL_INTERVAL_MS)).await;
        self.observer
            .with_oracle(|it| it.restores.record_lift_request());
        self.users.lift(&HoldScope::Restore, None, false, 1).await;
        self.users
            .change_catalogue(CatalogueRequest::Unschedule, 1)
            .await;
    }

    /// Reads the log after a restore, because the auditor has stopped.
    pub(super) async fn unfinished(&self) -> Vec<AggregateId> {
        if !self.observer.is_restored() {
            return self.observer.unfinished();
        }
        let mut unfinished = Vec::new();
        for id in self.observer.stored_ids() {
            let state = self.users.state(id).await;
            if state.valid_state().is_some_and(|it| !it.is_finished()) {
                unfinished.push(AggregateId::execution(SHOP_FIXTURE.workspace.clone(), id));
            }
        }
        unfinished
    }
}
