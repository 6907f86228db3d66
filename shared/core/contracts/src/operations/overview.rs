//! The `controlPlane.overview.get` operation, which aggregates a workspace's executions.

use crate::{
    facts::Amount,
    ids::{ExecutionId, PrincipalId, SkillKey},
    limit::Window,
    plan::Verdict,
    position::Positions,
    time::Timestamp,
};

/// The maximum number of periods in a response.
pub const PERIODS_MAX: u32 = 92;

message! {
    /// `controlPlane.overview.get`: Returns statistics on recent executions, and the current budget totals. Previews and
    /// erased executions are not counted. Not in the reference contract.
    input GetInput {
    }, optional {
        /// The length of a period. Defaults to `day`.
        per: Window,
        /// The number of periods, including the current one. Defaults to 7.
        #[schemars(extend("minimum" = 1, "maximum" = PERIODS_MAX))]
        periods: u32,
        /// The time zone in which periods start, such as `Europe/Berlin`. Defaults to UTC.
        time_zone: String,
        /// Requests `interruptions` for the calls that tasks made to this skill with `call.authorize`.
        skill_key: SkillKey,
        /// The start of `interruptions`, which is rounded down to a quarter of an hour. Defaults to that of the first period.
        since: Timestamp,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output GetOutput {
        /// Oldest first. Each period ends where the next one starts.
        periods: Vec<PeriodStatistics>,
        /// The sum of all periods.
        total: PeriodStatistics,
        /// The approval requests that were approved or rejected, by the time that the decision took.
        decision_times: Vec<DecisionTime>,
        /// The ten rules that caused the most approval requests. A request can have several rules.
        rules: Vec<RuleCount>,
        /// The number of executions of any age that have a step with an unknown outcome.
        unknown_outcomes: u64,
    }, optional {
        mean_decision_ms: u64,
        /// The five largest totals of each budget in its current window. Requires the grant `policy.read`.
        budgets: Vec<BudgetTotal>,
        /// Present if the request has `skillKey`.
        interruptions: Interruptions,
        position: Positions,
    }

    /// How often calls to a skill needed a person or were denied.
    output Interruptions {
        from: Timestamp,
        /// Ordered by name.
        hosts: Vec<HostInterruptions>,
        /// The `segment` filter of `execution.list` that selects the interrupted calls.
        segment: String,
    }

    /// The calls of one host's tasks. Each interrupted call is counted once.
    output HostInterruptions {
        host: PrincipalId,
        calls: u64,
        /// The calls for which the host prompted its end user.
        prompts: u64,
        /// The calls that requested approval.
        approvals: u64,
        /// The calls that policy denied.
        denials: u64,
        /// The calls that only trial mode kept from being interrupted.
        trial: u64,
        /// The most frequent first.
        causes: Vec<InterruptionCause>,
    }

    output InterruptionCause {
        count: u64,
    }, optional {
        /// The deciding policy. Omitted if there is none, for example because no policy permits the call.
        policy_id: String,
        /// The policy's `@reason` in the active bundle.
        reason: String,
    }

    /// Statistics on the executions that were created in a period.
    output PeriodStatistics {
        from: Timestamp,
        executions: Vec<VerdictCount>,
        money: Vec<VerdictAmount>,
    }

    output VerdictCount {
        /// `blocked` if policy denied a step, otherwise `assist` if a step requested approval, otherwise `autonomous`.
        verdict: Verdict,
        count: u64,
        /// The `segment` filter of `execution.list` that selects these executions.
        segment: String,
    }

    output VerdictAmount {
        /// `autonomous` and `assist` sum the steps that completed without and with a vote, less their compensations.
        /// `blocked` sums the steps that policy denied.
        verdict: Verdict,
        amount: Amount,
        amount_text: String,
        segment: String,
    }

    output DecisionTime {
        count: u64,
        segment: String,
    }, optional {
        /// The exclusive upper bound. Omitted for the last range.
        under_ms: u64,
    }

    output RuleCount {
        policy_id: String,
        count: u64,
        segment: String,
    }

    /// One total of a budget. A budget with `by` has several.
    output BudgetTotal {
        usage: BudgetUsage,
        by: Vec<String>,
        /// The start of the window.
        from: Timestamp,
        segment: String,
    }, optional {
        /// The requester, if the budget is counted by `actor`.
        actor_id: PrincipalId,
        /// The execution that last changed the total.
        execution_id: ExecutionId,
    }

    output BudgetUsage {
        name: String,
        /// The hour, day or month, such as `2026-03-02`.
        window: String,
        count: u32,
    }, optional {
        amount_text: String,
        /// True if the budget does not count steps for which policy requires approval.
        automatic_only: bool,
        /// Present if the active policy compares the total with a number or a named threshold.
        threshold: BudgetThreshold,
    }

    /// The next number that a rule compares a budget's total with, or the highest one if the total exceeds all of them.
    /// The rule's other conditions are not evaluated.
    output BudgetThreshold {
        policy_id: String,
        /// The threshold for display, such as `500.00 EUR` or `3 steps`.
        label: String,
        /// The total as a percentage of the threshold, rounded down. It can exceed 100.
        used_percent: u32,
    }
}
