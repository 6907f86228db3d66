//! Confirms that a change to the principals file is in the log. Only then does it affect votes and executions.

use std::time::Duration;

use client::{api::Api, failure::Failure};
use contracts::{ids::PrincipalId, operations::principal::PrincipalSummary};
use ops::doctor::{backup, finding::State};
use terminal::session::GlobalArgs;
use tokio::time::{sleep, timeout};

use super::target;

/// Intake checks the file twice per second. This allows for a busy machine.
const TIME_LIMIT: Duration = Duration::from_secs(10);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until the log's record of `id` satisfies `is_recorded`. If the log cannot be read, only prints a warning,
/// because editing the file must work while the control plane is down.
pub async fn confirm(
    api: Option<&Api>,
    id: &PrincipalId,
    global: &GlobalArgs,
    is_recorded: impl Fn(&PrincipalSummary) -> bool,
) -> Result<(), Failure> {
    let recorded = async {
        loop {
            match target::get(api?, id).await {
                Ok(found) if is_recorded(&found.principal) => return Some(()),
                Err(failure) if failure.status() != Some(404) => return None,
                Ok(_) | Err(_) => sleep(CHECK_INTERVAL).await,
            }
        }
    };
    let effect = "the change affects votes and executions only after intake has recorded it";
    let recorded = timeout(TIME_LIMIT, recorded).await.map_err(|_| {
        Failure::Unsuccessful(format!(
            "`{id}` was changed in the principals file, but not yet in the log: {effect}, so check that intake is \
             running"
        ))
    })?;
    if recorded.is_none() {
        let warning = format!("only the principals file was changed: {effect}");
        global
            .screen()
            .with_notes_to_stderr()
            .note("warning", &warning);
    } else if let Ok(context) = global.context()
        && let Some(backup) = backup::summary(&context)
            .await
            .filter(|it| it.state != State::Well)
    {
        eprintln!("warning: a restore could lose this change; backup: {backup}");
    }
    Ok(())
}
