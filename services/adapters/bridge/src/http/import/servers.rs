//! The base URLs of an API and of its operations.

use std::collections::BTreeMap;

use reqwest::Url;

use super::{document::Node, operation::Operation};

/// Returns the base URL of the document, or `None` if it has no absolute one.
pub fn document_url(
    root: Node<'_>,
    variables: &BTreeMap<String, String>,
) -> Result<Option<String>, String> {
    if let Some(host) = root.text("host") {
        let schemes: Vec<_> = root.items("schemes").map(|it| it.value).collect();
        let lists = |name: &str| schemes.iter().any(|scheme| *scheme == name);
        let is_plain = lists("http") && !lists("https");
        let scheme = if is_plain { "http" } else { "https" };
        let base = root.text("basePath").unwrap_or_default();
        return Ok(Some(format!("{scheme}://{host}{base}")));
    }
    for server in root.items("servers") {
        let url = expand_variables(server, variables)?;
        if is_absolute(&url) {
            return Ok(Some(url));
        }
    }
    Ok(None)
}

/// Returns the URL that an operation or its path declares, which may be relative.
pub fn operation_url(
    operation: &Operation<'_>,
    variables: &BTreeMap<String, String>,
) -> Result<Option<String>, String> {
    let own = operation.node.items("servers");
    let server = own.chain(operation.item.items("servers")).next();
    server.map(|it| expand_variables(it, variables)).transpose()
}

/// Resolves a URL that may be relative to the API's base URL.
pub fn resolve_url(base: &str, url: &str) -> String {
    let joined = Url::parse(&format!("{}/", base.trim_end_matches('/')));
    match joined.and_then(|base| base.join(url)) {
        Ok(joined) if !url.contains("://") => joined.into(),
        Ok(_) | Err(_) => url.to_owned(),
    }
}

pub fn is_absolute(url: &str) -> bool {
    let is_http = |url: Url| matches!(url.scheme(), "http" | "https");
    !url.contains('{') && Url::parse(url).is_ok_and(is_http)
}

/// Returns the URL of a server with its variables substituted.
fn expand_variables(
    server: Node<'_>,
    variables: &BTreeMap<String, String>,
) -> Result<String, String> {
    let template = server.text("url").unwrap_or_default();
    let mut url = template.to_owned();
    let names = template.split('{').skip(1);
    for name in names.filter_map(|rest| Some(rest.split_once('}')?.0)) {
        let declared = server.get("variables").and_then(|all| all.get(name));
        let text = |node: Node<'_>| {
            node.value
                .as_str()
                .map_or(node.value.to_string(), Into::into)
        };
        let allowed = declared.into_iter().flat_map(|it| it.items("enum"));
        let allowed: Vec<String> = allowed.map(text).collect();
        let default = || declared?.get("default").map(text);
        let value = variables
            .get(name)
            .cloned()
            .or_else(default)
            .ok_or_else(|| {
                format!(
                    "the server `{template}` needs a value: pass `--server-variable {name}=VALUE`"
                )
            })?;
        if !allowed.is_empty() && !allowed.contains(&value) {
            return Err(format!(
                "invalid value `{value}` for the server variable `{name}`: use one of `{}`",
                allowed.join("`, `")
            ));
        }
        url = url.replace(&format!("{{{name}}}"), &value);
    }
    Ok(url)
}
