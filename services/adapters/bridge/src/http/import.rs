//! Converts a Swagger 2.0, OpenAPI 3.0 or OpenAPI 3.1 document to actions. Each operation is either
//! imported with all its inputs or listed as skipped with the reason.
//!
//! * `document`, `yaml`: files and references
//! * `operation`, `servers`, `security`: the operations, their URLs and their authentication
//! * `inputs`, `schemas`, `constraints`: parameters, request bodies and their schemas
//! * `responses`: output schemas

mod constraints;
mod document;
mod inputs;
mod operation;
mod responses;
mod schemas;
mod security;
mod servers;
mod yaml;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use contracts::{
    ids::ActionName,
    manifest::{ActionDefinition, DeclaredRisk, Effect},
    plan::RetryPolicy,
    task::DELETES,
    wording::edit_distance,
};

use self::{
    document::{Document, Node},
    operation::Operation,
    responses::Outlines,
    schemas::Translator,
};
use crate::{
    file::{HttpAction, HttpApi, Remote, Tools},
    proposal::{Access, DiscoveredActions, Note, SkippedTool, classify, protect, truncate_text},
};

/// The number of operation names that an error message lists.
const LISTED_MAX: usize = 5;

/// An error that prevents importing a document.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    #[error("{0}")]
    Unreadable(String),
    #[error("not a Swagger 2.0, OpenAPI 3.0 or OpenAPI 3.1 document: {0}")]
    NotOpenApi(String),
    #[error("the document has no absolute server URL: pass one with `--url`")]
    NoServer,
    #[error("{0}")]
    Server(String),
    #[error("the document has no operation `{name}`; the most similar are {known}")]
    Unknown { name: String, known: String },
}

#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The operations to import, by ID, action name or route (`GET /orders`). If empty, all are imported.
    pub only: Vec<String>,
    /// Replaces every server URL in the document.
    pub url: Option<String>,
    pub server_variables: BTreeMap<String, String>,
    /// Parameters that do not become inputs.
    pub omitted_parameters: Vec<String>,
    /// The directory that must contain all referenced files. Defaults to the document's directory.
    pub reference_root: Option<PathBuf>,
    pub access: Access,
}

/// A document's title, version and operations.
#[derive(Debug)]
pub struct ImportedApi {
    pub title: String,
    pub version: String,
    pub discovered: DiscoveredActions,
    pub notes: Vec<Note>,
}

pub fn read(path: &Path, options: &Options) -> Result<ImportedApi, ImportError> {
    let document = Document::read(path, options.reference_root.as_deref());
    import(&document.map_err(ImportError::Unreadable)?, options)
}

/// Imports a document that is not a file. It cannot refer to files.
pub fn parse(bytes: &[u8], options: &Options) -> Result<ImportedApi, ImportError> {
    import(
        &Document::parse(bytes).map_err(ImportError::Unreadable)?,
        options,
    )
}

fn import(document: &Document, options: &Options) -> Result<ImportedApi, ImportError> {
    let root = document.root();
    check_version(root)?;
    let (operations, mut skipped) = operation::list(root);
    let names = operation::assign_names(&operations);
    let routes = operations.iter().map(Operation::typed_route).collect();
    let selected = select(&operations, names, &skipped, &options.only)?;
    let operations: Vec<_> = selected.iter().map(|(operation, _)| *operation).collect();
    let url = base_url(root, &operations, options)?;
    let schemes = security::schemes(root, &operations, &url);
    let configured = options.access.configure(url, &schemes);
    let configured = configured.map_err(ImportError::Server)?;
    let mut importer = Importer {
        options,
        server: &configured.server,
        schemes: &configured.schemes,
        translator: Translator::default(),
        outlines: Outlines::default(),
    };
    let mut notes: Vec<Note> = configured.notes.iter().map(Note::general).collect();
    let mut definitions = BTreeMap::new();
    let mut actions = BTreeMap::new();
    for (operation, name) in selected {
        let name = name.ok_or_else(|| "another operation has the same method and path".to_owned());
        match name.and_then(|name| Ok((name, importer.import(operation)?))) {
            Ok((name, (definition, action, messages))) => {
                notes.extend(messages.into_iter().map(|it| Note::for_action(&name, it)));
                definitions.insert(name.clone(), definition);
                actions.insert(name, action);
            }
            Err(reason) => skipped.push(SkippedTool {
                name: operation.id.clone(),
                reason,
            }),
        }
    }
    let info = |field: &str| root.get("info")?.resolved().ok()?.text(field);
    let description = info("description").filter(|text| !text.is_empty());
    Ok(ImportedApi {
        title: info("title").unwrap_or_default().to_owned(),
        version: info("version").unwrap_or_default().to_owned(),
        discovered: DiscoveredActions {
            description: description.or_else(|| info("title")).map(truncate_text),
            actions: definitions,
            tools: Tools::Http(HttpApi {
                server: configured.server,
                actions,
                routes,
            }),
            skipped,
        },
        notes,
    })
}

fn check_version(root: Node<'_>) -> Result<(), ImportError> {
    let Some(version) = root.get("openapi").or(root.get("swagger")) else {
        let reason = "it has no `openapi` or `swagger` field";
        return Err(ImportError::NotOpenApi(reason.to_owned()));
    };
    // YAML reads an unquoted `2.0` as a number.
    let version = version.value.to_string().replace('"', "");
    let supported = ["2.0", "3.0", "3.1"];
    if supported.iter().any(|it| version.starts_with(it)) {
        return Ok(());
    }
    Err(ImportError::NotOpenApi(format!(
        "its version is `{version}`"
    )))
}

type Selected<'a, 'b> = Vec<(&'b Operation<'a>, Option<ActionName>)>;

/// Returns the operations that `only` selects, with their action names.
fn select<'a, 'b>(
    operations: &'b [Operation<'a>],
    names: Vec<Option<ActionName>>,
    unreadable: &[SkippedTool],
    only: &[String],
) -> Result<Selected<'a, 'b>, ImportError> {
    let mut selected: Selected = operations.iter().zip(names).collect();
    let mut unmatched: BTreeSet<&String> = only.iter().collect();
    selected.retain(|(operation, name)| {
        let route = operation.route();
        let matching = only.iter().filter(|wanted| {
            **wanted == operation.id
                || name.as_ref().is_some_and(|name| name.as_str() == *wanted)
                || route.eq_ignore_ascii_case(wanted)
        });
        let matching: Vec<_> = matching.collect();
        unmatched.retain(|wanted| !matching.contains(wanted));
        only.is_empty() || !matching.is_empty()
    });
    unmatched.retain(|wanted| !unreadable.iter().any(|it| it.name == **wanted));
    let Some(name) = unmatched.pop_first() else {
        return Ok(selected);
    };
    let mut known: Vec<_> = operations.iter().map(|it| &it.id).collect();
    known.sort_by_cached_key(|id| edit_distance(&truncate_text(id), &truncate_text(name)));
    let known: Vec<String> = known
        .iter()
        .take(LISTED_MAX)
        .map(|id| format!("`{id}`"))
        .collect();
    Err(ImportError::Unknown {
        name: name.clone(),
        known: known.join(", "),
    })
}

/// Returns the URL from the options or the document, falling back to the first operation that has one.
fn base_url(
    root: Node<'_>,
    operations: &[&Operation<'_>],
    options: &Options,
) -> Result<String, ImportError> {
    if let Some(url) = &options.url {
        return Ok(url.clone());
    }
    let variables = &options.server_variables;
    let own = servers::document_url(root, variables).map_err(ImportError::Server)?;
    let others = operations.iter();
    let mut others = others.filter_map(|it| servers::operation_url(it, variables).ok()?);
    let url = own.or_else(|| others.find(|url| servers::is_absolute(url)));
    url.ok_or(ImportError::NoServer)
}

struct Importer<'a, 'b> {
    options: &'b Options,
    server: &'b Remote,
    /// The security schemes that have credentials.
    schemes: &'b BTreeSet<String>,
    translator: Translator<'a>,
    outlines: Outlines,
}

impl<'a> Importer<'a, '_> {
    /// Returns the action, its request and notes for the reviewer, or the reason to skip the operation.
    fn import(
        &mut self,
        operation: &Operation<'a>,
    ) -> Result<(ActionDefinition, HttpAction, BTreeSet<String>), String> {
        let omitted = &self.options.omitted_parameters;
        let inputs = inputs::describe(operation, &mut self.translator, self.server, omitted)?;
        let mut notes = inputs.notes;
        let (output, mut response) = responses::describe(operation, &mut self.outlines, &mut notes);
        response.accept = inputs.accept.or(response.accept);
        if let Some(needed) = security::describe_unmet_requirements(operation, self.schemes) {
            notes.insert(format!("no credentials are configured for {needed}"));
        }
        // Some documents append a `#fragment` to describe several operations at one path. Strip it from the
        // request path.
        let path = operation.path.split('#').next().unwrap_or_default();
        let action = HttpAction {
            method: operation.method.to_ascii_uppercase(),
            path: format!("/{}", path.strip_prefix('/').unwrap_or(path)),
            server: self.server_override(operation, &mut notes)?,
            parameters: inputs.parameters,
            bodies: inputs.bodies,
            response: Some(response),
            reports_later: false,
        };
        // The effect and risk are guesses that the reviewer must check. For example, many APIs use `POST` for
        // reads.
        let (effect, risk) = match operation.method {
            _ if action.is_safe() => (Effect::Read, DeclaredRisk::Low),
            "delete" => (Effect::Irreversible, DeclaredRisk::High),
            _ => (Effect::External, DeclaredRisk::Medium),
        };
        let takes_key = effect != Effect::Read && inputs.accepts_idempotency_key;
        let texts = ["summary", "description"].map(|field| operation.node.text(field));
        let description = texts.into_iter().flatten().find(|text| !text.is_empty());
        let mut definition = ActionDefinition {
            description: description.map(truncate_text),
            summary: None,
            input: inputs.schema,
            output,
            effect,
            risk,
            labels: ["http".to_owned()].into(),
            amount: None,
            mcp: None,
            visible: BTreeMap::new(),
            sensitive_inputs: None,
            targets: None,
            trusted_outputs: BTreeMap::new(),
            timeout_ms: None,
            retry: takes_key.then(RetryPolicy::default),
            // The HTTP method does not prove idempotency: many APIs charge or append with `PUT`. Set
            // `remembers_keys` explicitly, so that a later edit of `effect` or `retry` cannot mark the action as
            // idempotent.
            remembers_keys: Some(takes_key),
        };
        classify(&format!("{} {path}", operation.id), &mut definition, false);
        protect(&operation.id, &mut definition);
        if operation.method == "delete" {
            definition.labels.insert(DELETES.to_owned());
        }
        // An operation's ID is often generated from its route, and its summary is usually a short command.
        let phrase = operation
            .node
            .text("summary")
            .filter(|it| summary::proposal::is_phrase(it));
        let phrase = phrase.unwrap_or(&operation.id);
        definition.summary = Some(summary::proposal::template(phrase, &definition));
        Ok((definition, action, notes))
    }

    /// Returns the server of an operation, if it differs from the API's.
    fn server_override(
        &self,
        operation: &Operation<'_>,
        notes: &mut BTreeSet<String>,
    ) -> Result<Option<String>, String> {
        if self.options.url.is_some() {
            return Ok(None);
        }
        let base = &self.server.url;
        let own = servers::operation_url(operation, &self.options.server_variables)?;
        let own = own.map(|url| servers::resolve_url(base, &url));
        let own = own.filter(|url| url.trim_end_matches('/') != base.trim_end_matches('/'));
        if let Some(url) = &own {
            if !servers::is_absolute(url) {
                return Err(format!(
                    "its server `{url}` is not a complete HTTP URL: pass `--server-variable` or `--url`"
                ));
            }
            notes.insert(format!("requests and credentials are sent to `{url}`"));
        }
        Ok(own)
    }
}
