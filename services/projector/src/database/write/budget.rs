//! The current total of each budget.

use contracts::{event::Event, limit::BudgetChange, record::RecordedEvent};

use super::{Write, WriteError};

impl Write<'_> {
    pub async fn budget(&mut self, recorded: &RecordedEvent) -> Result<(), WriteError> {
        let Event::BudgetUpdated(event) = &recorded.event else {
            return Ok(());
        };
        let total = event
            .imported
            .values()
            .fold(event.reserved.clone(), |sum, it| sum.plus(it));
        let execution = match &event.change {
            BudgetChange::Reserved(it) | BudgetChange::Released(it) => {
                Some(it.execution_id.to_string())
            }
            BudgetChange::Imported(_) => None,
        };
        let budget = &recorded.subject.aggregate;
        sqlx::query("REPLACE INTO budgets VALUES (?, ?, ?, ?, ?, ?, ?)")
            .bind(budget.workspace().as_str())
            .bind(&event.name)
            .bind(&event.window)
            .bind(budget.id())
            .bind(serde_json::to_string(&total)?)
            .bind(total.amount.map_or(i64::from(total.count), |it| it.minor))
            .bind(execution)
            .execute(&mut *self.transaction)
            .await?;
        Ok(())
    }
}
