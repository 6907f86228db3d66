//! Lowers the effect of MCP tools without hints that appear to read, or to stage something private.
//!
//! Only the classification changes. In case it is wrong, the bridge still calls such a tool once, and one call at a time.

use std::collections::BTreeMap;

use contracts::{
    ids::ActionName,
    manifest::{ActionDefinition, DeclaredRisk, Effect, McpListing, OPEN_WORLD},
    task::ASSUMED_READ,
};
use serde_json::Value;
use skills::{
    meaning::{Meaning, search::Input},
    words::{has_any, words},
};

use super::{
    DiscoveredActions, Note,
    classification::{classify, is_secret_name},
    purpose::Purpose,
    targets::{self, propose_targets},
};

/// Words in the names of inputs that can turn a read into a write.
const SWITCHES: &str = "method action operation save overwrite delete remove create";
const OUTPUTS: &str = "output out destination dest download";

impl DiscoveredActions {
    /// `earlier` is what the previous import proposed. Its actions are never lowered, and get a note instead.
    pub fn assume_effects(
        &mut self,
        earlier: &BTreeMap<ActionName, ActionDefinition>,
    ) -> Vec<Note> {
        let mut notes = Vec::new();
        for (name, action) in &mut self.actions {
            let Some(lowered) = assume(name.as_str(), action) else {
                continue;
            };
            let is_read = lowered.effect == Effect::Read;
            let message = if earlier
                .get(name)
                .is_some_and(|it| it.effect > lowered.effect)
            {
                is_read.then_some("appears to only read, but keeps its earlier effect unless you set `effect` to `read`")
            } else {
                *action = lowered;
                (!is_read).then_some(
                    "assumed to be a private, reversible write: check its effect and risk",
                )
            };
            notes.extend(message.map(|it| Note::for_action(name, it.to_owned())));
        }
        notes
    }
}

fn assume(name: &str, action: &ActionDefinition) -> Option<ActionDefinition> {
    let Some(McpListing::Tool(listing)) = &action.mcp else {
        return None;
    };
    let hint = |name| {
        listing
            .get("annotations")?
            .get(name)
            .and_then(Value::as_bool)
    };
    let has_hints = hint("readOnlyHint").or(hint("destructiveHint")).is_some();
    if has_hints || action.effect != Effect::External || is_secret_name(name) {
        return None;
    }
    let purpose = Purpose::of(name, action);
    let effect = if purpose.only_reads() && !may_write(&targets::inputs(action)?, &purpose) {
        Effect::Read
    } else if purpose.edits_cart() || purpose.edits_draft() {
        Effect::Write
    } else {
        return None;
    };
    let mut lowered = ActionDefinition {
        effect,
        risk: DeclaredRisk::Low,
        ..action.clone()
    };
    lowered.targets = propose_targets(name, &lowered);
    if effect == Effect::Read {
        classify(name, &mut lowered, hint("openWorldHint") == Some(true));
        lowered.labels.insert(ASSUMED_READ.to_owned());
        if purpose.uses_web() || lowered.targets.is_some() {
            lowered.labels.insert(OPEN_WORLD.to_owned());
        }
        lowered.summary = Some(summary::proposal::template(name, &lowered));
    }
    Some(lowered)
}

fn may_write(inputs: &[Input], purpose: &Purpose) -> bool {
    let has_url = inputs.iter().any(|it| it.meaning == Meaning::Url);
    inputs.iter().any(|input| {
        let name = words(&input.pointer);
        input.meaning == Meaning::Program
            || has_any(&name, SWITCHES)
            || (input.meaning == Meaning::Path && (has_url || has_any(&name, OUTPUTS)))
            || (has_url && has_any(&name, "body data payload form destination"))
            || (purpose.runs_queries() && has_any(&name, "query queries q"))
    })
}
