//! Erasure runs, with the real planner.

use std::{collections::BTreeSet, sync::Arc};

use contracts::{event::Service, subject::AggregateId};
use domain::evidence::checkpoint::CheckpointSigner;
use erasure::{plan::Plan, scan::Inventory, selection::Selection, signed::Erasure};
use journal::Journal;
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

    async fn erase(&self) -> anyhow::Result<()> {
        let journal: Arc<dyn Journal> = Arc::new(self.memory.clone());
        let (unprocessed, now) = (
            self.memory.unprocessed_from(Service::Verifier),
            self.network.now(),
        );
        let plan = Plan::create(&journal, &Selection::due(), &unprocessed, now).await?;
        let signer = CheckpointSigner::new("simulation".parse()?, skills::key::keygen([7; 32]));
        let Erasure {
            redaction,
            expected,
            ..
        } = Erasure::sign(plan, &signer)?;
        let erased: BTreeSet<_> = redaction
            .tombstones
            .keys()
            .map(|it| AggregateId::from_prefix(it))
            .collect::<Result<_, _>>()?;
        self.observer
            .on_erased(now, &erased, unprocessed.is_empty());
        self.memory.erase(&redaction);
        anyhow::ensure!(
            Inventory::take(journal.as_ref(), |_| {}).await? == expected,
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
