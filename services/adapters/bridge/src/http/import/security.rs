//! The security schemes that a document declares.

use std::collections::{BTreeMap, BTreeSet};

use super::{document::Node, operation::Operation, servers};
use crate::proposal::Scheme;

/// Returns the schemes by name, with the most frequently required first. OAuth schemes list the scopes that the
/// operations need.
pub fn schemes(root: Node<'_>, operations: &[&Operation<'_>], url: &str) -> Vec<(String, Scheme)> {
    let mut uses: BTreeMap<&str, (usize, BTreeSet<&str>)> = BTreeMap::new();
    for operation in operations {
        for (name, scopes) in requirements(operation).flat_map(Node::fields) {
            let (count, needed) = uses.entry(name).or_default();
            *count += 1;
            let scopes = scopes.value.as_array().into_iter().flatten();
            needed.extend(scopes.filter_map(|scope| scope.as_str()));
        }
    }
    let components = root.section("components").ok().flatten().into_iter();
    let declared = components.flat_map(|it| it.entries("securitySchemes"));
    let mut schemes = Vec::new();
    for (name, node) in declared.chain(root.entries("securityDefinitions")) {
        let (count, scopes) = uses.remove(name).unwrap_or_default();
        let scheme = node.resolved().map(|node| scheme(node, &scopes, url));
        let scheme = scheme.unwrap_or_else(Scheme::Unsupported);
        schemes.push((count, (name.to_owned(), scheme)));
    }
    schemes.sort_by_key(|(count, (_, it))| {
        // Servers log their URLs, so a secret in the query is the last choice.
        let is_in_query = matches!(it, Scheme::Query(_));
        (
            std::cmp::Reverse(*count),
            is_in_query,
            *it != Scheme::Bearer,
        )
    });
    schemes.into_iter().map(|(_, scheme)| scheme).collect()
}

/// Describes the alternative sets of schemes that an operation accepts. Returns `None` if the configured schemes
/// satisfy one of them.
pub fn describe_unmet_requirements(
    operation: &Operation<'_>,
    configured: &BTreeSet<String>,
) -> Option<String> {
    let mut alternatives = Vec::new();
    for requirement in requirements(operation) {
        let names: Vec<&str> = requirement.fields().map(|(name, _)| name).collect();
        if names.iter().all(|name| configured.contains(*name)) {
            return None;
        }
        alternatives.push(format!("`{}`", names.join("` and `")));
    }
    alternatives.dedup();
    (!alternatives.is_empty()).then(|| alternatives.join(" or "))
}

fn requirements<'a>(operation: &Operation<'a>) -> impl Iterator<Item = Node<'a>> + use<'a> {
    let own = operation.node.get("security").map(|_| operation.node);
    own.unwrap_or(operation.root).items("security")
}

fn scheme(node: Node<'_>, scopes: &BTreeSet<&str>, url: &str) -> Scheme {
    let text = |field: &str| node.text(field).unwrap_or_default();
    let name = text("name").to_owned();
    match (text("type"), text("scheme").to_lowercase().as_str()) {
        ("basic", _) | ("http", "basic") => Scheme::Basic,
        ("http", "bearer") => Scheme::Bearer,
        ("http", other) => Scheme::Unsupported(format!("HTTP authentication `{other}`")),
        ("apiKey", _) => match text("in") {
            "query" => Scheme::Query(name),
            "cookie" => Scheme::Cookie(name),
            _ => Scheme::Header(name),
        },
        ("oauth2" | "openIdConnect", _) => {
            let flows = ["clientCredentials", "authorizationCode", "password"];
            let flows = flows.iter().filter_map(|it| node.get("flows")?.get(it));
            let token_url = flows.chain([node]).find_map(|it| it.text("tokenUrl"));
            let code_flow = node
                .get("flows")
                .and_then(|it| it.get("authorizationCode"))
                .unwrap_or(node);
            let endpoint = |name: &str| Some(servers::resolve_url(url, code_flow.text(name)?));
            Scheme::OAuth {
                sign_in_urls: endpoint("authorizationUrl").zip(endpoint("tokenUrl")),
                token_url: token_url.map(|it| servers::resolve_url(url, it)),
                scopes: scopes.iter().map(|scope| (*scope).to_owned()).collect(),
            }
        }
        ("mutualTLS", _) => Scheme::ClientCertificate,
        (other, _) => Scheme::Unsupported(format!("the type `{other}`")),
    }
}
