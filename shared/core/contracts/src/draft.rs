//! The schema of a plan draft, for authors, editors and models. Drafts are parsed by `domain`, which reports all
//! errors at once.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde_json::Value;

use crate::{ids::StepId, plan::RetryPolicy};

/// A draft: a proposed plan, before compilation.
#[derive(Debug, JsonSchema)]
#[schemars(deny_unknown_fields, extend("$id" = "urn:control-plane:files:draft"))]
#[expect(dead_code, reason = "the type exists only to generate its schema")]
pub struct Draft {
    #[schemars(length(min = 1, max = 256))]
    steps: Vec<Step>,
}

/// A step of the plan. It starts when all the steps it needs have completed, and is skipped if any of them was
/// skipped.
#[derive(Debug, JsonSchema)]
#[schemars(rename_all = "camelCase", deny_unknown_fields)]
#[expect(dead_code, reason = "the type exists only to generate its schema")]
struct Step {
    id: StepId,
    /// The action to run: `skill.key/action`, or `skill.key@1.0.0/action` for a specific version.
    #[schemars(regex(pattern = r"^[^/@#\s]+(@[^/@#\s]+)?/[A-Za-z0-9._-]+$"))]
    uses: String,
    /// The steps that must complete before this one starts. Steps whose output this step uses are added
    /// automatically.
    #[schemars(default)]
    needs: Option<Vec<StepId>>,
    /// The steps that must either complete or be skipped before this one starts.
    #[schemars(default)]
    after: Option<Vec<StepId>>,
    /// A condition in the Common Expression Language (CEL). If it is false, the step is skipped. It can read
    /// `steps.<id>.output`, `params.<name>` in a playbook, and `item` if the step has `forEach`. Example:
    /// `steps.order.output.amount > 100.0`.
    #[schemars(default, length(min = 1, max = 1000))]
    when: Option<String>,
    /// A list, or a reference to a list such as `{"$param": "/orders"}`. The step runs once for each item: `refund`
    /// becomes `refund-0`, `refund-1` and so on. A `$from` reference to a step's output requires `maxItems`.
    #[schemars(default)]
    for_each: Option<Items>,
    /// The maximum number of `forEach` steps that can run concurrently.
    #[schemars(default, range(min = 1, max = 256))]
    max_parallel: Option<u64>,
    /// The maximum length of the `forEach` list. It makes the step a batch, which one vote approves.
    #[schemars(default, range(min = 1, max = 10_000))]
    max_items: Option<u64>,
    /// The number of items of a batch that may fail before the remaining items are stopped.
    #[schemars(default, range(min = 0, max = 100))]
    max_failures: Option<u64>,
    /// With `continue`, the run continues if the step fails without effect. Conditions can then read
    /// `steps.<id>.status` and `steps.<id>.error`.
    #[schemars(default, extend("enum" = ["stop", "continue", null]))]
    on_failure: Option<String>,
    #[schemars(default)]
    poll: Option<Polling>,
    /// The inputs of the action. Any value can be replaced by one of these expressions:
    ///
    /// * `{"$from": "/steps/<id>/output/<pointer>"}`: a value from the output of an earlier step
    /// * `{"$first": [{"$from": …}, {"$from": …}]}`: the value of whichever branch ran
    /// * `{"$param": "/<pointer>"}`: a playbook parameter
    /// * `{"$text": "Dear {{/steps/<id>/output/<pointer>}}"}`: a string template. Use `{{/params/<pointer>}}` to
    ///   insert a parameter, and `{{{{` for a literal `{{`.
    /// * `{"$item": "/<pointer>"}`: the current `forEach` item. In a template, use `{{/item/<pointer>}}`.
    /// * `{"$secret": "<name>"}`: a secret, whose value only the worker knows
    /// * `{"$literal": …}`: literal data with field names that start with `$`
    ///
    /// `$from`, `$param` and `$item` accept a `default` field, which is used if the value is missing or comes from
    /// a skipped step. In a template, the default follows a `|`: `{{/params/name|customer}}`.
    #[schemars(default)]
    with: Option<BTreeMap<String, Value>>,
    #[schemars(default)]
    retry: Option<RetryPolicy>,
    /// The timeout for each attempt, in milliseconds.
    #[schemars(default, range(min = 1, max = 900_000))]
    timeout_ms: Option<u64>,
    /// The action that compensates for this step. It runs if the step was performed and the execution later fails
    /// or is cancelled.
    #[schemars(default)]
    compensate: Option<Compensation>,
}

/// Repeats a read until its output satisfies a condition.
#[derive(Debug, JsonSchema)]
#[schemars(rename_all = "camelCase", deny_unknown_fields)]
#[expect(dead_code, reason = "the type exists only to generate its schema")]
struct Polling {
    /// A condition on the step's `output`, such as `output.state == "ready"`.
    #[schemars(length(min = 1, max = 1000))]
    until: String,
    /// The delay between two calls, in milliseconds.
    #[schemars(range(min = 100, max = 86_400_000))]
    interval_ms: u64,
    /// The number of outputs to check before the step fails.
    #[schemars(range(min = 1, max = 1000))]
    max_polls: u64,
}

/// A compensation: an action that reverses the effect of a step. Compensations run one at a time, starting with the
/// last step.
#[derive(Debug, JsonSchema)]
#[schemars(rename_all = "camelCase", deny_unknown_fields)]
#[expect(dead_code, reason = "the type exists only to generate its schema")]
#[schemars(rename = "Undoing")]
struct Compensation {
    /// The action to run, in the same format as a step's `uses`.
    #[schemars(regex(pattern = r"^[^/@#\s]+(@[^/@#\s]+)?/[A-Za-z0-9._-]+$"))]
    uses: String,
    /// The inputs of the action, in the same format as a step's `with`. They can reference the output of the
    /// compensated step and of the steps that it needs. A reference to any other output must have a `default`.
    #[schemars(default)]
    with: Option<BTreeMap<String, Value>>,
    #[schemars(default)]
    retry: Option<RetryPolicy>,
    /// The timeout for each attempt, in milliseconds.
    #[schemars(default, range(min = 1, max = 900_000))]
    timeout_ms: Option<u64>,
}

#[derive(Debug, JsonSchema)]
#[schemars(untagged)]
#[expect(dead_code, reason = "the type exists only to generate its schema")]
enum Items {
    Written(Vec<Value>),
    Bound(BTreeMap<String, Value>),
}

impl Draft {
    pub fn schema() -> Value {
        schemars::schema_for!(Self).to_value()
    }
}
