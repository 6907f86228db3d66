//! Erasure runs, with the real planner.

use std::{collections::BTreeSet, sync::Arc};

use contracts::event::Service;
use domain::evidence::checkpoint::CheckpointSigner;
use erasure::{
    plan::{Changes, Plan},
    record::{Mode, Record},
    scan::Inventory,
    selection::Selection,
    signed::Erasure,
};
use journal::{Journal, stored::Raw};
use policy::verifier::PolicyEvaluator;
use tokio::time::{Duration, sleep};

use super::World;
use crate::{
    audit::Rule,
    processes::RESTART_MS_MAX,
    script::{Action, Control, ExecutionRequest, Script},
};

impl World {
    pub(super) async fn erase_due(&self) {
        let _downtime = self.processes.stop_all().await;
        self.memory.lag(0);
        if let Err(error) = self.erase().await {
            self.observer
                .report(Rule::Erasure, None, format!("{error:#}"));
        }
    }

    /// A real eraser freezes the histories while it assesses them. Here, no other task runs in the meantime.
    pub(super) async fn erase_online(&self) {
        self.memory.lag(0);
        if let Err(error) = tokio::task::unconstrained(self.hide()).await {
            self.observer
                .report(Rule::Erasure, None, format!("{error:#}"));
        }
    }

    /// Also returns whether the verifier has processed every event.
    async fn plan_erasure(&self) -> anyhow::Result<(Plan, bool)> {
        let journal: Arc<dyn Journal> = Arc::new(self.memory.clone());
        let unprocessed = self.memory.unprocessed_from(Service::Verifier);
        let plan = Plan::create(
            &journal,
            &Selection::due(),
            &unprocessed,
            self.network.now(),
        )
        .await?;
        Ok((plan, unprocessed.is_empty()))
    }

    async fn hide(&self) -> anyhow::Result<()> {
        let (end, now) = (self.memory.end(), self.network.now());
        let (plan, is_idle) = self.plan_erasure().await?;
        anyhow::ensure!(
            self.memory.end() == end,
            "the log has changed during the assessment"
        );
        let batches = plan.workspaces.values().flat_map(|it| &it.batches);
        let erased = batches
            .flat_map(|it| it.histories.keys().cloned())
            .collect();
        self.observer.on_erased(now, &erased, is_idle);
        for (workspace, Changes { mut head, batches }) in plan.workspaces {
            for batch in batches {
                let record = Record::sign(batch, &workspace, head, Mode::Online, &signer()?, now)?;
                head = Some(record.head);
                self.memory
                    .hide(record.erasure, Raw::from(&record.envelope));
            }
        }
        Ok(())
    }

    async fn erase(&self) -> anyhow::Result<()> {
        let now = self.network.now();
        let (plan, is_idle) = self.plan_erasure().await?;
        let batches = plan.workspaces.values().flat_map(|it| &it.batches);
        let erased: BTreeSet<_> = batches
            .flat_map(|it| it.histories.keys().cloned())
            .collect();
        let Erasure {
            redaction,
            expected,
            ..
        } = Erasure::sign(plan, &signer()?)?;
        self.observer.on_erased(now, &erased, is_idle);
        self.memory.erase(&redaction);
        self.memory.sweep();
        anyhow::ensure!(
            Inventory::take(&self.memory, |_| {}).await? == expected,
            "the erased log is not as planned"
        );
        Ok(())
    }

    /// Erases what has finished since the script's last run, and then tries to run every erased execution again.
    pub(super) async fn erase_and_continue(
        &self,
        script: &Script,
        evaluator: &Arc<PolicyEvaluator>,
    ) {
        self.erase_due().await;
        sleep(Duration::from_millis(RESTART_MS_MAX)).await;
        for timed in &script.actions {
            if let Action::Execution {
                of,
                request: ExecutionRequest::Submit(_),
                via,
            } = timed.action
                && let Some(id) = self.observer.id(of)
                && self.observer.audit(|it, _| it.is_erased(id))
            {
                for request in [
                    ExecutionRequest::Repeat { other_body: false },
                    ExecutionRequest::Control(Control::Retry),
                ] {
                    self.users.send(of, request, via).await;
                }
            }
        }
        self.settle(script).await;
        if self.observer.is_violation_free() {
            self.replay(evaluator).await;
        }
    }
}

fn signer() -> anyhow::Result<CheckpointSigner> {
    Ok(CheckpointSigner::new(
        "simulation".parse()?,
        skills::key::keygen([7; 32]),
    ))
}
