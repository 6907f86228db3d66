//! The versions of the decision rules, and all differences between them.
//!
//! Services always use the newest version. Replay uses the version recorded in each event, so that it reproduces
//! the decisions of older releases.

use contracts::{
    canonical::{self, Digest},
    events::RULES_VERSION,
    facts::{facts_digest, value_digest},
    size::INPUT_BYTES_MAX,
};
use serde_json::Value;

/// The condition evaluator's version. It increases when a condition would evaluate differently on the same outputs, and
/// older versions are kept for the plans that specify them. Version 1 treats a JSON number without a fractional
/// part as an integer, so `30.0 / 100.0` is 0 if both operands come from outputs.
pub const CONDITION_ENGINE: u32 = 2;

/// The binding forms that the parser accepts. Replay uses `Legacy` for events written under version 1 of the rules,
/// so that a rejected draft is rejected again for the same reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BindingForms {
    /// Version 1 of the rules: `$from`, `$param` and `$secret`, without defaults.
    Legacy,
    /// Version 2 of the rules: everything except `$first` and references to a status or an error.
    OutputsOnly,
    #[default]
    All,
}

/// The version of the rules that a decision follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rules(u32);

/// Maximum number of events in an execution before its run is stopped: about 40 per step of the largest plan. The
/// limit exists because every process that drives, evaluates or displays an execution reads all of its events, and
/// the broker delivers about 1,000 at a time.
///
/// A few events may follow the stop: a cancellation, the results of running steps, and late reports about those
/// steps. The size of the plan bounds their number.
const EVENTS_MAX: u64 = 10_000;

/// Size limits for the values in an execution, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct Sizes {
    /// The inputs of one step as written in a draft, as JSON.
    pub draft_inputs: usize,
    /// The inputs of all steps of a plan, as JSON. The plan is stored in one event.
    pub plan_inputs: usize,
    /// The outputs that are bound into the inputs of one step, as JSON. A draft may bind one output
    /// a thousand times, and every copy is stored and sent.
    pub bound_outputs: usize,
    /// The memory for the inputs or the result of one step. Data made of many small values uses up to 50 times its
    /// JSON size in memory.
    pub step_memory: usize,
    /// The memory for the results and proposed inputs of a run. A process that drives, evaluates or displays the
    /// execution keeps all of them in memory.
    pub run_memory: usize,
}

const MIB: usize = 1024 * 1024;

/// The first compiler version that sets `ask_before_repeat` on steps that must not be retried without an operator's
/// confirmation.
pub const FIRST_COMPILER_WITH_CONFIRMATION: u32 = 2;

impl Rules {
    pub const NEWEST: Self = Self(RULES_VERSION);

    /// Returns `None` for a version that this build does not support.
    pub const fn of(version: u32) -> Option<Self> {
        if 1 <= version && version <= RULES_VERSION {
            Some(Self(version))
        } else {
            None
        }
    }

    /// Returns the rules of a stored event. An unknown version comes from a newer release and maps to the newest
    /// supported one.
    pub fn recorded(version: u32) -> Self {
        Self::of(version).unwrap_or(Self::NEWEST)
    }

    /// Returns the compiler version for these rules. If neither the manifest nor the draft sets `retry`, compiler 2
    /// plans a single attempt for an external, money or irreversible effect. Compiler 2 also marks the steps that
    /// must not be retried without an operator's confirmation.
    pub const fn compiler(self) -> u32 {
        if self.0 < 2 { 1 } else { 2 }
    }

    /// Rules 2 and later require confirmation before repeating an irreversible step with an unknown outcome.
    pub const fn confirm_before_repeat(self) -> bool {
        self.0 >= 2
    }

    /// Rules 2 and later support string templates, `$literal` and defaults.
    pub const fn forms(self) -> BindingForms {
        if self.0 < 2 {
            BindingForms::Legacy
        } else if !self.control_flow() {
            BindingForms::OutputsOnly
        } else {
            BindingForms::All
        }
    }

    /// Rules 2 and later support the step fields `when` and `after`.
    pub const fn conditions(self) -> bool {
        self.0 >= 2
    }

    /// Rules 2 and later cap a manifest's retry policy at the limits for drafts.
    pub const fn cap_installed_retries(self) -> bool {
        self.0 >= 2
    }

    /// Rules 2 and later let a step wait for a missing worker. Rules 1 treat this like any other
    /// failure.
    pub const fn wait_for_workers(self) -> bool {
        self.0 >= 2
    }

    /// Rules 2 and later keep a success that a worker reported, even if the call to that worker failed before the
    /// report was processed.
    pub const fn keep_reports(self) -> bool {
        self.0 >= 2
    }

    /// Rules 3 and later send large values in chunks. Under earlier rules, they must fit in one message.
    pub const fn sizes(self) -> Sizes {
        if self.0 < 3 {
            Sizes {
                draft_inputs: MIB / 4,
                plan_inputs: usize::MAX,
                bound_outputs: MIB / 2,
                step_memory: 16 * MIB,
                run_memory: 64 * MIB,
            }
        } else {
            Sizes {
                draft_inputs: INPUT_BYTES_MAX,
                plan_inputs: 2 * INPUT_BYTES_MAX,
                bound_outputs: INPUT_BYTES_MAX,
                step_memory: 128 * MIB,
                run_memory: 256 * MIB,
            }
        }
    }

    /// Rules 3 and later accept 64-bit integers in plans.
    pub const fn canonical(self) -> canonical::Version {
        canonical::Version::for_rules(self.0)
    }

    /// Returns the digest of a step's inputs. A verdict or vote is valid only for inputs with the same digest.
    pub fn inputs_digest(self, inputs: &Value) -> Digest {
        match self.canonical() {
            canonical::Version::SafeIntegers => facts_digest(inputs),
            canonical::Version::Lossless => value_digest(inputs),
        }
    }

    /// Rules 3 and later fail a condition that would have to round a number.
    pub const fn exact_conditions(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later treat fields that start with `$` in outputs and corrections as data, except for `$secret`.
    pub const fn dollar_fields_are_data(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later keep an output that violates its schema, if the worker requests it.
    pub const fn keep_invalid_outputs(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later apply policy to an old version of an action at least as strictly as to the current
    /// version.
    pub const fn inherit_raised_effects(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later also apply a hold on a skill to the skills that it was split into.
    pub const fn hold_parts(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later require approval to compensate a step whose inputs were corrected.
    pub const fn approve_compensation_of_corrected(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later require approval to compensate a run that a restore cancelled.
    pub const fn approve_compensation_after_restore(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later require approval for any compensation while another write has an unknown outcome.
    pub const fn approve_compensation_while_unknown(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later require approval for a corrected step if the step required approval before the correction.
    pub const fn keep_approval_after_correction(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later do not rerun a step whose output is an input of a write with an unknown outcome.
    pub const fn keep_inputs_while_unknown(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later reject a correction that misspells a field, even if the schema accepts any field.
    pub const fn reject_misspelled_corrections(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later hide an input from policy if another field has almost the same name.
    pub const fn distrust_similar_fields(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later release the budgets that a failed run reserved for steps that it never sent.
    pub const fn release_unused_budgets(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later count a step toward `autonomous` budgets whenever policy requires no approval for the
    /// step.
    pub const fn count_automatic_verdicts(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later treat every principal who wrote or corrected a step's inputs as a requester of that step.
    pub const fn separate_authors(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later count an approver once, even if they vote both directly and through another principal.
    pub const fn count_approvers_once(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later let an operator resolve unknown outcomes during a rollback, and retry unfinished
    /// compensations.
    pub const fn finish_rollbacks(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later compute a plan's payment total from the current amounts of all its steps.
    pub const fn sum_current_amounts(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later ignore a signal that arrives after its time limit, for example while no executor is running.
    pub const fn ignore_late_signals(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later reject a signal that no step waits for.
    pub const fn reject_unawaited_signals(self) -> bool {
        self.0 >= 3
    }

    /// From rules 3, a hold on a principal also covers the plans that it drafted for others.
    pub const fn hold_drafted_plans(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later support batches, `onFailure`, `poll`, `$first`, `core.fail` and `core.date`, and record warnings.
    pub const fn control_flow(self) -> bool {
        self.0 >= 3
    }

    /// Rules 3 and later evaluate the calls of agents within tasks.
    pub const fn track_tasks(self) -> bool {
        self.0 >= 3
    }

    /// Rules 4 and later apply the `retry` policy of a step that polls to an error that its tool reports.
    pub const fn retry_rejected_polls(self) -> bool {
        self.0 >= 4
    }

    /// Rules 4 and later distinguish a visible input that policy cannot read from one that the call omits.
    pub const fn distrust_hidden_inputs(self) -> bool {
        self.0 >= 4
    }

    /// Rules 4 and later add up every money field of a call, and treat a field of unclear meaning as an unknown amount.
    pub const fn count_whole_amounts(self) -> bool {
        self.0 >= 4
    }

    /// Rules 5 and later record causes as codes. Readers of earlier events have to recognize them by their wording.
    pub const fn record_causes(self) -> bool {
        self.0 >= 5
    }

    /// Rules 4 and later recognize an effect that is similar to an earlier or a rejected one.
    pub const fn recognize_similar_effects(self) -> bool {
        self.0 >= 4
    }

    /// Rules 4 and later apply policy to the principal that drafted a plan, as well as to its requester.
    pub const fn evaluate_drafter(self) -> bool {
        self.0 >= 4
    }

    /// Rules 4 and later do not let the person that a task acts for approve its high-risk steps.
    pub const fn exclude_end_user(self) -> bool {
        self.0 >= 4
    }

    /// From rules 4, the compensations of a run that a restore has commented on require approval.
    pub const fn review_restores(self) -> bool {
        self.0 >= 4
    }

    /// From rules 4, a skill with `personalAccounts` runs only with its user's connection.
    pub const fn use_personal_accounts(self) -> bool {
        self.0 >= 4
    }

    /// From rules 4, a hold on a principal also covers the tasks that act for them.
    pub const fn hold_end_users(self) -> bool {
        self.0 >= 4
    }

    /// Rules 4 and later require an operator to supply an output that the `until` of a poll reads.
    pub const fn require_polled_outputs(self) -> bool {
        self.0 >= 4
    }

    /// Rules 5 and later never approve a repeated item with its batch, even if its first attempt needed no approval.
    pub const fn review_repeated_items(self) -> bool {
        self.0 >= 5
    }

    /// Rules 5 and later record the teams of the person that a task acts for.
    pub const fn record_teams(self) -> bool {
        self.0 >= 5
    }

    /// Rules 5 and later also hold the tasks that act for a revoked principal.
    pub const fn hold_revoked_end_users(self) -> bool {
        self.0 >= 5
    }

    /// Rules 5 and later give a step that may have run before a restore an unknown outcome, even if its run is stopped.
    pub const fn doubt_stopped_steps(self) -> bool {
        self.0 >= 5
    }

    /// Rules 5 and later identify consequential effects, so that repeating one can require approval without a task.
    pub const fn guard_repeats(self) -> bool {
        self.0 >= 5
    }

    /// Rules 5 and later treat a tool's error as a plain failure if the call is a write, or its question was declined.
    pub const fn trust_tool_errors(self) -> bool {
        self.0 >= 5
    }

    /// Rules 5 and later reject an intent that only records a channel's denial.
    pub const fn record_denied_messages(self) -> bool {
        self.0 >= 5
    }

    /// Returns the evaluator version that new plans record for their conditions.
    pub const fn condition_engine(self) -> u32 {
        if self.0 < 3 { 1 } else { CONDITION_ENGINE }
    }

    /// Rules 2 and later stop a run once its execution has this many events.
    pub const fn events_max(self) -> u64 {
        if self.0 < 2 { u64::MAX } else { EVENTS_MAX }
    }
}
