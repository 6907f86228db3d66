//! The `controlPlane.action.*` operations, which list the actions of installed skills.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::bounds::{LIMIT_MAX, SEARCH_CHARS_MAX};
use crate::{
    ids::{ActionName, ExecutionId, SkillKey, SkillVersion},
    manifest::{AmountPointer, DeclaredRisk, Effect, McpListing},
    position::Positions,
};

message! {
    /// `controlPlane.action.list`: Lists the available actions, ordered by skill and action. For each skill, it
    /// returns the version that a plan uses if it does not specify one. Not in the reference contract.
    input ListInput {
    }, optional {
        /// Text to search for in an action's name, description and labels. Case-insensitive, 1 to 200 characters.
        #[schemars(extend("minLength" = 1, "maxLength" = SEARCH_CHARS_MAX))]
        text: String,
        skill_key: SkillKey,
        /// Lists only the actions that a draft for this execution can use. It omits those that run in their caller, and
        /// those that policy denies to its requester for all inputs. The caller must be allowed to read the execution.
        for_execution: ExecutionId,
        /// Omits the actions that policy denies to the caller over MCP, whatever the inputs, time and task state.
        omit_denied: bool,
        /// Asks every server of a broker cluster about `isServed` and `isToolChanged`, which can take two seconds.
        /// Otherwise, they are omitted unless the first server to respond has the worker.
        ask_all_servers: bool,
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The `nextCursor` from the previous response. Use the same filters.
        cursor: String,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output ListOutput {
        items: Vec<ActionSummary>,
        /// The total number of matching items, regardless of `limit`.
        total: u64,
    }, optional {
        /// The cursor for the next page. Omitted on the last page.
        next_cursor: String,
        /// The descriptions of the skills on this page.
        skill_descriptions: BTreeMap<SkillKey, String>,
        position: Positions,
    }

    /// An action that a step can use.
    output ActionSummary {
        /// The name to use in a draft, such as `support.refunds/refund`.
        uses: String,
        skill_key: SkillKey,
        version: SkillVersion,
        action: ActionName,
        /// The JSON Schema of the action's inputs.
        input: Value,
        /// The JSON Schema of the action's output.
        output: Value,
        effect: Effect,
        /// The risk declared by the publisher. Policy may assign a higher risk.
        risk: DeclaredRisk,
        labels: BTreeSet<String>,
    }, optional {
        description: String,
        /// Whether a worker is currently connected for the action. Omitted if the broker does not report this.
        is_served: bool,
        /// Present if a bridge reports that the action's tool has changed or no longer exists. Its calls fail until
        /// the tool is imported again.
        is_tool_changed: bool,
        /// Present if the action runs in its caller, which must use `call.authorize`.
        runs_in_caller: bool,
        /// The names of the inputs that policies can read.
        visible: BTreeSet<String>,
        /// Present if the action was imported from an MCP server.
        mcp: McpListing,
        /// The inputs that contain money. Present if the action declares an amount.
        money_inputs: Vec<MoneyInput>,
        /// The kind of each input that selects what a call acts on, by JSON pointer.
        targets: crate::task::FieldKinds,
    }

    /// An input that contains an amount of money. In a pointer, `*` selects every item of an array.
    output MoneyInput {
        /// The JSON pointer of the input.
        pointer: String,
        /// True if the input is in minor units, such as 1250 for 12.50 EUR. Otherwise, it is a decimal.
        is_minor: bool,
    }, optional {
        /// The JSON pointer of the ISO 4217 code.
        currency: String,
        /// The ISO 4217 code that applies when the inputs contain no currency.
        default_currency: String,
    }
}

impl MoneyInput {
    /// Lists the input that contains an amount, followed by those that add to it.
    pub fn list(amount: &AmountPointer) -> Vec<Self> {
        let added = amount.plus.iter().map(|it| (&it.minor, &it.decimal));
        std::iter::once((&amount.minor, &amount.decimal))
            .chain(added)
            .filter_map(|(minor, decimal)| {
                Some(Self {
                    pointer: minor.as_ref().or(decimal.as_ref())?.clone(),
                    is_minor: minor.is_some(),
                    currency: amount.currency.clone(),
                    default_currency: amount.default_currency.clone(),
                })
            })
            .collect()
    }
}

impl ActionSummary {
    /// Returns whether the action works only for an intent from a channel. The label excludes a user's own tool of that name.
    pub fn is_thread_reply(&self) -> bool {
        self.uses == super::intent::REPLY_ACTION
            && self.labels.iter().any(|it| it == "store:channel")
    }
}
