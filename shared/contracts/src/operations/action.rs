//! `controlPlane.action.*`

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::bounds::{LIMIT_MAX, SEARCH_CHARS_MAX};
use crate::{
    ids::{ActionName, SkillKey, SkillVersion},
    manifest::{DeclaredRisk, Effect, McpListing},
    position::Positions,
};

message! {
    /// `controlPlane.action.list`: what may be asked for now, by skill and action. Of each skill it is the
    /// version that a plan gets which names none. Not in the reference contract.
    input ListInput {
    }, optional {
        /// Words of its name, its description or its labels, in any case: 1 to 200 characters.
        #[schemars(extend("minLength" = 1, "maxLength" = SEARCH_CHARS_MAX))]
        text: String,
        skill_key: SkillKey,
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The `nextCursor` of the answer before, with the same filters.
        cursor: String,
        /// Answer with nothing older than this position.
        at_least: Positions,
    }

    output ListOutput {
        items: Vec<ActionSummary>,
        /// How many there are, whatever the limit.
        total: u64,
    }, optional {
        /// The place where the next page begins; absent on the last one.
        next_cursor: String,
        /// The descriptions of the skills on this page.
        skill_descriptions: BTreeMap<SkillKey, String>,
        position: Positions,
    }

    /// One thing that a plan's step can do.
    output ActionSummary {
        /// The name for drafts: `support.refunds/refund`.
        uses: String,
        skill_key: SkillKey,
        version: SkillVersion,
        action: ActionName,
        /// JSON Schema of its inputs.
        input: Value,
        /// JSON Schema of its output.
        output: Value,
        effect: Effect,
        /// The publisher's word; policy may see more.
        risk: DeclaredRisk,
        labels: BTreeSet<String>,
    }, optional {
        description: String,
        /// Whether a worker serves it now; absent where the broker does not tell.
        is_served: bool,
        /// The names of the inputs that policies can read.
        visible: BTreeSet<String>,
        /// Set if the action was imported from an MCP server.
        mcp: McpListing,
    }
}
