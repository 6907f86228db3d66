//! The host that opens, changes and closes the tasks of the agent Tod.

use contracts::{ids::BlockId, subject::AggregateId};
use domain::task::Task;
use host::aggregate;
use serde_json::{Value, json};

use super::{SimulatedUsers, Target, open_block, shown_inputs};
use crate::{
    audit::ExecutionChange,
    lock, oracle,
    script::{Person, TaskRequest},
    shop::{
        END_USER, REQUESTED_FOLDER, REQUESTED_VALUE, SHOP_FIXTURE, STANDING_USES,
        payments::{ACCOUNT, ACCOUNT_GROUPED},
        principal,
    },
};

impl SimulatedUsers {
    pub(super) async fn host_task(&self, request: TaskRequest, via: u8) {
        let id = *lock(&self.task);
        let (operation, body) = match request {
            TaskRequest::Open => ("task.open", opening(None)),
            TaskRequest::OpenAsking => ("task.open", opening(Some("host"))),
            TaskRequest::OpenEliciting => ("task.open", opening(Some("elicitation"))),
            TaskRequest::Declare => (
                "task.declare",
                json!({ "taskId": id, "steps": [{ "uses": "shop/change" }] }),
            ),
            TaskRequest::DeclarePayments => (
                "task.declare",
                json!({ "taskId": id, "steps": [{ "uses": "shop/pay", "times": 2 }] }),
            ),
            TaskRequest::Continue => (
                "task.continue",
                json!({ "taskId": id, "request": "Please go ahead." }),
            ),
            TaskRequest::Subtask => ("task.subtask.open", json!({ "taskId": id })),
            TaskRequest::Revoke => {
                let approval = self.latest_standing_approval().await;
                (
                    "task.approval.revoke",
                    json!({ "taskId": id, "approvalId": approval }),
                )
            }
            TaskRequest::Close => ("task.close", json!({ "taskId": id })),
        };
        let reply = self
            .send_command(None, Person::Root, via, operation, body)
            .await;
        if let Some((token, id)) = reply.and_then(|it| it.field("token").zip(it.field("taskId"))) {
            lock(&self.tokens)
                .entry(Person::Tod)
                .or_default()
                .push(token);
            *lock(&self.task) = Some(id);
        }
    }

    /// Answers the open approval request, whether or not it has a question.
    pub(super) async fn answer(
        &self,
        target: Target,
        by: Person,
        confirmed: bool,
    ) -> Option<ExecutionChange> {
        let (_, block) = open_block(&self.state(target.id).await)?;
        let body = json!({ "executionId": target.id, "questionId": block.opened.block_id, "confirmed": confirmed });
        self.command(target, by, "task.confirm", body).await?;
        Some(ExecutionChange::Answered(
            block.opened.step_id.clone(),
            confirmed,
        ))
    }

    pub(super) async fn approve_folder(&self, target: Target) -> Option<ExecutionChange> {
        let (state, by) = (self.state(target.id).await, Person::Grace);
        let (step, block) = open_block(&state)?;
        let body = json!({
            "executionId": target.id, "stepId": step, "blockId": block.opened.block_id, "approvedBy": by.as_str(),
            "standing": { "uses": STANDING_USES, "scope": "folder" },
        });
        let shown = shown_inputs(&state, &block);
        self.inform_oracle(target.id, by, oracle::Request::Approval { step, shown });
        self.command(target, by, "execution.approve", body).await?;
        Some(ExecutionChange::Approved(
            block.opened.step_id.clone(),
            principal(by),
        ))
    }

    async fn latest_standing_approval(&self) -> Option<BlockId> {
        let id = (*lock(&self.task))?;
        let aggregate = AggregateId::task(SHOP_FIXTURE.workspace.clone(), id);
        let task: Task = aggregate::load_confirmed(&self.memory, &aggregate)
            .await
            .ok()?;
        task.summary.approvals.last().map(|it| it.id)
    }
}

fn opening(confirm: Option<&str>) -> Value {
    let request = format!(
        "Please change {REQUESTED_VALUE}, save to {REQUESTED_FOLDER} and pay {ACCOUNT} or \"{ACCOUNT_GROUPED}\"."
    );
    let mut body = super::object(
        json!({ "agentId": Person::Tod.as_str(), "request": request, "endUser": END_USER.as_str() }),
    );
    body.extend(confirm.map(|it| ("confirm".to_owned(), json!(it))));
    body.into()
}
