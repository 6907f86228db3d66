//! Common starting points and input sequences.
//!
//! An `after_*` method applies an input and wakes the first executor, so `then` checks the executor's reaction.

use contracts::plan::{Mode, Start};
use domain::execution::attempt_outcome::Outcome;
use serde_json::Value;

use super::{
    FakeVerdict, Input, World, attempt_result, draft, given, registry::bank, step, submission,
    submitted, timed_out,
};

/// An intent without a draft, for which the planner has requested one.
pub fn given_awaiting_draft() -> World {
    submitted(submission(None))
        .when(Input::Planner)
        .then(["draft requested #1"])
}

pub fn given_in_mode(mode: Mode, steps: &[Value]) -> World {
    let mut submission = submission(Some(draft(steps)));
    submission.mode = mode;
    submitted(submission)
}

/// An intent that must be started manually.
pub fn given_manual(mode: Mode, steps: &[Value]) -> World {
    let mut submission = submission(Some(draft(steps)));
    submission.start = Start::Manual;
    submission.mode = mode;
    submitted(submission)
}

/// An evaluated plan with the step `a`, which waits for a manual start.
pub fn given_awaiting_start(mode: Mode) -> World {
    given_manual(mode, &[step("a")]).evaluated()
}

/// An intent whose steps can use the skill `bank`.
pub fn given_bank(steps: &[Value]) -> World {
    given(steps).catalogue(|registry| registry.install("bank", "1.0.0", &bank()))
}

/// A run in which no step requires approval.
pub fn given_running(steps: &[Value]) -> World {
    given(steps).started()
}

/// A run whose only step, `a`, waits for the approval that the verdict requires.
pub fn given_blocked(verdict: FakeVerdict) -> World {
    given(&[step("a")]).with_verdict("a", verdict).started()
}

impl World {
    /// Approves a step, and checks that the vote is recorded.
    #[track_caller]
    pub fn approved(self, step: &str, by: &str) -> Self {
        self.when_approved(step, by)
            .then([&format!("{step} approved by {by}")])
    }

    pub fn after_success(self, step: &str) -> Self {
        self.when_succeeded(step).when_woken(1)
    }

    pub fn after_failure(self, step: &str) -> Self {
        self.when_failed(step).when_woken(1)
    }

    /// Completes the first attempt of a step with this output.
    pub fn after_output(self, step: &str, output: Value) -> Self {
        self.when(attempt_result(step, 1, Outcome::completed(output)))
            .when_woken(1)
    }

    pub fn after_timeout(self, step: &str, attempt: u32) -> Self {
        self.when(timed_out(step, attempt)).when_woken(1)
    }

    pub fn after_approval(self, step: &str, by: &str) -> Self {
        self.when_approved(step, by).when_woken(1)
    }

    pub fn after_rejection(self, step: &str, by: &str) -> Self {
        self.when_rejected(step, by).when_woken(1)
    }

    pub fn after_cancellation(self) -> Self {
        self.when(Input::Cancel("sam")).when_woken(1)
    }

    pub fn after_evaluation(self) -> Self {
        self.when(Input::Verifier).when_woken(1)
    }

    /// Sets the clock, and delivers a timer to an executor.
    pub fn when_timer_at(self, number: u128, now: i64) -> Self {
        self.at(now).when_timer(number)
    }
}
