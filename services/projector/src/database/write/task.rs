//! Task rows. Each event updates its task's row directly, so a task's history is never folded.

use contracts::{
    event::Event, record::RecordedEvent, subject::AggregateId, task::StandingApproval,
};
use domain::task::{
    access::{CALLS_MAX, TaskAccess},
    view::excerpt,
};

use super::{Write, WriteError, signed};

const REQUEST_CHARS_MAX: usize = 500;

impl Write<'_> {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other event changes what a list shows"
    )]
    pub async fn task(&mut self, recorded: &RecordedEvent) -> Result<(), WriteError> {
        if let Event::TaskCallRecorded(event) = &recorded.event
            && !event.summary.approvals.is_empty()
        {
            self.standing_approvals(&recorded.subject.aggregate, &event.summary.approvals)
                .await?;
        }
        let query = match &recorded.event {
            Event::TaskApprovalRevoked(event) => sqlx::query(
                "DELETE FROM standing_approvals WHERE id = ? AND workspace = ? AND task = ?",
            )
            .bind(event.approval_id.to_string()),
            Event::TaskOpened(event) => {
                let agent = TaskAccess::default().evolve(recorded).agent();
                sqlx::query(
                    "INSERT INTO tasks (actor, via, name_since, request, end_user, opened_at, expires_at, \
                     workspace, id) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING",
                )
                .bind(event.agent_id.as_str())
                .bind(event.by.id.as_str())
                .bind(agent.and_then(|it| it.name_since).map(signed))
                .bind(listed_request(&event.request))
                .bind(&event.end_user)
                .bind(event.opened_at.as_millis())
                .bind(event.expires_at.as_millis())
            }
            Event::TaskContinued(event) => {
                sqlx::query("UPDATE tasks SET latest_request = ? WHERE workspace = ? AND id = ?")
                    .bind(listed_request(&event.request))
            }
            Event::TaskCallRecorded(event) if event.summary.calls == CALLS_MAX => {
                sqlx::query("UPDATE tasks SET expires_at = ? WHERE workspace = ? AND id = ?")
                    .bind(event.recorded_at.as_millis())
            }
            Event::TaskClosed(event) => {
                sqlx::query("UPDATE tasks SET closed_at = ? WHERE workspace = ? AND id = ?")
                    .bind(event.closed_at.as_millis())
            }
            _ => return Ok(()),
        };
        let task = &recorded.subject.aggregate;
        let query = query.bind(task.workspace().as_str()).bind(task.id());
        query.execute(&mut *self.transaction).await?;
        Ok(())
    }

    async fn standing_approvals(
        &mut self,
        task: &AggregateId,
        all: &[StandingApproval],
    ) -> Result<(), WriteError> {
        let statement = |sql: &'static str| {
            sqlx::query(sql)
                .bind(task.workspace().as_str())
                .bind(task.id())
        };
        statement("DELETE FROM standing_approvals WHERE workspace = ? AND task = ?")
            .execute(&mut *self.transaction)
            .await?;
        for approval in all.iter().filter(|it| it.uses_left > 0 && !it.revoked) {
            statement("REPLACE INTO standing_approvals VALUES (?, ?, ?, ?, ?)")
                .bind(approval.id.to_string())
                .bind(approval.expires_at.as_millis())
                .bind(serde_json::to_string(approval)?)
                .execute(&mut *self.transaction)
                .await?;
        }
        Ok(())
    }
}

fn listed_request(request: &str) -> String {
    let mut request = request.to_owned();
    masking::Secrets::default().mask_text(&mut request);
    excerpt(&request, REQUEST_CHARS_MAX)
}
