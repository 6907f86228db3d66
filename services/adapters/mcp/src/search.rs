//! Search mode: two tools that find and call the others, so that a large catalog does not fill the model's context.

use std::{cmp::Reverse, collections::BTreeSet};

use contracts::{canonical::parsing::Reader, operations::action::ActionSummary};
use rmcp::{
    ErrorData,
    model::{CallToolResult, Tool, ToolAnnotations},
};
use serde_json::{Map, Value, json};

use crate::{
    call::Request,
    catalogue::{self, Selection},
    plans, result, tools,
};

pub const SEARCH: &str = "search_tools";
pub const CALL: &str = "call_tool";

/// The number of tools that a search returns. Each comes with its whole input schema.
const RESULTS_MAX: usize = 8;

/// The number of words of a query that are used.
const WORDS_MAX: usize = 32;

/// How much more a word counts in a tool's name than in its description.
const NAME_WEIGHT: u32 = 3;

type Arguments = Map<String, Value>;

pub fn tools() -> [Tool; 2] {
    let query = json!({ "query": { "type": "string", "description": "Keywords, such as `create invoice`." } });
    // Strict function calling cannot describe an object with arbitrary fields. An object is accepted too.
    let call = json!({
        "name": { "type": "string", "description": "A name that `search_tools` returned." },
        "arguments": { "type": "string", "description": "The tool's arguments, as a JSON object." },
    });
    let search = "Find tools by keywords. Most tools are not listed, so search before you conclude that one is missing.";
    [
        Tool::new(SEARCH, search, plans::schema(&query, &["query"]))
            .with_annotations(ToolAnnotations::new().read_only(true)),
        Tool::new(
            CALL,
            "Call a tool that `search_tools` found.",
            plans::schema(&call, &["name", "arguments"]),
        )
        .with_annotations(ToolAnnotations::new().read_only(false)),
    ]
}

pub async fn search(request: &Request, arguments: &Arguments) -> Result<CallToolResult, ErrorData> {
    let Some(query) = arguments.get("query").and_then(Value::as_str) else {
        return Ok(result::error("`query` is required and must be a string"));
    };
    let selection = Selection::offered(request.view.skill.clone());
    let actions = catalogue::fetch(&request.api, &selection).await?.actions;
    let skills: BTreeSet<_> = actions.iter().map(|it| &it.skill_key).collect();
    let ranked = rank(&actions, query).into_iter();
    let mut matches = ranked
        .filter_map(|it| tools::tool(&request.view, it))
        .filter(is_for_model);
    let describe = |it: Tool| json!({ "name": it.name, "description": it.description, "inputSchema": it.input_schema, "annotations": it.annotations });
    let found: Vec<_> = matches.by_ref().take(RESULTS_MAX).map(describe).collect();
    Ok(result::structured(
        json!({ "tools": found, "hasMore": matches.next().is_some(), "servers": skills }),
    ))
}

/// Returns the name and the arguments of the tool that `call_tool` stands for.
pub fn unwrap_call(mut call: Arguments) -> Result<(String, Arguments), String> {
    let Some(Value::String(name)) = call.remove("name") else {
        return Err("`name` is required and must be a string".to_owned());
    };
    let arguments = match call.remove("arguments") {
        None | Some(Value::Null) => json!({}),
        Some(Value::String(text)) => Reader::LARGE_INPUT
            .value(text.as_bytes())
            .map_err(|error| format!("`arguments` is not valid JSON: {error}"))?,
        Some(arguments) => arguments,
    };
    // An ignored argument such as `dryRun` would change the effect.
    if let Some(unknown) = call.keys().next() {
        return Err(format!(
            "unknown argument `{unknown}`: put the tool's arguments in `arguments`. Nothing was executed"
        ));
    }
    let Value::Object(arguments) = arguments else {
        return Err("`arguments` must be a JSON object".to_owned());
    };
    Ok((name, arguments))
}

/// An MCP App can reserve tools for its own interface.
fn is_for_model(tool: &Tool) -> bool {
    let meta = tool.meta.as_ref();
    let audience = meta.and_then(|it| it.0.get("ui")?.get("visibility")?.as_array());
    audience.is_none_or(|it| it.contains(&json!("model")))
}

struct Candidate<'a> {
    action: &'a ActionSummary,
    name: String,
    description: String,
    score: u32,
}

impl Candidate<'_> {
    fn weight(&self, word: &str) -> u32 {
        NAME_WEIGHT * u32::from(self.name.contains(word))
            + u32::from(self.description.contains(word))
    }
}

/// Returns the actions that contain a word of the query, best first. Rare words count more.
fn rank<'a>(actions: &'a [ActionSummary], query: &str) -> Vec<&'a ActionSummary> {
    let candidate = |action: &'a ActionSummary| Candidate {
        action,
        name: action.uses.to_lowercase(),
        description: action
            .description
            .as_deref()
            .unwrap_or_default()
            .to_lowercase(),
        score: 0,
    };
    let mut candidates: Vec<_> = actions.iter().map(candidate).collect();
    let query = query.to_lowercase();
    let words = query.split(|it: char| !it.is_alphanumeric());
    for word in words.filter(|it| it.len() > 1).take(WORDS_MAX) {
        let stem = stem(word);
        let frequency = candidates.iter().filter(|it| it.weight(stem) > 0).count();
        let rarity = (actions.len() / frequency.max(1) + 1).ilog2();
        for candidate in &mut candidates {
            candidate.score += rarity * candidate.weight(stem);
        }
    }
    candidates.retain(|it| it.score > 0);
    candidates.sort_by_key(|it| (Reverse(it.score), it.name.len()));
    candidates.into_iter().map(|it| it.action).collect()
}

/// Removes a common English ending, so that other forms of the word contain the result.
fn stem(word: &str) -> &str {
    let endings = ["ations", "ation", "ies", "ing", "es", "s", "y"];
    let mut stems = endings.iter().filter_map(|it| word.strip_suffix(it));
    stems.find(|it| it.len() > 2).unwrap_or(word)
}

#[cfg(test)]
mod tests {
    use super::stem;

    #[test]
    fn a_word_finds_its_other_forms() {
        for (word, name) in [
            ("entity", "create_entities"),
            ("entities", "entity"),
            ("reservation", "reserve"),
        ] {
            assert!(name.contains(stem(word)), "{word}");
        }
        assert_eq!(stem("pay"), "pay");
    }
}
