//! Helpers for deadlines, and for storing pauses, resumes and retries as the intake service would.

use contracts::{
    events::{
        RULES_VERSION,
        intake::{Paused, Resumed, RetryRequested},
    },
    ids::RunId,
};
use serde_json::Value;

use super::{MINUTE, World, actor, at, draft, execution_id, submission, submitted};

pub const DEADLINE: i64 = 10 * MINUTE;

/// An intent with a deadline in ten minutes.
pub fn with_deadline(steps: &[Value]) -> World {
    let mut submission = submission(Some(draft(steps)));
    submission.deadline_at = Some(at(DEADLINE));
    submitted(submission)
}

/// Returns the ID of the last run, or of the first one if none has started.
pub fn run_id(world: &World) -> RunId {
    world.run_id().unwrap_or(RunId {
        execution: execution_id(),
        number: 1,
    })
}

pub fn pause_event(world: &World) -> Paused {
    Paused {
        execution_id: execution_id(),
        run_id: run_id(world),
        by: actor("ann"),
        reason: None,
        paused_at: world.time(),
        rules: RULES_VERSION,
    }
}

pub fn paused(mut world: World) -> World {
    world.store_all(vec![pause_event(&world).into()]);
    world
}

pub fn resume_event(world: &World) -> Resumed {
    Resumed {
        execution_id: execution_id(),
        run_id: run_id(world),
        by: actor("ann"),
        resumed_at: world.time(),
        rules: RULES_VERSION,
    }
}

pub fn resumed(mut world: World) -> World {
    world.store_all(vec![resume_event(&world).into()]);
    world
}

pub fn retry_event(world: &World) -> RetryRequested {
    RetryRequested {
        dropped: Vec::new(),
        compensations: Vec::new(),
        execution_id: execution_id(),
        run_id: run_id(world),
        by: actor("ann"),
        reason: None,
        from: None,
        confirmed: Vec::new(),
        requested_at: world.time(),
        rules: RULES_VERSION,
    }
}

pub fn retried(mut world: World) -> World {
    world.store_all(vec![retry_event(&world).into()]);
    world
}
