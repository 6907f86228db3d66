//! Shared checks for whether an event is legal in a state.

use contracts::ids::RunId;

use crate::execution::state::{Known, Run, Stage};

/// The reason why an event is illegal in its state.
pub(super) type Illegal = String;
pub(super) type Fold<T = ()> = Result<T, Illegal>;

pub(super) fn misplaced<T>(known: &Known) -> Fold<T> {
    Err(format!(
        "the event is not allowed in status `{}`",
        known.status()
    ))
}

pub(super) fn running(known: &mut Known, id: RunId) -> Fold<&mut Run> {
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
pub(super) fn last_run(known: &mut Known, id: RunId) -> Fold<&mut Run> {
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
