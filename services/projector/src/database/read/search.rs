//! The SQL conditions that search executions.

use contracts::{facts::Actor, ids::WorkspaceId};
use sqlx::{QueryBuilder, Sqlite};

use super::push_owner;
use crate::{database::write::normalize_for_search, search_terms::amount_readings};

/// A shorter prefix would match unrelated executions whenever somebody searches for a number.
const ID_CHARS_MIN: usize = contracts::ids::ExecutionId::SHORT_CHARS;

#[derive(Debug, Clone)]
pub struct Search {
    pub text: String,
    pub reader: Actor,
    /// Whether the reader may see the payloads of other principals.
    pub reads_all_payloads: bool,
}

/// Adds the condition that the intent's text contains `text`.
pub(super) fn push_text_match(query: &mut QueryBuilder<Sqlite>, text: &str) {
    let text = normalize_for_search(text);
    query.push(" AND place IN (");
    push_text_places(query, &text);
    query.push(")");
}

/// Adds the condition that the text, the ID, an input or an amount matches.
pub(super) fn push_search(
    query: &mut QueryBuilder<Sqlite>,
    workspace: &WorkspaceId,
    search: &Search,
) {
    let text = normalize_for_search(search.text.trim());
    query.push(" AND place IN (");
    push_text_places(query, &text);
    if text.len() >= ID_CHARS_MIN {
        query
            .push(" UNION ALL SELECT place FROM executions WHERE workspace = ")
            .push_bind(workspace.as_str());
        query
            .push(" AND id BETWEEN ")
            .push_bind(&text)
            .push(" AND ")
            .push_bind(format!("{text}~"));
    }
    let amounts: Vec<_> = amount_readings(&text).iter().map(|it| phrase(it)).collect();
    let terms = if amounts.is_empty() {
        format!("inputs: {} *", phrase(&text))
    } else {
        // As a prefix, 25 would also find 2500.
        format!(
            "inputs: {} OR amounts: ({})",
            phrase(&text),
            amounts.join(" OR ")
        )
    };
    query
        .push(" UNION ALL SELECT rowid FROM search_terms WHERE search_terms MATCH ")
        .push_bind(terms);
    query.push(" AND (");
    if search.reads_all_payloads {
        // Views also mask the secrets of a task's other calls, which the index does not know.
        query.push(
            "+rowid NOT IN (SELECT place FROM executions WHERE (workspace, task) IN (\
             SELECT e.workspace, e.task FROM executions e INDEXED BY executions_with_secrets \
             CROSS JOIN tasks t ON t.workspace = e.workspace AND t.id = e.task \
             WHERE has_secrets = 1 AND e.task IS NOT NULL AND e.workspace = ",
        );
        query.push_bind(workspace.as_str()).push(")) OR ");
    }
    query.push("EXISTS (SELECT 1 FROM executions WHERE place = search_terms.rowid");
    push_owner(query, &search.reader, "task");
    query.push(")))");
}

fn push_text_places(query: &mut QueryBuilder<Sqlite>, text: &str) {
    // The trigram index cannot match fewer than three characters, and its query syntax treats NUL as a terminator.
    if text.chars().count() < 3 || text.contains('\0') {
        query
            .push("SELECT place FROM executions WHERE instr(text_folded, ")
            .push_bind(text)
            .push(") > 0");
    } else {
        query
            .push("SELECT rowid FROM texts WHERE texts MATCH ")
            .push_bind(phrase(text));
    }
}

fn phrase(text: &str) -> String {
    format!("\"{}\"", text.replace('"', "\"\"").replace('\0', " "))
}
