//! A table of executions.

use contracts::{
    operations::{execution::ExecutionSummary, intent::called_action},
    plan::{Mode, Verdict},
};
use terminal::screen::Screen;

use super::call;

pub fn table(screen: Screen, items: &[ExecutionSummary]) -> String {
    let row = |item: &ExecutionSummary| {
        let waits = item.waiting_for.iter().flatten();
        let waits: Vec<_> = waits.map(|wait| wait.as_str()).collect();
        let is_outcome_unknown = item.may_have_been_done == Some(true);
        let error = item.error_code.clone().unwrap_or_default();
        vec![
            item.execution_id.to_string(),
            item.status.as_str().to_owned(),
            item.mode.map_or("", Mode::as_str).to_owned(),
            item.risk_tier.map_or("", |tier| tier.as_str()).to_owned(),
            item.updated_at.to_string(),
            item.verdict.map_or("", Verdict::as_str).to_owned(),
            waits.join(", "),
            if is_outcome_unknown {
                format!("outcome unknown; {error}")
                    .trim_end_matches([';', ' '])
                    .to_owned()
            } else {
                error
            },
            match &item.summary {
                Some(summary) if item.text.as_deref().and_then(called_action).is_some() => {
                    call::title(summary)
                }
                Some(_) | None => item.text.clone().unwrap_or_default(),
            },
        ]
    };
    let rows: Vec<_> = items.iter().map(row).collect();
    let headings = [
        "EXECUTION",
        "STATUS",
        "MODE",
        "RISK",
        "UPDATED",
        "VERDICT",
        "WAITING FOR",
        "ERROR",
        "TEXT",
    ];
    screen.table(&headings, &rows)
}
