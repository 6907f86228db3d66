//! Shared checks for whether an event is legal in a state.

use contracts::ids::RunId;

use crate::execution::state::{ExecutionState, Run, Stage};

/// The reason why an event is illegal in its state.
pub(super) type IllegalEvent = String;
pub(super) type FoldResult<T = ()> = Result<T, IllegalEvent>;

pub(super) fn illegal_in_status<T>(known: &ExecutionState) -> FoldResult<T> {
    Err(format!(
        "the event is not allowed in status `{}`",
        known.status()
    ))
}

pub(super) fn active_run(known: &mut ExecutionState, id: RunId) -> FoldResult<&mut Run> {
    let execution = known.id;
    let Stage::Running(run) = &mut known.stage else {
        return Err("there is no active run".to_owned());
    };
    if run.id(execution) == id {
        Ok(run)
    } else {
        Err(format!("expected the active run {}", run.number))
    }
}

/// Returns the last run, whether it is active or has failed.
pub(super) fn last_run(known: &mut ExecutionState, id: RunId) -> FoldResult<&mut Run> {
    let execution = known.id;
    let (Stage::Running(run) | Stage::Failed { run: Some(run), .. }) = &mut known.stage else {
        return Err("there is no active or failed run".to_owned());
    };
    if run.id(execution) == id {
        Ok(run)
    } else {
        Err(format!("expected the last run {}", run.number))
    }
}
